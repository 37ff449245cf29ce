"""A non-parametric test of whether the second of two groups of runs has greater values.

This is a permutation test on aligned ranks (Hodges and Lehmann, 1962). Values are compared only within a block: a
pair of runs with the same seed, or all runs with the same configuration.

1. Subtract each block's mean from its values, and rank all values together.
2. Sum up the ranks of the second group.
3. Assign the runs of each block to the two groups at random, many times, and sum up again each time. The p-value is
   the share of these sums that are at least as great as the real one.

For paired runs this approximates the Wilcoxon signed-rank test; for a single block it is the Mann-Whitney test.
"""

from __future__ import annotations

import math

import msgspec
import numpy as np
from numpy.typing import NDArray

PERMUTATIONS = 20_000
"""how many random assignments of the runs to the two compared groups are tried at most"""
BATCH = 500
ENOUGH = 100
"""The p-value is exact enough once this many random assignments have reached the second group's real sum."""
MANY = 1000
"""With more runs, a rank sum is nearly normal, and its p-value is computed, which is faster than sampling."""
STEPS = 40

Floats = NDArray[np.float64]


class Sample(msgspec.Struct, frozen=True):
    """The input of a permutation test that compares one metric between two groups of runs.

    Parallel arrays give each run's value, group and block; runs are compared only within a block. The test statistic
    is the sum of ranks, or the sum of raw values if ``ranked`` is false (for 0/1 data).
    """

    values: Floats
    second: NDArray[np.bool_]
    block: NDArray[np.int64]
    ranked: bool = True

    def scores(self, shift: float) -> Floats:
        """Return each run's score for the permutation test: its rank, or its raw value if ``ranked`` is false.

        Before ranking, ``shift`` is subtracted from the second group's values and each block is centred on its mean.
        """
        if not self.ranked:
            return self.values
        moved = self.values - shift * self.second
        size = np.bincount(self.block)
        aligned = moved - (np.bincount(self.block, moved) / size)[self.block]
        # rounded, so that equal values have equal ranks
        _, place, alike = np.unique(aligned.round(9), return_inverse=True, return_counts=True)
        ranks: Floats = np.cumsum(alike) - (alike - 1) / 2
        return ranks[place]

    def z_score(self, shift: float = 0.0) -> float:
        """Return the statistic's z-score, under the null hypothesis that the groups differ by ``shift``."""
        scores = self.scores(shift)
        size, second = np.bincount(self.block), np.bincount(self.block, self.second)
        mean = np.bincount(self.block, scores) / size
        spread = np.bincount(self.block, (scores - mean[self.block]) ** 2)
        variance = float(np.sum(second * (size - second) / (size * np.maximum(size - 1, 1)) * spread))
        excess = float(scores[self.second].sum() - np.sum(second * mean))
        return excess / math.sqrt(variance) if variance > 1e-9 else 0.0

    def chance(self, shift: float = 0.0) -> float:
        """Return the one-sided p-value for the second group exceeding the first by more than ``shift``."""
        if self.ranked and len(self.values) > MANY:
            return math.erfc(self.z_score(shift) / math.sqrt(2)) / 2
        scores = self.scores(shift)
        groups = [
            (scores[members], int(self.second[members].sum()))
            for members in np.split(
                np.argsort(self.block, kind="stable"), np.cumsum(np.bincount(self.block))[:-1]
            )
        ]
        pairs = np.array([abs(s[0] - s[1]) for s, _ in groups if len(s) == 2 and s[0] != s[1]])
        others = [(s, n) for s, n in groups if len(s) > 2 and s.min() != s.max()]
        fixed = sum(float(s.sum() * n / len(s)) for s, n in groups)
        excess = float(scores[self.second].sum()) - fixed - 1e-9
        random = np.random.default_rng(len(scores))
        reached = permutations = 0
        while permutations < PERMUTATIONS and reached < ENOUGH:
            dealt = (random.integers(0, 2, (BATCH, len(pairs)), np.int8) - 0.5) @ pairs
            for members, n in others:
                if self.ranked:
                    shuffled = random.permuted(np.tile(members, (BATCH, 1)), axis=1)
                    dealt += shuffled[:, :n].sum(axis=1) - n * members.mean()
                else:
                    ones = int(members.sum())
                    dealt += random.hypergeometric(ones, len(members) - ones, n, BATCH) - n * members.mean()
            reached += int((dealt >= excess).sum())
            permutations += BATCH
        return (reached + 1) / (permutations + 1)

    def paired_chance(self, shift: float = 0.0) -> float:
        """Return ``chance`` for values that are all in consecutive pairs. It is exact, however small it is."""
        scores = self.scores(shift)
        gains = np.rint(2 * (scores[self.second] - scores[~self.second])).astype(int)  # ranks may be halves
        chances = np.ones(1)
        """for each sum of the gains that are given a positive sign, its probability"""
        for gain in np.sort(np.abs(gains)).tolist():
            chances = (np.append(chances, np.zeros(gain)) + np.append(np.zeros(gain), chances)) / 2
        return float(chances[gains[gains > 0].sum() :].sum())

    def min_p_value(self) -> float:
        """Return the smallest possible p-value: that of all the second group's values exceeding the first's."""
        size, second = np.bincount(self.block), np.bincount(self.block, self.second)
        permutations = sum(
            math.lgamma(n + 1) - math.lgamma(k + 1) - math.lgamma(n - k + 1)
            for n, k in zip(size.tolist(), second.tolist(), strict=True)
        )
        return math.exp(-permutations)

    def shift_at(self, z_score: float) -> float:
        """Invert ``self.z_score(shift)`` by bisection. The resulting shift may be infinite.

        A z-score of 0 gives the estimated difference between the two groups; 1.96 and -1.96 give the bounds of its
        95 % confidence interval.
        """
        most = float(np.ptp(self.values)) + 1e-6
        low, high = -most, most
        if self.z_score(low) <= z_score:
            return -math.inf
        if self.z_score(high) >= z_score:
            return math.inf
        for _ in range(STEPS):
            middle = (low + high) / 2
            if self.z_score(middle) > z_score:
                low = middle
            else:
                high = middle
            if high - low < 1e-5:
                break
        return (low + high) / 2


def adjusted(chances: list[float]) -> list[float]:
    """Adjust p-values for multiple comparisons with the Holm-Bonferroni method (Holm, 1979)."""
    raised, most = list(chances), 0.0
    for rank, at in enumerate(sorted(range(len(chances)), key=chances.__getitem__)):
        most = max(most, min(1.0, chances[at] * (len(chances) - rank)))
        raised[at] = most
    return raised


def fisher(first: int, second: int, runs: tuple[int, int]) -> float:
    """Return the p-value of Fisher's exact test that the second of two sets of ``runs`` fails more often."""

    def log_choices(n: int, k: int) -> float:
        return math.lgamma(n + 1) - math.lgamma(k + 1) - math.lgamma(n - k + 1)

    total = first + second
    whole = log_choices(sum(runs), total)
    extreme = range(second, min(total, runs[1]) + 1)
    return sum(math.exp(log_choices(runs[1], k) + log_choices(runs[0], total - k) - whole) for k in extreme)
