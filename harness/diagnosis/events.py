"""An event of a summary, and how operations, faults and trace events are worded as such."""

from __future__ import annotations

import re
from collections.abc import Collection
from typing import Any
from urllib.parse import urlencode

import msgspec

from checkers.faults import LIFE
from checkers.record import TraceEvent
from harness.diagnosis import lost_files, prose, references
from harness.diagnosis.damage import READS, is_ok
from harness.diagnosis.event_descriptions import trace_words
from harness.diagnosis.faults import STEPPED, Fault, disturbances, forced_words
from harness.diagnosis.findings import Findings
from harness.diagnosis.nearby_faults import FOREVER
from harness.diagnosis.operations import (
    Operation,
    contacted_node,
    error_of,
    responding_node,
    responding_nodes,
)
from harness.diagnosis.references import References
from harness.diagnosis.roles import Roles
from nemeses.types.request import RETRY

STEPS_MAX = 4
"""how many reads and writes of a transaction are shown"""
TEXT_MAX = 300
TAKES = ("dequeue", "pop")
"""the requests that return null if there is nothing to take"""


class Event(msgspec.Struct, frozen=True):
    """Something that happened at ``time`` (in ns), as a sentence. ``link`` is its address in the timeline.

    ``references`` are the records from which it takes its nodes, values and times.
    """

    time: int
    text: str
    link: str
    references: References
    node: str = ""
    is_receipt: bool = False
    """whether ``time`` is when a client received a successful response of ``node``"""


def at_moment(time: int, text: str, support: References, node: str = "", **selected: int) -> Event:
    """Return an event that links to a moment on a node, or to the ``selected`` fault or trace event."""
    address: dict[str, object] = {**selected, "at": prose.seconds(time, 9)}
    if node:
        address["node"] = node
    return Event(time, text, f"#{urlencode(address)}", support, node)


def at_operation(operation: Operation, text: str, *others: Operation) -> Event:
    """Return an event at the response to an operation, or at its invocation if the outcome is unknown."""
    time = operation.invoke.time if operation.stop is None else operation.stop
    link, support = f"#op={operation.invoke.index}", references.to_operations(operation, *others)
    return Event(time, text, link, support, responding_node(operation), is_ok(operation))


def at_invocation(operation: Operation, name: str) -> Event:
    """Return the event that the operation ``name`` was sent."""
    node = contacted_node(operation)
    text = f"{name} was sent to {node}" if node else f"{name} was sent"
    link = f"#op={operation.invoke.index}"
    return Event(operation.invoke.time, text, link, references.to_operations(operation), node)


def on_node(operation: Operation) -> str:
    node = prose.listing(responding_nodes(operation))
    return f" on {node}" if node else ""


def request_words(operation: Operation) -> str:
    """Name a request and its client, as in ``client 4's write of 3 to key 1``."""
    return f"client {operation.invoke.process}'s {prose.deed(operation.invoke).removeprefix('the ')}"


def operation_words(operation: Operation, keys: Collection[str] = ()) -> str:
    """Say what a client asked for, and what it was told. ``keys`` are the parts of the response that matter most."""
    invoke = operation.invoke
    if _steps(operation):
        return transaction_words(f"client {invoke.process}'s transaction", operation, keys)
    request = request_words(operation)
    node = prose.listing(responding_nodes(operation))
    if operation.complete is None or operation.stop is None:
        to = f" to {node}" if node else ""
        return f"{request} was sent{to}, and its outcome is unknown"
    if not is_ok(operation):
        error = error_of(operation)
        return f"{request} failed{on_node(operation)}" + (f": {error}" if error else "")
    result = operation.complete.value
    if invoke.f == "committed" and (offsets := prose.offsets({} if result is None else result)):
        return f"{request}{on_node(operation)} returned {offsets}"
    if invoke.f == "acquire" and type(result) is int and result != invoke.value:
        return f"{request}{on_node(operation)} succeeded with token {result}"
    if invoke.f in TAKES and result is None:
        return f"{request}{on_node(operation)} returned nothing"
    if invoke.f in READS or result not in (None, invoke.value):
        return f"{request}{on_node(operation)} returned {prose.plain(result, keys)}"
    return f"{node or 'the system'} acknowledged {request}"


def transaction_words(name: str, operation: Operation, keys: Collection[str]) -> str:
    """Say what the transaction ``name`` did with ``keys``, as in ``T1 committed on n0: it read key 3 as [1]``."""
    is_committed = is_ok(operation)
    steps = _steps(operation)
    steps = [step for step in steps if str(step[1]) in keys or prose.compact(step[1]) in keys] or steps
    if not steps:
        return f"{name}: {operation_words(operation)}"
    did = list(dict.fromkeys(_step_words(step, is_committed=is_committed) for step in steps))
    listed = prose.listing(did)
    if len(did) > STEPS_MAX:
        listed = f"{prose.listing(did[: STEPS_MAX - 1])}, among other things"
    if is_committed:
        return f"{name} committed{on_node(operation)}: it {listed}"
    outcome = "began, with an unknown outcome," if operation.stop is None else "failed"
    return f"{name} {outcome}{on_node(operation)}".rstrip(",") + f": it tried to {listed}"


