"""Indexes of a run's faults and of the nodes' states by time, for checkers that examine many intervals."""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Iterable
from itertools import accumulate

from checkers.faults import HONESTY, Fault
from checkers.liveness.positions import NEVER
from checkers.stepwise import joined

HARMLESS = frozenset({"request"})
"""families of faults that disturb no node"""
MEMBERSHIP = "membership"


def overlaps(fault: Fault, first: int, last: int) -> bool:
    """Return whether an injected fault was active at some time between ``first`` and ``last``."""
    return fault.since < last and (fault.stop is None or fault.stop.time > first)


class Timeline:
    """The injected faults of a run, except the harmless ones."""

    def __init__(self, injected: Iterable[Fault]) -> None:
        faults = sorted((f for f in injected if f.family not in HARMLESS), key=lambda f: f.since)
        self.permanent = [f for f in faults if f.stop is None]
        self._healed = [f for f in faults if f.stop is not None]
        self._starts = [f.since for f in self._healed]
        stops = [f.stop.time for f in self._healed if f.stop is not None]
        self._latest_stops = list(accumulate(stops, max))
        self._stops = sorted(stops)
        self._reconfigurations = [f for f in faults if f.family == MEMBERSHIP]
        self.changes = [*stops, *(f.since for f in faults), *(f.start.time for f in faults if f.start)]
        self.calm = max(self.changes, default=0)
        """when the last fault began or was healed"""
        self.is_healed = not self.permanent
        self.targets = frozenset(node for fault in faults for node in fault.targets)
        self._byzantine: dict[str, int] = {}
        """node -> when it first became Byzantine"""
        for fault in reversed(faults):
            if HONESTY in fault.takes:
                self._byzantine.update(dict.fromkeys(fault.targets, fault.since))

    def during(self, first: int, last: int) -> list[Fault]:
        """Return the faults that were active at some time between ``first`` and ``last``, by fault number."""
        near = self._healed[bisect_right(self._latest_stops, first) : bisect_left(self._starts, last)]
        active = (f for f in (*near, *self.permanent) if overlaps(f, first, last))
        return sorted(active, key=lambda f: f.number)

    def spans(self, end: int) -> list[tuple[int, int]]:
        """Return the intervals before ``end`` throughout which some fault was active."""
        faults = (*self._healed, *self.permanent)
        return joined((f.since, end if f.stop is None else min(end, f.until)) for f in faults)

    def longest(self, end: int) -> int:
        """Return the length of the longest of the ``spans``."""
        return max([0, *(until - begin for begin, until in self.spans(end))])

    def last_heal(self, time: int) -> int:
        """Return when a fault was last healed, up to ``time``; 0 if none was."""
        healed = bisect_right(self._stops, time)
        return self._stops[healed - 1] if healed else 0

    def last_change(self, before: int) -> Fault | None:
        """Return the last membership fault that began before the given time."""
        begun = bisect_left(self._reconfigurations, before, key=lambda f: f.since)
        return self._reconfigurations[begun - 1] if begun else None

    def has_member(self, node: str, first: int, last: int) -> bool:
        """Return whether the membership faults certainly left a node in the cluster between the two times."""
        if active := [change for change in self._reconfigurations if overlaps(change, first, last)]:
            return all(_keeps(change, node) for change in active)
        if (change := self.last_change(last)) is not None:
            return node in change.evidence.get("after", ()) or _keeps(change, node)
        return all(node in change.detail.get("members", ()) for change in self._reconfigurations[:1])

    def byzantine(self, before: int) -> set[str]:
        """Return the nodes that were made Byzantine before the given time."""
        return {node for node, since in self._byzantine.items() if since < before}


def _keeps(change: Fault, node: str) -> bool:
    """Return whether a node was a member before a membership fault, and neither that nor its heal removed it."""
    if any(f" {node}:" in str(line) for line in change.evidence.get("undone", ())):
        return False
    return node in change.detail.get("members", ()) and node not in change.detail.get("go", ())


class Spans(dict[str, list[list[int]]]):
    """For each node, the intervals [since, until] in which something held. The last may end ``NEVER``."""

    def set(self, node: str, time: int, *, on: bool) -> None:
        """Open or close the node's last interval, unless it is in that state already."""
        is_on = node in self and self[node][-1][1] == NEVER
        if on and not is_on:
            self.setdefault(node, []).append([time, NEVER])
        elif is_on and not on:
            self[node][-1][1] = time

    def within(self, node: str, first: int, last: int) -> list[tuple[int, int]]:
        """Return the node's intervals that overlap the given one."""
        own = self.get(node, [])
        begin = bisect_right(own, first, key=lambda span: span[1])
        return [(since, until) for since, until in own[begin : bisect_left(own, [last])]]

    def sometime(self, first: int, last: int) -> frozenset[str]:
        return frozenset(node for node in self if self.within(node, first, last))

    def throughout(self, first: int, last: int) -> frozenset[str]:
        return frozenset(
            node
            for node, own in self.items()
            if (begun := bisect_right(own, [first, NEVER])) and last <= own[begun - 1][1]
        )
