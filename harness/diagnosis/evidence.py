"""Turn the evidence for an anomaly into events, and say why they amount to a violation."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import NamedTuple

import msgspec

from checkers.declarations import Evidence
from checkers.faults import PROBE
from checkers.record import TraceEvent
from harness.diagnosis import prose, references
from harness.diagnosis.case import Case
from harness.diagnosis.damage import READS, Loss, is_ok, is_read_of_set, value_read
from harness.diagnosis.event_descriptions import invariant_words
from harness.diagnosis.events import (
    Event,
    at_event,
    at_invocation,
    at_moment,
    at_operation,
    of_trace,
    on_node,
    operation_words,
    request_words,
    transaction_words,
)
from harness.diagnosis.exits import Exit, exit_at
from harness.diagnosis.findings import Findings
from harness.diagnosis.incidents import Incident, is_assertion
from harness.diagnosis.operations import (
    Operation,
    contacted_node,
    end_time,
    error_of,
    history_indexes,
    of_nemesis,
)
from harness.diagnosis.outages import Silence
from harness.diagnosis.roles import LOOKS

ESSENTIAL_MAX = 4
"""the evidence leaves at least one of a summary's five events for a fault"""
REVEALING_MAX = 2
"""of a long cycle's essential events, so many are reserved for the reads that reveal it"""
UNANSWERED_MIN = 3
"""a node that leaves this many messages without a reply counts as silent"""


class Proof(NamedTuple):
    """``essential`` events prove the anomaly, and ``further`` ones are shown if there is room."""

    essential: list[Event]
    further: list[Event]
    details: str


def evidence(case: Case, found: Findings) -> Proof:
    """Return the evidence for the worst anomaly."""
    worst = found.incidents[0]
    if is_assertion(worst.anomaly):
        return _of_assertion(case, worst)
    if worst.is_outage:
        return _of_outage(case, found)
    if worst.damage.loss is not None:
        return _of_loss(worst, worst.damage.loss)
    if transactions := _transactions(worst):
        return _of_transactions(worst, transactions, len(found.blamed))
    if worst.events:
        return _of_trace(case, found)
    if worst.operations:
        return _of_operations(case, worst)
    return Proof([_as_checked(case, worst, worst.start, worst.meaning or worst.type)], [], worst.quote)


def _as_checked(case: Case, worst: Incident, time: int, text: str) -> Event:
    """Return an event that only the checker's result records."""
    support = references.joined(references.to_anomaly(case, worst), references.to_moment(case, time))
    return at_moment(time, text, support)


def of_exit(exited: Exit) -> Event:
    details = f" (exit status {exited.status})" if exited.status and exited.error else ""
    if exited.cause:
        details = f". It logged: {exited.error}" if exited.error not in exited.cause else ""
    return at_event(
        exited.event, (exited.clause.rstrip(".") + details).rstrip("."), *filter(None, [exited.ended])
    )


# --- wrong responses ----------------------------------------------------------------------------------------


def _of_operations(case: Case, worst: Incident) -> Proof:
    """Show the operations that the checker cites. If they are too many, prefer the wrong one and what it missed."""
    damage = worst.damage
    wrong = [one for one in worst.operations if one.invoke.index == worst.wrong]
    preferred = [*wrong, *damage.writes[:1], *filter(None, [damage.proof]), *reversed(worst.operations)]
    element = worst.facts.element
    if element is not None:
        preferred = [one for one in preferred if one.invoke.value in (None, element)] or preferred
    shown = list({one.invoke.index: one for one in preferred}.values())[:ESSENTIAL_MAX]
    events = []
    for operation in sorted(shown, key=end_time):
        is_of_set = element is not None and is_read_of_set(operation)
        text = (
            _membership(operation, element)
            if is_of_set
            else operation_words(operation, worst.facts.wrong_keys)
        )
        text = _listing(operation, worst.key) or text
        if case.is_timed and operation.stop is not None and _overlaps(operation, shown):
            text += f" (sent at {prose.seconds(operation.invoke.time)} s)"
        event = at_operation(operation, text)
        if is_of_set or worst.key:  # the checker names the element or the task
            support = references.joined(event.references, [references.to_result(worst)])
            event = msgspec.structs.replace(event, references=support)
        events.append(event)
    is_unordered = worst.declaration.evidence is Evidence.NO_ORDER
    earlier = [at_operation(one, operation_words(one)) for one in worst.earlier]
    return Proof(events, earlier, _order(case, worst) if is_unordered else worst.quote)


