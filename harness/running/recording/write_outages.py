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
"""These fault types take nodes away from the others."""


def outages_s(subject: Subject, history: Sequence[Op]) -> dict[str, float]:
    """Return the longest failover and the longest recovery from a lost quorum, each only if the run had one.

    A fault that leaves a quorum causes a failover, which is measured from the fault's start. For any other fault,
    the recovery is measured from its end, unless a write succeeded before. Both last until a write that began
    later is acknowledged.
    """
    removing = [fault for fault in faults(history) if fault.family in REMOVING]
    if not removing:
        return {}
    reads = subject.workload.reads
    writes = Service((operation for operation in operations(history) if operation.f not in reads), Ending.OK)
    longest_s: dict[str, float] = {}
    for fault in removing:
        if fault.start is None:
            continue
        leaves_quorum = 0 < len(fault.targets) <= subject.may_fail(subject.spec.nodes)
        if leaves_quorum:
            name, since_ns = "failover_s", fault.start.time
        else:
            first_write_ns = writes.resumed(fault.start.time)
            if fault.stop is None or first_write_ns is None or first_write_ns < fault.stop.time:
                continue
            name, since_ns = "quorum_recovery_s", fault.stop.time
        resumed_ns = writes.resumed(since_ns)
        if resumed_ns is not None:
            outage_s = round((resumed_ns - since_ns) / SECOND, 6)
            longest_s[name] = max(longest_s.get(name, 0.0), outage_s)
    return longest_s
