"""Choose the events of a summary: the evidence, the faults around it, and context if there is room.

These are shown even if they exceed ``EVENTS_MAX``:

- the faults of a minimized run, and those that a real system's headline names;
- the message, request or timer whose handling broke one of the protocol's own invariants;
- a kill with which Splitbrain repaired a node, and the restart of one that had exited, if the harm followed;
- the message of a Byzantine node that is closest to the evidence.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterator, Mapping, Sequence
from itertools import islice, takewhile
from typing import Any, NamedTuple

import msgspec

from checkers.faults import EXECUTION
from checkers.record import TraceEvent
from harness.diagnosis import prose, references
from harness.diagnosis.altered_messages import altered_message
from harness.diagnosis.case import Case
from harness.diagnosis.damage import is_ok
from harness.diagnosis.event_descriptions import client_words
from harness.diagnosis.events import (
    Event,
    at_invocation,
    at_moment,
    at_operation,
    of_fault,
    of_trace,
    operation_words,
    request_words,
)
from harness.diagnosis.evidence import evidence, of_exit
from harness.diagnosis.exits import quoted
from harness.diagnosis.findings import Findings, named_faults
from harness.diagnosis.incidents import Incident
from harness.diagnosis.interventions import interventions
from harness.diagnosis.nearby_faults import NEAR_NS
from harness.diagnosis.references import Reference
from harness.storage import logs, run_reader
from harness.storage.messages_file import (
    DELIVERED,
    MESSAGE,
    MESSAGES_FILE,
    REQUEST,
    TIMER,
    Activity,
    read_messages,
)
from harness.storage.redaction import Redactor
from splitbrain_io.printable import printable

EVENTS_MIN, EVENTS_MAX = 3, 5
ELECTIONS_MAX = 2
"""more changes of leader than this during the evidence are routine, as for a rotating proposer"""
STEPS = frozenset({"started", "role", "vote", "append", "truncate", "snapshot", "commit", "decide"})
"""the kinds of trace events that can serve as context"""
SEARCHED_MAX = 100
"""how many earlier operations are searched for context"""
EXCEPTION_MAX = 200
LOG_LAG_NS = 500_000_000
"""how much later than the failure a line may reach the log"""


class Story(NamedTuple):
    """``events`` are in order of time; ``faults`` counts the faults among them. ``details`` explain the violation."""

    events: list[Event]
    faults: int
    details: str
    logged: Event | None
    """a stack trace's exception that is not among the events"""
    error: Event | None
    """without an exit or a timely stack trace: an error that a real node logged"""


def story(case: Case, found: Findings) -> Story:
    """Tell the worst anomaly in ``EVENTS_MAX`` events, or in more if it needs them."""
    worst = found.incidents[0]
    essential, further, details = evidence(case, found)
    faults = [of_fault(fault, found) for fault in found.blamed]
    # The nearest fault of each type counts for more than context does.
    leading = max(2, len({fault.type for fault in found.blamed}))
    since = min(event.time for event in essential)
    altered = altered_message(case, found)
    needed = list(dict.fromkeys([*essential, *_circumstances(case, found, faults, altered)]))
    exception, time = _logged_exception(case, worst, needed)
    until = max(event.time for event in essential)
    is_near = time is not None and since - NEAR_NS <= time <= until + LOG_LAG_NS
    logged = [exception] if exception is not None and is_near else []
    elections = _elections(case, found, min([since, *(fault.time for fault in faults[:1])]), essential)
    ranked = [*needed, *logged, *faults[:leading], *elections, *further, *faults[leading:]]
    chosen = _without_repeated_crashes(list(dict.fromkeys(ranked))[: max(EVENTS_MAX, len(needed))], found)
    # After an altered message, any message that a node received would be mistaken for that one.
    # The events have no other evidence for a protocol's own invariant than its step, so that step's input has room.
    if worst.events and (len(chosen) < EVENTS_MAX or worst.facts.invariant) and not altered:
        chosen += input_of_step(case, worst.events[0 if worst.is_exception else -1])
    context = list(islice(_context(case, worst, chosen), max(0, EVENTS_MIN - len(chosen))))
    chosen = [*reversed(context), *chosen]
    unlisted = None if exception is None or exception in chosen else _dated(exception, time)
    error = _logged_error(case, found) if case.is_real and not _has_exit(chosen, found) else None
    if error is not None and error.time <= until + LOG_LAG_NS < (time or 0):
        unlisted = None  # a stack trace that follows the evidence says less than an error during it
    elif exception is not None:
        error = None
    # Within an instant, the faults come first, then the context, and then the evidence.
    ordered = sorted(chosen, key=lambda event: (event.time, event not in faults, event in essential))
    return Story(
        [msgspec.structs.replace(one, text=prose.sentence(_text(one, found), case.nodes)) for one in ordered],
        sum(event in faults for event in chosen),
        details,
        unlisted,
        error,
    )


