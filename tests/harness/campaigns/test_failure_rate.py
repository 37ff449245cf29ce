"""How often runs may fail, in words."""

from __future__ import annotations

import re
from fractions import Fraction
from math import comb

import pytest

from harness.campaigns.failure_rate import bound, odds, said
from tests.harness.campaigns.entries import entry
from tests.text import mentions


@pytest.mark.parametrize(
    ("failed", "judged", "numbers"),
    [
        (0, 500, ["0", "500", "0.6", "95"]),
        (0, 10_000, ["0", "10,000", "0.03", "95"]),
        (3, 500, ["3", "500", "1.6", "95"]),
        (0, 1, ["0", "1", "95", "95"]),
        (3, 4, ["3", "4"]),
        (4, 4, ["4", "4"]),
    ],
)
def test_the_summary_gives_the_counts_the_bound_and_the_confidence(
    failed: int, judged: int, numbers: list[str]
) -> None:
    assert re.findall(r"\d+(?:[.,]\d+)?", said(failed, judged)) == numbers


@pytest.mark.parametrize(("failed", "judged"), [(0, 3), (1, 2), (7, 60), (59, 60)])
def test_at_the_bound_so_few_failures_have_a_chance_of_one_in_twenty(failed: int, judged: int) -> None:
    share = Fraction(bound(failed, judged))
    chance = sum(comb(judged, n) * share**n * (1 - share) ** (judged - n) for n in range(failed + 1))
    assert float(chance) == pytest.approx(0.05)


def test_an_exact_repeat_of_a_simulated_run_counts_once():
    repeats = [entry(n, seed=1, history_sha256="a") for n in range(3)]
    assert mentions(odds([*repeats, entry(3, history_sha256="b")]), "0 of 2", "2 exact repeats")
    assert odds([entry(n, seed=1, env="process") for n in range(3)]) == said(0, 3)
