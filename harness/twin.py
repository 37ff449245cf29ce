"""Backward-compatible alias of ``harness.history_npz``."""

from harness.history_npz import *  # noqa: F403
