"""Compares two sets of runs metric by metric: effect size, significance, and how many more runs would be needed.

``splitbrain compare --json`` prints a ``Comparison``, with one ``Answer`` for each metric. This output is stable
(docs/stability.md). Times are in seconds, and a ``change`` of 0.1 means an increase of 10%.
"""

from __future__ import annotations

import math
from collections import defaultdict
from collections.abc import Mapping, Sequence
from itertools import chain
from statistics import NormalDist, median
from typing import Literal, NamedTuple

import msgspec
import numpy as np

from harness.campaigns.results.counts import anomaly_titles, has_keys, runs_by_anomaly
from harness.comparing.metrics import METRICS, OF_CAMPAIGNS, Metric
from harness.comparing.sides import DELIVERED, Measured, Side, kinds
from harness.comparing.significance import Sample, adjusted, fisher
from harness.diagnosis.severity import is_late
from harness.errors import INVALID, OK, UNKNOWN, UsageError
from harness.executing.entries.journal_entry import Entry

SURE = 0.01
"""The significance level: the probability of a false alarm on any metric when two builds are equal."""
SUSPICIOUS = 0.05
"""a failure that is more frequent at this level does not pass while it is undecided"""
END = 1.96
"""a 95 % interval reaches this many standard deviations to either side of the estimate"""
POWER = 0.84
"""A difference this many standard deviations beyond the limit of significance is found with a power of 80 %."""
RUNS_MAX = 100_000
DOZEN = 12
"""the number of pairs that is enough to show a clear difference; with fewer there may not even be a 95 % interval"""
LARGE = 1.0
"""an estimated increase that does not pass while it is undecided, however wide its interval is"""

Outcome = Literal["worse", "better", "same", "unsure"]


class Answer(msgspec.Struct, kw_only=True):
    """The comparison result for one metric.

    ``first`` and ``second`` are each side's median (or run count), and ``runs`` the sample sizes. ``change`` is
    the relative increase from first to second, with the 95 % confidence interval ``low`` to ``high`` (None if
    unknown). ``chance`` is the p-value. ``more`` estimates the additional runs per side needed for a decision.
    """

    name: str
    words: str
    unit: str
    first: float
    second: float
    runs: tuple[int, int]
    change: float | None = None
    low: float | None = None
    high: float | None = None
    chance: float = 1.0
    outcome: Outcome = "unsure"
    more: int | None = None
    where: str = ""
    """if the outcome is worse and there are several kinds of runs: the kind in which the figure got worse most"""
    tolerance: float = 0.0
    suspicious: bool = False
    """whether the outcome is unsure although the metric looks much worse, which makes the verdict unknown"""
    title: str = ""
    """for an anomaly: what it is called"""
    run: str = ""
    """for an anomaly: a run of the second campaign that has it, relative to that campaign's directory"""
    new: Literal["", "safety", "liveness"] = ""
    """what an anomaly violates, if only the second campaign has it and a slow machine cannot cause it"""


class Comparison(msgspec.Struct, kw_only=True):
    """The result of comparing two sets of runs.

    ``pairs`` counts runs paired by seed, ``others`` the unpaired runs compared on each side, and ``left_out`` the
    runs whose configuration exists on one side only. ``tolerance`` is that of the median latency; each answer has its
    own.
    """

    verdict: Literal["worse", "not worse", "unknown"]
    first: str
    second: str
    folders: tuple[str, str]
    pairs: int
    others: tuple[int, int]
    left_out: int
    tolerance: float
    answers: list[Answer]

    @property
    def code(self) -> int:
        return {"worse": INVALID, "not worse": OK, "unknown": UNKNOWN}[self.verdict]


class _Block(NamedTuple):
    """Runs of one configuration (``kind``) that are compared with each other, each with its side (0 or 1)."""

    kind: tuple[str, ...]
    members: list[tuple[Measured, int]]
    is_pair: bool


