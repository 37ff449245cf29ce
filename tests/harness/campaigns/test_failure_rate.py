"""How often runs may fail, in words."""

from __future__ import annotations

from fractions import Fraction
from math import comb

import pytest

from harness.campaigns.failure_rate import bound, said


@pytest.mark.parametrize(
    ("failed", "judged", "words"),
    [
        (0, 500, "0 of 500 failed: the failure rate is below 0.6 % with 95 % confidence"),
        (0, 10_000, "0 of 10,000 failed: the failure rate is below 0.03 % with 95 % confidence"),
        (3, 500, "3 of 500 failed: the failure rate is below 1.6 % with 95 % confidence"),
        (0, 1, "0 of 1 failed: the failure rate is below 95 % with 95 % confidence"),
        (3, 4, "3 of 4 failed"),
        (4, 4, "4 of 4 failed"),
    ],
)
def test_in_words(failed: int, judged: int, words: str) -> None:
    assert said(failed, judged) == words


@pytest.mark.parametrize(("failed", "judged"), [(0, 3), (1, 2), (7, 60), (59, 60)])
def test_at_the_bound_so_few_failures_have_a_chance_of_one_in_twenty(failed: int, judged: int) -> None:
    share = Fraction(bound(failed, judged))
    chance = sum(comb(judged, n) * share**n * (1 - share) ** (judged - n) for n in range(failed + 1))
    assert float(chance) == pytest.approx(0.05)
