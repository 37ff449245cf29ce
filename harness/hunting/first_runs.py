"""Orders the first runs of a hunt on a real cluster, where runs are few: the most telling ones come first.

The hunt isolates the leader, kills the leader and crashes all nodes. The other faults on the leader or on all nodes
come next. Without a known leader, a random node takes its place. No workload gets a third run before each has
had one.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from itertools import cycle

from checkers import registry as checkers
from harness.hunting.space import SearchSpace
from nemeses.types import disk
from workloads import registry as workloads

OPENING = (
    (0, "partition:isolated-leader"),
    (1, "partition:isolated-leader"),
    (0, "kill:all"),
    (1, "kill:leader"),
    (0, "kill:leader"),
    (0, "power-loss:all"),
    (1, "kill:all"),
)
"""the first runs, as pairs: the position of the workload in ``telling``, and the fault"""
LEADERLESS = {"partition:isolated-leader": "partition:isolated-node", "kill:leader": "kill:one"}
HEAD_START = 2
"""how many runs a workload may have while another has had none"""


def sensitivity(workload: str, defect: str) -> int:
    """Return how well a workload's checkers detect a kind of defect, which is a field of ``Detects``."""
    declared = (checkers.describe(name).detects for name in workloads.get(workload).checkers)
    return max((getattr(detects, defect) for detects in declared), default=0)


def _detecting(names: Sequence[str], defect: str) -> list[str]:
    scores = {name: score for name in names if (score := sensitivity(name, defect))}
    return sorted(scores, key=lambda name: -scores[name])


def telling(names: Sequence[str]) -> list[str]:
    """Return the best of these workloads for lost writes, then the best for stale reads; else just the first."""
    found = _detecting(names, "lost_writes")[:1] + _detecting(names, "stale_reads")[:1]
    return found or list(names[:1])


def isolating(names: Sequence[str]) -> list[str]:
    """Return those of these workloads that test the isolation of transactions, the best first."""
    return _detecting(names, "isolation")


def first_runs(space: SearchSpace) -> list[tuple[str, str]]:
    """Return the workload and the fault of each of the first runs: ``OPENING``, disk errors, other severe faults."""
    best = telling(space.workloads)
    possible = {shape for shapes in space.faults.values() for shape in shapes}
    substitutes = {} if space.base.nodes == 1 else LEADERLESS  # one node is all nodes
    wanted = (
        (position, fault if fault in possible else substitutes.get(fault)) for position, fault in OPENING
    )
    opening = [
        (best[position % len(best)], fault) for position, fault in wanted if fault and fault in possible
    ]
    others = [fault for fault in space.gravest if all(fault != one for _, one in OPENING)]
    if space.system.adapter is not None:
        opening += [(best[0], fault) for shape in disk.ERRORS if (fault := f"disk:{shape}") in possible]
    return list(dict.fromkeys([*opening, *zip(cycle(best), others, strict=False)]))


def overlooked(names: Sequence[str], runs: Mapping[str, int], wanted: str) -> str | None:
    """Return a workload that must run before ``wanted`` runs again, or None. ``runs`` counts the runs so far.

    One with other checkers than those that have run comes first, in case the time does not suffice for all.
    """
    if runs.get(wanted, 0) < HEAD_START:
        return None
    used = {checker for name in names if runs.get(name) for checker in workloads.get(name).checkers}
    waiting = (name for name in names if not runs.get(name))
    return min(waiting, key=lambda name: used.issuperset(workloads.get(name).checkers), default=None)


def choices(space: SearchSpace) -> list[str]:
    """Return the workloads to draw later runs from. On real clusters the best for each goal is there twice."""
    names = space.workloads
    if space.base.simulated:
        return names
    return [*names, *dict.fromkeys((*telling(names), *isolating(names)[:1]))]
