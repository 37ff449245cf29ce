"""Collects the pairs of simulated runs of one setup, which are a *trial*."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from harness.comparing.metrics import RESOURCES
from harness.comparing.sequential import Pair
from harness.gating.costs.results import STALLS, UNDECIDED, Ranking, Result, lack_of_pairs
from harness.gating.simulated.costs.long_scenarios import Usage
from harness.gating.simulated.measuring.scenarios import Key, Measurements
from harness.gating.simulated.measuring.setups import CostSetup
from harness.limitations import MORE_TIME, Kind, Limitation
from harness.planning.spec import RunSpec
from splitbrain_io.english import listing


@dataclass(eq=False)
class CostTrial[M: (Measurements, Usage)](ABC):
    """The pairs of runs of one setup, and the latest result for each of its series of values."""

    setup: CostSetup
    measure: Callable[[RunSpec, str, str], tuple[M, M]]
    """runs a pair, given the run, the scenario and the base"""
    tolerances: Mapping[str, float]
    """the percentages that the user has set"""
    pairs: dict[int, tuple[M, M]] = field(default_factory=dict)
    begun: int = 0
    wanted: int = 1
    """no pair begins beyond this number"""
    results: dict[Key, Result] = field(default_factory=dict)
    error: str = ""
    is_optional: bool = False
    """whether the change can pass without the pairs that are still wanted"""
    suffix: str = ""
    """gives its pairs their own names and seeds, if another setup differs only in its settings"""

    @property
    @abstractmethod
    def urgency(self) -> tuple[int, int]:
        """The trial with the lowest gets the next pair."""

    @abstractmethod
    def add(self, number: int, pair: tuple[M, M]) -> None:
        """Take a pair, and decide how many are wanted."""

    @property
    def base_always_stalls(self) -> bool:
        return bool(self.pairs) and all(old.stall for old, _ in self.pairs.values())

    def is_open(self, key: Key) -> bool:
        return key not in self.results or self.results[key].outcome == UNDECIDED

    def stall(self, side: int) -> str:
        """Return why the first run of a version that stalled did so."""
        return next((pair[side].stall for _, pair in sorted(self.pairs.items()) if pair[side].stall), "")


Series = dict[Key, list[Pair]]


def series_of(pairs: Sequence[tuple[Measurements, Measurements]]) -> Series:
    """Return the values that both runs of a pair have, by metric and circumstances."""
    series: Series = {(STALLS, ""): [(bool(old.stall), bool(new.stall)) for old, new in pairs]}
    for old, new in pairs:
        for key, value in old.values.items():
            if key in new.values:
                series.setdefault(key, []).append((value, new.values[key]))
    return series


def undecided(trials: Sequence[CostTrial[Any]], ranking: Ranking) -> Limitation | None:
    """Return why the comparison was not done, if it was not. A cost that is merely noisy is no such reason."""
    if failed := next((trial for trial in trials if trial.error), None):
        return Limitation(Kind.NO_VERDICT, f"{failed.setup} was not measured: {failed.error}")
    empty = (trial for trial in trials if not (trial.results or trial.is_optional))
    if missing := [str(trial.setup) for trial in empty if len(trial.pairs) < trial.wanted]:
        subject = f"time ran out before these were measured: {listing(missing, 3)}"
        return Limitation(Kind.TOO_FEW_RUNS, subject, MORE_TIME)
    if ranking.keys() - RESOURCES == {STALLS}:
        stall = trials[0].stall(1) or trials[0].stall(0)
        return Limitation(Kind.NO_VERDICT, f"no scenario ran to its end on both versions: {stall}")
    return lack_of_pairs(ranking)
