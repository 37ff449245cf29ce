"""The quiet period lasts until permanent crashes are detected, or the protocol's limit for that has passed."""

from __future__ import annotations

import pytest

from harness.planning.spec import RunSpec
from harness.running.run import execute
from nemeses.fault import Fault
from nodes.gossip.membership import Membership


def anomalies(directory, seed):
    """Crash four of five nodes. The survivor gets no nacks, and so probes slowly."""
    crash = Fault(
        start_ms=250,
        stop_ms=260,
        family="kill",
        shape="explicit",
        target=("n1", "n2", "n3", "n4"),
        permanent=True,
    )
    config = {"probe_timeout_ms": 22, "probe_interval_ms": 44, "reconnect_interval_ms": 88}
    config |= {"gossip_interval_ms": 44, "suspicion_mult": 1}
    spec = RunSpec(
        system="gossip",
        workload="g-set",
        nodes=5,
        time_limit=0.3,
        quiet=0.0,
        op_timeout=0.088,
        recovery_s=0.088,
        faults=[crash],
        seed=seed,
        options={"config": config, "checker": {"standstill_s": 0}},
    )
    results = execute(spec, directory, report=False).results
    return {anomaly.type for result in results for anomaly in result.anomalies}


@pytest.mark.parametrize("seed", range(2))
def test_survivors_that_probe_slowly_get_the_time_to_detect_every_crash(tmp_path, seed):
    assert anomalies(tmp_path, seed) == set()


def test_a_crash_that_is_never_detected_is_still_reported(tmp_path, monkeypatch):
    monkeypatch.setattr(Membership, "accuse", lambda *_: None)
    assert "dead-seen-alive" in anomalies(tmp_path, 0)
