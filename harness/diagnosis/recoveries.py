"""Date the end of a kill or a pause by when its nodes were seen to run again.

The history records that end only once every target is ready, and a node may have responded to clients by then.
"""

from __future__ import annotations

from collections.abc import Sequence

from checkers.faults import EXECUTION, LIFE
from checkers.history import Op
from checkers.record import TraceEvent
from checkers.runs.stats import answers
from harness.diagnosis.case import Case
from harness.diagnosis.faults import Fault
from harness.diagnosis.operations import responding_node

MS = 1_000_000


def end_at_recovery(fault: Fault, case: Case, events: Sequence[TraceEvent]) -> list[TraceEvent]:
    """Move ``fault.stop`` back to when its nodes began to run again.

    Return an event for each node whose response shows that earlier than the trace does.
    """
    start, stop = fault.start, fault.stop
    if start is None or stop is None or fault.struck or not {LIFE, EXECUTION} & set(fault.takes):
        return []
    kind = "started" if LIFE in fault.takes else "resumed"
    # Of several events the last counts, because another fault may have stopped the node again.
    back = {
        e.node: e.time
        for e in events
        if e.kind == kind and e.node in fault.targets and start < e.time <= stop
    }
    due = _due(fault, case)
    responses = _first_responses(fault, case, due, stop)
    earlier = {node: op.time for node, op in responses.items() if op.time < back.get(node, stop)}
    fault.dated_by = [responses[node].index for node in earlier]
    back |= earlier
    everyone = max((back.get(node, stop) for node in fault.targets), default=stop)
    fault.stop = min([everyone, *(time for time in back.values() if time >= due)])
    return [TraceEvent(-1, time, node, kind, {}) for node, time in earlier.items()]


def _due(fault: Fault, case: Case) -> int:
    """Return the time before which the schedule does not heal a fault; its recorded end if that is unknown."""
    planned = case.schedule[fault.number] if 0 <= fault.number < len(case.schedule) else {}
    start_ms, stop_ms = planned.get("start_ms"), planned.get("stop_ms")
    if not (isinstance(start_ms, int) and isinstance(stop_ms, int)):
        return fault.stop or 0
    if planned.get("trigger"):
        return stop_ms * MS
    return max(stop_ms * MS, (fault.start or 0) + (stop_ms - start_ms) * MS)


def _first_responses(fault: Fault, case: Case, due: int, stop: int) -> dict[str, Op]:
    """Return the response with which each target first served a request in [due, stop).

    An earlier success shows nothing, because a client library may have sent the request to another node.
    """
    if due >= stop:
        return {}
    times = case.history.time
    first: dict[str, Op] = {}
    for operation in case.operations.completed((times >= due) & (times < stop)):
        node, done = responding_node(operation), operation.complete
        is_new = operation.invoke.time > (fault.start or 0)
        if node in fault.targets and is_new and done is not None and answers(done):
            first.setdefault(node, done)
    return first
