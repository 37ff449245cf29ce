"""Merges faults of several families into one schedule, limiting how many nodes are disabled at once.

An unavailable cluster hides the effects of further faults, so these rules apply:

- With probability 3/4, a fault is postponed until it would not leave too many nodes disabled.
- A cluster that tolerates no failures gets one fault at a time.
- A requested fault that by itself disables too many nodes is still scheduled, normally while no other is active.
- During membership changes, the limit is computed from the smallest size that the cluster will have.

Two faults are often aimed at the same node, because many bugs need a combination, such as clock skew during a
partition.
"""

from __future__ import annotations

from collections.abc import Sequence

import msgspec

from nemeses.draws import Draws
from nemeses.family import EXECUTION, LENGTH_MS_MIN, LIFE, MESSAGES, STABILITY, Family
from nemeses.fault import Fault, Target
from nemeses.targets import WAYS

RESTART_MS = 50
"""how long the nodes take to communicate again after all of them were down"""
CROWD_PPM = 250_000
"""share of the faults that may begin though too many members have failed already"""
CERTAIN = ("leader", "followers", "all", "first-half")
"""targets that mean the same members for all faults that begin together"""
DRAWN = ("one", "minority", "half", "majority")
LEADING = "leader-minority"
"""the target that consists of the leader and some random members. A fault on ``leader`` hits one of these"""
DISABLING = frozenset({LIFE, STABILITY, EXECUTION, MESSAGES})
"""abilities (``Family.takes``) without which a member cannot serve"""


def aimed(
    one: tuple[Family, Fault], two: tuple[Family, Fault], nodes: Sequence[str], stream: Draws
) -> list[Fault]:
    """Return both faults, giving one the other's target if possible, so that they hit the same members."""
    ways = _ways(*one), _ways(*two)
    targets = _same_members((one[1].target, two[1].target), ways, nodes, stream)
    return [
        msgspec.structs.replace(fault, target=target)
        for (_, fault), target in zip((one, two), targets, strict=True)
    ]