def compare(first: Side, second: Side, tolerance: float | Mapping[str, float] | None = None) -> Comparison:
    """Compare two sets of runs. Raises UsageError if they have no configuration in common.

    ``tolerance`` is a share for all metrics, or has percentages for some of them (``parse_tolerances``).
    """
    percents = (
        dict.fromkeys(METRICS, 100 * tolerance) if isinstance(tolerance, int | float) else tolerance or {}
    )
    matched = _match(first, second)
    if not matched:
        raise UsageError(
            f"{second.name} has no run configuration in common with {first.name}. Compare campaigns with the "
            "same workloads and faults, or select runs with CAMPAIGN:FIELD=VALUE."
        )
    answers = [_measure(METRICS[name], matched, METRICS[name].allowed(percents)) for name in OF_CAMPAIGNS]
    found = [(answer, sample) for answer, sample in answers if sample is not None]
    results = [answer for answer, _ in found]
    # Split the significance level: half for the failure count, which matters most, half for all other metrics.
    for group in (results[:1], results[1:]):
        for answer, chance in zip(group, adjusted([answer.chance for answer in group]), strict=True):
            answer.chance = min(1.0, 2 * chance)
    sure = [SURE / 2, *[SURE / 2 / len(results[1:])] * len(results[1:])]
    for (answer, sample), least in zip(found, sure, strict=True):
        _judge(answer, sample, least)
        answer.suspicious = _is_suspicious(answer, sample)
    too_few = all(sample.min_p_value() > least for (_, sample), least in zip(found, sure, strict=True))
    results[1:1] = _by_anomaly(matched)
    worse = any(answer.outcome == "worse" for answer in results)
    is_open = too_few or any(answer.suspicious for answer in results)
    others = [side for block in matched if not block.is_pair for _, side in block.members]
    return Comparison(
        verdict="worse" if worse else "unknown" if is_open else "not worse",
        first=first.label(second),
        second=second.label(first),
        folders=(str(first.folder), str(second.folder)),
        pairs=sum(block.is_pair for block in matched),
        others=(others.count(0), others.count(1)),
        left_out=len(first.runs) + len(second.runs) - sum(len(block.members) for block in matched),
        tolerance=METRICS["latency_p50"].allowed(percents),
        answers=results,
    )


def _match(first: Side, second: Side) -> list[_Block]:
    """Group comparable runs into blocks: pairs with the same configuration and seed, the rest by configuration."""
    by_kind: dict[tuple[str, ...], tuple[list[Measured], list[Measured]]] = defaultdict(lambda: ([], []))
    for number, (side, kinds_) in enumerate(zip((first, second), kinds((first, second)), strict=True)):
        for run, kind in zip(side.runs, kinds_, strict=True):
            by_kind[kind][number].append(run)
    matched = []
    for kind, (ours, theirs) in by_kind.items():
        waiting: dict[int, list[Measured]] = defaultdict(list)
        for run in reversed(ours):
            waiting[run.entry.seed].append(run)
        alone = []
        for run in theirs:
            if waiting[run.entry.seed]:
                matched.append(_Block(kind, [(waiting[run.entry.seed].pop(), 0), (run, 1)], is_pair=True))
            else:
                alone.append(run)
        left = [run for runs in waiting.values() for run in runs]
        if left and alone:
            matched.append(
                _Block(kind, [*((run, 0) for run in left), *((run, 1) for run in alone)], is_pair=False)
            )
    return matched


def _by_anomaly(matched: Sequence[_Block]) -> list[Answer]:
    """Count the runs of each failure that the second side has more often, so that no other one hides it.

    One that the first side never has does not pass, however rare it is, unless a slow machine can cause it.
    """
    sides = [[run.entry for block in matched for run, side in block.members if side == n] for n in (0, 1)]
    by_key = has_keys(chain(*sides))
    before, after = (runs_by_anomaly(entries, by_key=by_key) for entries in sides)
    timing = {sign for entry in sides[1] for sign in entry.timing}
    timing |= {
        one.key for entry in sides[1] for one in entry.failures if one.sign in timing and not one.crash
    }
    runs = len(sides[0]), len(sides[1])
    answers = []
    titles = anomaly_titles(after)
    for sign, failed in sorted(after.items()):
        first, second = len(before.get(sign, ())), len(failed)
        if second / runs[1] <= first / runs[0]:
            continue
        title = titles[sign]
        example = min(failed, key=lambda entry: (entry.sign != sign, not entry.kept))
        answer = Answer(
            name=f"invalid:{sign}",
            words=f"runs with \u201c{title}\u201d",
            unit="runs",
            first=first,
            second=second,
            runs=runs,
            title=title,
            run=example.folder,
        )
        if not (first or sign in timing):
            answer.new = "liveness" if _is_of_service(sign, example) else "safety"
        answer.chance = min(1.0, 2 * len(after) * fisher(first, second, runs))
        if answer.chance <= SURE:
            answer.outcome = "worse"
        else:
            answer.suspicious = answer.chance < SUSPICIOUS or bool(answer.new)
            answer.more = _more_runs(first, second, runs, SURE / 2 / len(after))
        answers.append(answer)
    return answers


def _is_of_service(anomaly: str, run: Entry) -> bool:
    own = next((failure for failure in run.failures if failure.key == anomaly), None)
    return bool(own and own.has_cause) or is_late(own.sign if own else anomaly)


def _more_runs(before: int, after: int, runs: tuple[int, int], sure: float) -> int | None:
    """Estimate how many more runs would tell two rates of failure apart; None if very many."""
    for times in (2, 3, 5, 10):
        if fisher(times * before, times * after, (times * runs[0], times * runs[1])) <= sure:
            return (times - 1) * max(runs)
    return None


def _source(metric: Metric, matched: Sequence[_Block]) -> str:
    """Return the name of a metric's figure. Real clusters and older releases count only delivered messages."""
    counted = {side for block in matched for run, side in block.members if metric.name in run.figures}
    return DELIVERED if metric.name == "messages" and len(counted) < 2 else metric.name


