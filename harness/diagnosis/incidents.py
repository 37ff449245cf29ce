"""Locate each anomaly in its run: its witnesses, when it was caused and observed, and the nodes and faults involved.

A witness is an operation, fault or trace event that a checker cites as proof of an anomaly.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

import msgspec

from checkers.declarations import AnomalyType
from checkers.record import TraceEvent
from checkers.requests import ENTRIES
from checkers.result import Anomaly, Result
from harness.diagnosis import declared, prose
from harness.diagnosis.case import Case
from harness.diagnosis.faults import Fault
from harness.diagnosis.operations import Operation, end_time, history_indexes
from harness.diagnosis.outages import SILENCES, silent_since
from harness.diagnosis.severity import worst_first
from harness.diagnosis.suspected_faults import suspects

ANOMALIES_MAX = 200

MISREADS = ("duplicate-elements", "G1a", "G1b")
"""Anomaly types in which a transaction read an invalid value. ``data["txns"]`` lists the writer, then the reader."""
LOSSES = ("lost", "missing-update")
"""Anomaly types for lost data. They cite the acknowledged write first, then the reads that lack it."""
RESURRECTIONS = ("resurrected", "resurrected-element")
"""anomalies in which removed data was read again"""
UNDATED = ("lost-transfer",)
"""Anomaly types that only the final reads show. The history does not tell when or where the damage was done."""


class Incident(msgspec.Struct):
    """An anomaly, located in its run. Times are in ns.

    | field | meaning |
    |---|---|
    | ``start``, ``stop`` | time span of the evidence |
    | ``seen`` | when the anomaly was first observed |
    | ``damaged`` | when it was caused; equal to ``seen`` if unknown |
    | ``operations``, ``events``, ``cited_faults`` | its witnesses |
    | ``wrong`` | history index of the invocation that got an incorrect response, if known |
    | ``answered`` | nodes that responded incorrectly, or that acknowledged a lost write |
    | ``lacking`` | nodes that are missing the lost write |
    | ``written`` | nodes that accepted a write that was later read incorrectly |
    """

    number: int
    anomaly: Anomaly
    type: str
    checker: str
    declaration: AnomalyType
    meaning: str
    kind: str
    """the checker's name for this kind of anomaly, if it distinguishes kinds within ``type``"""
    key: str
    start: int
    stop: int
    seen: int
    damaged: int
    operations: list[Operation]
    events: list[TraceEvent]
    cited_faults: list[Fault]
    wrong: int | None
    answered: list[str]
    lacking: list[str]
    was_read: bool
    """True if the lost value's write was never acknowledged, and only a read shows that it existed."""
    written: list[str]
    keys: frozenset[str]
    suspects: list[Fault]
    """The faults blamed for the anomaly: those that shrinking proved necessary, or else the closest in time."""
    nodes: list[str]
    """All nodes of the run."""

    @property
    def ops(self) -> list[int]:
        """Return the history indexes of the operations that prove the anomaly."""
        return [index for operation in self.operations for index in history_indexes(operation)]

    @property
    def marks(self) -> list[tuple[int, str]]:
        """Return the time and the node of each trace event that proves the anomaly."""
        return [(event.time, event.node) for event in self.events]

    @property
    def quote(self) -> str:
        """Return the checker's own words as a sentence, or "" if it gave none."""
        text = prose.quote(self.anomaly)
        return text and prose.sentence(text, self.nodes)

    @property
    def when(self) -> str:
        if self.type in SILENCES:
            return f"since {prose.seconds(self.damaged)} s"
        return prose.span(self.start, self.stop, 3)


def is_assertion(anomaly: Anomaly) -> bool:
    """Return whether a user's own assertion failed (checkers/runs/assertions.py)."""
    return anomaly.data.keys() >= {"assertion", "undated"}


def witnesses(results: Sequence[Result]) -> tuple[frozenset[int], frozenset[int]]:
    """Return the history indexes and the trace indexes that the anomalies cite as evidence."""
    anomalies = [anomaly for result in results for anomaly in result.anomalies]
    return (
        frozenset(index for anomaly in anomalies for index in anomaly.op_indexes),
        frozenset(index for anomaly in anomalies for index in anomaly.trace_indexes),
    )


def blamed(case: Case) -> list[Result]:
    """Return the results of the checkers that determined the run's overall verdict."""
    return [result for result in case.results if result.verdict == case.verdict != "valid"]


def locate(
    case: Case, operations: Mapping[int, Operation], events: Mapping[int, TraceEvent], faults: Sequence[Fault]
) -> list[Incident]:
    """Locate up to ``ANOMALIES_MAX`` of the anomalies that determined the verdict, worst first."""
    found = worst_first(case.results, case.verdict)
    return [
        _locate(number, result, anomaly, operations, events, faults, case)
        for number, (result, anomaly) in enumerate(found[:ANOMALIES_MAX], 1)
    ]


