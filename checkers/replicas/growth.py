"""Do a node's log and memory stay bounded under load? ("growth")

The checker reads the ``usage`` and ``apply`` trace events (nodes/README.md). A state may grow as it likes: both rules
compare a node with its own snapshots.

| anomaly | what was seen |
|---|---|
| unbounded-log | a node applied several times ``snapshot_entries`` entries and took no snapshot |
| unbounded-memory | from snapshot to snapshot a node's memory kept growing, beyond its log and ``cache_bytes`` |

The first rule does not apply while a fault acts on the node's disk or resources, which may delay a snapshot at will.
The second does not apply under any fault, because nodes keep data for peers that lag.
"""

from __future__ import annotations

import math
from collections.abc import Iterator, Mapping
from itertools import groupby, pairwise
from operator import attrgetter
from typing import Any, NamedTuple

from checkers import options as shared
from checkers.declarations import NUMBER, Anomalies, AnomalyType, Option, Severity
from checkers.exemptions import Exemption, with_exemptions
from checkers.formatting import seconds
from checkers.history import Op
from checkers.record import TraceEvent
from checkers.result import Anomaly, Result, not_checked
from checkers.stepwise import KEPT_MAX, SECOND, FaultAware, number, span

INTERVALS, ENTRIES_SLACK = 4, 32
"""a snapshot is overdue after this many intervals and entries more"""
LOG_FACTOR = 4
"""...provided that the log has grown by this factor, since a protocol may wait until a snapshot pays off"""
COPIES = 8
"""how many times its largest log a node may hold in memory: the state, snapshots of it, and entries"""
RISES = 5
"""memory above its allowance must rise this many times in a row, with a snapshot between any two samples"""
SLOWING = frozenset({"disk", "resource"})


class _Sample(NamedTuple):
    """A ``usage`` event, with the index that the node had applied by then."""

    time: int
    event: int
    applied: int
    snapshots: int
    log: int
    memory: int


