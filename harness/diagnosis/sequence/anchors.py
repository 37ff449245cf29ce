"""Finds the steps at which a failure shows: the first violated invariant, and the evidence of the worst anomaly."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import NamedTuple

from checkers.record import TraceEvent
from checkers.requests import plain_name
from harness.diagnosis import prose
from harness.diagnosis.event_descriptions import trace_words
from harness.diagnosis.findings import Findings
from harness.diagnosis.incidents import Incident
from harness.diagnosis.operations import Operation, end_time
from harness.diagnosis.sequence.graph import Graph, Vertex
from harness.storage.messages_file import Activity
from nodes.kernel import TEMPORARILY_UNAVAILABLE

CITED_MAX = 6
VIOLATIONS = ("invariant", "panic")
"""the kinds of trace events that are wrong by themselves, if an anomaly cites them"""


class Anchor(NamedTuple):
    step: Vertex
    text: str
    is_violation: bool = False


def moments(found: Findings) -> list[int]:
    """Return the times around which the anchors lie."""
    if not found.incidents:
        return []
    worst = found.incidents[0]
    times = [time for one in _operations(worst) for time in (one.invoke.time, end_time(one))]
    return sorted({worst.damaged, worst.stop, *times, *(event.time for event in _events(found))})


def is_about_period(worst: Incident) -> bool:
    """Return whether something failed to happen, so that no single step is wrong."""
    return worst.is_outage or worst.is_lasting or not (worst.operations or worst.events)


def anchors(graph: Graph, found: Findings) -> list[Anchor]:
    worst = found.incidents[0]
    wrong = worst.events[-1:] if worst.is_of_one_step else []
    marked = [
        Anchor(step, f"{event.node}: {trace_words(event)}", event.kind in VIOLATIONS or event in wrong)
        for event in _events(found)
        if (step := _step_of(graph, event))
    ]
    for operation in _operations(worst):
        marked += _of_operation(graph, operation, is_wrong=operation.invoke.index == worst.wrong)
    if is_about_period(worst):
        begin = worst.start if worst.is_lasting and not worst.is_outage else worst.damaged
        for time, edge in {begin: "begins", worst.stop: "ends"}.items():
            before = [step for step in graph.steps if step.time_ns <= time]
            text = f"Last recorded step before the evidence {edge} at {prose.seconds(time)} s"
            marked += [Anchor(step, text) for step in before[-1:]]
    return marked


def _step_of(graph: Graph, event: TraceEvent) -> Vertex | None:
    """Return the step in which an event was traced. Only a simulation numbers its steps."""
    exact = graph.find(event.step, event.node) if graph.is_simulated and event.step else None
    return exact or graph.latest(event.node, event.time)


def _ends[Item](items: Sequence[Item]) -> list[Item]:
    """Return the first and the last few of many items."""
    half = CITED_MAX // 2
    return [*items[:half], *items[half:][-half:]]


def _events(found: Findings) -> list[TraceEvent]:
    violations = [event for one in found.incidents for event in one.events if event.kind in VIOLATIONS]
    first = sorted(violations, key=lambda event: event.index)[:1]
    return list({event.index: event for event in (*first, *_ends(found.incidents[0].events))}.values())


def _operations(worst: Incident) -> list[Operation]:
    wrong = [one for one in worst.operations if one.invoke.index == worst.wrong]
    cited = (*worst.damage.writes[:1], *_ends(worst.operations), *wrong)
    return list({one.invoke.index: one for one in cited}.values())


def _of_operation(graph: Graph, operation: Operation, *, is_wrong: bool) -> Iterator[Anchor]:
    """Mark the arrival of an operation's request, and its response. Of responses that differ, none is blamed."""
    invoke = operation.invoke
    client = f"c{invoke.process}"
    until = operation.complete.time if operation.complete else graph.steps[-1].time_ns
    during = [step for step in graph.steps if invoke.time <= step.time_ns <= until]
    requests = [(step, one) for step in during for one in step.received if plain_name(one.src) == client]
    if not requests:
        return
    msg_id = requests[-1][1].body.get("msg_id")
    name = f"client {invoke.process}'s {invoke.f}"
    start = next(step for step, one in requests if one.body.get("msg_id") == msg_id)
    replies = [
        (step, one)
        for step in during
        for one in step.sent
        if plain_name(one.dst) == client and one.body.get("in_reply_to") == msg_id
    ]
    versions = _versions(replies)
    if start not in versions:
        yield Anchor(start, f"Start of {name}")
    is_blamed = is_wrong and operation.stop is not None and len(versions) == 1
    for step in versions:
        yield Anchor(step, f"{'Wrong response' if is_blamed else 'Response'} to {name}", is_blamed)


def _versions(replies: Sequence[tuple[Vertex, Activity]]) -> list[Vertex]:
    """Return the first step that sent each distinct result, or else the one that sent the last rejection."""
    results = [(step, one) for step, one in replies if one.body.get("code") != TEMPORARILY_UNAVAILABLE]
    return list({repr(one.body): step for step, one in reversed(results or replies[-1:])}.values())
