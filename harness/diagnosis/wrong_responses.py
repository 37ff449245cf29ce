"""Diagnose an incorrect response to a client, such as a stale or dirty read, and identify the node at fault."""

from __future__ import annotations

from bisect import bisect_right
from collections import Counter
from collections.abc import Sequence
from itertools import pairwise, product
from typing import Any

import msgspec
import numpy as np

from checkers.columns import INVOKE
from checkers.record import TraceEvent
from checkers.requests import deed
from harness.diagnosis import prose
from harness.diagnosis.faults import Fault
from harness.diagnosis.incidents import MISREADS, UNDATED, Incident
from harness.diagnosis.lost_writes import from_failover, from_other_disks, from_power_loss, from_uncommitted
from harness.diagnosis.operations import Operation, answered_by, end_time, steps_on
from harness.diagnosis.protocol_violations import STALE_LEADER
from harness.diagnosis.roles import LOOKS
from harness.diagnosis.suspicion import Evidence, Suspicion
from harness.storage import run_reader

REPEATED = "A request that arrives twice is executed twice."


def from_answer(incident: Incident, run: Evidence) -> Suspicion | None:
    """Diagnose an anomaly from its wrong response to a client. Return None if no known pattern matches."""
    wrong = None if incident.wrong is None else run.operations.get(incident.wrong)
    if wrong is None or wrong.complete is None or not incident.answered or incident.type in MISREADS:
        return None
    if {incident.kind, incident.type} & {"counter-overshoot", "counter-undershoot"}:
        return _diagnose_counter(incident, run)
    if incident.type in UNDATED:
        return _diagnose_balances(incident, run)
    found = {o.invoke.index: o for index in incident.ops if (o := run.operations.get(index)) is not None}
    others = [o for o in found.values() if o is not wrong]
    value = _value_read(wrong)
    source = next((o for o in others if value is not None and _value_written(o) == value), None)
    if source is not None and source.complete is not None and source.complete.type == "fail":
        return _diagnose_dirty_read(incident, wrong, source, run)
    if dirty := _diagnose_uncommitted(incident, wrong, others, run):
        return dirty
    missed = max((o for o in others if _replaces(o, value, wrong)), key=end_time, default=None)
    if missed is None or missed.complete is None:
        return None
    decisive = frozenset({wrong.invoke.index, missed.invoke.index})
    if source is not None and (again := _logged_again(source, run)):
        who = run.suspects([again[0]], again[1])
        how = (
            f"{_describe_retry(source)}; the second execution came after {_describe_write(missed, incident)}."
        )
        return Suspicion(
            how=how,
            who=who,
            defect=REPEATED,
            nodes=frozenset({again[0]}),
            decisive=decisive | {source.invoke.index},
        )
    if source is not None and incident.kind.startswith("resurrected"):
        newer = _describe_write(missed, incident)
        return Suspicion(
            how=f"Either {newer} was undone, or {deed(source.invoke)} later took effect a second time.",
            defect="A request is executed twice, or an acknowledged write is rolled back.",
            decisive=decisive | {source.invoke.index},
        )
    return _diagnose_stale_read(incident, wrong, missed, run, decisive)


def from_clock(incident: Incident, faults: Sequence[Fault], run: Evidence) -> Suspicion | None:
    """Diagnose a write that won over a later one while a clock was wrong. Return None if there is no such write."""
    clocks = [fault for fault in faults if fault.family == "clock"]
    if not clocks or run.roles.leaders:  # a leader orders writes by its log
        return None
    cited = {o.invoke.index: o for index in incident.ops if (o := run.operations.get(index))}.values()
    for read, old in product(cited, cited):
        value = _value_read(read)
        if value is None or _value_written(old) != value:
            continue
        later = [o for o in cited if end_time(old) <= o.invoke.time and _replaces(o, value, read)]
        for new in later:
            ahead, behind = _clock_offset(old, clocks), -_clock_offset(new, clocks)
            is_one_key = old.invoke.key == new.invoke.key == read.invoke.key
            if not is_one_key or ahead + behind <= new.invoke.time - end_time(old):
                continue
            write, side = (old, "ahead") if ahead >= behind else (new, "behind")
            node = answered_by(write) or write.invoke.node or ""
            return Suspicion(
                how=f"{node} accepted {deed(write.invoke)} while its clock was "
                f"{prose.duration(max(ahead, behind))} {side}. Although {deed(new.invoke)} came later, "
                f"{deed(old.invoke)} took precedence.",
                who=node,
                defect="Writes are ordered by the wall clock, so an older write can win over a newer one.",
                nodes=frozenset({node}),
                decisive=frozenset(o.invoke.index for o in (old, new, read)),
            )
    return None


def _clock_offset(write: Operation, clocks: Sequence[Fault]) -> int:
    """Return by how many ns these faults had set forward the clock of the node that took ``write``."""
    node = answered_by(write) or write.invoke.node
    active = [f for f in clocks if node in f.targets and f.active(write.invoke.time, end_time(write))]
    return sum(offset for f in active if isinstance(offset := f.detail.get("offset_ns"), int))


