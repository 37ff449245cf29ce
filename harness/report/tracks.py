"""The data of the timeline's tracks, apart from the operations. static/decode.js reads it. Times are in ns."""

from __future__ import annotations

from collections.abc import Callable, Sequence

import msgspec

from checkers.result import Result
from harness.diagnosis import prose
from harness.diagnosis.case import Case
from harness.diagnosis.damage import ADDS, Damage
from harness.diagnosis.event_descriptions import trace_words
from harness.diagnosis.faults import Fault, without_scripts
from harness.diagnosis.findings import Findings
from harness.diagnosis.incidents import Incident, is_assertion
from harness.diagnosis.operations import Operation, responding_nodes, steps_on
from harness.diagnosis.roles import Span
from harness.report.cycle import cycle_of
from harness.report.entry import Entries
from harness.report.fault_impact import Impact
from harness.report.key_orders import KeyOrder
from nemeses.family import HONESTY, MESSAGES

MS = 1_000_000
LABELS_MAX, MARKS_MAX, WRITES_MAX, LABEL_CHARS = 10, 8, 2_000, 110
PARAMETER_CHARS = 400
LABELLED_WRITES, OUTAGE_LABELS = 3, 2
"""so many of the affected writes, and of the requests that failed in an outage, get a label"""


class FaultBar(msgspec.Struct):
    """A fault, or one strike of a repeating one. ``nodes`` are those in whose tracks it is marked."""

    number: int
    family: str
    start: int
    stop: int | None
    what: str
    outcome: str
    observed: str
    recovery: str
    parameters: str
    impact: Impact | None
    nodes: list[str]
    is_idle: bool
    is_byzantine: bool


class Mark(msgspec.Struct):
    """A trace event that an anomaly cites. ``is_wrong``: the anomaly showed at this event."""

    index: int
    time: int
    node: str
    text: str
    is_wrong: bool


class Evidence(msgspec.Struct):
    """What the timeline shows of an anomaly. Operations are named by their history indexes.

    | field | meaning |
    |---|---|
    | ``start``, ``stop`` | the range that holds the evidence |
    | ``moment`` | when the anomaly showed |
    | ``outage`` | the period of an outage |
    | ``ops``, ``writes`` | the operations that the checker cites, and the writes that were affected |
    | ``labels`` | the few operations that are labelled in their nodes' tracks |
    | ``wrong`` | the operation with the wrong response |
    | ``arrows`` | the dependencies of a cycle, as (from, to, kind) |
    | ``notes`` | for each node, what its reads showed of the affected writes |
    """

    start: int
    stop: int
    moment: int
    outage: tuple[int, int] | None
    ops: list[int]
    writes: list[int]
    labels: list[tuple[int, str]]
    wrong: int | None
    marks: list[Mark]
    arrows: list[tuple[int, int, str]]
    notes: list[tuple[str, str]]


class Features(msgspec.Struct):
    """What a history has. An imported one may lack any of these."""

    times: bool
    nodes: bool
    keys: bool


class Tracks(msgspec.Struct):
    """``looks`` names the states in ``roles``. ``spreading`` has (time of an update, delay to half, delay to all)."""

    begin: int
    end: int
    has: Features
    faults: list[FaultBar]
    epoch: str
    looks: list[str]
    roles: list[tuple[str, list[Span]]]
    spreading: list[tuple[int, int, int]]
    anomalies: list[Evidence]
    orders: list[KeyOrder]
    records: Entries

    def operations(self) -> set[int]:
        """Return the history indexes that the tracks refer to, beyond those that checkers cite."""
        writes = {index for anomaly in self.anomalies for index in anomaly.writes}
        return writes | {index for order in self.orders for index, _ in order.steps}


def tracks(
    case: Case,
    found: Findings,
    orders: list[KeyOrder],
    records: Entries,
    impact: Callable[[int | None, int | None], Impact | None],
) -> Tracks:
    """``impact`` measures a fault by its start and its end."""
    lanes: dict[str, list[Span]] = {node: [] for node in case.nodes}
    return Tracks(
        begin=case.begin,
        end=found.roles.end,
        has=Features(case.is_timed, bool(case.nodes), case.has_keys),
        faults=[
            _bar(fault, one, impact(one.start, one.stop)) for fault in found.faults for one in _strikes(fault)
        ],
        epoch=case.roles.epoch,
        looks=found.labels,
        roles=list((lanes | found.roles.lanes).items()),
        spreading=_spreading(case.results),
        anomalies=[_evidence(incident, case.end) for incident in found.incidents],
        orders=orders,
        records=records,
    )


def _period(incident: Incident) -> tuple[int, int]:
    """Return the range that holds an anomaly's evidence and its damage."""
    damage = incident.damage
    return min(incident.start, damage.start), max(incident.stop, damage.stop, incident.seen)


def _strikes(fault: Fault) -> list[Fault]:
    return [one for one in fault.strikes or without_scripts([fault]) if one.start is not None]


