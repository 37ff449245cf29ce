"""Backward-compatible alias of ``harness.campaigns.gate``."""

from harness.campaigns.gate import *  # noqa: F403