def _measure(metric: Metric, matched: Sequence[_Block], tolerance: float) -> tuple[Answer, Sample | None]:
    """Compare one metric. The returned sample is None if there are no comparable runs with this metric."""
    source = _source(metric, matched)
    rows = [
        (float(value), side, block)
        for block, (_, members, _) in enumerate(matched)
        for run, side in members
        if (value := run.figures.get(source)) is not None
    ]
    sides = defaultdict(set)
    for _, side, block in rows:
        sides[block].add(side)
    rows = [row for row in rows if len(sides[row[2]]) == 2]
    ours, theirs = ([value for value, side, _ in rows if side == n] for n in (0, 1))
    typical = sum if metric.unit == "runs" else median
    answer = Answer(
        name=metric.name,
        words=metric.words,
        unit=metric.unit,
        first=typical(ours) if ours else 0.0,
        second=typical(theirs) if theirs else 0.0,
        runs=(len(ours), len(theirs)),
        tolerance=tolerance,
    )
    if not rows:
        return answer, None
    values = np.array([value for value, _, _ in rows])
    ranked = metric.unit != "runs"
    _, blocks = np.unique([block for _, _, block in rows], return_inverse=True)
    sample = Sample(
        np.log(np.maximum(values, metric.least)) if ranked else values,
        np.array([side == 1 for _, side, _ in rows]),
        blocks,
        ranked,
    )
    if ranked:
        estimate(answer, sample)
        answer.where = _worst(metric, source, matched)
    answer.chance = _chance(sample, tolerance)
    return answer, sample


def estimate(answer: Answer, sample: Sample) -> None:
    """Set the relative change and its interval from a sample of logarithms."""
    ends = [sample.shift_at(z_score) for z_score in (0.0, END, -END)]
    answer.change, answer.low, answer.high = (math.expm1(end) if math.isfinite(end) else None for end in ends)


def _is_suspicious(answer: Answer, sample: Sample) -> bool:
    """Return whether an undecided metric has its whole interval beyond the tolerance, or has at least doubled."""
    if answer.outcome != "unsure":
        return False
    if not sample.ranked:
        return sample.z_score() > END
    is_large = answer.change is not None and answer.change > max(LARGE, answer.tolerance)
    return is_large or (answer.low is not None and answer.low > answer.tolerance)


def _limit(sample: Sample, tolerance: float) -> float:
    """Return the relative ``tolerance`` on the log scale used by ranked samples. For counts, the tolerance is 0."""
    return math.log1p(tolerance) if sample.ranked else 0.0


def _chance(sample: Sample, tolerance: float) -> float:
    """Return the one-sided p-value under the null hypothesis that the two groups differ by at most ``tolerance``."""
    limit = _limit(sample, tolerance)
    if sample.z_score(limit) > 0:
        return sample.chance(limit)
    mirrored = msgspec.structs.replace(sample, second=~sample.second)
    return mirrored.chance(limit) if mirrored.z_score(limit) > 0 else 1.0


def _judge(answer: Answer, sample: Sample, sure: float) -> None:
    """Set ``answer.outcome`` to "worse", "better" or "same"; if inconclusive, estimate the ``more`` runs needed."""
    limit, z_score = _limit(sample, answer.tolerance), sample.z_score()
    deviations = NormalDist().inv_cdf(1 - sure)
    if answer.chance <= SURE:
        answer.outcome = "worse" if z_score > 0 else "better"
        return
    if sample.ranked:
        if answer.low is None or answer.high is None or answer.change is None:
            answer.more = max(1, DOZEN - min(answer.runs))
            return
        low, high, change = (math.log1p(end) for end in (answer.low, answer.high, answer.change))
        if high <= limit and low >= -limit:
            answer.outcome = "same"
            return
        deviation, distance = (high - low) / (2 * END), abs(abs(change) - limit)
        needed = (deviations if abs(change) > limit else END) + POWER
        growth = (needed * deviation / distance) ** 2 if distance else math.inf
    elif z_score == 0:
        answer.outcome = "same"
        return
    else:
        growth = ((deviations + POWER) / z_score) ** 2
    # However large a difference is, each pair can at most halve its p-value.
    more = max(max(answer.runs) * (growth - 1), -math.log2(sure) - min(answer.runs))
    answer.more = math.ceil(max(more, 1)) if more < RUNS_MAX else None


def _worst(metric: Metric, source: str, matched: Sequence[_Block]) -> str:
    """Return the configuration in which the metric regressed most, or "" if there is only one."""
    figures: dict[tuple[str, ...], tuple[list[float], list[float]]] = defaultdict(lambda: ([], []))
    for kind, members, _ in matched:
        for run, side in members:
            if (value := run.figures.get(source)) is not None:
                figures[kind][side].append(max(value, metric.least))
    ratios = {kind: median(b) / median(a) for kind, (a, b) in figures.items() if a and b}
    if len(ratios) < 2:
        return ""
    worst = max(ratios, key=ratios.__getitem__)
    return ", ".join(trait for trait in worst if trait)