def _listing(operation: Operation, name: str) -> str:
    """Say what a listing of tasks showed of the task ``name``; "" for any other operation."""
    tasks = operation.complete.value if operation.complete and is_ok(operation) else None
    if operation.invoke.f != "tasks" or not name or not isinstance(tasks, list):
        return ""
    listed = f"{request_words(operation)}{on_node(operation)} returned {prose.count(len(tasks), 'task')}"
    for task in tasks:
        if isinstance(task, dict) and prose.plain(task.get("name")) == name:
            return f"{listed}, including {prose.plain(task)}"
    return f"{listed}, but not {name}"


def _overlaps(operation: Operation, others: Sequence[Operation]) -> bool:
    """Return whether another operation ended while this one was in progress, so that their order is open."""
    return any(
        one is not operation and operation.invoke.time < end_time(one) <= end_time(operation)
        for one in others
    )


def _order(case: Case, worst: Incident) -> str:
    """Say which write a response should have reflected, or return "". The checker's proof is too long to quote."""
    read, proof = worst.damage.read, worst.damage.proof
    if read is None or proof is None or worst.kind not in ("stale read", "lost write"):
        return ""
    gap_ns = read.invoke.time - end_time(proof)
    gap = f"{prose.duration(gap_ns)} " if case.is_timed and gap_ns else ""
    if proof.invoke.f in READS:
        known = f"another read had returned {prose.plain(value_read(proof))}"
    else:
        known = f"{prose.deed(proof.invoke)} had been acknowledged"
    return f"{prose.deed(read.invoke)} began {gap}after {known}, but did not reflect that."


# --- lost writes --------------------------------------------------------------------------------------------


def _of_loss(worst: Incident, loss: Loss) -> Proof:
    """Show the last confirmation of a write, the first read that lacks it, and the read that the checker cites."""
    write = loss.write
    element = prose.plain(write.invoke.value)
    if loss.shown is write:
        confirmed = operation_words(write)
    else:
        origin = "was never acknowledged"
        if is_ok(write):
            origin = f"had been acknowledged{on_node(write)} at {prose.seconds(end_time(write))} s"
        confirmed = f"a read{on_node(loss.shown)} returned element {element}, whose {write.invoke.f} {origin}"
    missed = _membership(loss.missed, write.invoke.value)
    essential = [at_operation(loss.shown, confirmed, write), at_operation(loss.missed, missed, write)]
    further = []
    if end_time(loss.cited) - end_time(loss.missed) > prose.SECOND:
        later = f"a later read{on_node(loss.cited)} also lacked {element}"
        further.append(at_operation(loss.cited, later, write))
    damage = worst.damage
    details = []
    is_one_of_many = len(damage.writes) > 1
    if is_one_of_many:
        dated = prose.span(damage.start, damage.stop, 3)
        details.append(
            f"The {write.invoke.f} of {element} is one of the affected writes, which date from {dated}."
        )
    if any(damage.having):
        held = "all of them" if is_one_of_many else element
        details.append(f"The last reads on {prose.listing(damage.having)} have {held}.")
    elif any(worst.facts.had) and worst.facts.element == write.invoke.value:
        details.append(f"The last reads on {prose.listing(worst.facts.had)} have {element}.")
    return Proof(essential, further, " ".join(details))


def _membership(read: Operation, element: object) -> str:
    """Say whether the read of a set returned ``element``."""
    returned = value_read(read)
    if not returned:
        return f"a read{on_node(read)} returned an empty set"
    has = "including" if element in returned else "but not"
    return f"a read{on_node(read)} returned {prose.count(len(returned), 'element')}, {has} {prose.plain(element)}"


# --- transactions -------------------------------------------------------------------------------------------


def _transactions(worst: Incident) -> dict[str, Operation]:
    """Return the transactions of an anomaly by the names that its checker gave them: T1, T2 and so on."""
    by_index = {index: one for one in worst.operations for index in history_indexes(one)}
    return {
        f"T{number}": by_index[indexes[0]]
        for number, indexes in enumerate(worst.facts.txns, 1)
        if indexes and indexes[0] in by_index
    }


def _of_transactions(worst: Incident, transactions: dict[str, Operation], faults: int) -> Proof:
    named = {
        name: at_operation(one, transaction_words(f"transaction {name}", one, worst.keys))
        for name, one in transactions.items()
    }
    readers = [at_operation(one, _reader_words(one, worst)) for one in worst.readers]
    # If not all fit, the reads that reveal the anomaly matter most. Without a cycle, the reader comes last.
    missing = (
        [part.txn for part in worst.facts.cycle if part.edge == "rw"] if worst.facts.cycle else [*named][-1:]
    )
    events = [*named.values(), *readers]
    if len(events) > ESSENTIAL_MAX:
        revealing = [*(named[name] for name in missing if name in named), *readers]
        events = list(dict.fromkeys([*revealing[:REVEALING_MAX], *events]))
    if edges := worst.facts.cycle:
        reasons = [edge.why for edge in edges[:ESSENTIAL_MAX] if edge.why]
        if len(edges) > ESSENTIAL_MAX:
            reasons.append("and so on")
        order = " \u2192 ".join([*transactions, *list(transactions)[:1]])
        details = f"Each must precede the next in {order}, which is impossible: {'; '.join(reasons)}".rstrip(
            ": "
        )
    else:
        details = "".join(worst.anomaly.explanation.splitlines()[-1:])  # the others list the transactions
    further = events[ESSENTIAL_MAX:]
    name, first = min(transactions.items(), key=lambda pair: pair[1].invoke.index)
    if len(events) + faults < 3 and first.stop is not None:
        further = [at_invocation(first, f"transaction {name}")]
    return Proof(events[:ESSENTIAL_MAX], further, details)


