"""Rare orders of events in which Raft is correct, and which the invariants must accept."""

from __future__ import annotations

import pytest

from nodes.kernel import Receive
from nodes.raft.messages import Append, Appended, Heartbeat, HeartbeatReply
from tests.nodes.raft.paper.members import Checked, log


def receive(cluster, name, src, *messages):
    for message in messages:
        cluster.feed(cluster.members[name], Receive(src, message))


def test_a_crash_during_an_installation_leaves_earlier_acknowledgements_valid():
    cluster = Checked(3, log_entries_max=4).boot()
    cluster.run(3500, "n0", "n1")  # the leader keeps no entries for a silent follower
    for n in range(12):
        cluster.script(f"request n0 w{n}:1 write key={n} value=1", "settle n0 n1", "drop n0>n2")
    cluster.do("timer n0 heartbeat")
    for _ in range(20):
        cluster.script("stored n2", "deliver n2>n0", "timer n0 heartbeat", "deliver n0>n2")
        if cluster.core("n2").log.start:
            break
    else:
        pytest.fail("no snapshot was installed")
    cluster.script("power_loss n2", "restart n2")
    receive(cluster, "n2", "n0", Heartbeat(1, 1, 1, 1))
    assert cluster.core("n2").commit == 1


def test_a_crash_may_lose_the_acknowledgements_of_several_terms():
    cluster = Checked(3)
    receive(cluster, "n2", "n0", Append(1, 0, 0, log(1, 1, 1), 0))
    cluster.do("stored n2")
    receive(cluster, "n2", "n1", Append(2, 0, 0, log(2, 2), 0), Heartbeat(3, 1, 0))
    cluster.script("power_loss n2", "restart n2")
    receive(cluster, "n2", "n1", Append(2, 0, 0, log(2), 0))
    assert cluster.core("n2").log.last_index == 1


def test_a_response_without_a_version_delays_the_upgrade():
    cluster = Checked(3)
    cluster.elect("n0", "n0", "n1")
    receive(cluster, "n0", "n2", HeartbeatReply(1, 0))
    cluster.run(600, "n0", "n1")
    assert cluster.core("n0").version == 0


def test_a_response_from_before_a_promotion_does_not_keep_the_leader():
    cluster = Checked(2).boot()
    leader = cluster.core("n0")
    cluster.script("spare n2", "timer n0 heartbeat", "request n0 c:1 add_member member=n2", "settle n0 n1")
    cluster.do_pass(leader.config.election_ms_max - 10)
    cluster.do("timer n0 heartbeat")
    caught_up = Appended(1, ok=True, index=leader.log.last_index)
    receive(cluster, "n0", "n2", HeartbeatReply(1, leader.rounds.number, 1), caught_up)
    cluster.do_pass(50)
    cluster.do("timer n0 heartbeat")
    assert "n2" in leader.members.voters
    assert not cluster.leaders()


def test_a_shutdown_renews_a_transfer():
    cluster = Checked(2).boot()
    leader = cluster.core("n0")
    cluster.script("request n0 c:1 transfer_leadership", "drop n0>n1")
    cluster.do_pass(3 * leader.config.election_ms_max)
    cluster.script("request n0 c:2 read key=0", "settle")
    cluster.check("n0", leader, None, leader.retire(cluster.now), cluster.now)
    cluster.do("timer n0 heartbeat")
    assert leader.successor == "n1"
