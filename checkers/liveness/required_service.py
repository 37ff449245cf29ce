"""For how long could a run's faults have required service? A fault that leaves no quorum requires none."""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Iterator, Sequence
from itertools import pairwise

from checkers.liveness.quorums import Health
from checkers.liveness.timeline import Timeline
from checkers.stepwise import joined


def longest_with_quorum(faults: Timeline, health: Health, needs: Sequence[Sequence[str]], end: int) -> int:
    """Return the longest time before ``end`` throughout which faults were active, and left a quorum.

    ``needs`` has the groups that each kind of request needs. A quorum for one kind is enough.
    """
    with_quorum = (
        (first, last)
        for first, last in _unchanging_intervals(faults, end)
        if any(health.quorums(faults, first, last, groups) for groups in needs)
    )
    return max((last - first for first, last in joined(with_quorum)), default=0)


def _unchanging_intervals(faults: Timeline, end: int) -> Iterator[tuple[int, int]]:
    """Divide the time with faults wherever one begins or ends."""
    changes = sorted(set(faults.changes))
    for since, until in faults.spans(end):
        if since < until:
            within = changes[bisect_right(changes, since) : bisect_left(changes, until)]
            yield from pairwise([since, *within, until])
