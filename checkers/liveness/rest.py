"""Do network traffic and memory use level off when the cluster is idle? ("rest")

This project's own nodes write to the trace how many bytes they hold and have sent (``usage``, nodes/README.md). Once
no request or fault is active, nodes get ``settle_s`` / 2 to finish their work, or longer if replication is still
progressing. They must then be idle until the next request:

| anomaly | what was seen |
|---|---|
| still-sending | a member sent more than heartbeats need: 16 KB to each peer per recovery time (default 1 s) |
| still-growing | a member's memory or log grew by more than 16 KB plus a tenth of its size |

Permanently dead nodes do not count as a fault here. A member is checked only if it wrote two ``usage`` events in
that time, at least a second apart. If no member did, as in short runs, the result is valid, and ``why`` says so.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Iterator, Mapping
from operator import attrgetter
from typing import Any

import msgspec

from checkers import options as shared
from checkers.declarations import Anomalies, AnomalyType, Severity
from checkers.exemptions import Exemption, with_exemptions
from checkers.faults import LIFE
from checkers.formatting import seconds
from checkers.history import Op
from checkers.record import TraceEvent
from checkers.result import Result, not_checked
from checkers.stepwise import SECOND, FaultAware, names, number, span

SETTLE_S = 10.0
RECOVERY_S = 1.0
"""how long a system takes to recover; if the option ``patience_s`` is given, a quarter of it is used instead"""
SENT_MAX = 16_000
GROWTH_MAX = 16_000
WORK = frozenset({"append", "apply", "commit", "decide", "learned", "update"})
"""kinds of events that mean that a member learned something new"""
HELD = {"data_bytes": "memory", "log_bytes": "log"}

_time = attrgetter("time")


class _Usage(msgspec.Struct, gc=False):
    """A sample of the bytes that a node has sent and stores. ``life``: the trace index of the node's last start."""

    time: int
    event: int
    life: int
    sent: int
    held: dict[str, int]


class Rest(FaultAware):
    """Memory holds the events of kind ``usage``: one per second and member."""

    name = "rest"
    summary = "Do network traffic and memory use level off when the cluster is idle?"
    guarantee = "Nodes become idle when clients send no requests."
    severity = Severity.LIVENESS
    accepts = (
        shared.SETTLE_S.using("nodes must be idle after half of this time", SETTLE_S),
        shared.PATIENCE_S.using("the traffic limit applies per quarter of this time", 4 * RECOVERY_S),
        shared.NODES,
        shared.BYZANTINE,
    )
    anomalies = Anomalies(
        AnomalyType("still-sending", "an idle node sent more than heartbeats need"),
        AnomalyType("still-growing", "an idle node's memory or log kept growing"),
    )

    def __init__(self, options: Mapping[str, Any] | None = None) -> None:
        super().__init__(options)
        self._grace = int(self.option("settle_s") * SECOND) // 2
        self._recovery = int(number(self.options, "patience_s", 0) * SECOND) // 4 or int(RECOVERY_S * SECOND)
        self._usage: dict[str, list[_Usage]] = {}
        self._lives: dict[str, int] = {}
        self._work: list[tuple[int, int]] = []
        """intervals in which nodes processed new data; gaps of less than a second are merged"""
        self._open: set[int | str] = set()
        self._idle: list[tuple[int, int]] = []
        """spans without an open request that are long enough to check members"""
        self._since = self._ops = self._events = 0

    def observe(self, op: Op) -> None:
        self._ops += 1
        if self._nemesis.observe(op):
            return
        if op.type == "invoke":
            if not self._open and op.time > self._since + self._grace:
                self._idle.append((self._since, op.time))
            self._open.add(op.process)
        else:
            self._open.discard(op.process)
        self._since = op.time

    def observe_trace(self, event: TraceEvent) -> None:
        self._events += 1
        if event.kind in WORK:
            is_next = self._work and event.time < self._work[-1][1] + SECOND
            begin = self._work.pop()[0] if is_next else event.time
            self._work.append((begin, event.time))
        elif event.kind == "started":
            self._lives[event.node] = event.index
        elif event.kind == "usage" and event.node not in self._liars:
            sizes = {name: value for name, value in event.data.items() if type(value) is int}
            held = {name: sizes[name] for name in HELD if name in sizes}
            life = self._lives.get(event.node, -1)
            sample = _Usage(event.time, event.index, life, sizes.get("sent_bytes", 0), held)
            self._usage.setdefault(event.node, []).append(sample)

    def result(self) -> Result:
        if not self._ops and not self._events:
            return Result("unknown", self.name, why="the history and the trace are both empty")
        self._found, self._counts = [], {}
        judged = working = 0
        for due, begin, end in self._calm():
            working += min(begin, end) - due
            for node in sorted(self._usage):
                samples = self._usage[node]
                inside = samples[
                    bisect_left(samples, begin, key=_time) : bisect_right(samples, end, key=_time)
                ]
                if (
                    inside
                    and inside[-1].time - inside[0].time >= SECOND
                    and inside[0].life == inside[-1].life
                ):
                    judged += 1
                    self._judge(node, inside[0], inside[-1])
        result = not_checked(self.name, "too few usage samples while the cluster was idle")
        excused = Exemption(
            working / SECOND, self._since / SECOND, "second", "idle nodes were still replicating"
        )
        return with_exemptions(self._verdict({"rests": judged}, "") if judged else result, excused)

    def _calm(self) -> Iterator[tuple[int, int, int]]:
        """Yield (start, end of the leftover replication work, end) of each interval without requests or faults."""
        faults = [
            (f.since, f.since if f.permanent and LIFE in f.takes else span(f, self._since)[1])
            for f in self._nemesis.faults()
        ]
        for idle, end in self._idle:
            due = max([idle, *(last for first, last in faults if first < end)]) + self._grace
            earlier = bisect_left(self._work, (end,))
            if end - due >= SECOND:  # a shorter one cannot be checked, so nothing in it is excused
                yield due, max(due, self._work[earlier - 1][1] if earlier else 0), end

    def _judge(self, node: str, first: _Usage, last: _Usage) -> None:
        others = max(1, len(set(names(self.options, "nodes")) | self._usage.keys()) - 1)
        sent, time = last.sent - first.sent, last.time - first.time
        between = (
            f"between {seconds(first.time)} and {seconds(last.time)}, although there were no client requests"
        )
        events = [first.event, last.event]
        if sent * self._recovery > SENT_MAX * others * max(time, self._recovery):
            self._report(
                "still-sending", [], events, f"{node} sent {sent:,} bytes {between}", member=node, bytes=sent
            )
        for name, size in first.held.items():
            growth = last.held.get(name, 0) - size
            if growth > GROWTH_MAX + size // 10:
                text = f"the {HELD[name]} of {node} grew by {growth:,} bytes (to {size + growth:,} bytes) {between}"
                self._report("still-growing", [], events, text, member=node, bytes=growth)
