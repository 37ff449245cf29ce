"""Backward-compatible alias of ``harness.campaigns.campaign``."""

from harness.campaigns.campaign import *  # noqa: F403
