"""Format the operations, faults and trace events that prove an anomaly as rows."""

from __future__ import annotations

from urllib.parse import urlencode

import msgspec

from checkers.record import TraceEvent
from harness.diagnosis import prose
from harness.diagnosis.event_descriptions import trace_words
from harness.diagnosis.faults import Fault
from harness.diagnosis.operations import (
    Operation,
    answered_by,
    contacted_node,
    end_time,
    error_of,
    history_indexes,
)

VALUE_CHARS = 600


class Row(msgspec.Struct):
    """An operation, fault or event that proves an anomaly. ``link`` is its address in the timeline."""

    index: str
    start: int
    when: str
    process: str
    node: str
    what: str
    key: str
    value: str
    outcome: str
    kind: str
    link: str
    impossible: bool = False
    elements: int = 0
    """the length of the list that an operation returned"""


def operation_row(operation: Operation, impossible: frozenset[int]) -> Row:
    invoke, complete = operation.invoke, operation.complete
    kind = None if complete is None else complete.type
    value = _value(operation)
    error = error_of(operation)
    other = answered_by(operation)
    outcome = (
        prose.outcome(kind) + (f" ({error})" if error else "") + (f", response from {other}" if other else "")
    )
    return Row(
        index="\u2013".join(str(index) for index in history_indexes(operation)),
        start=invoke.time,
        when=prose.span(invoke.time, end_time(operation), 3),
        process=str(invoke.process),
        node=contacted_node(operation),
        what=invoke.f,
        key="" if invoke.key is None else prose.shorten(str(invoke.key), 80),
        value=prose.shorten(value, VALUE_CHARS),
        outcome=outcome,
        kind=kind or "info",
        link=f"#op={invoke.index}",
        impossible=not impossible.isdisjoint(history_indexes(operation)),
        elements=len(complete.value) if complete and isinstance(complete.value, list) else 0,
    )


def _value(operation: Operation) -> str:
    """Format the operation's value. If the response is only metadata, show both the request and the response."""
    invoke, complete = operation.invoke, operation.complete
    displayed = prose.value_of(complete) if complete is not None else ""
    return (
        f"{prose.value_of(invoke)}, returned {displayed}"
        if _is_receipt(operation)
        else displayed or prose.value_of(invoke)
    )


def _is_receipt(operation: Operation) -> bool:
    """Return whether the response to a write is metadata, like ``{"revision": 7}``, rather than the value."""
    invoke, complete = operation.invoke, operation.complete
    if complete is None or invoke.value in (None, complete.value):
        return False
    return isinstance(complete.value, dict)


def fault_row(fault: Fault) -> Row:
    start = fault.start or 0
    return Row(
        index="\u2013".join(str(index) for index in fault.indexes),
        start=start,
        when=prose.span(start, fault.stop, 3),
        process="",
        node=", ".join(fault.targets),
        what=fault.family,
        key="",
        value=fault.what,
        outcome=fault.outcome,
        kind="fault",
        link=f"#fault={fault.number}",
    )


def event_row(event: TraceEvent) -> Row:
    text = trace_words(event)
    if event.kind == "apply" and "state" in event.data:
        text += f" (state checksum: {event.data['state']})"
    return Row(
        index=f"trace event {event.index}",
        start=event.time,
        when=f"{prose.seconds(event.time)} s",
        process="",
        node=event.node,
        what=event.kind.replace("_", " "),
        key="",
        value=prose.shorten(text, VALUE_CHARS),
        outcome="",
        kind="trace",
        link="#" + urlencode({"event": event.index, "at": prose.seconds(event.time, 9), "node": event.node}),
    )
