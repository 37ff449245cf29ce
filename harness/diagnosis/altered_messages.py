"""Finds the message that a Byzantine node altered, and that is closest to the worst anomaly."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from typing import Any, NamedTuple

from harness.diagnosis import prose, references
from harness.diagnosis.case import Case
from harness.diagnosis.event_descriptions import alteration_words, client_words
from harness.diagnosis.events import Event, at_moment
from harness.diagnosis.findings import Findings
from harness.diagnosis.incidents import Incident
from harness.diagnosis.operations import end_time
from harness.diagnosis.references import Reference
from harness.storage import run_reader
from harness.storage.messages_file import ALTERED_FILE, read_messages
from nemeses.family import HONESTY
from nodes.alterations import ALTERED
from nodes.rewriting import CONTENT


class Altered(NamedTuple):
    """An altered message. ``data`` is as nodes/alterations.py describes it."""

    time: int
    node: str
    data: dict[str, Any]
    reference: Reference


def altered_message(case: Case, found: Findings) -> list[Event]:
    """Return the altered message as an event, if one was recorded before the anomaly showed."""
    if not any(HONESTY in fault.takes for fault in found.blamed):
        return []
    worst = found.incidents[0]
    before = [one for one in _recorded(case) if one.time <= worst.seen]
    if not before:
        return []
    chosen = _closest(before, worst)
    text = f"{chosen.node} {alteration_words(chosen.data)}"
    support = [chosen.reference]
    if others := sum(one.node == chosen.node for one in before if one.time < chosen.time):
        text += f"; it had altered {prose.count(others, 'message')} before"
        support.append(Reference(chosen.reference.file))
    return [at_moment(chosen.time, text, references.joined(support), chosen.node)]


def _closest(before: Sequence[Altered], worst: Incident) -> Altered:
    """Return the false reply that the evidence has, the first message with one of its values, or else the last.

    Only a message to a node can explain a violation inside that node.
    """
    if worst.events:
        telling = [one for one in before if any(one.data.get("to") == event.node for event in worst.events)]
        side, shown = "true", [one.invoke.value for one in worst.operations]
    else:
        telling = [one for one in before if one.data.get("type") != "error"]
        side, shown = "false", [one.complete.value for one in worst.operations if one.complete]
    values = set(_leaves(shown))
    with_value = [one for one in telling if side in one.data and _is_among(one.data[side], values)]
    with_value.sort(key=lambda one: not _is_data(one))  # a term or an index may match by chance
    replies = [one for one in telling if _is_cited(one, worst)]
    return [*replies[-1:], *with_value[:1], *telling[-1:], before[-1]][0]


def _recorded(case: Case) -> Iterator[Altered]:
    """Real nodes report these messages in the trace. In simulation, a replay records them."""
    if case.is_real and case.trace is not None:
        for event in run_reader.trace(case.trace, frozenset({ALTERED}), frozenset(), []):
            yield Altered(event.time, event.node, event.data, references.to_events([event])[0])
    elif case.directory is not None:
        for line, one in enumerate(read_messages(case.directory, ALTERED_FILE), 1):
            yield Altered(one.time_ns, one.src, one.body, Reference(ALTERED_FILE, line))


def _is_cited(altered: Altered, worst: Incident) -> bool:
    """Return whether a message is the reply to an operation that the checker cites."""
    receiver = client_words(str(altered.data.get("to")))
    cited = [one for one in worst.operations if one.invoke.index == worst.wrong] or worst.operations
    return any(
        receiver == f"client {one.invoke.process}" and one.invoke.time <= altered.time <= end_time(one)
        for one in cited
    )


def _is_data(altered: Altered) -> bool:
    """Return whether the altered field has data of clients."""
    return not CONTENT.isdisjoint(re.findall(r"\w+", str(altered.data.get("field"))))


def _is_among(value: Any, values: set[str]) -> bool:
    """Every flag is true or false, so it would match by chance."""
    return not isinstance(value, bool) and prose.compact(value) in values


def _leaves(value: Any) -> Iterator[str]:
    if isinstance(value, list | dict):
        for part in value.values() if isinstance(value, dict) else value:
            yield from _leaves(part)
    else:
        yield prose.compact(value)
