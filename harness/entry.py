"""Backward-compatible alias of ``harness.campaigns.journal_entry``."""

from harness.campaigns.journal_entry import *  # noqa: F403
