"""Replica logs reconstructed from the trace: the value that each node has at each index.

Entries are discarded once every replica is past them, so memory grows with replication lag, not with the length of
the run. If a node restarts with a log that does not match the reconstructed one, its entries become ``UNKNOWN``.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Sequence
from typing import Any

from checkers.history import MalformedHistoryError
from checkers.record import TraceEvent
from checkers.stepwise import integer

UNKNOWN = object()
"""stands for a value that the trace does not tell"""

FORGET_EVERY = 256
"""how many steps pass before the checker looks again for entries to forget"""
PASSED_MAX = 20_000
"""how many indexes that all replicas have passed can still be compared with a replay"""


def entries_of(event: TraceEvent) -> Sequence[Sequence[Any]]:
    """Return the [term, request id] entries of an ``append`` event, or raise MalformedHistoryError."""
    entries = event.data.get("entries")
    if not isinstance(entries, (list, tuple)):
        raise MalformedHistoryError(
            f"trace event {event.index}: the append event of {event.node} must have a list of entries, got "
            f"{entries!r}"
        )
    for entry in entries:
        if not (
            isinstance(entry, (list, tuple))
            and len(entry) == 2
            and type(entry[0]) is int
            and isinstance(entry[1], str)
        ):
            raise MalformedHistoryError(
                f"trace event {event.index}: each entry in the append event of {event.node} must be [term, "
                f"id], got {entry!r}"
            )
    return entries


class Log:
    """The log of one node. ``entries[index]`` is (term, request id)."""

    __slots__ = ("entries", "last")

    def __init__(self) -> None:
        self.entries: dict[int, tuple[int, str]] = {}
        self.last = 0

    def take(self, event: TraceEvent) -> None:
        """Update the log from an ``append``, ``truncate``, ``snapshot`` or ``started`` event."""
        if event.kind == "append":
            self._append(event)
        elif event.kind == "truncate":
            self._cut(integer(event, "after"))
        else:
            self._start(event)

    def _append(self, event: TraceEvent) -> None:
        first = at = integer(event, "index")
        if at <= self.last:
            self._cut(at - 1)
        for entry in entries_of(event):
            self.entries[at] = (entry[0], entry[1])
            at += 1
        self.last = max(at - 1, first - 1)

    def _cut(self, after: int) -> None:
        entries = self.entries
        for index in range(after + 1, self.last + 1):
            entries.pop(index, None)
        self.last = min(self.last, after)

    def _start(self, event: TraceEvent) -> None:
        """Handle a restart or an installed snapshot. The event gives only the index and term of the node's last
        entry. If the reconstructed log has that entry, truncate the log after it; otherwise all entries become
        unknown.
        """
        data = event.data
        if "last_index" not in data:
            return  # the event does not describe a replicated log
        last = integer(event, "last_index")
        held = self.entries.get(last)
        if held is not None and held[0] == data.get("last_term"):
            self._cut(last)
        else:
            self.entries.clear()
            self.last = last

    def value(self, index: int) -> Any:
        """Return the request id of the entry at ``index``, or UNKNOWN."""
        held = self.entries.get(index)
        return UNKNOWN if held is None else held[1]

    def forget(self, floor: int) -> None:
        """Forget the entries up to an index."""
        entries = self.entries
        for index in [i for i in entries if i <= floor]:
            del entries[index]


KINDS = frozenset({"append", "truncate", "snapshot", "started"})


class Positions:
    """The log index that each replica has reached. ``floor`` is a low-water mark that all replicas have passed.

    If the set of replicas is unknown, ``floor`` stays 0.
    """

    __slots__ = ("_steps", "at", "floor", "listed")

    def __init__(self, listed: tuple[str, ...]) -> None:
        self.listed = bool(listed)
        self.at = dict.fromkeys(listed, 0)
        self.floor = 0
        self._steps = 0

    def reached(self, node: str, index: int) -> bool:
        """Record that ``node`` has reached ``index``. Return whether the low-water mark ``floor`` advanced."""
        self.at[node] = index
        self._steps += 1
        if self._steps % FORGET_EVERY or not self.listed:
            return False
        floor = min(self.at.values())
        if floor <= self.floor:
            return False
        self.floor = floor
        return True


class Passed[T]:
    """What was reported at the latest indexes that all replicas have passed. A restarted node reports them again."""

    def __init__(self) -> None:
        self.reports: dict[int, T] = {}
        self.skipped = ""
        """what could not be compared, for ``partly_checked``"""
        self._indexes: deque[int] = deque()
        self._forgotten = float("-inf")

    def take(self, current: dict[int, T], floor: int) -> None:
        """Move the reports up to the index ``floor`` out of ``current``, and forget the oldest ones."""
        passed = {index: current.pop(index) for index in sorted(current) if index <= floor}
        self.reports.update(passed)
        self._indexes.extend(passed)
        oldest = [self._indexes.popleft() for _ in range(len(self._indexes) - PASSED_MAX)]
        for index in oldest:
            del self.reports[index]
        self._forgotten = max([self._forgotten, *oldest])

    def skips(self, index: int) -> bool:
        """Return whether a report at ``index`` comes too late to be compared, and note that."""
        if index > self._forgotten:
            return False
        self.skipped = f"replays of entries more than {PASSED_MAX:,} indexes behind all nodes"
        return True
