"""Annotates anomalies about lost or stale writes with the leader at the time of the write, and its successor.

The information comes from the adapters of third-party systems (``probe`` in harness/systems/port.py). It never
changes a verdict.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import NamedTuple

import msgspec

from checkers.formatting import seconds
from checkers.history import Op
from checkers.record import TraceEvent
from checkers.result import Anomaly, Result
from nodes.description import LED

LATER_NS = 30_000_000_000
"""An explanation mentions the next leader only if it was elected within this time after the write."""
ENDS = ("killed", "power_lost", "panic")


class Tenure(NamedTuple):
    """A node's time as leader (``stop`` -1: to the end), with the indexes of its first and last trace ``events``."""

    node: str
    term: int
    start: int
    stop: int
    events: tuple[int, ...]

    def at(self, time: int) -> bool:
        return self.start <= time and (self.stop < 0 or time < self.stop)


def tenures(trace: Iterable[TraceEvent]) -> list[Tenure]:
    """Return all leadership periods reported in the trace, ordered by start time."""
    found: list[Tenure] = []
    open_: dict[str, TraceEvent] = {}
    for event in trace:
        leads = event.kind == "role" and LED.leads(event.data)
        if event.kind != "role" and event.kind not in ENDS:
            continue
        begun = open_.pop(event.node, None)
        if begun is not None:
            found.append(_tenure(begun, event))
        if leads:
            open_[event.node] = event
    found += [_tenure(begun, None) for begun in open_.values()]
    return sorted(found, key=lambda r: (r.start, r.node))


def _tenure(begun: TraceEvent, ended: TraceEvent | None) -> Tenure:
    events = (begun.index,) if ended is None else (begun.index, ended.index)
    stop = -1 if ended is None else ended.time
    return Tenure(begun.node, LED.number(begun.data), begun.time, stop, events)


def annotate(results: Sequence[Result], history: Sequence[Op], trace: Iterable[TraceEvent]) -> list[Result]:
    """Return ``results``, adding to each anomaly of an acknowledged write the leader then, and its successor."""
    if not any(result.anomalies for result in results):
        return list(results)
    # Ignore node exits after the last op: they are the harness shutting the cluster down.
    last = history[-1].time
    events = [event for event in trace if event.kind not in ENDS or event.time <= last]
    periods = tenures(events)
    beliefs = [e for e in events if e.kind == "believes"]
    return [
        msgspec.structs.replace(
            result, anomalies=[_explained(a, history, periods, beliefs) for a in result.anomalies]
        )
        if result.verdict == "invalid"
        else result
        for result in results
    ]


def _explained(
    anomaly: Anomaly, history: Sequence[Op], periods: list[Tenure], beliefs: list[TraceEvent]
) -> Anomaly:
    writes = [history[i] for i in anomaly.op_indexes if history[i].type == "ok" and history[i].f != "read"]
    write = max(writes, key=lambda op: op.index, default=None)
    if write is None:
        return anomaly
    then = [r for r in periods if r.at(write.time)]
    after = next((r for r in periods if write.time < r.start <= write.time + LATER_NS), None)
    if not then and after is None:
        return anomaly
    belief = next((b for b in reversed(beliefs) if b.node == write.node and b.time <= write.time), None)
    words = [
        f"When client {write.process}'s {write.f} was acknowledged, at {seconds(write.time)}, {_led(then)}"
    ]
    if belief is not None:
        master = belief.data.get("master")
        words.append(f"{write.node} considered {'itself' if master == write.node else master} the master")
    if after is not None:
        both = [r.node for r in periods if r.node != after.node and r.at(after.start)]
        term = f" (term {after.term})" if after.term else ""
        still = f" while {' and '.join(both)} still acted as leader" if both else ""
        words.append(f"{after.node} became leader at {seconds(after.start)}{term}{still}")
    words += [
        f"{tenure.node} remained leader until {seconds(tenure.stop)}"
        for tenure in then
        if after is not None and tenure.stop > after.start
    ]
    shown = [*then, *([after] if after is not None else [])]
    seen = {i for tenure in shown for i in tenure.events} | ({belief.index} if belief is not None else set())
    return anomaly.continued(
        f"{'; '.join(words)}.",
        trace_indexes=sorted({*anomaly.trace_indexes, *seen}),
        data={**anomaly.data, "leaders": [r.node for r in shown]},
    )


def _led(then: Sequence[Tenure]) -> str:
    if not then:
        return "no node had reported being leader"
    said = " and ".join(
        f"{r.node} ({f'term {r.term}, ' * bool(r.term)}since {seconds(r.start)})" for r in then
    )
    verb = {1: "was the leader", 2: "were both leaders"}.get(len(then), "were all leaders")
    return f"{said} {verb}"
