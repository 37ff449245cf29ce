"""When too few runs on real clusters rule out a pass."""

from __future__ import annotations

from types import SimpleNamespace

import pytest

from harness.gating.real.asking.correctness import RealHunt
from harness.gating.real.versions.system_and_budget import Choices, Subject
from harness.gating.results.minimum_work import MINUTES_MAX, MinimumWork
from harness.limitations import Kind, Limitation
from harness.planning.spec import RunSpec


def below_minimum_work(choices: Choices) -> list[Limitation]:
    """Return the limitations of a hunt that made five valid runs in a minute, with kills but no pause."""
    hunt = SimpleNamespace(
        _bench=SimpleNamespace(subject=Subject(RunSpec(system="client.py"), "/", choices)),
        _fault_types=lambda: ["kill", "pause"],
        _untried_fault_types=lambda: ["pause"],
        _valid_runs=5,
        _runs_that_tested_faults=5,
        hunted_s=60.0,
    )
    return list(RealHunt._below_minimum_work(hunt))


@pytest.mark.parametrize(
    ("choices", "lacks"),
    [(Choices(), 1), (Choices(minutes=1), 1), (Choices(minutes=1, min_runs=5), 1), (Choices(min_runs=6), 2)],
)
def test_no_minimum_yields_to_a_short_budget(choices, lacks):
    assert [one.kind for one in below_minimum_work(choices)] == [Kind.TOO_FEW_RUNS] * lacks


def test_the_advised_budget_is_a_value_that_the_flag_accepts():
    [lack] = MinimumWork(runs=10**9, budget_s=60).lack_of_runs(100, 60)
    assert lack.minutes == MINUTES_MAX
