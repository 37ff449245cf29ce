"""Histories that have no timing information."""

from __future__ import annotations

from copy import copy

from checkers.columns import History
from harness.diagnosis.prose import SECOND


def is_timed(history: History) -> bool:
    return len(history) > 0 and int(history.time.min()) < int(history.time.max())


def with_synthetic_times(history: History) -> History:
    """Return a copy of an untimed history with synthetic timestamps, one second apart."""
    found = copy(history)
    found.time = history.index * SECOND
    return found