def _circumstances(
    case: Case, found: Findings, faults: Sequence[Event], altered: Sequence[Event]
) -> Iterator[Event]:
    """Yield the events that no summary may lack, besides the evidence. A minimized run needs all its faults."""
    yield from faults if case.is_shrunk else faults[:1]
    if found.exit is not None:
        yield of_exit(found.exit)
        yield from (of_fault(fault, found) for fault in found.exit.faults)
    if case.is_real and not (found.exit and found.incidents[0].is_of_service):
        yield from (of_fault(fault, found) for fault in named_faults(found))
    yield from altered
    yield from interventions(case, found)


def _has_exit(chosen: Sequence[Event], found: Findings) -> bool:
    exits = references.to_events(event for event in found.events if event.kind == "panic")
    return any(reference in exits for event in chosen for reference in event.references)


def _dated(event: Event, time: int | None) -> Event:
    text = event.text if time is None else f"At {prose.seconds(time)} s, {event.text}"
    return msgspec.structs.replace(event, text=text)


def _logged_error(case: Case, found: Findings) -> Event | None:
    """Return the first kind of error that a target of the nearest fault logged between that fault and the anomaly."""
    if case.directory is None or not found.blamed:
        return None
    worst, fault = found.incidents[0], found.blamed[0]
    errors = [line for line in logs.lines(case.directory, worst.damaged) if line.is_error]
    usual = logs.errors_before(errors, fault.start or 0)
    for line in sorted(errors, key=lambda one: one.time or 0):
        is_timely = line.time is None or line.time <= worst.seen + LOG_LAG_NS
        if line.node in fault.targets and line.template not in usual and is_timely:
            text = f"{line.node} logged an error: {quoted(line.text.decode(errors='replace'), case)}"
            return _dated(at_moment(line.time or 0, text, (references.to_log(line),), line.node), line.time)
    return None


def _text(event: Event, found: Findings) -> str:
    """Return an event's text, and say whose time it has if a node seems to respond while it is down or paused."""
    during = [fault for fault in found.blamed if fault.active(event.time, event.time)]
    stopped = [node for one in during for node in (one.targets if EXECUTION in one.takes else one.crashed)]
    if event.is_receipt and event.node in stopped:
        return f"{event.text} (time of receipt)"
    return event.text


def _without_repeated_crashes(chosen: Sequence[Event], found: Findings) -> list[Event]:
    """Leave out a node's own record of a crash if the fault that crashed it is among the events."""
    listed = [fault for fault in found.blamed if of_fault(fault, found) in chosen]
    crashes = {(fault.start, node) for fault in listed for node in fault.crashed}
    repeated = [
        of_trace(event)
        for event in found.incidents[0].events
        if event.kind in ("killed", "power_lost") and (event.time, event.node) in crashes
    ]
    return [event for event in chosen if event not in repeated]


def _elections(case: Case, found: Findings, since: int, essential: Sequence[Event]) -> list[Event]:
    """Return the last change of leader between ``since`` and the end of the evidence, unless the evidence has it."""
    until = max(event.time for event in essential)
    elected = [one for one in found.roles.leaders if since < one[0] <= until]
    if not elected or len(elected) > ELECTIONS_MAX:
        return []
    time, node, term = elected[-1]
    if any((event.time, event.node) == (time, node) for event in essential):
        return []
    in_term = f" in {case.roles.epoch} {term}" if term else ""
    support = references.to_events(e for e in found.events if (e.time, e.node) == (time, node))
    return [at_moment(time, f"{node} became {found.labels[0] or 'leader'}{in_term}", support, node)]


def _logged_exception(
    case: Case, worst: Incident, essential: Sequence[Event]
) -> tuple[Event | None, int | None]:
    """Return the exception of the stack trace that was logged nearest to the damage, and its time if known."""
    if case.directory is None:
        return None, None
    traces = [
        line
        for line in logs.lines(case.directory, worst.damaged)
        if line.frames and (line.time is None or line.time <= worst.seen + LOG_LAG_NS)
    ]
    if not traces:
        return None, None
    nearest = min(traces, key=lambda line: (line.time is None, abs((line.time or 0) - worst.damaged)))
    redactor = Redactor([case.directory], public=case.nodes)
    raised = nearest.text.decode(errors="replace").strip()
    if any(raised in event.text for event in essential):
        return None, None
    text = (
        f"{nearest.node} logged a stack trace: {printable(prose.cut(redactor.text(raised), EXCEPTION_MAX))}"
    )
    alike = {line.node: line for line in (*traces, nearest) if line.template == nearest.template}
    if others := sorted(alike.keys() - {nearest.node}):
        text += f" (and {prose.listing(others)} a similar one)"
    support = references.joined(map(references.to_log, alike.values()))
    return at_moment(max(nearest.time or 0, 0), text, support, nearest.node), nearest.time


