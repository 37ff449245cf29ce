"""Decides from pairs of long runs whether the change needs more computation, memory or disk space.

Each value is a total over many operations and varies little between seeds, so a few pairs replace a rank test.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field

from harness.comparing.metrics import METRICS
from harness.gating.answers import Finding
from harness.gating.costs.results import NOT_WORSE, OUTCOMES, UNDECIDED, WORSE, Result
from harness.gating.simulated.class_source_lookup import uses_of
from harness.gating.simulated.costs.leaks import added_growth
from harness.gating.simulated.costs.long_scenarios import BOUNDED, Pair, Usage
from harness.gating.simulated.costs.paired_runs import CostTrial
from harness.gating.simulated.costs.resource_metrics import MetricDifference, differences
from harness.gating.simulated.measuring.scenarios import Key
from harness.gating.simulated.measuring.stress_faults import ELECTIONS, MANY_MEMBERS
from nodes.description import System

LEAD, PAIRS_MAX = 3, 7
"""A metric is worse once the pairs beyond its tolerance outnumber the others by ``LEAD``, or do so to the end."""


@dataclass(eq=False)
class LongTrial(CostTrial[Usage]):
    """Long runs, whose pairs decide by their majority."""

    _early: dict[int, Pair] = field(default_factory=dict)
    _series: dict[Key, list[MetricDifference]] = field(default_factory=dict)

    @property
    def urgency(self) -> tuple[int, int]:
        """The first pair precedes all short runs, so that no worker waits for it at the end.

        An optional setup waits for all others. A pair that the running one may make unnecessary only goes to a worker
        that would be idle.
        """
        if self.is_optional and not self.begun:
            return 3, 0
        return (0, self.begun) if self.begun == len(self.pairs) else (4, 0)

    @property
    def is_compared(self) -> bool:
        """Whether the base has completed a run. It does not run a setup that never reaches the change."""
        return any(old.digests and not old.stall for old, _ in self.pairs.values())

    def add(self, number: int, pair: Pair) -> None:
        """Take the pairs in the order of their numbers, so that the result does not depend on the workers."""
        self._early[number] = pair
        while len(self.pairs) in self._early and len(self.pairs) < self.wanted:
            self._take(*self._early.pop(len(self.pairs)))

    def _take(self, old: Usage, new: Usage) -> None:
        """Take a pair, and decide whether another is wanted."""
        self.pairs[len(self.pairs)] = old, new
        for difference in () if old.stall or new.stall else differences(old, new, self.setup.scenario):
            key = difference.metric, difference.when
            if self.is_open(key):
                self._series.setdefault(key, []).append(difference)
                self.results[key] = self._result(self._series[key], old.has_same_steps(new))
        is_open = any(map(self.is_open, self.results))
        only_new_stalls = not self.results and not old.stall
        self.wanted = len(self.pairs)
        if only_new_stalls and len(self.pairs) >= LEAD:
            self.error = f"unlike the base, the change got stuck: {new.stall}"
        elif (is_open or only_new_stalls) and len(self.pairs) < PAIRS_MAX:
            self.wanted = max(LEAD, self.wanted + 1)

    def _result(self, series: list[MetricDifference], has_same_steps: bool) -> Result:
        """If both versions took the same steps at the same times, a difference is not due to chance."""
        median = sorted(series, key=lambda one: one.change)[(len(series) - 1) // 2]
        tolerance = METRICS[median.metric].allowed(self.tolerances)
        lead = sum(1 if one.change > tolerance else -1 for one in series)
        is_clear = has_same_steps or lead >= LEAD or len(series) >= PAIRS_MAX
        where = f"{median.when} on {self.setup.cluster}"
        if self.setup.scenario == MANY_MEMBERS:  # it has its own sizes
            where = f"{MANY_MEMBERS} ({self.setup.spec.workload})"
        return Result(
            metric=median.metric,
            where=where,
            old=median.old,
            new=median.new,
            change=median.change,
            figures=_figures(median),
            tolerance=tolerance,
            pairs=len(series),
            outcome=NOT_WORSE if lead <= 0 else WORSE if is_clear else UNDECIDED,
            rise_max=max(one.change for one in series),
            is_steady=lead == len(series),
            source=median.source,
            place=median.place,
            setup=f"{self.setup}{self.suffix}",
        )


def _figures(median: MetricDifference) -> tuple[str, str, str]:
    shown = METRICS[median.metric].shown
    difference = f"{round(100 * median.change):+,d} %"
    if median.old < median.least:
        difference = f"{difference} from" if median.change else "below"
        difference += f" the floor of {shown(median.least)}"
    return shown(median.old), shown(median.new), difference


def worst(trials: Sequence[LongTrial]) -> dict[str, Result]:
    """Return the worst result of each metric that was measured."""
    results = [one for trial in trials for one in trial.results.values()]
    results.sort(key=lambda one: (OUTCOMES.index(one.outcome), bool(one.new), one.change))
    return {result.metric: result for result in results}


def possible_leaks(trials: Sequence[LongTrial], system: System) -> Iterator[Finding]:
    """Warn of the new attributes that kept growing, but passed because others of their classes did too."""
    result = worst(trials).get("memory_growth")
    if result is None or result.outcome == WORSE:
        return
    pairs = (
        pair for one in trials if one.setup.scenario in (BOUNDED, ELECTIONS) for pair in one.pairs.values()
    )
    found = (
        added_growth(old.sizes, new.sizes, new.limited)
        for old, new in pairs
        if new.sizes and not (old.stall or new.stall)
    )
    for holder in sorted({holder for holders in found for holder in holders}):
        text = f"The new attribute {holder} grew throughout a long run. Check by hand that it has a limit."
        yield Finding(text=text, level="warning", places=uses_of(system, *holder))