def with_early_restart(family: Family, fault: Fault, other: Fault) -> Fault:
    """Return ``fault``, with its duration halved if it is a crash that would end at the same time as ``other``.

    The crashed nodes then restart while ``other`` is still active. If ``other`` is a partition, they must recover
    from their disks alone, which exposes state that they failed to persist.
    """
    if LIFE not in family.takes or fault.stop_ms != other.stop_ms:
        return fault
    return msgspec.structs.replace(fault, stop_ms=(fault.start_ms + fault.stop_ms + 1) // 2)


def _ways(family: Family, fault: Fault) -> tuple[Target, ...]:
    """Return the targets (such as "leader") that this kind of fault accepts; () if ``fault`` names its nodes."""
    shape = family.shape(fault.shape) if isinstance(fault.target, str) else None
    return tuple(way for way, _ in shape.targets) if shape is not None else ()


def _same_members(
    targets: tuple[Target, Target],
    ways: tuple[Sequence[Target], Sequence[Target]],
    nodes: Sequence[str],
    stream: Draws,
) -> tuple[Target, Target]:
    """Make two faults' ``targets`` select the same nodes, if possible. ``ways``: the targets that each allows."""
    one, two = targets
    if one == LEADING and "leader" in ways[1]:
        return one, "leader"
    if two == LEADING and "leader" in ways[0]:
        return "leader", two
    way = two if two in ways[0] else one if one in ways[1] else None
    if way in CERTAIN:
        return way, way
    if way not in DRAWN:
        return targets
    order = stream.shuffle(nodes)  # choose the nodes now, so that both faults get the same ones
    chosen = frozenset(WAYS[str(way)](order, order[0], max(1, (len(order) - 1) // 2)))
    members = tuple(node for node in nodes if node in chosen)
    return members, members


def _on_the_same(fault: Fault, other: Fault) -> bool:
    """Return whether two faults hit the same nodes, so that the scheduler counts these nodes as disabled only once.

    Faults with equal targets qualify if they start at the same time, unless the target is drawn at random. Faults
    that list the same nodes by name also qualify if ``fault`` starts after ``other`` has ended, when these nodes may
    still be recovering. If one fault starts during the other, the result is False: the nodes count twice, which errs
    towards postponing ``fault``.
    """
    if fault.target != other.target:
        return False
    if fault.start_ms == other.start_ms:
        return fault.target in CERTAIN or not isinstance(fault.target, str)
    return not isinstance(fault.target, str) and fault.start_ms >= other.end_ms


class Together:
    """A schedule builder that limits how many members overlapping faults of different families disable at once."""

    def __init__(self, nodes: int, may_fail: int, stream: Draws) -> None:
        self._nodes = nodes
        self._may_fail = may_fail
        self._stream = stream
        self._placed: list[tuple[Family, Fault, int, int]] = []
        """(family, fault, how many members it disables, how many it leaves in the cluster)"""

    def place(self, family: Family, fault: Fault) -> Fault | None:
        """Add ``fault`` to the schedule, postponing it if too many nodes would be disabled at once.

        Returns the fault as scheduled, or None if too little time remains before its ``stop_ms``. Faults must be
        added in order of start time.
        """
        lost = self._lost(family, fault)
        shape = family.shape(fault.shape)
        fewest = self._nodes if shape is None else shape.fewest(self._nodes)
        crowded = self._stream.chance(CROWD_PPM)
        start = fault.start_ms
        while fault.trigger is None and start < fault.stop_ms:
            others = [
                (other, 0 if _on_the_same(fault, other) else gone, left)
                for whose, other, gone, left in self._placed
                if whose is not family
                and other.start_ms < fault.stop_ms
                and start < other.end_ms + RESTART_MS
            ]
            members = min([fewest, *(left for _, _, left in others)])
            # Postpone a fault that disables every node if it would mask another fault that starts later.
            hides = lost == self._nodes and any(other.start_ms > start for other, _, _ in others)
            gone = [disabled for _, disabled, _ in others]
            if not others or (not hides and self._tolerable(lost, gone, members, crowded=crowded)):
                break
            start = min(other.end_ms for other, _, _ in others) + RESTART_MS
        if start > fault.start_ms:
            least = min(LENGTH_MS_MIN, fault.stop_ms - fault.start_ms)
            if fault.stop_ms - start < least:
                return None
            fault = msgspec.structs.replace(fault, start_ms=start)
        self._placed.append((family, fault, lost, fewest))
        return fault

    def _tolerable(self, lost: int, gone: Sequence[int], members: int, *, crowded: bool) -> bool:
        """Return whether a new fault may overlap with the active ones.

        ``lost`` is the number of nodes that the new fault disables; ``gone`` has that number for each active fault.
        ``crowded`` permits exceeding the cluster's fault tolerance.
        """
        if not self._may_fail or self._nodes in gone:
            return False  # the cluster tolerates no failure, or another fault already disables every node
        if members < self._nodes:
            return crowded or lost + sum(gone) <= min(self._may_fail, (members - 1) // 2)
        return crowded or not lost or lost + sum(gone) <= self._may_fail

    def _lost(self, family: Family, fault: Fault) -> int:
        """Return how many members the fault disables at most."""
        if DISABLING.isdisjoint(family.takes):
            return 0
        names = [str(number) for number in range(self._nodes)]
        if isinstance(fault.target, str):
            few = max(1, min(self._may_fail, (self._nodes - 1) // 2))
            pick = WAYS.get(fault.target)
            hit = len(pick(names, names[0], few)) if pick is not None else self._nodes // 2 + 1
        else:
            hit = len(fault.target)
        # In a partition the larger side keeps serving, so only the smaller side counts as disabled.
        return hit if LIFE in family.takes or EXECUTION in family.takes else min(hit, self._nodes - hit)
