"""A simulated setup that fails is a usage error, unless a checker has a defect to report."""

from __future__ import annotations

import pytest

from harness.errors import UsageError
from harness.planning.spec import RunSpec
from harness.running.run import execute
from harness.sim import storm_limit
from harness.sim.cluster import SimCluster
from nodes.kernel import CancelTimer, SetTimer
from nodes.raft.core import Raft


def test_a_setup_request_that_fails_without_a_crash_is_a_usage_error(monkeypatch, tmp_path):
    monkeypatch.setattr(SimCluster, "_request", lambda *_: None)
    with pytest.raises(UsageError, match="n0 did not respond to"):
        execute(RunSpec(workload="bank", time_limit=0.5), tmp_path)


def ignores_the_request_and_its_timers(core, *_):
    core._out.append(CancelTimer("election"))


def spins(core, *_):
    core._out.append(SetTimer("heartbeat", 0, 0))


@pytest.mark.parametrize(
    ("defects", "checker"),
    [
        ({"_on_request": ignores_the_request_and_its_timers}, "invariants"),
        ({"_on_request": spins, "_on_timer": spins}, "storm"),
    ],
)
def test_a_defect_that_blocks_the_setup_makes_the_run_invalid(monkeypatch, tmp_path, defects, checker):
    for method, defect in defects.items():
        monkeypatch.setattr(Raft, method, defect)
    outcome = execute(RunSpec(workload="bank", time_limit=0.5), tmp_path)
    assert checker in [result.checker for result in outcome.results if result.verdict == "invalid"]


def test_a_burst_that_is_not_reported_as_a_storm_does_not_hide_the_error(monkeypatch, tmp_path):
    on_timer, burst = Raft._on_timer, iter(range(1_500))

    def spins_briefly(core, *arguments):
        on_timer(core, *arguments)
        if next(burst, None) is not None:
            core._out.append(SetTimer("election", 0, 0))

    monkeypatch.setattr(storm_limit, "EVENTS", 100)
    monkeypatch.setattr(storm_limit, "EVENTS_AN_OPERATION", 0)
    monkeypatch.setattr(SimCluster, "_request", lambda *_: None)
    monkeypatch.setattr(Raft, "_on_timer", spins_briefly)
    with pytest.raises(UsageError, match="n0 did not respond to"):
        execute(RunSpec(workload="bank", nodes=1, time_limit=0.5), tmp_path)