def _diagnose_balances(incident: Incident, run: Evidence) -> Suspicion:
    """Diagnose wrong final balances. Suspect the leaders that went down, not the node that served the read."""
    how = incident.quote
    restarted = [node for node in run.roles.lanes if run.was_down(node, 0, incident.seen)]
    if not restarted:
        return Suspicion(
            how=how, defect="An acknowledged transfer is lost, or a transfer takes effect twice."
        )
    leaders = [
        node
        for node in restarted
        if ("leader", "down") in pairwise(LOOKS[span.role] for span in run.roles.lanes[node])
    ]
    unknown = "" if run.roles.leaders else "; the trace does not show which node was the leader"
    return Suspicion(
        how=f"{how} {prose.listing(restarted)} had been restarted earlier{unknown}.",
        who=f"{prose.listing(leaders)} (was {run.leader} before going down)" if leaders else "",
        defect="An acknowledged transfer does not survive a restart, or takes effect twice.",
        nodes=frozenset(leaders),
    )


def _diagnose_counter(incident: Incident, run: Evidence) -> Suspicion:
    """Diagnose a wrong counter value, without blaming the node that was read: the error may be another's."""
    how = incident.quote
    extra = _unrequested_update(run)
    if extra is None or extra.time > incident.seen:
        return Suspicion(how=how, defect="An update is lost, applied late, or counted more than once.")
    return Suspicion(
        how=f"At {prose.seconds(extra.time)} s, {extra.node} had counted more updates than clients had sent to "
        f"it. {how}",
        who=extra.node,
        defect="An update is counted more than once, for example when a request or message arrives twice.",
        nodes=frozenset({extra.node}),
        step=extra,
    )


def _unrequested_update(run: Evidence) -> TraceEvent | None:
    """Return the first trace event at which a node's update count exceeds the client requests sent to it, or None."""
    if run.case.trace is None:
        return None
    history = run.case.history
    requests: dict[str | None, list[int]] = {}
    for begin, end in zip(run.case.operations.begin.tolist(), run.case.operations.end.tolist(), strict=True):
        if (invoke := history[begin]).f != "read" and invoke.value != 0:
            for node in {invoke.node, history[max(begin, end)].node}:
                requests.setdefault(node, []).append(invoke.time)
    updates: Counter[str] = Counter()
    for event in run_reader.trace(run.case.trace, frozenset({"update"}), frozenset(), []):
        if event.data.get("value") == 0:  # the workload's setup adds 0, which the history does not record
            continue
        updates[event.node] += 1
        if updates[event.node] > bisect_right(requests.get(event.node, []), event.time):
            return event
    return None


def _diagnose_dirty_read(incident: Incident, wrong: Operation, source: Operation, run: Evidence) -> Suspicion:
    """Diagnose a dirty read: the write ``source`` was reported as failed, but ``wrong`` observed its value."""
    node = answered_by(source) or source.invoke.node or ""
    response = _describe_response(wrong, incident)
    return Suspicion(
        how=f"{node or 'The system'} rejected {deed(source.invoke)}, but {incident.answered[0]} {response}.",
        who=run.suspects([node], end_time(source)) if node else "",
        defect="A rejected write still takes effect, or can be read before it is rolled back (dirty read).",
        nodes=frozenset({node}),
        decisive=frozenset({wrong.invoke.index, source.invoke.index}),
    )


def _diagnose_uncommitted(
    incident: Incident, wrong: Operation, others: Sequence[Operation], run: Evidence
) -> Suspicion | None:
    """Diagnose a read that is wrong only because an earlier one saw a write that was never acknowledged."""
    for write in others:
        value = _value_written(write)
        if value is None or write.stop is not None or value == _value_read(wrong):
            continue
        reads = [o for o in others if _value_read(o) == value and end_time(o) <= wrong.invoke.time]
        if found := from_uncommitted(write, reads, incident.answered[0], end_time(wrong), run):
            return msgspec.structs.replace(found, decisive=found.decisive | {wrong.invoke.index})
    return None


