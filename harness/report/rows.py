"""Format the operations, faults and trace events that prove an anomaly as table rows."""

from __future__ import annotations

import re
from collections.abc import Callable, Collection
from typing import Any

import msgspec

from checkers.record import TraceEvent
from checkers.requests import SETUP_CLIENT, ordinal, parse
from harness.diagnosis import words
from harness.report.faults import Fault
from harness.report.operations import Operation

VALUE_CHARS = 600


class Row(msgspec.Struct):
    """A table row for an operation or event that proves an anomaly.

    ``left`` and ``width`` position its timeline bar, in percent. ``open`` is True if its outcome is unknown.
    """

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


def history_indexes(operation: Operation) -> list[int]:
    """Return the history indexes of the invocation and, if there is one, the completion."""
    complete = operation.complete
    return [operation.invoke.index] if complete is None else [operation.invoke.index, complete.index]


def end_time(operation: Operation) -> int:
    """Return the time in ns of the completion, or of the invocation if the operation never completed."""
    return operation.invoke.time if operation.complete is None else operation.complete.time


def operation_row(operation: Operation, impossible: frozenset[int]) -> Row:
    invoke, complete = operation.invoke, operation.complete
    kind = None if complete is None else complete.type
    value = _value(operation)
    error = words.shorten(words.error(complete.error), 120) if complete is not None else ""
    other = answered_by(operation)
    outcome = (
        words.outcome(kind) + (f" ({error})" if error else "") + (f", answered by {other}" if other else "")
    )
    return Row(
        index="\u2013".join(str(index) for index in history_indexes(operation)),
        start=invoke.time,
        when=words.span(invoke.time, end_time(operation), 3),
        process=str(invoke.process),
        node=invoke.node or (complete.node if complete is not None else None) or "",
        what=invoke.f,
        key="" if invoke.key is None else words.shorten(str(invoke.key), 80),
        value=words.shorten(value, VALUE_CHARS),
        label=_label(operation) or value,
        outcome=outcome,
        kind=kind or "info",
        error=error,
        width=float(end_time(operation) - invoke.time),
        open=operation.stop is None,
        impossible=not impossible.isdisjoint(history_indexes(operation)),
    )


def answered_by(operation: Operation) -> str:
    """Return the responding node if it differs from the node that the client first contacted, else ""."""
    contacted, done = operation.invoke.node, operation.complete
    return done.node if contacted and done is not None and done.node and done.node != contacted else ""


