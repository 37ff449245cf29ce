"""Finds the faults whose evidence other faults have made false or ambiguous.

A clock is shifted even while its node is paused, and a node's lies are counted whichever fault asked for them.
"""

from __future__ import annotations

from collections.abc import Sequence

from checkers.faults import EXECUTION, LIFE, Fault, faults
from checkers.history import Op


def was_out_of_reach(fault_ops: Sequence[Op], start: Op, until: int) -> bool:
    """Return whether the fault that began with ``start`` could reach none of its targets up to ``until``."""
    if start.f not in ("clock", "byzantine"):
        return False
    others = [other for other in faults(fault_ops) if _hides(other, start)]
    targets = start.value["targets"]
    return bool(targets) and all(_is_away(node, others, start.time, until) for node in targets)


def shares_counters(fault_ops: Sequence[Op], start: Op, until: int) -> bool:
    """Return whether another fault may have caused the evidence of the one that lasted from ``start`` to ``until``.

    A disk counts its errors and delays, and a link its altered messages, whichever fault asked for them.
    """
    if start.f not in ("disk", "link"):
        return False
    alike = [one for one in faults(fault_ops) if one.family == start.f and one.start not in (None, start)]
    overlapping = [one for one in alike if one.since < until and (one.stop is None or one.until > start.time)]
    if start.f == "link":  # any two nodes have a link in common
        return bool(overlapping)
    return any(node in one.targets for one in overlapping for node in start.value["targets"])


def _hides(other: Fault, start: Op) -> bool:
    if other.start is None or other.family == "step":  # a trap holds its nodes only when it strikes
        return False
    if start.f == "byzantine":
        return other.family == start.f and other.start.index > start.index
    return not {LIFE, EXECUTION}.isdisjoint(other.takes)


def _is_away(node: str, others: Sequence[Fault], since: int, until: int) -> bool:
    """Return whether the node is a target of at least one of these faults at every moment of the period."""
    for other in sorted((one for one in others if node in one.targets), key=lambda one: one.since):
        if other.since > since:
            break
        if other.stop is None or other.stop.time >= until:
            return True
        since = max(since, other.stop.time)
    return False
