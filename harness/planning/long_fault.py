"""Plans one fault that outlasts the allowance, for a system whose groups promise to serve without some node.

Random faults are mostly shorter than the allowance, and so would never show whether the healthy part keeps serving.
"""

from __future__ import annotations

from collections.abc import Sequence

from harness.planning.random_streams import Stream
from harness.planning.subject import Subject
from harness.planning.system_under_test import SystemUnderTest
from harness.planning.timeouts import allowance_s
from nemeses.aiming import EXPLICIT, Aim
from nemeses.fault import Fault

TIME_LIMIT_S = 20.0
"""the default length of such a system's runs: with the default allowance, half is left for other faults"""
TIMEOUTS = 4
"""how many request timeouts the fault lasts beyond the allowance, so that three requests can be overdue"""
REMOVING = ("kill", "pause", "partition", "power-loss")


def dispensable(sut: SystemUnderTest) -> list[str]:
    """Return the nodes without which some requests may have to be served."""
    if sut.is_application:
        return []
    served = [node for group in sut.groups if group.serves for node in group.nodes]
    return [
        node
        for group in sut.groups
        for node in group.nodes
        if group.may_fail or (sut.needs is not None and served != [node])
    ]


def long_fault(subject: Subject, aims: Sequence[Aim], stream: Stream) -> Fault | None:
    """Return a requested kind of fault on one such node, for the end of the run; None if the run gets none.

    If it would take more than half of the run, only half of the seeds get it.
    """
    spec, nodes = subject.spec, dispensable(subject.sut)
    choices = [
        (aim.family.name, node)
        for aim in aims
        if aim.family.name in REMOVING and aim.shape is None and not aim.others
        for node in nodes
        if node in (aim.nodes or nodes)
    ]
    if not choices or spec.interval is not None or spec.heal != "all" or any(aim.length_ms for aim in aims):
        return None
    length_s = allowance_s(subject) + TIMEOUTS * spec.op_timeout
    if length_s > 0.9 * spec.time_limit or (2 * length_s > spec.time_limit and stream.below(2)):
        return None
    (family, node), stop_ms = stream.choice(choices), int(spec.time_limit * 1000)
    start_ms = stop_ms - int(length_s * 1000)
    return Fault(start_ms=start_ms, stop_ms=stop_ms, family=family, shape=EXPLICIT, target=(node,))
