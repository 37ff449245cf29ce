"""Chooses the steps of a failed run that its report shows."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from itertools import islice
from operator import attrgetter

from checkers.record import TraceEvent
from harness.diagnosis import message_flow, prose
from harness.diagnosis.event_descriptions import trace_words
from harness.diagnosis.faults import without_scripts
from harness.diagnosis.findings import Findings
from harness.diagnosis.sequence.anchors import Anchor, anchors, is_about_period
from harness.diagnosis.sequence.arrows import Arrows
from harness.diagnosis.sequence.graph import Graph, Vertex, causal_past, reachable
from harness.storage.messages_file import DELIVERED, MESSAGE, REQUEST, TIMER, TRACE, WRITE, Activity
from harness.storage.steps_file import Blame, Step, Steps

STEPS_MAX = 400
CHAIN_MAX = 10
"""how many direct causes or consequences of one piece of evidence are key steps"""
TURNS_MAX = 12
"""how many crashes, starts and changes of role are key steps, and how many odd messages of each kind"""
KINDS_MAX = 30
TURNS = message_flow.ENDS | {"started", "role"}
REMOTENESS = 6
"""a step counts as this much farther from the evidence if it is periodic, and again if it did not lead there"""
TEXT_MAX = 400


def steps_to_failure(
    activities: Sequence[Activity], found: Findings, limit: int = STEPS_MAX, blame: Blame | None = None
) -> Steps | None:
    """Return at most ``limit`` steps, without states; None if the activities have none of the evidence."""
    graph = Graph(activities)
    marked = anchors(graph, found) if graph.steps and found.incidents else []
    if not marked:
        return None
    blamed = graph.find(blame.number, blame.node) if blame else None
    if blame and blamed:
        marked.append(Anchor(blamed, blame.cause, is_violation=True))
    ends = [anchor.step for anchor in marked]
    candidates = graph.steps[: max(step.position for step in ends) + 1]
    is_outage = is_about_period(found.incidents[0])
    # Any node could have ended an outage, so no step is irrelevant to it.
    past = set(candidates) if is_outage else causal_past(ends)
    arrows = Arrows(graph, found.faults)
    key = set(_key_steps(graph, ends, past, arrows))
    if is_outage:
        key.update(_last_of_each_kind(candidates)[-KINDS_MAX:])

    for step in key.union(*map(_serving, candidates)):
        step.is_periodic = False

    def remoteness(step: Vertex) -> tuple[bool, int]:
        return step not in key, _distance(step, ends) * REMOTENESS ** (step.is_periodic + (step not in past))

    steps = []
    expected = 0
    for step in sorted(sorted(candidates, key=remoteness)[:limit], key=attrgetter("position")):
        own = [anchor for anchor in marked if anchor.step is step]
        described = _described(step, arrows)
        described.relevance = "key" if step in key else "past" if step in past else "other"
        described.omitted = step.position - expected
        described.marks = [prose.cut(anchor.text, TEXT_MAX) for anchor in own]
        described.is_violation = any(anchor.is_violation for anchor in own)
        steps.append(described)
        expected = step.position + 1
    return Steps(
        steps=steps,
        faults=[fault for fault in _faults(found) if fault[0] <= steps[-1].time_ns][-limit:],
        conflicts=arrows.conflicts,
        is_outage=is_outage,
        is_simulated=graph.is_simulated,
        blame=blame if blamed else None,
    )


def _distance(step: Vertex, ends: Iterable[Vertex]) -> int:
    """Return how far a step is from the nearest evidence. Steps after it count double, as they did not cause it."""
    return min(max(end.position - step.position, 2 * (step.position - end.position)) for end in ends)


def _serving(step: Vertex) -> Iterator[Vertex]:
    """Yield the direct consequences of a client's request, if ``step`` handles one."""
    if any(one.kind == REQUEST for one in step.received):
        yield from islice(reachable([step], attrgetter("consequences")), CHAIN_MAX)


def _key_steps(graph: Graph, ends: Sequence[Vertex], past: set[Vertex], arrows: Arrows) -> Iterator[Vertex]:
    for end in ends:
        yield from islice(reachable([end], attrgetter("causes")), CHAIN_MAX)
        for step in _serving(end):
            if step in past or any(one.fate != DELIVERED for one in step.sent):
                yield step
        if not graph.is_simulated:  # a real node does not say which message it reacts to
            yield from past.intersection(graph.steps[max(0, end.position - CHAIN_MAX) : end.position])
    ordered = sorted(past, key=attrgetter("position"))
    turns = [step for step in ordered if any(one.kind == TRACE and one.type in TURNS for one in step.local)]
    disturbed = [
        [step for step in ordered if any(map(is_odd, step.received))]
        for is_odd in (arrows.is_conflicting, arrows.is_late, arrows.is_duplicate)
    ]
    for notable in (turns, *disturbed):
        yield from sorted(notable, key=lambda step: _distance(step, ends))[:TURNS_MAX]


def _last_of_each_kind(steps: Sequence[Vertex]) -> list[Vertex]:
    """Return how each node last handled each type of message and each timer. That shows what it is stuck in."""
    last = {
        (step.node, one.kind, one.type): step
        for step in steps
        for one in (*step.received, *step.local)
        if one.kind in (MESSAGE, TIMER)
    }
    return sorted(last.values(), key=attrgetter("position"))


def _described(step: Vertex, arrows: Arrows) -> Step:
    return Step(
        number=step.number,
        node=step.node,
        time_ns=step.time_ns,
        is_periodic=step.is_periodic,
        received=list(map(arrows.arrow, step.received)),
        sent=list(map(arrows.arrow, step.sent)),
        events=[prose.cut(_in_words(one), TEXT_MAX) for one in step.local],
        gist=prose.cut(_gist(step), TEXT_MAX),
    )


def _gist(step: Vertex) -> str:
    """Name a step's timer and one more event. Its arrow already says what it heard, and its mark what it violated."""
    timers = [one for one in step.local if one.kind == TIMER]
    others = [one for one in step.local if one.kind != TIMER and one.type not in ("heard", "invariant")]
    others.sort(key=lambda one: (one.type not in TURNS, one.kind == WRITE or one.type == "synced"))
    return ": ".join(_in_words(one).partition(";")[0] for one in timers[:1] + others[:1])


def _in_words(one: Activity) -> str:
    if one.kind == TRACE and one.type != "synced":
        return trace_words(TraceEvent(-1, one.time_ns, one.src, one.type, one.body))
    is_unsynced = one.kind == WRITE and one.body.get("sync") is False
    return message_flow.title(one) + (" without a sync" if is_unsynced else "")


def _faults(found: Findings) -> list[tuple[int, str]]:
    """Return the beginnings and ends of the faults. At the same time, an end comes first."""
    strikes = [one for fault in without_scripts(found.faults) for one in fault.strikes or [fault]]
    begun = [(one.start, one) for one in strikes if one.start is not None]
    edges = [(one.stop, f"Fault ends: {one.what}") for start, one in begun if one.stop and one.stop > start]
    edges += [(start, f"Fault: {one.what}") for start, one in begun]
    return sorted(edges, key=lambda edge: edge[0])
