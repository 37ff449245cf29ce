"""Backward-compatible alias of ``harness.campaigns.limits``."""

from harness.campaigns.limits import *  # noqa: F403
