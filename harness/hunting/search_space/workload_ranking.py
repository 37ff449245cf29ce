"""Ranks workloads by the defects that they detect. On a real cluster, runs are few, so the best come first."""

from __future__ import annotations

from collections.abc import Sequence

from checkers import registry as checkers
from harness.hunting.search_space.space import SearchSpace
from workloads import registry as workloads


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


def choices(space: SearchSpace) -> list[str]:
    """Return the workloads to draw later runs from. On real clusters the best for each goal is there twice."""
    names = space.workloads
    if space.base.simulated:
        return names
    return [*names, *dict.fromkeys((*telling(names), *isolating(names)[:1]))]
