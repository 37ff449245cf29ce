"""Which runs count towards a failure rate."""

from __future__ import annotations

from harness.campaigns.results.duplicate_runs import without_repeats
from tests.harness.campaigns.entries import entry


def test_an_exact_repeat_of_a_simulated_run_counts_once():
    repeats = [entry(n, seed=1, history_sha256="a") for n in range(3)]
    assert [run.number for run in without_repeats([*repeats, entry(3, history_sha256="b")])] == [0, 3]
    assert len(without_repeats([entry(n, seed=1, env="process") for n in range(3)])) == 3
