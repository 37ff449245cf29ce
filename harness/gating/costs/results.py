"""The result of comparing a metric between the versions, and what all such results together say."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from itertools import chain
from typing import NamedTuple

from msgspec.structs import replace

from harness.comparing import sentences
from harness.comparing.comparison import Answer as Tested
from harness.comparing.metrics import METRICS, OF_THE_GATE, Metric
from harness.comparing.sequential import LOOKS, Pair
from harness.gating.answers import SourceRange
from harness.limitations import MORE_TIME, Kind, Limitation
from splitbrain_io.english import count, listing

OUTCOMES = NOT_WORSE, UNDECIDED, WORSE = ("not worse", "undecided", "worse")
STALLS = "stalls"
FLOORS = {"latency_p50": 0.001, "latency_p99": 0.001, "unanswered": 0.05}
"""Smaller values count as these: a latency is then that of the clients' links, and a share a few operations."""
HEADINGS = ["Metric", "Worst setup", "Base", "Change", "Difference", "Tolerance", "Its pairs", "Outcome"]
ROUNDING = 0.02
"""a reader will not notice if a stated rise differs this much from that of the two figures beside it"""


def with_floor(name: str) -> Metric:
    return replace(METRICS[name], least=FLOORS.get(name, METRICS[name].least))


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
    rise_max: float = 0.0
    """the largest relative rise that the runs have not ruled out"""
    is_steady: bool = False
    """whether every pair exceeded the tolerance"""
    source: str = ""
    """the function or attribute whose part has grown most; for stalls, why the change stalled"""
    place: SourceRange | None = None
    setup: str = ""
    """the same for all results that come from the same runs"""
    rejections: str = ""
    """says which requests the change rejected more often in these runs, if any"""

    @classmethod
    def of(cls, tested: Tested, where: str, values: Sequence[Pair]) -> Result:
        """Return the result of a rank test. Without an interval, the worst pair of ``values`` bounds it."""
        least = with_floor(tested.name).least or 1
        rises = [max(new, least) / max(old, least) - 1 for old, new in values]
        return cls(
            metric=tested.name,
            where=where,
            old=tested.first,
            new=tested.second,
            change=tested.change or 0.0,
            figures=(sentences.figure(tested, 0), sentences.figure(tested, 1), sentences.change(tested)),
            tolerance=tested.tolerance,
            pairs=tested.runs[0],
            outcome={"same": NOT_WORSE, "unsure": UNDECIDED}.get(tested.outcome, tested.outcome),
            rise_max=max(rises) if tested.high is None else tested.high,
            is_steady=min(rises) > tested.tolerance,
        )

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
        is_noisy = self.outcome == UNDECIDED and self.metric != STALLS
        outcome = f"undecided, up to {self.rise_max:+.0%}" if is_noisy else self.outcome
        return [self.metric, self.where, *self.figures, self.allowed, str(self.pairs), outcome]

    def __str__(self) -> str:
        old, new, difference = self.figures
        difference = difference.partition(" (")[0]  # the report's table has the confidence interval
        text = f"{METRICS[self.metric].words} {self.where} went from {old} to {new}"
        if self.old and abs(self.new / self.old - 1 - self.change) > ROUNDING * (1 + abs(self.change)):
            difference = difference and f"{difference} by an estimate from all runs, not only these medians"
        return f"{text}: {difference}" if difference else text


Ranking = Mapping[str, Sequence[Result]]
"""each metric that was measured -> its results, the worst first"""


def ranked(results: Iterable[Result]) -> Ranking:
    found: dict[str, list[Result]] = {name: [] for name in OF_THE_GATE}
    for result in sorted(results, key=lambda one: one.badness, reverse=True):
        found[result.metric].append(result)
    return {name: some for name, some in found.items() if some}


def lack_of_pairs(ranking: Ranking) -> Limitation | None:
    """Return the worst result that is open for lack of runs, and not because of noise."""
    for result in sorted(chain(*ranking.values()), key=lambda one: one.excess, reverse=True):
        is_new_stall = result.metric == STALLS and result.new > 0 and not result.old
        if result.outcome == UNDECIDED and (result.pairs < LOOKS[0] or result.is_steady or is_new_stall):
            subject = f"time ran out after {count(result.pairs, 'pair')} of runs"
            if result.new > result.old:
                subject += f", in which the {result}"
            return Limitation(Kind.TOO_FEW_RUNS, subject, MORE_TIME)
    return None


def describe(ranking: Ranking) -> str:
    """Return the row of a comparison that proves no slowdown. It says how large a rise the noise could hide."""
    missed = [
        "more stalls"
        if name == STALLS
        else f"a rise of {max(one.rise_max for one in noisy):.0%} in {METRICS[name].words}"
        for name, results in ranking.items()
        if (noisy := [result for result in results if result.outcome == UNDECIDED])
    ]
    if not missed:
        return "No measured cost or latency grew by more than its tolerance."
    return f"No slowdown was proven, but noise could hide {listing(missed, len(missed))}."
