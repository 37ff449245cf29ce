"""Decides from pairs of long runs whether the change needs more computation, memory or disk space.

Each value is a total over many operations and varies little between seeds, so a few pairs replace a rank test.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import NamedTuple

from harness.comparing.metrics import METRICS, RESOURCES
from harness.gating.answers import Finding
from harness.gating.definitions import uses_of
from harness.gating.resources.differences import Difference, differences
from harness.gating.resources.leaks import added_growth
from harness.gating.resources.long_runs import BOUNDED, Usage
from harness.gating.resources.troubles import ELECTIONS, MANY_MEMBERS
from harness.gating.setups import Setup
from nemeses.phrases import count
from nodes.description import System

LEAD, PAIRS_MAX = 3, 7
"""A metric is worse once the pairs beyond its tolerance outnumber the others by ``LEAD``, or do so to the end."""
OUTCOMES = NOT_WORSE, UNDECIDED, WORSE = ("not worse", "undecided", "worse")


class Result(NamedTuple):
    setup: Setup
    median: Difference
    tolerance: float
    pairs: int
    outcome: str

    @property
    def where(self) -> str:
        if self.setup.scenario == MANY_MEMBERS:  # it has its own sizes
            return f"{MANY_MEMBERS} ({self.setup.spec.workload})"
        return f"{self.median.when} on {self.setup.cluster}"

    @property
    def badness(self) -> tuple[int, bool, float]:
        return OUTCOMES.index(self.outcome), bool(self.median.new), self.median.change

    @property
    def figures(self) -> tuple[str, str, str]:
        """The two values and their difference."""
        median, shown = self.median, METRICS[self.median.metric].shown
        difference = f"{round(100 * median.change):+,d} %"
        if median.old < median.least:
            difference = f"{difference} from" if median.change else "below"
            difference += f" the floor of {shown(median.least)}"
        return shown(median.old), shown(median.new), difference

    def __str__(self) -> str:
        old, new, difference = self.figures
        return f"{METRICS[self.median.metric].words} {self.where} went from {old} to {new}: {difference}"


@dataclass(eq=False)
class LongTrial:
    """The pairs of long runs of one setup."""

    setup: Setup
    pairs: dict[int, tuple[Usage, Usage]] = field(default_factory=dict)
    begun: int = 0
    wanted: int = 1
    results: dict[tuple[str, str], Result] = field(default_factory=dict)
    error: str = ""
    is_optional: bool = False
    """whether the change can pass although this setup was not measured"""
    _early: dict[int, tuple[Usage, Usage]] = field(default_factory=dict)
    _series: dict[tuple[str, str], list[Difference]] = field(default_factory=dict)

    @property
    def urgency(self) -> tuple[int, int]:
        """Lower comes first. The first pair precedes all short runs, so that no worker waits for it at the end.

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

    def add_in_turn(self, number: int, pair: tuple[Usage, Usage], tolerances: Mapping[str, float]) -> None:
        """Take the pairs in the order of their numbers, so that the result does not depend on the workers."""
        self._early[number] = pair
        while len(self.pairs) in self._early and len(self.pairs) < self.wanted:
            self.add(*self._early.pop(len(self.pairs)), tolerances)

    def add(self, old: Usage, new: Usage, tolerances: Mapping[str, float]) -> None:
        """Take a pair, and decide whether another is wanted."""
        self.pairs[len(self.pairs)] = old, new
        for difference in () if old.stall or new.stall else differences(old, new, self.setup.scenario):
            key = difference.metric, difference.when
            if key not in self.results or self.results[key].outcome == UNDECIDED:
                self._series.setdefault(key, []).append(difference)
                tolerance = METRICS[difference.metric].allowed(tolerances)
                self.results[key] = self._result(self._series[key], tolerance, old.has_same_steps(new))
        is_open = any(result.outcome == UNDECIDED for result in self.results.values())
        only_new_stalls = not self.results and not old.stall
        self.wanted = len(self.pairs)
        if only_new_stalls and len(self.pairs) >= LEAD:
            self.error = f"unlike the base, the change stalled: {new.stall}"
        elif (is_open or only_new_stalls) and len(self.pairs) < PAIRS_MAX:
            self.wanted = max(LEAD, self.wanted + 1)

    def _result(self, series: list[Difference], tolerance: float, has_same_steps: bool) -> Result:
        """If both versions took the same steps at the same times, a difference is not due to chance."""
        lead = sum(1 if one.change > tolerance else -1 for one in series)
        is_clear = has_same_steps or lead >= LEAD or len(series) >= PAIRS_MAX
        outcome = NOT_WORSE if lead <= 0 else WORSE if is_clear else UNDECIDED
        median = sorted(series, key=lambda one: one.change)[(len(series) - 1) // 2]
        return Result(self.setup, median, tolerance, len(series), outcome)

    def stall(self, side: int) -> str:
        """Return why the first run of a version that stalled did so."""
        return next((pair[side].stall for pair in self.pairs.values() if pair[side].stall), "")


def worst(trials: Sequence[LongTrial]) -> dict[str, Result]:
    """Return the worst result of each metric that was measured."""
    results = sorted((one for trial in trials for one in trial.results.values()), key=lambda one: one.badness)
    by_metric = {result.median.metric: result for result in results}
    return {name: by_metric[name] for name in RESOURCES if name in by_metric}


def findings(trials: Sequence[LongTrial]) -> Iterator[Finding]:
    for name, result in worst(trials).items():
        if result.outcome == WORSE:
            median = result.median
            yield Finding(
                text=f"The {result}. The tolerance is {100 * result.tolerance:.4g} %.",
                key=name,
                percent=round(100 * median.change, 1),
                details=[f"The largest increase is in {median.source}."] if median.source else [],
                places=[median.place] if median.place else [],
            )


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


def undecided(trials: Sequence[LongTrial]) -> str:
    """Say what is still open; "" if nothing is."""
    for trial in trials:
        if trial.error:
            return f"{trial.setup} was not measured: {trial.error}"
        if not (trial.results or trial.is_optional) and len(trial.pairs) < trial.wanted:
            return f"time ran out before {trial.setup} was measured; allow more minutes"
    for result in worst(trials).values():
        if result.outcome == UNDECIDED:
            return f"the {result}. That is undecided after {count(result.pairs, 'pair')} of runs; allow more minutes"
    return ""


def rows(trials: Sequence[LongTrial]) -> Iterator[list[str]]:
    for name, result in worst(trials).items():
        tolerance = f"{100 * result.tolerance:.4g} %"
        yield [name, result.where, *result.figures, tolerance, str(result.pairs), result.outcome]
