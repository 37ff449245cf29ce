"""What all comparisons of simulated costs share: pairs of runs of a setup, and the text made of their results."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, Generic, NamedTuple, TypeVar

from harness.comparing.metrics import METRICS, OF_SIMULATIONS, RESOURCES
from harness.comparing.sequential import LOOKS
from harness.gating.answers import Finding, Place
from harness.gating.resources.long_runs import Usage
from harness.gating.scenarios import Key, Measurements
from harness.gating.setups import Setup
from harness.planning.spec import RunSpec
from nemeses.phrases import count, listing

OUTCOMES = NOT_WORSE, UNDECIDED, WORSE = ("not worse", "undecided", "worse")
STALLS = "stalls"
M = TypeVar("M", Measurements, Usage)


class Result(NamedTuple):
    """One metric in one setup. Its ``outcome`` is among ``OUTCOMES``, or is "better"."""

    metric: str
    where: str
    old: float
    new: float
    change: float
    figures: tuple[str, str, str]
    """the two values and their difference, as text"""
    tolerance: float
    pairs: int
    outcome: str
    source: str = ""
    """the function or attribute whose part has grown most; for stalls, why the change stalled"""
    place: Place | None = None

    @property
    def excess(self) -> float:
        return (1 + self.change) / (1 + self.tolerance)

    @property
    def badness(self) -> tuple[bool, bool, float]:
        return self.outcome == WORSE, self.outcome == UNDECIDED, self.excess

    @property
    def allowed(self) -> str:
        return f"{100 * self.tolerance:.4g} %"

    def row(self) -> list[str]:
        return [self.metric, self.where, *self.figures, self.allowed, str(self.pairs), self.outcome]

    def __str__(self) -> str:
        old, new, difference = self.figures
        text = f"{METRICS[self.metric].words} {self.where} went from {old} to {new}"
        return f"{text}: {difference}" if difference else text


@dataclass(eq=False)
class Trial(ABC, Generic[M]):
    """The pairs of runs of one setup, and the latest result for each of its series of values."""

    setup: Setup
    measure: Callable[[RunSpec, str, str], tuple[M, M]]
    """runs a pair in a worker, given the run, the scenario and the base"""
    tolerances: Mapping[str, float]
    """the percentages that the user has set"""
    pairs: dict[int, tuple[M, M]] = field(default_factory=dict)
    begun: int = 0
    wanted: int = 1
    """no pair begins beyond this number"""
    results: dict[Key, Result] = field(default_factory=dict)
    error: str = ""
    is_optional: bool = False
    """whether the change can pass although this setup was not measured"""
    suffix: str = ""
    """gives its pairs their own names and seeds, if another setup differs only in its settings"""

    @property
    @abstractmethod
    def urgency(self) -> tuple[int, int]:
        """The trial with the lowest gets the next pair."""

    @abstractmethod
    def add(self, number: int, pair: tuple[M, M]) -> None:
        """Take a pair, and decide how many are wanted."""

    def is_open(self, key: Key) -> bool:
        return key not in self.results or self.results[key].outcome == UNDECIDED

    def stall(self, side: int) -> str:
        """Return why the first run of a version that stalled did so."""
        return next((pair[side].stall for _, pair in sorted(self.pairs.items()) if pair[side].stall), "")


Ranking = Mapping[str, Sequence[Result]]
"""each metric that was measured -> its results, the worst first"""


def ranked(results: Iterable[Result]) -> Ranking:
    found: dict[str, list[Result]] = {name: [] for name in OF_SIMULATIONS}
    for result in sorted(results, key=lambda one: one.badness, reverse=True):
        found[result.metric].append(result)
    return {name: some for name, some in found.items() if some}


def slowdowns(ranking: Ranking) -> Iterator[Finding]:
    for name, (worst, *others) in ranking.items():
        if worst.outcome != WORSE:
            continue
        details = [str(one) for one in others if one.outcome == WORSE]
        if name == STALLS:
            text = f"The protocol stalled {worst.where} in {worst.figures[1]} runs, and the base in {worst.old:.0f}"
            yield Finding(text=f"{text}: {worst.source}.", key=name, details=details)
        else:
            yield Finding(
                text=f"The {worst}. The tolerance is {worst.allowed}.",
                key=name,
                percent=round(100 * worst.change, 1),
                details=[f"The largest increase is in {worst.source}."] if worst.source else details,
                places=[worst.place] if worst.place else [],
            )


def undecided(trials: Sequence[Trial[Any]], ranking: Ranking) -> str:
    """Say what is still open, unless it looks no worse than a slowdown of the same metric that was found."""
    if failed := next((trial for trial in trials if trial.error), None):
        return f"{failed.setup} was not measured: {failed.error}"
    empty = (trial for trial in trials if not (trial.results or trial.is_optional))
    if missing := [str(trial.setup) for trial in empty if len(trial.pairs) < trial.wanted]:
        return f"time ran out before these were measured: {listing(missing, 3)}; allow more minutes"
    if ranking.keys() - RESOURCES == {STALLS}:
        return f"no scenario ran to its end on both versions: {trials[0].stall(1) or trials[0].stall(0)}"
    unsure = []
    for worst, *others in ranking.values():
        rivals = [one for one in others if worst.outcome == WORSE and one.excess > worst.excess]
        unsure += [one for one in (worst, *rivals) if one.outcome == UNDECIDED][:1]
    if not unsure:
        return ""
    result = max(unsure, key=lambda one: one.excess)
    pairs = count(result.pairs, "pair")
    if result.pairs < LOOKS[0] and result.new <= result.old:
        return f"time ran out after {pairs} of runs {result.where}; allow more minutes"
    more = f", along with {count(len(unsure) - 1, 'other metric')}" if unsure[1:] else ""
    return f"the {result}. That is undecided after {pairs} of runs{more}; allow more minutes, or change the tolerance"
