"""The final reads of a short run wait for replicas that are still catching up, but not for those that are stuck."""

from __future__ import annotations

import pytest

from harness.planning.spec import RunSpec
from harness.running.ending import short_run_recovery
from harness.running.run import execute
from nemeses.fault import Fault
from nodes.gossip.core import Gossip
from nodes.kernel import Receive


def anomalies(directory, seed=0):
    """Partition two nodes for a second. Anti-entropy then transfers only eight updates at a time."""
    config = {"probe_timeout_ms": 22, "probe_interval_ms": 44, "reconnect_interval_ms": 88}
    config |= {"gossip_interval_ms": 22, "message_bytes_max": 1, "repair_messages_max": 8}
    config |= {"suspicion_mult": 1, "retransmit_mult": 1}
    spec = RunSpec(
        system="gossip",
        workload="g-set",
        nodes=2,
        time_limit=1.2,
        rate=600,
        quiet=0.0,
        op_timeout=0.088,
        recovery_s=0.088,
        faults=[Fault(start_ms=100, stop_ms=1200, family="partition", shape="explicit", target=("n1",))],
        seed=seed,
        options={"short": True, "config": config},
    )
    results = execute(spec, directory, report=False).results
    return {anomaly.type for result in results for anomaly in result.anomalies}


@pytest.mark.nightly_except("0")
@pytest.mark.parametrize("seed", range(2))
def test_a_backlog_that_keeps_shrinking_is_no_data_loss(tmp_path, seed):
    assert anomalies(tmp_path, seed) == set()


def test_the_wait_for_a_backlog_is_limited(tmp_path, monkeypatch):
    monkeypatch.setattr(short_run_recovery, "BACKLOG", 1)
    assert "divergence" in anomalies(tmp_path)


def test_replicas_that_stop_catching_up_are_reported(tmp_path, monkeypatch):
    handle = Gossip.handle

    def stops_listening(self, event, now):
        is_deaf = isinstance(event, Receive) and sum(self.replica.log.have.values()) > 450
        return [] if is_deaf else handle(self, event, now)

    monkeypatch.setattr(Gossip, "handle", stops_listening)
    assert "divergence" in anomalies(tmp_path)