def count_of_type(result: Result, kind: str) -> int:
    """Return how many anomalies of type ``kind`` the checker found, including those it counted but did not store."""
    kept = sum(anomaly.type == kind for anomaly in result.anomalies)
    for counted in (result.coverage.get("by_type"), result.coverage.get("anomalies")):
        if isinstance(counted, dict):
            return max(kept, int(counted.get(kind, 0)))
    only = len({anomaly.type for anomaly in result.anomalies}) == 1
    return max(kept, counted) if isinstance(counted, int) and only else kept


def _locate(
    number: int,
    result: Result,
    anomaly: Anomaly,
    operations: Mapping[int, Operation],
    events: Mapping[int, TraceEvent],
    faults: Sequence[Fault],
    case: Case,
) -> Incident:
    # an anomaly may name both the invocation and the completion of an operation: together they are one witness
    proving = {o.invoke.index: o for i in anomaly.op_indexes if (o := operations.get(i)) is not None}
    ordered = [proving[index] for index in sorted(proving)]
    traced = [events[index] for index in sorted(set(anomaly.trace_indexes)) if index in events]
    named = set(anomaly.op_indexes)
    cited_faults = [
        fault for fault in faults if fault.start is not None and not named.isdisjoint(fault.indexes)
    ]
    times = _times(anomaly, ordered, traced, cited_faults)
    if is_assertion(anomaly) and type(anomaly.data.get("seen_ns")) is int:
        times.append(anomaly.data["seen_ns"])
    start, stop = (min(times), max(times)) if times else (0, case.end)
    damaged, seen = _caused_and_observed(anomaly, ordered, stop)
    if is_assertion(anomaly) and ordered and anomaly.data["undated"]:
        damaged = ordered[0].invoke.time
    if (since := silent_since(case.history, anomaly, faults)) is not None:
        damaged = since
    wrong, answered, lacking = _answers(anomaly, ordered)
    began = damaged if anomaly.type == "dead-key" else start
    candidates = _could_lose(faults, answered, damaged, seen) if lacking and not case.is_smallest else faults
    accountable = suspects(candidates, began, damaged, seen, are_needed=case.is_smallest and number == 1)
    if anomaly.type in SILENCES and not case.is_smallest:
        # A fault that had healed does not explain an outage as well as one that was still in force.
        lasting = [fault for fault in faults if fault.active(seen, seen) and fault.active(0, start)]
        accountable = (
            cited_faults
            if anomaly.type == "standstill"
            else suspects(lasting, began, damaged, seen, are_needed=False) or accountable
        )[:1]
    declaration = declared.anomaly_type(result, anomaly.type)
    return Incident(
        number=number,
        anomaly=anomaly,
        type=anomaly.type,
        checker=result.checker,
        declaration=declaration,
        meaning=_meaning(declaration, anomaly),
        kind=str(anomaly.data.get("kind", "")),
        key=_key(anomaly, ordered),
        start=start,
        stop=stop,
        seen=seen,
        damaged=damaged,
        operations=ordered,
        events=traced,
        cited_faults=cited_faults,
        wrong=wrong,
        answered=answered,
        lacking=lacking,
        was_read=bool(lacking) and _from_first_success(ordered)[0] is not ordered[0],
        written=_responding_nodes([o for o in ordered if o.invoke.index in _writer_and_reader(anomaly)[:-1]]),
        keys=_keys(anomaly),
        suspects=accountable,
        nodes=case.nodes,
    )


def _could_lose(faults: Sequence[Fault], nodes: Sequence[str], written: int, missed: int) -> Sequence[Fault]:
    """Return the faults that could explain a lost write, or all ``faults`` if none qualifies.

    A fault qualifies if it was active at the time ``written``, or if it hit one of the acknowledging ``nodes``
    between then and ``missed``, when the loss was observed.
    """
    later = [fault for fault in faults if fault.active(written, missed)]
    hit = [fault for fault in later if not fault.gap(written) or set(nodes) & set(fault.targets)]
    return hit or faults


def _times(
    anomaly: Anomaly,
    ordered: Sequence[Operation],
    traced: Sequence[TraceEvent],
    cited_faults: Sequence[Fault],
) -> list[int]:
    """Return the start and end times of the operations, trace events and faults that the anomaly cites."""
    times = [time for o in ordered for time in (o.invoke.time, end_time(o))]
    # Skip leader-change events that harness/diagnosis/leader_changes.py attached as context: they are not evidence.
    times += [event.time for event in traced if not (ordered and "leaders" in anomaly.data)]
    return times + [time for f in cited_faults for time in (f.start, f.stop) if time is not None]


