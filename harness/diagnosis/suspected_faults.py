"""Select and describe the faults that may have caused an anomaly."""

from __future__ import annotations

import re
from collections.abc import Sequence

import msgspec

from harness.diagnosis import prose
from harness.diagnosis.faults import Fault
from harness.diagnosis.roles import Roles

NEAR_MAX = 2
"""without a proven cause, at most this many of the faults in force at the time of the damage are named"""
NEAR_NS = 2_000_000_000
"""a fault that ended longer than this before the damage is not named"""


def relevance_key(fault: Fault) -> tuple[bool, int, bool, int]:
    """Return a sorting key that puts the most relevant faults first."""
    return fault.bite != "bit", fault.rank, fault.leader is None, -(fault.start or 0)


def suspects(
    faults: Sequence[Fault], began: int, damaged: int, seen: int, *, are_needed: bool
) -> list[Fault]:
    """Return the faults that may have caused an anomaly.

    ``began`` is when its first operation started, ``damaged`` when it was caused, and ``seen`` when it was observed.
    If ``are_needed`` is true, shrinking has proved every fault necessary, so all are returned. Otherwise return those
    active at ``damaged``, or else the closest one that started before ``seen``.
    """
    if are_needed:
        return sorted(faults, key=lambda fault: fault.start or 0)
    before = [f for f in faults if f.start is not None and f.start < seen]
    near = [f for f in before if f.gap(damaged) < NEAR_NS or f.active(began, seen)]
    near.sort(key=lambda fault: (fault.gap(damaged), relevance_key(fault)))
    return [fault for fault in near if not fault.gap(damaged)][:NEAR_MAX] or near[:1]


def describe_fault(fault: Fault, roles: Roles) -> str:
    """Describe a fault, as in ``n0 (leader) was cut off from n1 and n2 (partition, 1.1-6.1 s)``."""
    leader, subject, also = targeted_leader(fault, roles), fault.phrase.subject, ""
    if leader is not None:
        subject, found = re.subn(
            rf"(?<![\w.-]){re.escape(leader)}(?![\w.-])", f"{leader} (leader)", subject, count=1
        )
        also = "" if found else f" while {leader} was the leader"
    clause = msgspec.structs.replace(fault.phrase, subject=subject).clause
    return f"{clause}{also} ({fault.family}, {prose.span(fault.start or 0, fault.stop)})"


def targeted_leader(fault: Fault, roles: Roles) -> str | None:
    """Return the fault's target that was the leader when the fault began, or None."""
    if fault.leader is not None or fault.start is None:
        return fault.leader
    leader = roles.leader(fault.start - 1) or roles.leader(fault.start)
    return leader[0] if leader is not None and leader[0] in fault.targets else None
