"""The trial holds a fault until another node serves. Simulated Raft stands in for a real cluster."""

from __future__ import annotations

import math
from io import BytesIO
from pathlib import Path

import pytest

from harness.campaigns.calibration import failover_trial
from harness.campaigns.calibration.failover_trial import FailoverTrial, Recovery
from harness.campaigns.calibration.recovery_time import in_words, observed_failure, planned_s
from harness.planning.environment import Cluster
from harness.planning.plan import make_plan
from harness.planning.spec import RunSpec
from harness.planning.system_registry import under_test


def measured(election_s: int, within_s: float = math.inf) -> Recovery:
    config = {
        "election_ms_min": election_s * 1000,
        "election_ms_max": election_s * 1300,
        "heartbeat_ms": 2000,
    }
    faults = failover_trial.faults({"kill", "partition"})
    planned = make_plan(RunSpec(nodes=3, rate=2, faults=faults, options={"config": config, "retries": False}))
    trial = FailoverTrial(planned)

    async def main(cluster: Cluster) -> None:
        await cluster.start_all()
        await cluster.sleep_until(3 * election_s * 10**9)
        await trial.run(cluster, within_s)

    planned.environment.drive(planned, Path(), BytesIO(), [], lambda *_: None, main)
    return trial.found


def test_a_slow_failover_is_measured_as_one() -> None:
    found = measured(30)
    assert found.failover_s is not None
    assert 28 < found.failover_s < 90
    assert found.restart_s is not None
    assert (found.led, found.waited_s) == (True, 0)


def test_a_trial_without_enough_time_assumes_as_long_as_it_waited() -> None:
    found = measured(30, within_s=25)
    assert (found.failover_s, found.restart_s, found.hurried) == (None, None, True)
    assert 10 < (planned_s(found) or 0) < 25


def test_a_cluster_that_does_not_recover_gets_no_restart_time(monkeypatch: pytest.MonkeyPatch) -> None:
    async def without_return(self: FailoverTrial, cluster: Cluster, _fault: object) -> None:
        for node in cluster.nodes:
            await cluster.kill(node)
        await self._recover(cluster, cluster.now(), restarted=True)

    monkeypatch.setattr(FailoverTrial, "_restart", without_return)
    found = measured(5)
    assert found.failover_s
    assert found.restart_s is None
    assert "no write" in in_words(found)[-1]


def test_a_fault_is_not_held_beyond_the_limit(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(failover_trial, "LIMIT_S", 10.0)
    found = measured(30)
    assert (found.failover_s, found.waited_s) == (None, 10.0)


def test_a_crash_is_named_and_is_no_reason_for_a_longer_recovery_time() -> None:
    crash = "n0 exited with status 1: KeyError: 7"
    found = Recovery(failover_s=1.0, stalled_s=30.0, crash=crash, faults=failover_trial.faults({"kill"}))
    [line] = in_words(found)
    assert line.endswith(crash)
    assert planned_s(found) == 1.0
    failure = observed_failure(RunSpec(), found, under_test(RunSpec()))
    assert failure.why.endswith(crash)
    assert failure.is_proof
