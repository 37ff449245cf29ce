"""Measures what clients saw before and during each fault: throughput, errors, latency and the longest stall."""

from __future__ import annotations

import msgspec
import numpy as np

from checkers.columns import OK, Int64
from checkers.faults import FINAL, phase_position
from harness.diagnosis.case import Case
from harness.diagnosis.faults import PAUSE_MIN_NS
from harness.diagnosis.operations import of_nemesis
from harness.diagnosis.prose import SECOND

WINDOW_MIN_NS = SECOND // 2
"""A shorter fault is measured over this time from its start."""
FAULT_MIN_NS = SECOND // 20
"""A stall that begins within this time belongs even to a fault that is over at once."""
OUTAGE_MIN_NS, OUTAGE_LATENCIES, OUTAGE_INTERVALS = SECOND // 10, 4, 15
"""An outage lasts at least this long, this many median latencies, and this many median times between successes."""


class Period(msgspec.Struct):
    """The operations that were sent from ``start`` to ``stop``. Latencies are those of the successful ones, in ns."""

    start: int
    stop: int
    sent: int
    ok: int
    ok_per_s: float
    """the successes that arrived in the period, per second in which clients were active"""
    median: int | None
    p99: int | None
    stall: tuple[int, int] | None
    """the longest time in which clients waited or failed, and nothing succeeded; it may outlast a fault"""


class Impact(msgspec.Struct):
    """``before`` is as long as ``during``, unless the run began later."""

    before: Period
    during: Period
    outage_ns: int
    """the length of ``during.stall`` if that is too long to be chance, and else 0"""


class Traffic:
    """The clients' operations before the final reads, whose burst says nothing about a fault."""

    def __init__(self, case: Case) -> None:
        history, operations = case.history, case.operations
        nemesis = of_nemesis(history)
        final = phase_position(nemesis, FINAL)
        self._begin, self._end = case.begin, case.end if final is None else nemesis[final].time
        order = np.argsort(history.time[operations.begin], kind="stable")
        order = order[history.time[operations.begin[order]] <= self._end]
        completion = operations.end[order]
        self._sent = history.time[operations.begin[order]]
        done = np.where(completion < 0, case.end, history.time[completion])
        self._is_ok = (completion >= 0) & (history.type[completion] == OK)
        self._latency = done - self._sent
        pending_until = np.maximum.accumulate(done)
        pauses = np.flatnonzero(self._sent[1:] - pending_until[:-1] >= PAUSE_MIN_NS)
        self._active_from = np.concatenate((self._sent[:1], self._sent[pauses + 1]))
        self._active_until = np.concatenate((pending_until[pauses], pending_until[-1:]))
        served = self._served = np.sort(done[self._is_ok])
        self._stall_from, self._stall_until = self._stalls(served, pending_until)
        self._outage_min = max(
            OUTAGE_MIN_NS,
            OUTAGE_LATENCIES * (_percentile(np.sort(self._latency[self._is_ok]), 50) or 0),
            OUTAGE_INTERVALS * (_percentile(np.sort(np.diff(served)), 50) or 0),
        )

    def _stalls(self, served: Int64, pending_until: Int64) -> tuple[Int64, Int64]:
        """Return the times between successes, each from the first request that waited in it."""
        edges = np.sort(np.concatenate((served, self._active_from, self._active_until)))
        start, stop = edges[:-1], edges[1:]
        following = np.searchsorted(self._sent, start, side="right")
        is_pending = pending_until[following - 1] > start
        start = np.where(is_pending, start, np.append(self._sent, np.iinfo(np.int64).max)[following])
        return start[start < stop], stop[start < stop]

    def impact(self, start: int, stop: int | None) -> Impact:
        healed = self._end if stop is None else max(stop, start + FAULT_MIN_NS)
        stop = max(start, min(max(healed, start + WINDOW_MIN_NS), self._end))
        earlier = max(self._begin, 2 * start - stop)
        before = self._period(earlier, start, self._longest_stall(earlier, start, start))
        during = self._period(start, stop, self._longest_stall(start, healed, self._end))
        stalled = 0 if during.stall is None else during.stall[1] - during.stall[0]
        return Impact(before, during, stalled if stalled >= self._outage_min else 0)

    def _longest_stall(self, start: int, stop: int, until: int) -> tuple[int, int] | None:
        """Return the longest stall that overlaps a period, as far as it lies between its start and ``until``."""
        overlapping = slice(
            np.searchsorted(self._stall_until, start, side="right"), np.searchsorted(self._stall_from, stop)
        )
        begins = np.maximum(self._stall_from[overlapping], start)
        ends = np.minimum(self._stall_until[overlapping], until)
        if not (ends > begins).any():
            return None
        longest = int(np.argmax(ends - begins))
        return begins.item(longest), ends.item(longest)

    def _period(self, start: int, stop: int, stall: tuple[int, int] | None) -> Period:
        first, last = np.searchsorted(self._sent, (start, stop)).tolist()
        latencies = np.sort(self._latency[first:last][self._is_ok[first:last]])
        active = int((self._active_until.clip(start, stop) - self._active_from.clip(start, stop)).sum())
        served = int(np.diff(np.searchsorted(self._served, (start, stop)))[0])
        return Period(
            start=start,
            stop=stop,
            sent=last - first,
            ok=len(latencies),
            ok_per_s=round(served * SECOND / active, 1) if active else 0.0,
            median=_percentile(latencies, 50),
            p99=_percentile(latencies, 99),
            stall=stall,
        )


def _percentile(ordered: Int64, percent: int) -> int | None:
    """Return the least value that ``percent`` of the values do not exceed."""
    return ordered.item((len(ordered) * percent + 99) // 100 - 1) if len(ordered) else None