def _bar(fault: Fault, strike: Fault, impact: Impact | None) -> FaultBar:
    parameters = ", ".join(f"{name}={prose.compact(value)}" for name, value in fault.detail.items())
    return FaultBar(
        number=fault.number,
        family="faults" if fault.is_script else fault.family,
        start=strike.start or 0,
        stop=strike.stop,
        what=strike.what,
        outcome=fault.outcome,
        observed=fault.seen,
        recovery=fault.after,
        parameters=prose.shorten(parameters, PARAMETER_CHARS),
        impact=impact,
        nodes=_cut_off(strike) or strike.targets,
        is_idle=fault.bite in ("did not bite", "unfired"),
        is_byzantine=HONESTY in fault.takes,
    )


def _cut_off(fault: Fault) -> list[str]:
    """Return the smaller side of a partition. A cut in one direction isolates nobody."""
    groups = fault.detail.get("groups")
    is_one_way = fault.detail.get("direction") in ("in", "out")
    if MESSAGES not in fault.takes or not isinstance(groups, list) or not groups or is_one_way:
        return []
    return [str(node) for node in min(groups[:2], key=len)]


def _evidence(incident: Incident, end: int) -> Evidence:
    is_outage = incident.is_outage
    damage = incident.damage
    start, stop = _period(incident)
    writes = [] if is_assertion(incident.anomaly) else damage.writes
    wrong = incident.wrong if damage.read is None else damage.read.invoke.index
    labelled = _labelled(incident, wrong)
    told = {node for one in labelled if _lacking(one, damage) for node in responding_nodes(one)}
    cycle = cycle_of(incident.facts.cycle)
    names = {part.ops[0]: f"{part.txn}: " for part in cycle if part.ops}
    return Evidence(
        start=start,
        stop=stop,
        moment=incident.damaged if is_outage else incident.seen,
        outage=(incident.damaged, _outage_end(incident, end)) if is_outage else None,
        ops=incident.ops,
        writes=[write.invoke.index for write in writes[:WRITES_MAX]],
        labels=[
            (one.invoke.index, names.get(one.invoke.index, "") + _label(one, incident)) for one in labelled
        ],
        wrong=wrong,
        marks=_marks(incident),
        arrows=[
            (part.ops[0], following.ops[0], part.edge)
            for part, following in zip(cycle, [*cycle[1:], *cycle[:1]], strict=True)
            if part.ops and following.ops
        ],
        notes=[
            (node, note) for node in incident.nodes if node not in told and (note := _holding(node, damage))
        ],
    )


def _outage_end(incident: Incident, end: int) -> int:
    """Return when service resumed, or the ``end`` of the run; if that was not traced, the end of the evidence."""
    return incident.seen if incident.silence is None else incident.silence.again or end


def _labelled(incident: Incident, wrong_index: int | None) -> list[Operation]:
    """Return the wrong operation, the first affected writes, and the first and last of the other cited operations."""
    cited = incident.operations
    wrong = [one for one in cited if one.invoke.index == wrong_index]
    ends = [cited[at] for at in sorted(range(len(cited)), key=lambda at: min(at, len(cited) - 1 - at))]
    distinct = {one.invoke.index: one for one in (*wrong, *incident.damage.writes[:LABELLED_WRITES], *ends)}
    most = max(LABELS_MAX, len(cycle_of(incident.facts.cycle)))
    return list(distinct.values())[: OUTAGE_LABELS if incident.is_outage else most]


def _label(operation: Operation, incident: Incident) -> str:
    """Return the elements that a read lacks, or a transaction's steps on the anomaly's keys; otherwise nothing."""
    if lacking := _lacking(operation, incident.damage):
        return prose.cut(f"{operation.invoke.f} lacks {prose.listing(lacking, 4)}", LABEL_CHARS)
    return prose.cut(", ".join(steps_on(operation, incident.keys)), LABEL_CHARS)


def _lacking(read: Operation, damage: Damage) -> list[str]:
    """Return the affected elements that were added before ``read`` began, and that its result does not have."""
    result = read.complete
    if (
        result is None
        or result.type != "ok"
        or read.invoke.value is not None
        or not isinstance(result.value, list)
    ):
        return []
    present = set(map(prose.compact, result.value))
    earlier = (write.invoke for write in damage.writes if write.invoke.time < read.invoke.time)
    added = (prose.compact(add.value) for add in earlier if add.f in ADDS and add.key == read.invoke.key)
    return [element for element in added if element not in present]


def _marks(incident: Incident) -> list[Mark]:
    is_momentary = not incident.is_outage and not incident.is_lasting
    last = incident.events[-1] if incident.events and is_momentary else None
    return [
        Mark(event.index, event.time, event.node, prose.cut(trace_words(event), LABEL_CHARS), event is last)
        for event in incident.events[-MARKS_MAX:]
    ]


def _holding(node: str, damage: Damage) -> str:
    """Say what the node's final reads showed of the affected writes. It may lack other writes too."""
    is_many = len(damage.writes) > 1
    if damage.read is None and node in damage.lacking:
        missed = f"{damage.lacking[node]:,} of the affected writes" if is_many else "the affected write"
        return f"a read lacks {missed}"
    if node in damage.having:
        return f"its last read has {'all affected writes' if is_many else 'the affected write'}"
    return ""


def _spreading(results: Sequence[Result]) -> list[tuple[int, int, int]]:
    curves = (result.coverage.get("curve", []) for result in results if result.checker == "spreading")
    return [(p["at_ns"], int(p["half_ms"] * MS), int(p["all_ms"] * MS)) for p in next(curves, [])]
