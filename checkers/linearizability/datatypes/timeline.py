"""A time axis that lays the histories of all keys end to end, so one array operation can process every key.

A position p of key k becomes k * (n + 2) + p, where n is the length of the history. Two positions are reserved: n
(LATE) is the end of operations that never completed, and n + 1 (NEVER) is later than everything else on that key.
"""

from __future__ import annotations

import numpy as np

from checkers.columns import Int64
from checkers.linearizability.engines import INVALID, Decisions
from checkers.linearizability.objects import CRASHED, Objects


class Timeline:
    """Each operation's interval, shifted by ``key * span`` so that different keys never overlap in time."""

    def __init__(self, objects: Objects) -> None:
        sizes = np.diff(objects.start)
        self.late = len(objects.history)
        self.span = self.late + 2
        self.key = np.repeat(np.arange(objects.keys), sizes)
        offset = self.key * self.span
        self.begin = objects.since + offset
        self.end = np.minimum(objects.end, self.late) + offset
        self.crashed = objects.end == CRASHED

    def keys_of(self, at: Int64) -> Int64:
        """Return the key that each timeline position belongs to."""
        return at // self.span

    def positions(self, at: Int64) -> Int64:
        """Convert timeline positions back to history indexes."""
        return at % self.span


def reject(decisions: Decisions, timeline: Timeline, at: Int64) -> None:
    """Mark the keys of the violations ``at`` (timeline positions) invalid, at the history index of the earliest."""
    if not len(at):
        return
    at = np.sort(at)
    keys = timeline.keys_of(at)
    first = np.concatenate(([True], keys[1:] != keys[:-1]))
    keys, at = keys[first], timeline.positions(at[first])
    before = decisions.position[keys]
    known = decisions.status[keys] == INVALID
    decisions.position[keys] = np.where(known & (before < at), before, at)
    decisions.status[keys] = INVALID