def _steps(operation: Operation) -> list[list[Any]]:
    """Return the reads and writes of a transaction, with their results if it committed; none for other operations."""
    value = operation.complete.value if operation.complete and is_ok(operation) else operation.invoke.value
    if isinstance(value, list) and all(prose.is_step(step) for step in value) and operation.invoke.f == "txn":
        return value
    return []


def _step_words(step: list[Any], *, is_committed: bool) -> str:
    function, key, value = step
    if function == "r" and is_committed and value in (None, []):
        return f"found key {prose.plain(key)} empty"
    if function == "r":
        return f"read key {prose.plain(key)}" + (f" as {prose.plain(value)}" if is_committed else "")
    verb = {"append": "appended", "w": "wrote"}.get(function, f"did {function} of")
    if not is_committed:
        verb = "write" if function == "w" else function
    return f"{verb} {prose.plain(value)} to key {prose.plain(key)}"


def of_trace(event: TraceEvent) -> Event:
    words = prose.cut(prose.for_summary(trace_words(event)), TEXT_MAX)
    verb = "was " if event.kind == "killed" else ""
    return at_event(event, f"{event.node} {verb}{words}")


def at_event(event: TraceEvent, text: str, *others: TraceEvent) -> Event:
    support = references.to_events([event, *others])
    return at_moment(event.time, text, support, event.node, event=event.index)


def of_fault(fault: Fault, found: Findings) -> Event:
    """Describe a fault, as in ``n0 (leader) was cut off from n1 and n2 (partition, 1.100-6.100 s)``."""
    subject = fault.phrase.subject
    if leader := targeted_leader(fault, found.roles):
        role = found.labels[0] or "leader"
        name = re.compile(rf"(?<![\w.-]){re.escape(leader)}(?![\w.'-])")
        subject = name.sub(lambda match: f"{match[0]} ({role})", subject, count=1)
    brief = (
        "" if fault.family == "link" else fault.phrase.brief
    )  # without its rates, it seems to hit every message
    clause = msgspec.structs.replace(fault.phrase, subject=subject, brief=brief).clause
    start = fault.start or 0
    parts = [f"{clause} ({fault.type}, {prose.span(start, fault.disk_healed or fault.stop, 3)})"]
    is_described = fault.family == "step" and fault.struck is not None
    if is_described or fault.type in (
        STEPPED,
        f"request:{RETRY}",
    ):  # the clause says what kind of fault it was
        parts = [clause if fault.stop == start else f"{clause} ({prose.span(start, fault.stop, 3)})"]
    if fault.forced:
        parts.append(forced_words(fault.forced))
    if fault.lost_writes:
        files = lost_files.named(fault.losses)
        to = f" to {files}" if files else ""
        parts.append(f"{prose.listing(list(fault.lost_writes))} lost unsynced writes{to}")
    elif (down := _went_down(fault, found)) and not fault.struck and "restarted" not in clause:
        parts.append(f"{prose.listing(down)} went down during this fault")
    return at_moment(start, "; ".join(parts), _of_fault(fault, found, leader), fault=fault.number)


def _went_down(fault: Fault, found: Findings) -> list[str]:
    """Return the targets that went down during a fault, except those that this or another fault took down."""
    start, stop = fault.start or 0, FOREVER if fault.stop is None else fault.stop
    crashes = [one for one in disturbances(found.faults) if LIFE in one.takes and one.active(start, stop)]
    taken_down = {node for one in crashes for node in one.targets}
    return [] if LIFE in fault.takes else [node for node in fault.crashed if node not in taken_down]


def _of_fault(fault: Fault, found: Findings, leader: str | None) -> References:
    """Refer to a fault, to the events that date it or name its files, and to the leader's last report of its role."""
    dating = [e for e in found.events if e.node in fault.targets and e.time in (fault.start, fault.stop)]
    roles = [e for e in found.events if (e.node, e.kind) == (leader, "role") and e.time <= (fault.start or 0)]
    events = [*dating, *fault.losses, *roles[-1:]]
    return references.joined(references.to_faults([fault]), references.to_events(events))


def targeted_leader(fault: Fault, roles: Roles) -> str | None:
    """Return the fault's target that was the leader when the fault began, or None."""
    if fault.leader is not None or fault.start is None:
        return fault.leader
    leader = roles.leader(fault.start - 1) or roles.leader(fault.start)
    return leader[0] if leader is not None and leader[0] in fault.targets else None