def _reader_words(reader: Operation, worst: Incident) -> str:
    if reader.invoke.f in READS:
        return operation_words(reader)
    return transaction_words(f"client {reader.invoke.process}'s transaction", reader, worst.keys)


# --- violations in the trace --------------------------------------------------------------------------------


def _of_trace(case: Case, found: Findings) -> Proof:
    """Show the first and the last of the cited trace events, and the requests that the checker traced them to."""
    worst = found.incidents[0]
    cited = worst.events[:1] if worst.is_exception else worst.events
    essential = cited if len(cited) < ESSENTIAL_MAX else [cited[0], *cited[-2:]]
    requests = [at_operation(one, operation_words(one)) for one in worst.operations[:2]]
    if worst.declaration.evidence is Evidence.RESURRECTION and worst.facts.element is not None:
        reads = [one for one in worst.operations if is_read_of_set(one)][-1:]
        shown = [at_operation(one, _membership(one, worst.facts.element)) for one in reads]
        requests = [*shown, *requests[::-1]]  # the read that has the element, and then its removal
    if worst.facts.entries is not None:  # a later response to the entry's client is no part of the violation
        requests = [one for one in requests if one.time <= cited[-1].time]
    details = worst.quote
    if worst.is_exception and worst.facts.traceback:
        verb = "was raised" if worst.facts.exception else "is stuck"
        details = f"It {verb} at {worst.facts.traceback[-1]}"
    elif cited[0].kind == "invariant":
        step = cited[0]
        text = f"{invariant_words(str(step.data.get('name')))} failed after a step of {step.node}"
        return Proof([at_event(step, text)], requests, "")
    lasted = f"this violation still lasted: {worst.meaning or worst.type}"
    end = [_as_checked(case, worst, worst.stop, lasted)] if worst.is_lasting else []
    if found.exit is not None and worst.facts.exit and not worst.facts.traceback:
        details = ""  # the checker only quotes the exit again
    return Proof([_of_event(case, found, event) for event in essential], [*end, *requests], details)


def _of_event(case: Case, found: Findings, event: TraceEvent) -> Event:
    if found.exit is not None and found.exit.event == event:
        return of_exit(found.exit)
    is_exit = case.is_real and event.kind == "panic"
    return of_exit(exit_at(case, event, found.events)) if is_exit else of_trace(event)


# --- failed assertions --------------------------------------------------------------------------------------


def _of_assertion(case: Case, worst: Incident) -> Proof:
    """Show the calls that the assertion is about, or else since when calls have failed; and then the failure."""
    events = [at_operation(call, _call_words(call)) for call in worst.operations[:2]]
    if worst.silence is not None:
        events += _beginning(case, worst.silence)
    failure = prose.cut(prose.for_summary(prose.quote(worst.anomaly)), 200) or worst.type
    if worst.facts.since_ns is not None:  # the checker's words are about its deadline
        failure = "from this time on, the check failed"
    elif worst.facts.seen_ns is None and not worst.operations:  # an SDK writes no time
        failure = f"at some time before the run ended, {failure}"
    events.append(_as_checked(case, worst, worst.seen, failure))
    details = worst.facts.assertion or ""
    if worst.facts.undated and len(events) == 1:
        details = f"{details.rstrip('.')}. The record does not show when the damage began.".lstrip(". ")
    return Proof(events, [], details)


def _call_words(call: Operation) -> str:
    name = prose.cut(f"the call {call.invoke.f}({call.invoke.value})", 100)
    if is_ok(call):
        return f"{name} returned"
    error = error_of(call)
    outcome = f"ended with \u201c{error}\u201d" if error else "did not succeed"
    return f"{name} began, and later {outcome}" if call.stop is None else f"{name} {outcome}"


# --- outages ------------------------------------------------------------------------------------------------


