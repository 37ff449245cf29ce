"""The test behind a comparison, beside chances that can be counted by hand."""

from __future__ import annotations

import numpy as np
import pytest

from harness.comparing.significance import Sample, adjusted


def pairs(differences, spread=10.0):
    """Return pairs with these differences, which have little else in common."""
    first = np.arange(len(differences)) * spread
    values = np.column_stack([first, first + differences]).ravel()
    return Sample(values, np.tile([False, True], len(differences)), np.repeat(np.arange(len(differences)), 2))


def test_all_of_ten_pairs_greater_is_a_chance_of_one_in_1024() -> None:
    assert pairs(np.linspace(1, 2, 10)).chance() == pytest.approx(1 / 1024, abs=0.0005)
    assert pairs(np.linspace(1, 2, 10)).min_p_value() == pytest.approx(1 / 1024)


def test_all_of_four_greater_than_four_others_is_a_chance_of_one_in_70() -> None:
    values = np.array([1.0, 2, 3, 4, 5, 6, 7, 8])
    sample = Sample(values, values > 4, np.zeros(8, int))
    assert sample.chance() == pytest.approx(1 / 70, abs=0.004)
    assert sample.min_p_value() == pytest.approx(1 / 70)


def test_five_failures_among_a_thousand_runs_are_a_chance_of_one_in_32() -> None:
    failed = np.zeros(2000)
    failed[1000:1005] = 1
    sample = Sample(failed, np.arange(2000) >= 1000, np.zeros(2000, int), ranked=False)
    assert sample.chance() == pytest.approx(1 / 32, abs=0.008)


@pytest.mark.nightly
def test_the_interval_holds_the_difference_nineteen_times_in_twenty() -> None:
    random = np.random.default_rng(1)
    held = 0
    for _ in range(200):
        sample = pairs(0.3 + random.standard_t(2, 20))  # far from normal
        held += sample.shift_at(1.96) <= 0.3 <= sample.shift_at(-1.96)
    assert 180 <= held <= 199


def test_many_runs_are_judged_as_few_are() -> None:
    random = np.random.default_rng(3)
    differences = random.normal(0.06, 1, 501)
    few, many = pairs(differences[:499]), pairs(differences)
    assert few.chance() == pytest.approx(many.chance(), abs=0.03)


def test_a_single_pair_tells_no_interval() -> None:
    assert pairs(np.array([1.0])).shift_at(1.96) == -np.inf


def test_several_questions_share_the_doubt() -> None:
    assert adjusted([0.01, 0.04, 0.03]) == [0.03, 0.06, 0.06]
    assert adjusted([0.9, 0.5]) == [1.0, 1.0]
    assert adjusted([]) == []
