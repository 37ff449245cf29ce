"""Compares one metric over pairs of runs whose number grows until the result is clear.

The pairs are tested only at the sizes in ``LOOKS``, and once more when time runs out. Every test of every series gets
an equal part of the significance level (Bonferroni), so looking again and again adds no false alarms.
"""

from __future__ import annotations

import math
from collections.abc import Sequence
from statistics import median

import msgspec
import numpy as np

from harness.comparing.comparison import END, SURE, Answer, estimate
from harness.comparing.metrics import Metric
from harness.comparing.significance import Sample

LOOKS = (4, 6, 10, 18, 27, 40, 60, 90, 135, 200, 300)
"""Numbers of pairs. Six are the fewest that give a 95 % interval."""
CLEAR = 0.75
"""Without an interval, a series is within its tolerance if every pair is within this share of it."""
PATIENCE = 27
"""from this many pairs on, a result that is close enough is not pursued"""
PRECISION = 1e-4
"""that of an interval's ends, which matters if the tolerance is 0"""

Pair = tuple[float, float]


def level(series: int) -> float:
    """Return the significance level of one test, if this many series are compared."""
    useful = sum(0.5**pairs <= SURE / series for pairs in LOOKS)  # fewer pairs cannot reach the level
    return SURE / (series * (useful + 1))


def look(metric: Metric, pairs: Sequence[Pair], tolerance: float, sure: float, *, last: bool) -> Answer:
    """Test whether the second values exceed the first by more than ``tolerance``, at the significance level ``sure``.

    The outcome is "worse" if they do, "same" or "better" if they do not, and "unsure" while that is open. ``last``
    says that no more pairs will come.
    """
    typical = sum if metric.unit == "runs" else median
    first, second = (typical(values) for values in zip(*pairs, strict=True))
    answer = Answer(
        name=metric.name,
        words=metric.words,
        unit=metric.unit,
        first=first,
        second=second,
        runs=(len(pairs), len(pairs)),
        tolerance=tolerance,
    )
    values, ranked = np.array(pairs, dtype=float).ravel(), metric.unit != "runs"
    sample = Sample(
        np.log(np.maximum(values, metric.least)) if ranked else values,
        np.tile([False, True], len(pairs)),
        np.repeat(np.arange(len(pairs)), 2),
        ranked,
    )
    if ranked:
        estimate(answer, sample)
        changes = np.expm1(np.diff(sample.values)[::2])
        if answer.high is None and len(pairs) >= LOOKS[0] and changes.max() <= CLEAR * tolerance:
            answer.low, answer.high = float(changes.min()), float(changes.max())
    answer.chance = sample.paired_chance(math.log1p(tolerance))
    if answer.chance <= sure:
        answer.outcome = "worse"
    elif _is_within(answer) or ((last or len(pairs) >= PATIENCE) and _is_close_enough(answer, sample)):
        answer.outcome = "better" if answer.high is not None and answer.high < -tolerance else "same"
    return answer


def unchanged(answer: Answer) -> Answer:
    """Return the result for runs that were the same in both versions, which needs no test."""
    return msgspec.structs.replace(answer, change=0.0, low=0.0, high=0.0, outcome="same")


def _is_within(answer: Answer) -> bool:
    if answer.unit == "runs":
        return answer.runs[0] >= LOOKS[0] and answer.second <= answer.first
    return answer.high is not None and answer.high <= answer.tolerance + PRECISION


def _is_close_enough(answer: Answer, sample: Sample) -> bool:
    """Return whether the estimate is within the tolerance, and the interval rules out twice the tolerance.

    For a count: whether the first side has such runs too, and the second has not clearly more.
    """
    if answer.unit == "runs":
        return answer.runs[0] >= LOOKS[0] and answer.first > 0 and sample.z_score() < END
    if answer.change is None or answer.high is None:
        return False
    return answer.change <= answer.tolerance and answer.high <= 2 * answer.tolerance
