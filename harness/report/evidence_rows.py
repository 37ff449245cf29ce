"""Format the operations, faults and trace events that prove an anomaly as table rows."""

from __future__ import annotations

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
    """An operation or event that proves an anomaly. Its bar is placed in percent; ``open``: outcome unknown."""

    index: str
    start: int
    when: str
    process: str
    node: str
    what: str
    key: str
    value: str
    label: str
    outcome: str
    kind: str
    error: str = ""
    left: float = 0.0
    width: float = 0.0
    open: bool = False
    impossible: bool = False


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
        label=_label(operation) or value,
        outcome=outcome,
        kind=kind or "info",
        error=error,
        width=float(end_time(operation) - invoke.time),
        open=operation.stop is None,
        impossible=not impossible.isdisjoint(history_indexes(operation)),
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


def _label(operation: Operation) -> str:
    ends = (operation.invoke,) if _is_receipt(operation) else (operation.complete, operation.invoke)
    displayed = [op for op in ends if op is not None and op.value is not None]
    return prose.brief(displayed[0].f, displayed[0].value) if displayed else ""


def fault_row(fault: Fault, end: int) -> Row:
    start = fault.start or 0
    stop = end if fault.stop is None else fault.stop
    return Row(
        index="\u2013".join(str(index) for index in fault.indexes),
        start=start,
        when=prose.span(start, fault.stop, 3),
        process="",
        node=", ".join(fault.targets),
        what=fault.family,
        key="",
        value=fault.what,
        label=fault.what,
        outcome=fault.outcome,
        kind="fault",
        width=float(stop - start),
    )


def event_row(event: TraceEvent) -> Row:
    text = trace_words(event)
    if event.kind == "apply" and "state" in event.data:
        text += f" (state checksum: {event.data['state']})"
    return Row(
        index=f"trace {event.index}",
        start=event.time,
        when=f"{prose.seconds(event.time)} s",
        process="",
        node=event.node,
        what=event.kind.replace("_", " "),
        key="",
        value=prose.shorten(text, VALUE_CHARS),
        label=text,
        outcome="",
        kind="trace",
    )