def _value(operation: Operation) -> str:
    """Format the operation's value. If the response is only metadata, show both the request and the response."""
    invoke, complete = operation.invoke, operation.complete
    displayed = words.value_of(complete) if complete is not None else ""
    return (
        f"{words.value_of(invoke)}, answered {displayed}"
        if _is_receipt(operation)
        else displayed or words.value_of(invoke)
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
    return words.brief(displayed[0].f, displayed[0].value) if displayed else ""


def fault_row(fault: Fault, end: int) -> Row:
    start = fault.start or 0
    stop = end if fault.stop is None else fault.stop
    return Row(
        index="\u2013".join(str(index) for index in fault.indexes),
        start=start,
        when=words.span(start, fault.stop, 3),
        process="",
        node=", ".join(fault.targets),
        what=fault.family,
        key="",
        value=fault.what,
        label=fault.what,
        outcome=fault.bite,
        kind="fault",
        width=float(stop - start),
    )


def event_row(event: TraceEvent) -> Row:
    text = trace_words(event)
    if event.kind == "apply" and "state" in event.data:
        text += f" (checksum of its data: {event.data['state']})"
    return Row(
        index=f"trace {event.index}",
        start=event.time,
        when=f"{words.seconds(event.time)} s",
        process="",
        node=event.node,
        what=event.kind.replace("_", " "),
        key="",
        value=words.shorten(text, VALUE_CHARS),
        label=text,
        outcome="",
        kind="trace",
    )


def steps_on(operation: Operation, keys: Collection[str]) -> list[str]:
    """Format a transaction's reads and writes of ``keys``. Return an empty list if the operation is not a
    transaction.
    """
    done = operation.complete
    value = done.value if done is not None and done.value is not None else operation.invoke.value
    steps = [s for s in value if words.is_step(s)] if isinstance(value, list) else []
    answered = done is not None and done.type == "ok"
    return [
        words.brief("txn", [[*step[:2], _abbreviate_to_duplicate(step[2])]])
        + (" = nothing" if answered and step[0] == "r" and not step[2] else "")
        for step in steps
        if words.compact(step[1]) in keys
    ]


def _abbreviate_to_duplicate(value: Any) -> Any:
    """Abbreviate a long list to the part around its first duplicate element. Return other values unchanged."""
    if isinstance(value, list) and len(value) > 5:
        again = next((i for i, item in enumerate(value) if item in value[:i]), None)
        if again is not None:
            first = value.index(value[again])
            between = value[first:again] if again - first < 3 else [value[again], "\u2026"]
            return ["\u2026", *between, value[again]]
    return value


# --- trace events in words --------------------------------------------------------------------------------


def _request(identity: str) -> str:
    """Describe a client request id: ``c4:12`` gives ``process 4's 12th operation``."""
    if found := parse(str(identity)):
        return f"process {found[0]}'s {ordinal(found[1])} operation"
    return "a setup request" if str(identity).startswith(f"{SETUP_CLIENT}:") else identity


def _update(identity: str) -> str:
    """Describe an update by its origin and number: ``n3/65fc39a4:6`` gives ``n3's update no. 6``."""
    found = re.fullmatch(r"([^/:]+)(?:/\w+)?:(\d+)", str(identity))
    return f"{found[1]}'s update no. {found[2]}" if found else f"update {identity}"


def _describe_statement(event: TraceEvent) -> str:
    """Describe a signed proposal or vote: the node's own, or one that it received."""
    data = event.data
    did = "signed a" if data["by"] == event.node else f"heard {data['by']}'s"
    block = f"block {data['value'][:8]}" if data["value"] else "no block"
    return f"{did} {data['kind']} for {block} in round {data['round']} of height {data['height']}"


def _appended(data: dict[str, Any]) -> str:
    entries, first = data.get("entries", []), data.get("index", 0)
    shown = [
        f"{first + n} (term {term}{f', {_request(who)}' if who else ''})"
        for n, (term, who) in enumerate(entries)
    ]
    return f"appended {'entry' if len(shown) == 1 else 'entries'} {words.listing(shown, 5)}"


def _started(data: dict[str, Any]) -> str:
    begun = f"started (incarnation {data.get('incarnation', '?')})"
    if "last_index" not in data:
        return begun
    return (
        f"{begun} with term {data.get('term', '?')}"
        f" and a log up to entry {data.get('last_index', '?')} of term {data.get('last_term', '?')}"
    )


def _describe_membership(event: TraceEvent) -> str:
    """Describe a membership event, in which one node marks another as alive, suspect or dead."""
    data = event.data
    if data["member"] == event.node:
        return f"declared itself {data['state']} (incarnation {data['incarnation']})"
    by = f", by word of {data['from']}" if data.get("from") not in (None, event.node) else ""
    return f"took {data['member']} for {data['state']} (incarnation {data['incarnation']}{by})"


_EVENT_FORMATTERS: dict[str, Callable[[dict[str, Any]], str]] = {
    "role": lambda d: (
        "no longer said whether it leads"
        if d["role"] == "unknown"
        else " in ".join(
            [
                f"became {d['role']}",
                *(
                    f"{name} {value}"
                    for name, value in d.items()
                    if name != "role" and (name, value) != ("term", 0)
                ),
            ]
        )
    ),
    "unsynced": lambda d: (
        f"lost {d['lost_bytes']:,} bytes of {d['lost_writes']:,} writes, and {d['lost_names']} names; "
        f"it had asked for {d['syncs']:,} syncs"
    ),
    "believes": lambda d: f"knew {d['master']} as the master",
    "vote": lambda d: f"voted for {d['for']} in term {d['term']}",
    "append": _appended,
    "truncate": lambda d: f"removed the entries after {d['after']} from its log",
    "snapshot": lambda d: f"took a snapshot in the place of its log up to entry {d['last_index']}",
    "commit": lambda d: f"committed up to entry {d['index']} (of term {d['entry_term']}) in term {d['term']}",
    "apply": lambda d: f"applied its log up to entry {d['index']}",
    "started": _started,
    "decide": lambda d: (
        f"decided block {d['id'][:8]} in round {d['round']} of height {d['height']}: "
        f"{words.listing([_request(one) for one in d['value']] or ['no request'], 6)}"
    ),
    "update": lambda d: (
        f"accepted {'add' if d['f'] == 'count' else d['f']} {words.compact(d['value'])} as {_update(d['id'])}"
    ),
    "learned": lambda d: f"received {_update(d['id'])} from {d['from']}",
    "forgot": lambda d: f"dropped its record of a remove ({_update(d['id'])})",
    "usage": lambda d: (
        f"held {d['data_bytes'] or 0:,} bytes of data and {d['log_bytes']:,} of log, and had sent {d['sent_bytes']:,}"
    ),
    "panic": lambda d: f"crashed: {d['why']}",
    "state": lambda d: f"held data with checksum {d['state']} after entry {d['index']}",
    "killed": lambda _: "killed",
    "disk_lost": lambda d: f"lost its disk, and {d.get('lost_bytes', 0):,} bytes with it",
    "power_lost": lambda d: f"lost power and {d.get('lost_bytes', 0):,} unsynced bytes",
    "paused": lambda _: "paused",
    "resumed": lambda _: "resumed",
}


def trace_words(event: TraceEvent) -> str:
    """Describe an event, as in ``became leader in term 3``. Unknown events are shown as JSON."""
    formatter = _EVENT_FORMATTERS.get(event.kind)
    try:
        if event.kind == "member":
            return _describe_membership(event)
        if event.kind == "heard":
            return _describe_statement(event)
        return formatter(event.data) if formatter else words.compact(event.data)
    except (KeyError, TypeError, ValueError):
        return words.compact(event.data)