def _context(case: Case, worst: Incident, chosen: Sequence[Event]) -> Iterator[Event]:
    """Yield what directly preceded scant evidence: what the node had done, or the last response."""
    if worst.events:
        step = worst.events[0 if worst.is_exception else -1]
        yield from (event for event in _earlier_steps(case, step) if event not in chosen)
    yield from islice(_earlier_on_key(case, worst, chosen), 1)
    for operation in worst.operations[:1]:
        if operation.stop is not None and operation.stop - operation.invoke.time >= prose.SECOND // 1000:
            sent = at_invocation(operation, request_words(operation))
            if all((event.time, event.link) != (sent.time, sent.link) for event in chosen):
                yield sent


def _earlier_on_key(case: Case, worst: Incident, chosen: Sequence[Event]) -> Iterator[Event]:
    """Yield the successful operations on the anomaly's key that shortly precede the evidence, the latest first."""
    links = {event.link for event in chosen}
    for operation in islice(case.operations.completed(case.history.time <= worst.start, -1), SEARCHED_MAX):
        if worst.key and prose.plain(operation.invoke.key) == worst.key and is_ok(operation):
            event = at_operation(operation, operation_words(operation))
            if event.link not in links:
                yield event


def _earlier_steps(case: Case, step: TraceEvent) -> Iterator[Event]:
    """Yield the last few things that a node reported between its first start and ``step``, the latest first."""
    if case.trace is not None:
        events = run_reader.trace(case.trace, STEPS, frozenset(), [])
        earlier = takewhile(lambda event: event.index < step.index, events)
        own = enumerate(event for event in earlier if event.node == step.node)
        steps = (event for place, event in own if place or event.kind != "started")
        yield from map(of_trace, reversed(deque(steps, EVENTS_MIN)))


def _variant(body: Mapping[str, Any]) -> str:
    """Quote the fields without which a message's type may mislead: its ``kind``, and flags such as ``granted``."""
    fields = [f"{name}={prose.plain(v)}" for name, v in body.items() if name == "kind" or isinstance(v, bool)]
    return f" ({prose.cut(', '.join(fields), prose.VALUE_MAX)})" if fields else ""


def _overtaken_by(message: Activity, earlier: Sequence[Activity]) -> int | None:
    """Return the line of a message of the same type and link that was sent later but delivered ``earlier``."""
    if message.kind != MESSAGE or message.sent_ns is None:
        return None
    for line, one in enumerate(earlier, 1):
        is_alike = (one.src, one.dst, one.type) == (message.src, message.dst, message.type)
        if is_alike and one.fate == DELIVERED and (one.sent_ns or 0) > message.sent_ns:
            return line
    return None


def input_of_step(case: Case, step: TraceEvent) -> Iterator[Event]:
    """Yield the message, request or timer that a node handled at the time of the violation, if that was recorded."""
    inputs = []
    activities = read_messages(case.directory) if case.directory else []
    for line, one in enumerate(activities, 1):
        if one.time_ns != step.time or (one.step and step.step and one.step != step.step):
            continue
        if one.kind in (MESSAGE, REQUEST) and one.dst == step.node and one.fate == DELIVERED:
            sender = client_words(one.src) if one.kind == REQUEST else one.src
            text = f"{step.node} received the {one.kind} {one.type} from {sender}{_variant(one.body)}"
            support = [Reference(MESSAGES_FILE, line)]
            if newer := _overtaken_by(one, activities[: line - 1]):
                text += (
                    f", which was sent at {prose.seconds(one.sent_ns or 0)} s and arrived after a newer one"
                )
                support.append(Reference(MESSAGES_FILE, newer))
            inputs.append(at_moment(step.time, text, references.joined(support), step.node))
        elif one.kind == TIMER and one.src == step.node:
            text = f"the timer {one.type} fired on {step.node}"
            inputs.append(at_moment(step.time, text, (Reference(MESSAGES_FILE, line),), step.node))
    if len(inputs) == 1:
        yield inputs[0]