def _diagnose_stale_read(
    incident: Incident, wrong: Operation, missed: Operation, run: Evidence, decisive: frozenset[int]
) -> Suspicion:
    """Explain why the node that served the read ``wrong`` did not know of the earlier write ``missed``."""
    node, seen = incident.answered[0], min(end_time(wrong), run.roles.end - 1)
    writer = str(missed.complete.node or missed.invoke.node) if missed.complete is not None else ""
    what, answer = _describe_write(missed, incident), _describe_response(wrong, incident)
    leader = run.roles.leader(seen)
    own = next((s for s in run.roles.lanes.get(node, ()) if s.start <= seen < s.stop), None)
    suspect = node
    missing = f"{writer} had acknowledged {what}, but later {node} {answer}."
    if (
        leader is not None
        and own is not None
        and own.role == 0
        and leader[0] != node
        and leader[1] > own.term
    ):
        how = (
            f"{leader[0]} had become {run.leader} of {run.term(leader[1])}, and {writer} had acknowledged "
            f"{what}. However, {node} still considered itself the {run.leader} and {answer}."
        )
        defect = STALE_LEADER
    elif others := from_other_disks([writer], end_time(missed), seen, missing, run):
        return msgspec.structs.replace(others, decisive=decisive)
    elif run.was_down(writer, end_time(missed), seen) and (writer == node or incident.kind == "lost write"):
        how = f"{writer} had acknowledged {what} and was then restarted; afterwards, {node} {answer}."
        defect, suspect = "A write is acknowledged before it is synced to disk.", writer
    elif lost := from_power_loss(end_time(missed), seen, missing, run) or from_failover(
        missed, node, seen, missing, run
    ):
        return msgspec.structs.replace(lost, decisive=decisive)
    elif writer != node:
        late = prose.duration(wrong.invoke.time - end_time(missed))
        how = f"{writer} had acknowledged {what}, but {late} later {node} {answer}."
        defect = f"{node} serves stale data without checking that it is up to date."
        if run.case.is_led and leader is not None and leader[0] != node:
            suspect = leader[0]  # the node had passed the request on to the leader
            defect = (
                f"{suspect} is missing acknowledged writes, but still serves requests forwarded by {node}."
            )
    else:
        how = f"{node} itself had acknowledged {what}, but later {answer}."
        defect = "An acknowledged write is lost, or overwritten by an older one."
    return Suspicion(
        how=how,
        who=run.suspects([suspect], seen),
        defect=defect,
        nodes=frozenset({suspect}),
        decisive=decisive,
    )


def _value_read(operation: Operation) -> Any:
    """Return the value that a read returned, or that a compare-and-set found. None for other operations."""
    invoke, complete = operation.invoke, operation.complete
    if invoke.f == "cas" and isinstance(invoke.value, list) and len(invoke.value) == 2:
        return invoke.value[0]
    return complete.value if invoke.f == "read" and complete is not None else None


def _value_written(operation: Operation) -> Any:
    """Return the value that the operation writes, or None if it does not write."""
    invoke = operation.invoke
    if invoke.f == "cas":
        return invoke.value[1] if isinstance(invoke.value, list) and len(invoke.value) == 2 else None
    return None if invoke.f == "read" else invoke.value


def _replaces(operation: Operation, value: Any, wrong: Operation) -> bool:
    """Return whether ``operation`` successfully overwrote ``value`` before ``wrong`` was invoked."""
    done = operation.complete
    if done is None or done.type != "ok" or done.time > wrong.invoke.time:
        return False
    steps = operation.invoke.value
    if operation.invoke.f == "txn":
        return isinstance(steps, list) and any(prose.is_step(step) and step[0] != "r" for step in steps)
    put = _value_written(operation)
    return put is not None and put != value


def _logged_again(operation: Operation, run: Evidence) -> tuple[str, int] | None:
    """Return (node, time) of the first duplicate of ``operation`` appended to a node's log, or None."""
    if run.case.trace is None or not isinstance(operation.invoke.process, int):
        return None
    history, invoke = run.case.history, operation.invoke
    own = (history.process == invoke.process) & (history.type == INVOKE) & (history.index <= invoke.index)
    identity = f"c{invoke.process}:{int(np.count_nonzero(own))}"
    first: dict[str, int] = {}
    for event in run_reader.trace(run.case.trace, frozenset({"append"}), frozenset(), []):
        for at, entry in enumerate(_entries(event.data), event.data.get("index", 0)):
            if identity in entry and first.setdefault(event.node, at) != at:
                return event.node, event.time
    return None


def _entries(data: dict[str, Any]) -> Sequence[Any]:
    entries = data.get("entries")
    return [entry for entry in entries if isinstance(entry, list)] if isinstance(entries, list) else []


# --- describing operations --------------------------------------------------------------------------------------


def _describe_retry(operation: Operation) -> str:
    """Describe a retried request that was executed twice, naming the member that did not answer the first attempt."""
    what, first, other = deed(operation.invoke), operation.invoke.node, answered_by(operation)
    if other:
        return (
            f"{first} did not respond to {what}, so the client retried it on {other}. "
            "The request was executed twice"
        )
    return f"{what[:1].upper()}{what[1:]} was retried and executed twice"


def _describe_write(operation: Operation, incident: Incident) -> str:
    """Describe a write briefly. For a transaction, include only the accesses to keys involved in the anomaly."""
    steps = steps_on(operation, incident.keys)
    return prose.shorten(", ".join(steps) if steps else deed(operation.invoke), 90)


def _describe_response(operation: Operation, incident: Incident) -> str:
    """Describe the incorrect response, as in ``returned 7 for a read``."""
    invoke, complete = operation.invoke, operation.complete
    if steps := steps_on(operation, incident.keys):
        return f"returned {prose.shorten(', '.join(steps), 90)}"
    if invoke.f == "read" and complete is not None:
        return f"returned {prose.shorten(prose.compact(complete.value), 60)} for a read"
    return f"accepted {prose.shorten(deed(invoke), 90)}"
