"""Turns a pair of long runs into the values of the metrics, and says where an increase comes from."""

from __future__ import annotations

import math
from collections import defaultdict
from collections.abc import Iterator
from pathlib import Path
from statistics import fmean
from typing import NamedTuple

from harness.comparing.metrics import METRICS
from harness.gating.answers import Place
from harness.gating.resources.leaks import leaks
from harness.gating.resources.long_runs import (
    BOUNDED,
    FAILOVER,
    FAULTY,
    HEAVY,
    IDLE,
    RESTART,
    SINGLE,
    SNAPSHOTS,
    Usage,
)
from harness.gating.resources.work import Work

WITH_LIMITS = "with small limits"
GROWTH_SHARE, EXACT_GROWTH_SHARE = 0.15, 0.03
"""the floor for added work, as a share of the base's work; the second if both versions took the same steps"""
IDLE_OPERATIONS = 10
"""the floor for the work of an idle second, in operations"""


class Difference(NamedTuple):
    """One metric in both runs of a pair. A value below ``floor``, or below the metric's own, counts as that."""

    metric: str
    when: str
    old: float
    new: float
    floor: float = 0.0
    source: str = ""
    """the function or attribute whose part has grown most"""
    place: Place | None = None

    @property
    def least(self) -> float:
        return max(self.floor, METRICS[self.metric].least)

    @property
    def change(self) -> float:
        return max(self.new, self.least) / max(self.old, self.least) - 1


def differences(old: Usage, new: Usage, scenario: str) -> Iterator[Difference]:
    """Yield all that both runs have measured."""
    if old.small and new.small:
        yield from _of_work(old, new)
    if SNAPSHOTS in old.large and SNAPSHOTS in new.large:
        yield _in_code("work", SNAPSHOTS, old.large[SNAPSHOTS], new.large[SNAPSHOTS], 0)
    if not (old.sizes and new.sizes):
        return
    if scenario != FAULTY:  # there, the sizes depend on which requests a fault has met
        yield from _of_sizes(old, new, WITH_LIMITS if scenario == BOUNDED else "with a large state")
    if scenario in (BOUNDED, FAULTY):
        when = WITH_LIMITS if scenario == BOUNDED else "under repeated faults"
        found = leaks(old.sizes, new.sizes, new.limited)
        source = str(found.suspects[0]) if found.suspects else ""
        yield Difference("memory_growth", when, found.old, found.new, source=source)


def _of_work(old: Usage, new: Usage) -> Iterator[Difference]:
    operation = min(sum(old.small[when].values()) for when in (SINGLE, HEAVY))
    # A fault is rare, so it may take about one node's part of all earlier work before an increase matters.
    fault = old.sizes[-1].operations * operation / 4
    floors = {IDLE: IDLE_OPERATIONS * operation, RESTART: fault, FAILOVER: fault}
    for when, work in new.small.items():
        yield _in_code("work", f"{when} with a small state", old.small[when], work, floors.get(when, 0))
    for when in sorted(old.large.keys() & new.large.keys()):
        floor = floors.get(when, 0)
        yield _in_code("work", f"{when} with a large state", old.large[when], new.large[when], floor)
        if when in new.small:
            floor = _growth_floor(old, when, floor, is_exact=old.has_same_steps(new))
            yield _in_code("work_growth", when, *_differing(_added(old, when), _added(new, when)), floor)


def _growth_floor(base: Usage, when: str, least: float, *, is_exact: bool) -> float:
    """If the steps differ, chance decides how much background work, such as collecting garbage, is in a count."""
    small, large = sum(base.small[when].values()), sum(base.large[when].values())
    if is_exact:
        return EXACT_GROWTH_SHARE * max(least, large)
    return max(GROWTH_SHARE * max(least, large), 2 * (large - small))


def _added(usage: Usage, when: str) -> Work:
    small, large = usage.small[when], usage.large[when]
    return {line: large.get(line, 0) - small.get(line, 0) for line in small | large}


def _by_function(work: Work) -> defaultdict[str, float]:
    """Sum by name, because the versions' paths and line numbers differ."""
    sums: defaultdict[str, float] = defaultdict(float)
    for line, units in work.items():
        sums[line.function] += units
    return sums


def _differing(old: Work, new: Work) -> tuple[Work, Work]:
    """Leave out the functions with equal work in both versions, which would hide an increase in another."""
    before, after = _by_function(old), _by_function(new)
    equal = {name for name, units in before.items() if math.isclose(units, after[name])}
    old, new = ({line: work[line] for line in work if line.function not in equal} for work in (old, new))
    return old, new


def _in_code(metric: str, when: str, old: Work, new: Work, floor: float) -> Difference:
    """Compare work, and find the costliest line of the function with the largest increase."""
    found = Difference(metric, when, max(0, sum(old.values())), max(0, sum(new.values())), floor)
    if not new:
        return found
    before, after = _by_function(old), _by_function(new)
    worst = max(new, key=lambda line: (after[line.function] - before[line.function], new[line]))
    place = Place(str(Path(worst.file).resolve()), worst.number, worst.number)
    return found._replace(source=worst.function, place=place)


def _of_sizes(old: Usage, new: Usage, when: str) -> Iterator[Difference]:
    """Compare the means over the second half of the samples, because each compaction makes the sizes drop."""
    runs = [usage.sizes[len(usage.sizes) // 2 :] for usage in (old, new)]
    more = new.sizes[-1].memory - old.sizes[-1].memory
    source = str(more.most_common(1)[0][0]) if more else ""
    before, after = (fmean(one.memory.total() for one in run) for run in runs)
    if when == WITH_LIMITS:  # any new cache is large beside a state this small
        after -= sum(
            fmean(b.memory[one] - a.memory[one] for a, b in zip(*runs, strict=True)) for one in new.limited
        )
    yield Difference("memory", when, before, after, source=source)
    before, after = (fmean(one.disk for one in run) for run in runs)
    yield Difference("disk_bytes", when, before, after)
    if all(one.snapshots for run in runs for one in run):
        before, after = (fmean(one.snapshots for one in run) for run in runs)
        yield Difference("snapshot_bytes", when, before, after)
