"""The quiet period lasts until permanent crashes are detected, or the protocol's limit for that has passed."""

from __future__ import annotations

import pytest

from harness.planning.checker_options import options_of
from harness.planning.plan import make_plan
from harness.planning.spec import SECOND, RunSpec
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


@pytest.mark.nightly
def test_a_system_without_membership_changes_gets_the_time_too(tmp_path, monkeypatch):
    """No node of the hybrid suspects the crashed one before the usual quiet period has ended."""
    accuse = Membership.accuse
    monkeypatch.setattr(
        Membership,
        "accuse",
        lambda self, member, now_ns: now_ns > 30 * SECOND and accuse(self, member, now_ns),
    )
    crash = Fault(start_ms=500, stop_ms=510, family="kill", shape="explicit", target=("n4",), permanent=True)
    spec = RunSpec(
        system="hybrid", workload="notes-tasks-locks", time_limit=1.0, rate=20, faults=[crash], seed=0
    )
    outcome = execute(spec, tmp_path, report=False)
    [result] = [result for result in outcome.results if result.checker == "membership"]
    assert (result.verdict, result.coverage["declared_dead"]) == ("valid", 1)


@pytest.mark.parametrize(("overlay", "relays"), [("mesh", 0), ("ring", 5)])
def test_every_node_of_a_sparse_overlay_counts_as_a_relay(overlay, relays):
    spec = RunSpec(system="gossip", workload="g-set", nodes=5, options={"config": {"overlay": overlay}})
    assert len(options_of(make_plan(spec))["relays"]) == relays


@pytest.mark.nightly
@pytest.mark.parametrize("checker", [{}, {"standstill_s": 0.32}])
def test_a_fixed_suspicion_timeout_need_not_outlast_pauses_unless_the_user_requires_it(tmp_path, checker):
    config = {"suspicion_mult": 2, "probe_interval_ms": 80, "probe_timeout_ms": 40}
    config |= {"gossip_interval_ms": 16, "reconnect_interval_ms": 240}
    spec = RunSpec(
        system="gossip",
        workload="g-set",
        nodes=4,
        nemesis=["pause:stutter"],
        time_limit=20,
        rate=10,
        recovery_s=0.24,
        seed=5,
        options={"config": config, "wake": "timers-first", "checker": checker},
    )
    [result] = [r for r in execute(spec, tmp_path, report=False).results if r.checker == "membership"]
    assert {anomaly.type for anomaly in result.anomalies} == ({"false-positive"} if checker else set())
    assert ("deaths_excused_by_pause" in result.coverage) == (not checker)
