"""Turns a pair of long runs into the values of the metrics, and says where an increase comes from."""

from __future__ import annotations

import math
from collections import defaultdict
from collections.abc import Iterator
from pathlib import Path
from statistics import fmean
from typing import NamedTuple

from harness.comparing.metrics import METRICS
from harness.gating.answers import SourceRange
from harness.gating.simulated.costs.leaks import leaks
from harness.gating.simulated.costs.long_scenarios import (
    ABSENCE,
    BOUNDED,
    FAILOVER,
    HEAVY,
    IDLE,
    RESTART,
    SINGLE,
    Usage,
)
from harness.gating.simulated.measuring.stress_faults import BACKLOGS, MANY_MEMBERS, REPEATED
from harness.gating.simulated.measuring.work_counter import Work

WITH_LIMITS = "with small limits"
GROWTH_SHARE, EXACT_GROWTH_SHARE = 0.15, 0.03
"""the floor for added work, as a share of the base's work; the second if both versions took the same steps"""
BACKLOG_SHARE, EXACT_BACKLOG_SHARE = 0.25, 0.05
"""the same for a backlog"""
BY_CHANCE = 2
"""If the versions' steps differ, the costs of a backlog may differ by this factor."""
IDLE_OPERATIONS = 10
"""the floor for the work of an idle second, in operations"""


class MetricDifference(NamedTuple):
    """One metric in both runs of a pair. A value below ``floor``, or below the metric's own, counts as that."""

    metric: str
    when: str
    old: float
    new: float
    floor: float = 0.0
    source: str = ""
    """the function or attribute whose part has grown most"""
    place: SourceRange | None = None

    @property
    def least(self) -> float:
        return max(self.floor, METRICS[self.metric].least)

    @property
    def change(self) -> float:
        return max(self.new, self.least) / max(self.old, self.least) - 1


def differences(old: Usage, new: Usage, scenario: str) -> Iterator[MetricDifference]:
    """Yield all that both runs have measured."""
    if scenario in REPEATED:
        yield leak(old, new, scenario)
    elif scenario in BACKLOGS:
        yield from _of_backlog(old, new, scenario)
    elif scenario == ABSENCE:
        yield _traffic(old, new, "to catch up after a long absence")
    else:
        yield from _of_long_run(old, new, scenario)


def _of_long_run(old: Usage, new: Usage, scenario: str) -> Iterator[MetricDifference]:
    if old.small and new.small:
        yield from _of_work(old, new)
    if not (old.sizes and new.sizes):
        return
    yield from _of_sizes(old, new, WITH_LIMITS if scenario == BOUNDED else "with a large state")
    if scenario == BOUNDED:
        yield leak(old, new, WITH_LIMITS)


def leak(old: Usage, new: Usage, when: str) -> MetricDifference:
    if not new.sizes:
        return MetricDifference("memory_growth", when, 0, 0)
    found = leaks(old.sizes, new.sizes, new.limited)
    source = str(found.suspects[0]) if found.suspects else ""
    return MetricDifference("memory_growth", when, found.old, found.new, source=source)


def _chance(old: Usage, new: Usage) -> int:
    """Return the floor for a cost of a backlog, as a multiple of the base's."""
    return 0 if old.has_same_steps(new) else BY_CHANCE


def _traffic(old: Usage, new: Usage, when: str) -> MetricDifference:
    return MetricDifference(
        "backlog_bytes", when, old.sent_bytes, new.sent_bytes, _chance(old, new) * old.sent_bytes
    )


def _of_backlog(old: Usage, new: Usage, when: str) -> Iterator[MetricDifference]:
    before, after = old.large.get(when, {}), new.large.get(when, {})
    yield _in_code("work", when, before, after, _chance(old, new) * sum(before.values()))
    yield _traffic(old, new, when)
    yield backlog_growth(old, new, when) if new.small else MetricDifference("work_growth", when, 0, 0)


def backlog_growth(old: Usage, new: Usage, when: str) -> MetricDifference:
    """Compare the work per request that a larger backlog adds. Without a smaller one, all extra work counts."""
    is_exact = old.has_same_steps(new)
    before, after = (_by_function(one.large[when]) for one in (old, new))
    small_before, small_after = (_by_function(one.small.get(when, {})) for one in (old, new))

    def differs(name: str) -> bool:
        if is_exact:
            return not math.isclose(before[name], after[name])
        has_moved = before[name] > (1 + BACKLOG_SHARE) * after[name]
        return has_moved or after[name] > BY_CHANCE * max(before[name], small_after[name])

    names = sorted(filter(differs, before.keys() | after.keys()))
    extra = sum(after[name] - before[name] for name in names)
    extra -= max(0, sum(small_after[name] - small_before[name] for name in names))
    added = max(0, sum(before[name] - small_before[name] for name in names)) if old.small else 0
    share = EXACT_BACKLOG_SHARE if is_exact and when != MANY_MEMBERS else BACKLOG_SHARE
    lines = {line: units for line, units in new.large[when].items() if line.function in names}
    found = _in_code("work_growth", when, old.large[when], lines, share * sum(before.values()))
    return found._replace(old=added, new=max(0, added + extra))


def _of_work(old: Usage, new: Usage) -> Iterator[MetricDifference]:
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


def _in_code(metric: str, when: str, old: Work, new: Work, floor: float) -> MetricDifference:
    """Compare work, and find the costliest line of the function with the largest increase."""
    found = MetricDifference(metric, when, max(0, sum(old.values())), max(0, sum(new.values())), floor)
    if not new:
        return found
    before, after = _by_function(old), _by_function(new)
    worst = max(new, key=lambda line: (after[line.function] - before[line.function], new[line]))
    place = SourceRange(str(Path(worst.file).resolve()), worst.number, worst.number)
    return found._replace(source=worst.function, place=place)


def _of_sizes(old: Usage, new: Usage, when: str) -> Iterator[MetricDifference]:
    """Compare the means over the second half of the samples, because each compaction makes the sizes drop."""
    runs = [usage.sizes[len(usage.sizes) // 2 :] for usage in (old, new)]
    more = new.sizes[-1].memory - old.sizes[-1].memory
    source = str(more.most_common(1)[0][0]) if more else ""
    before, after = (fmean(one.memory.total() for one in run) for run in runs)
    if when == WITH_LIMITS:  # any new cache is large beside a state this small
        after -= sum(
            fmean(b.memory[one] - a.memory[one] for a, b in zip(*runs, strict=True)) for one in new.limited
        )
    yield MetricDifference("memory", when, before, after, source=source)
    before, after = (fmean(one.disk for one in run) for run in runs)
    yield MetricDifference("disk_bytes", when, before, after)
    if all(one.snapshots for run in runs for one in run):
        before, after = (fmean(one.snapshots for one in run) for run in runs)
        yield MetricDifference("snapshot_bytes", when, before, after)