def _caused_and_observed(anomaly: Anomaly, ordered: Sequence[Operation], stop: int) -> tuple[int, int]:
    """Return when the anomaly was caused (for lost data, acknowledged) and when a client first saw it, in ns."""
    if anomaly.type in LOSSES and len(ordered) > 1:
        known, *later = _from_first_success(ordered)
        return end_time(known), later[0].invoke.time if later else stop
    removed = [o for o in ordered if anomaly.type in RESURRECTIONS and o.invoke.f == "remove"]
    if removed:
        return end_time(removed[-1]), stop
    named = _wrong_operation(anomaly, ordered)
    return (stop, stop) if named is None else (named.invoke.time, end_time(named))


def _from_first_success(ordered: Sequence[Operation]) -> Sequence[Operation]:
    """Drop the operations that precede the first successful one; if none succeeded, return them all."""
    first = next((n for n, o in enumerate(ordered) if o.complete is not None and o.complete.type == "ok"), 0)
    return ordered[first:]


def _wrong_operation(anomaly: Anomaly, ordered: Sequence[Operation]) -> Operation | None:
    """Return the operation with the wrong response (in a cycle, the only one that missed a write), or None."""
    named = [anomaly.data.get("op"), *_writer_and_reader(anomaly)[-1:]]
    cycle = anomaly.data.get("cycle")
    if isinstance(cycle, list) and all(isinstance(step, dict) for step in cycle):
        missed = [step.get("ops") for step in cycle if step.get("edge") == "rw"]
        named += missed[0] if len(missed) == 1 and isinstance(missed[0], list) else []
    return next((o for o in ordered if not set(history_indexes(o)).isdisjoint(named)), None)


def _answers(anomaly: Anomaly, ordered: Sequence[Operation]) -> tuple[int | None, list[str], list[str]]:
    """Return (index of the incorrectly answered operation, responding nodes, nodes missing a lost write)."""
    if anomaly.type in SILENCES or not ordered or (anomaly.trace_indexes and ENTRIES in anomaly.data):
        # For outages and diverging replica logs, the node that a client contacted is not to blame.
        return None, [], []
    if anomaly.type in LOSSES and len(ordered) > 1:
        known, *later = _from_first_success(ordered)
        return None, _responding_nodes([known]), _responding_nodes(later)
    only = ordered[0] if len(ordered) == 1 and not anomaly.trace_indexes else None
    named = _wrong_operation(anomaly, ordered) or only
    return (
        (None, _responding_nodes(ordered), [])
        if named is None
        else (named.invoke.index, _responding_nodes([named]), [])
    )


def _writer_and_reader(anomaly: Anomaly) -> list[Any]:
    """Return the history indexes [writer, reader] for an anomaly type in ``MISREADS``, else an empty list."""
    txns = anomaly.data.get("txns")
    return [txn[0] for txn in txns] if anomaly.type in MISREADS and isinstance(txns, list) else []


def _responding_nodes(operations: Sequence[Operation]) -> list[str]:
    nodes = [(o.complete.node if o.complete is not None else None) or o.invoke.node for o in operations]
    return sorted({node for node in nodes if node is not None})


def _keys(anomaly: Anomaly) -> frozenset[str]:
    """Return the data keys involved in the anomaly, including those in its dependency cycle, if any."""
    cycle = anomaly.data.get("cycle")
    steps = cycle if isinstance(cycle, list) else []
    found = {str(step["key"]) for step in steps if isinstance(step, dict) and step.get("key") is not None}
    if (named := anomaly.data.get("key")) is not None:
        found.add(prose.compact(named))
    return frozenset(found)


def _meaning(declaration: AnomalyType, anomaly: Anomaly) -> str:
    """Return a plain-language description of the anomaly, or an empty string if its type is not known."""
    description = declared.meaning(declaration, anomaly)
    if type(term := anomaly.data.get("term")) is int:
        description = description.replace("in the same term", f"in term {term}")
    subjects = ("element", "an element", "element "), ("member", "a member", ""), ("member", "a node", "")
    for name, subject, called in subjects:
        value = anomaly.data.get(name)
        if value is not None and description.startswith(f"{subject} "):
            shown = value if isinstance(value, str) and not called else prose.compact(value)
            return f"{called}{prose.shorten(shown, 40)}{description.removeprefix(subject)}"
    return description


def _key(anomaly: Anomaly, ordered: Sequence[Operation]) -> str:
    """Return the data key that the anomaly reports, falling back to the key shared by all its operations."""
    if (named := anomaly.data.get("key")) is not None:
        return prose.shorten(named if isinstance(named, str) else prose.compact(named), 80)
    if anomaly.type in SILENCES:
        return ""  # an outage cites only a few of its requests, which may share a key by chance
    keys = {prose.compact(o.invoke.key) for o in ordered if o.invoke.key is not None}
    return prose.shorten(min(keys).strip('"'), 80) if len(keys) == 1 else ""
