"""The experiment that decides whose failure it is: its error rates, and its rounds in simulation."""

import pytest

from benchmarks.detection.attribution import Situation, shares
from harness.gating.attribution import ALONE, BASE, UPGRADING, ObservedRun
from harness.gating.simulated.failures import repetitions
from harness.planning.spec import RunSpec
from tests.sample_size import sized

LOST = "set-full:lost"
GATES = sized(200, 4000)


@pytest.mark.parametrize("rate", [0.3, 0.5])
@pytest.mark.parametrize("failures", [1, 10])
def test_a_harmless_change_to_a_flaky_base_passes(rate, failures):
    passed, rejected, _ = shares(Situation(rate, rate, failures), GATES, 1)
    assert passed >= 0.9
    assert rejected <= 0.02


@pytest.mark.parametrize("is_starved", [False, True])
def test_a_new_failure_that_seldom_recurs_does_not_pass(is_starved):
    assert shares(Situation(0, 0.3, is_starved=is_starved), GATES, 1)[0] <= 0.05


def test_a_rare_new_failure_that_a_longer_fault_makes_frequent_is_stopped():
    assert shares(Situation(0, 0.15, longer_rate=0.8), GATES, 1)[1] >= 0.9


def test_a_rare_old_failure_that_a_longer_fault_makes_frequent_passes():
    assert shares(Situation(0.05, 0.05, longer_rate=0.8), GATES, 1)[0] >= 0.75


def test_a_known_failure_that_has_become_constant_does_not_pass():
    assert shares(Situation(0.5, 1), GATES, 1)[0] <= 0.05


class Scripted(repetitions.SimulatedExperiment):
    """Each arm fails with the seeds that it is given. The run under examination has the seed 0."""

    limits = repetitions.SHORT_RUN_ROUNDS

    def __init__(self, **seeds):
        super().__init__("")
        self.seeds, self.rounds = seeds, 0

    def round_of(self, spec, arms):
        self.rounds += 1
        return {
            arm: ObservedRun(spec, anomalies=[LOST] * (spec.seed in self.seeds.get(arm, ()))) for arm in arms
        }

    def origins(self, arms):
        return list(map(self.origin, self.attribute(ObservedRun(RunSpec(seed=0), anomalies=[LOST]), arms)))


@pytest.mark.parametrize(
    ("arms", "seeds", "expected"),
    [
        (ALONE, {}, "new"),
        (ALONE, {"base": [30]}, "old"),
        (ALONE, {"base": range(1, 99, 10), "change": range(2, 99, 10)}, "old"),
        (ALONE, {"base": range(1, 99, 20), "change": range(0, 99, 2)}, "new"),
        (UPGRADING, {}, "mixed"),
        (UPGRADING, {"change": [0]}, "new"),
        (UPGRADING, {"base": [30]}, "old"),
        (
            UPGRADING,
            {"base": range(1, 99, 20), "change": range(3, 99, 20), "mixed": range(0, 99, 2)},
            "mixed",
        ),
    ],
)
def test_simulated_failures(arms, seeds, expected):
    assert Scripted(**seeds).origins(arms) == [expected]


def test_a_run_that_the_base_fails_too_is_not_repeated():
    experiment = Scripted(**{BASE: [0]})
    assert (experiment.origins(ALONE), experiment.rounds) == (["old"], 1)