def _of_outage(case: Case, found: Findings) -> Proof:
    """Show the last success, what became of the nodes, and requests that failed."""
    worst = found.incidents[0]
    beginning = [] if worst.silence is None else _beginning(case, worst.silence)
    stopped = list(_stopped_nodes(case, found))
    failed = [one for one in worst.operations if not is_ok(one)]
    last = [_failure(one, "later ") for one in failed[-1:] if _link(one) not in _links(beginning)]
    essential = [*beginning[:1], *(stopped[:1] or beginning[1:] or last), *_failed_probe(case, worst)]
    details = ""
    if case.is_uncalibrated and found.blamed and not stopped and not worst.facts.absent:
        details = "If the system normally takes this long to recover, set --recovery-s."
    further = [*_last_leader(found), *last, *stopped[1:]]
    return Proof(essential or [_as_checked(case, worst, worst.damaged, worst.meaning)], further, details)


def _failed_probe(case: Case, worst: Incident) -> list[Event]:
    """Return a request of the proof of service that the outage still affected.

    Its client is patient, so it may get an error where the others only timed out.
    """
    attempts = [op for op in of_nemesis(case.history) if op.f == PROBE]
    shown = [op for op in attempts if op.index in worst.anomaly.op_indexes]
    if not shown and all(op.error is not None for op in attempts):
        shown = attempts
    if not shown:
        return []
    op = shown[0]
    error = prose.cut(prose.error(op.error), 140)
    request = f"the only client's {op.value['f']} request to {op.node}"
    text = f"after the final reads, {request} ended with \u201c{error}\u201d"
    return [at_moment(op.time, text, references.to_history([op.index]), op.node or "")]


def _links(events: Sequence[Event]) -> set[str]:
    return {event.link for event in events}


def _link(operation: Operation) -> str:
    return f"#op={operation.invoke.index}"


def _beginning(case: Case, silence: Silence) -> list[Event]:
    """Return the last success before an outage, if there is one, and the first failure with its final error."""
    symptom = _failure(silence.symptom, "")
    again = "" if silence.again is None else f"{prose.seconds(silence.again)} s"
    served = [references.to_moment(case, time) for time in (silence.last, silence.again) if time is not None]
    if silence.last is None:
        never = f"no {silence.request} succeeded {f'before {again}' if again else 'in the whole run'}"
        support = references.joined(symptom.references, *served)
        return [msgspec.structs.replace(symptom, text=f"{symptom.text}; {never}", references=support)]
    until = f" before {again}" if again else ""
    last = f"the last successful {silence.request}{until} completed"
    return [at_moment(silence.last, last, references.joined(*served)), symptom]


def _failure(operation: Operation, which: str) -> Event:
    """Return an event at the invocation of a request that did not succeed."""
    invoke = operation.invoke
    node = contacted_node(operation)
    error = error_of(operation)
    outcome = f"ended with \u201c{error}\u201d" if error else "did not succeed"
    if error and operation.complete is not None:
        outcome += f" at {prose.seconds(operation.complete.time)} s"
    to = f" to {node}" if node else ""
    return Event(
        invoke.time,
        f"client {invoke.process}'s {which}{invoke.f} request was sent{to}, and {outcome}",
        _link(operation),
        references.to_operations(operation),
        node,
    )


def _stopped_nodes(case: Case, found: Findings) -> Iterator[Event]:
    """Yield the exits of the nodes that stayed down, and the last messages of those that fell silent."""
    seen = found.incidents[0].seen
    last = {event.node: event for event in found.events if event.kind in ("started", "panic")}
    if found.exit is not None:
        yield of_exit(found.exit)
        last.pop(found.exit.event.node, None)
    for event in sorted(last.values(), key=lambda one: one.time):
        if event.kind != "panic" or event.time > seen:
            continue
        why = prose.cut(str(event.data.get("why", "no reason given")), 200)
        text = f"{event.node} stopped by itself and stayed down: {why}"
        yield _of_event(case, found, event) if case.is_real else at_event(event, text)
    for node, (since, received) in sorted(found.roles.silent.items(), key=lambda pair: pair[1]):
        if received >= UNANSWERED_MIN and since <= seen:
            support = references.to_events(e for e in found.events if (e.kind, e.node) == ("silent", node))
            text = f"{node} sent its last message, although it received {received:,} more"
            yield at_moment(since, text, support, node)


def _last_leader(found: Findings) -> Iterator[Event]:
    """Yield the end of the last leadership, if no node reported leading from then until the outage was seen."""
    lanes = found.roles.lanes
    led = [
        (span.stop, node) for node, spans in lanes.items() for span in spans if LOOKS[span.role] == "leader"
    ]
    if led and max(led)[0] < min(found.incidents[0].stop, found.roles.end):
        time, node = max(led)
        support = references.to_events(e for e in found.events if (e.time, e.node) == (time, node))
        text = f"{node} was the last node to report being {found.labels[0]}, until this time"
        yield at_moment(time, text, support, node)
