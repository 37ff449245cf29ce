"""When too few runs on real clusters make a pass weak, and when they rule it out."""

from __future__ import annotations

from types import SimpleNamespace

import pytest

from harness.gating.real.asking.correctness import RealHunt
from harness.gating.real.versions.system_and_budget import Choices, Subject
from harness.gating.results.minimum_work import MINUTES_MAX, MinimumWork
from harness.limitations import Effect, Limitation
from harness.planning.spec import RunSpec


def below_minimum_work(choices: Choices) -> list[Limitation]:
    """Return the limitations of a hunt that made five valid runs in a minute, with kills but no pause."""
    hunt = SimpleNamespace(
        _bench=SimpleNamespace(subject=Subject(RunSpec(system="client.py"), "/", choices)),
        _fault_types=lambda: ["kill", "pause"],
        _untried_fault_types=lambda: ["pause"],
        _valid_runs=5,
        hunted_s=60.0,
    )
    return list(RealHunt._below_minimum_work(hunt))


@pytest.mark.parametrize(
    ("choices", "effects"),
    [
        (Choices(), [Effect.INCONCLUSIVE]),
        (Choices(minutes=1), [Effect.WEAK]),
        (Choices(minutes=1, min_fault_runs=1), [Effect.INCONCLUSIVE]),
        (Choices(minutes=1, min_runs=5), [Effect.WEAK]),
        (Choices(minutes=1, min_runs=6), [Effect.WEAK, Effect.INCONCLUSIVE]),
    ],
)
def test_only_a_default_yields_to_a_short_budget(choices, effects):
    assert [one.effect for one in below_minimum_work(choices)] == effects


def test_the_advised_budget_is_a_value_that_the_flag_accepts():
    [lack] = MinimumWork(runs=10**9, budget_s=60).lack_of_runs(100, 60)
    assert lack.minutes == MINUTES_MAX