class Growth(FaultAware):
    name = "growth"
    summary = "Do a node's log and memory stay bounded under load?"
    guarantee = "Snapshots keep each node's log size and memory use bounded."
    severity = Severity.LIVENESS
    accepts = (
        Option(
            "snapshot_entries",
            NUMBER,
            "after how many entries a snapshot is due; without it, no log is checked",
        ),
        Option(
            "cache_bytes",
            NUMBER,
            "the most that a node keeps in memory and never stores; without it, no memory is checked",
        ),
        shared.PATIENCE_S.using("how long an overdue snapshot may take, at least 1 s", 1),
        shared.BYZANTINE,
    )
    anomalies = Anomalies(
        AnomalyType("unbounded-log", "a node took no snapshot, so its log grew without bound"),
        AnomalyType(
            "unbounded-memory", "a node's memory use grew far beyond the size of its log and snapshot"
        ),
    )

    def __init__(self, options: Mapping[str, Any] | None = None) -> None:
        super().__init__(options)
        self._interval = int(number(self.options, "snapshot_entries", 0))
        self._patience = max(SECOND, int(number(self.options, "patience_s", 0) * SECOND))
        self._caches = number(self.options, "cache_bytes", math.inf)
        self._applied: dict[str, Any] = {}
        self._lives: dict[str, list[list[_Sample]]] = {}
        """node -> the samples of each of its processes"""
        self._is_empty = True

    def observe(self, op: Op) -> None:
        self._is_empty = False
        self._nemesis.observe(op)

    def observe_trace(self, event: TraceEvent) -> None:
        kind = event.kind
        if kind == "apply":
            self._applied[event.node] = event.data.get("index")
        elif kind == "usage" and event.node not in self._liars:
            self._sample(event)
        elif kind in ("started", "killed", "power_lost", "panic"):
            # The applied index stays, because a node that restarts from a snapshot need not report it at once.
            self._lives.setdefault(event.node, []).append([])

    def _sample(self, event: TraceEvent) -> None:
        data, applied = event.data, self._applied.get(event.node)
        if type(data.get("snapshots")) is int:  # earlier releases did not count them
            sizes = (data["snapshots"], data.get("log_bytes") or 0, data.get("data_bytes") or 0)
            sample = _Sample(event.time, event.index, applied if type(applied) is int else 0, *sizes)
            self._lives.setdefault(event.node, [[]])[-1].append(sample)

    def result(self) -> Result:
        if self._is_empty and not self._lives:
            return Result("unknown", self.name, why="the history and the trace are both empty")
        found: list[Anomaly] = []
        snapshots = excused = 0
        for node, lives in sorted(self._lives.items()):
            snapshots += sum(life[-1].snapshots - life[0].snapshots for life in lives if life)
            growth = [
                [one for life in lives for one in rule(node, life)] for rule in (self._logs, self._leaks)
            ]
            found += [one for by_rule in growth for one in [*filter(None, by_rule)][:1]]
            excused += any(None in by_rule for by_rule in growth)
        if found or snapshots or excused:
            exemption = Exemption(
                excused, len(self._lives), "node", "log or memory kept growing during a fault"
            )
            return with_exemptions(self._verdict({"snapshots": snapshots}, "", found[:KEPT_MAX]), exemption)
        why = "no snapshot was taken, and none was due, while resource usage was being sampled"
        return not_checked(self.name, why)

    def _logs(self, node: str, life: list[_Sample]) -> Iterator[Anomaly | None]:
        """Yield an anomaly for each stretch in which a snapshot stayed overdue, or None if a fault excuses it."""
        most = INTERVALS * self._interval + ENTRIES_SLACK
        for _, group in groupby(life if self._interval else (), attrgetter("snapshots")):
            stretch = list(group)
            first, last = stretch[0], stretch[-1]
            due = next(
                (s for s in stretch if s.applied - first.applied > most and s.log > LOG_FACTOR * first.log),
                last,
            )
            if last.time - due.time < self._patience:
                continue
            entries = last.applied - first.applied
            text = (
                f"{node} applied {entries:,} entries from {seconds(first.time)} to {seconds(last.time)} "
                f"without taking a snapshot, although one is due every {self._interval:,} entries. Its log "
                f"grew from {first.log:,} to {last.log:,} bytes, and its memory usage from {first.memory:,} to "
                f"{last.memory:,} bytes"
            )
            data = {"node": node, "applied": entries, "bytes": last.log - first.log}
            is_excused = last.time - self._slowed_until(node, last.time) < self._patience
            yield None if is_excused else Anomaly("unbounded-log", [], [first.event, last.event], text, data)

    def _slowed_until(self, node: str, end: int) -> int:
        """Return when the last fault ended that slowed the node before ``end``; 0 if there was none."""
        faults = (f for f in self._nemesis.faults() if f.family in SLOWING and node in f.targets)
        return max((span(fault, end)[1] for fault in faults if fault.since <= end), default=0)

    def _leaks(self, node: str, life: list[_Sample]) -> Iterator[Anomaly | None]:
        """Yield an anomaly if memory outgrew what the log and the caches account for, and still rose at the end.

        Yield None instead if a fault excuses it.
        """
        allowed = COPIES * max((sample.log for sample in life), default=0) + self._caches
        lows = [min(group, key=attrgetter("memory")) for _, group in groupby(life, attrgetter("snapshots"))]
        last = lows[-RISES - 2 : -1]  # the final stretch may be idle, and need not rise
        if (
            len(last) > RISES
            and last[0].memory > allowed
            and all(a.memory < b.memory for a, b in pairwise(last))
        ):
            first, end = last[0], last[-1]
            if any(start <= end.time and first.time <= stop for start, stop in self._nemesis.spans(end.time)):
                yield None
                return
            text = (
                f"the memory usage of {node} grew from {first.memory:,} to {end.memory:,} bytes between "
                f"{seconds(first.time)} and {seconds(end.time)}, a period with {end.snapshots - first.snapshots:,} "
                f"snapshots. Its log and snapshot together occupied only {end.log:,} bytes"
            )
            data = {"node": node, "bytes": end.memory - first.memory}
            yield Anomaly("unbounded-memory", [], [first.event, end.event], text, data)
