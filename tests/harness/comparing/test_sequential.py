"""The rule that adds pairs of runs until a result is clear, on simulated values."""

from __future__ import annotations

from itertools import product

import numpy as np
import pytest

from harness.comparing.metrics import METRICS
from harness.comparing.sequential import LOOKS, level, look
from harness.comparing.significance import Sample
from tests.sample_size import sized

FAILOVER = METRICS["failover"]


def decide(random, factor: float, noise: float, sure: float, looks=LOOKS):
    """Add pairs with heavy-tailed noise as the gate does, and return the last result."""
    pairs = np.exp(noise * random.standard_t(4, (looks[-1], 2))) * [1, factor]
    for size in looks:
        found = look(FAILOVER, pairs[:size].tolist(), 0.25, sure, last=size == looks[-1])
        if found.outcome != "unsure":
            break
    return found


def test_the_chance_of_pairs_is_exact() -> None:
    values = np.random.default_rng(1).integers(0, 5, 16).astype(float)
    second, block = np.tile([False, True], 8), np.repeat(np.arange(8), 2)
    scores = Sample(values, second, block).scores(0.0).reshape(8, 2)
    sums = [scores[range(8), sides].sum() for sides in product((0, 1), repeat=8)]
    assert Sample(values, second, block).paired_chance() == np.mean(np.array(sums) >= sums[-1])


def test_a_harmless_change_passes() -> None:
    random = np.random.default_rng(2)
    outcomes = {decide(random, 1.05, 0.12, level(100)).outcome for _ in range(sized(20, 3000))}
    assert outcomes == {"same"}


def test_a_slowdown_is_found() -> None:
    random = np.random.default_rng(3)
    for _ in range(sized(10, 300)):
        found = decide(random, 1.6, 0.12, level(100))
        assert found.outcome == "worse"
        assert 0.3 < found.change < 1.0


@pytest.mark.nightly
def test_a_change_at_the_tolerance_fails_less_than_once_in_a_hundred() -> None:
    """This is the worst case: every series is at its tolerance, so that it stays open and is tested again."""
    random, series, changes = np.random.default_rng(4), 3, 300
    failed = sum(
        any(decide(random, 1.25, 0.12, level(series), LOOKS[:6]).outcome == "worse" for _ in range(series))
        for _ in range(changes)
    )
    assert failed < changes / 100


@pytest.mark.parametrize("pairs", [[(1, 2), (1, 3)], [(1, 1.3 + n / 100) for n in range(8)], [(1, 0.9)]])
def test_too_few_pairs_stay_open_when_time_runs_out(pairs) -> None:
    assert look(FAILOVER, pairs, 0.25, level(100), last=True).outcome == "unsure"


def test_an_estimate_within_the_tolerance_is_enough_only_at_the_end() -> None:
    pairs = [(1, ratio) for ratio in (0.9, 1.0, 1.1, 1.15, 1.3, 1.4)]
    outcomes = [look(FAILOVER, pairs, 0.25, level(100), last=last).outcome for last in (False, True)]
    assert outcomes == ["unsure", "same"]


def test_negligible_values_are_equal() -> None:
    assert look(FAILOVER, [(0.002, 0.04)] * 6, 0.0, level(100), last=False).outcome == "same"


def test_a_rare_stall_that_the_base_never_has_does_not_pass() -> None:
    stalls = [(0, 1)] + [(0, 0)] * 39
    assert look(METRICS["stalls"], stalls, 0.0, level(100), last=True).outcome == "unsure"
    assert look(METRICS["stalls"], [*stalls, (1, 1)], 0.0, level(100), last=True).outcome == "same"
