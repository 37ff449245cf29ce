"""Backward-compatible alias of ``harness.campaigns.conduct``."""

from harness.campaigns.conduct import *  # noqa: F403
