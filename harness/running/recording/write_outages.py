"""Measures for how long a run's faults kept the system from acknowledging writes, for ``splitbrain compare``."""

from __future__ import annotations

from collections.abc import Sequence

from checkers.faults import faults
from checkers.history import Op
from checkers.liveness.service import Ending, Service
from checkers.operations import operations
from harness.planning.spec import SECOND
from harness.planning.subject import Subject

REMOVING = frozenset({"kill", "power-loss", "pause", "partition"})
"""the fault types that take nodes away from the others"""


def outages_s(subject: Subject, history: Sequence[Op]) -> dict[str, float]:
    """Return the longest failover and the longest recovery from a lost quorum, each only if the run had one.

    A failover lasts from the start of a fault on no more nodes than may fail. A recovery lasts from the end of a
    greater fault, during which no write succeeded. Both end when a write that began later is acknowledged.
    """
    reads = subject.workload.reads
    writes = Service((one for one in operations(history) if one.f not in reads), Ending.OK)
    found: dict[str, float] = {}
    for fault in faults(history):
        if fault.family not in REMOVING or fault.start is None:
            continue
        name, since = "failover_s", fault.start.time
        if not 0 < len(fault.targets) <= subject.may_fail(subject.spec.nodes):
            if fault.stop is None or (writes.resumed(since) or 0) < fault.stop.time:
                continue
            name, since = "quorum_recovery_s", fault.stop.time
        if (done := writes.resumed(since)) is not None:
            found[name] = max(found.get(name, 0.0), round((done - since) / SECOND, 6))
    return found
