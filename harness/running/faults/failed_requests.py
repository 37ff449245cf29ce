"""Counts the client requests that a fault made fail, as evidence of its effect on a node that clients never ask."""

from __future__ import annotations

from collections.abc import Sequence

from checkers.faults import faults
from checkers.history import NEMESIS, Op
from checkers.runs.stats import answers
from checkers.spans import Spans

BEFORE_MAX = 10_000
"""how many ops before the fault are searched for each node's last response"""


def failed_during(ops: Sequence[Op], fault_ops: Sequence[Op], start: Op) -> int:
    """Return how many requests have failed because of the fault that began with ``start``, and is still active.

    A failure counts if no other fault overlapped the request, and the same node served the last request that it
    completed before the fault.
    """
    invoked: dict[object, int] = {}
    was_served: dict[str | None, bool] = {}
    failed: list[tuple[int, int]] = []
    for op in ops[max(0, start.index - BEFORE_MAX) :]:
        if op.process == NEMESIS:
            continue
        if op.type == "invoke":
            invoked[op.process] = op.time
        elif op.index < start.index:
            was_served[op.node] = answers(op)
        elif not answers(op) and was_served.get(op.node):
            failed.append((invoked.get(op.process, 0), op.time))
    if not failed:
        return 0
    others = Spans(
        (fault.since, fault.stop.time if fault.stop is not None else ops[-1].time, fault)
        for fault in faults(fault_ops)
        if fault.start is not None and fault.start.index != start.index
    )
    return sum(not others.during(began, ended) for began, ended in failed)
