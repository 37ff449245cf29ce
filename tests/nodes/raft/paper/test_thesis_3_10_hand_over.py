"""Thesis, section 3.10: a leader hands over."""

from __future__ import annotations

import pytest

from nodes.raft.messages import Appended, HeartbeatReply, TakeOver
from tests.nodes.raft.paper.members import NOW, One, Timed, names, sent

WRITE = {"type": "write", "key": "x", "value": 1}


def leader():
    """Return a leader whose members all know how to hand over."""
    one = One(3)
    one.elect()
    for peer in names(3)[1:]:
        one.receive(peer, Appended(1, ok=True, index=1))
        one.receive(peer, HeartbeatReply(1, 1, 1))
    return one


def test_3_10_a_leader_that_is_told_to_stop_asks_who_has_all_of_its_log_to_take_over():
    one = leader()
    one.request(WRITE)
    assert not sent(one.core.retire(NOW), TakeOver), "nobody has the last entry"
    assert not one.core.retired
    assert [e.to for e in sent(one.receive("n1", Appended(1, ok=True, index=2)), TakeOver)] == ["n1"]
    assert sent(one.receive("n1", HeartbeatReply(2, 1, 1))) == []
    assert one.core.retired


def test_3_10_a_follower_has_nothing_to_hand_over():
    one = One(3)
    assert one.core.retire(NOW) == []
    assert one.core.retired


@pytest.mark.parametrize("dead_for_ms", [100, 1000])
def test_3_10_an_idle_leader_hands_over_to_a_member_that_responds(dead_for_ms):
    cluster = Timed(3).boot()
    cluster.do("kill n1")
    cluster.run(dead_for_ms)
    cluster.script("request n0 c1:1 transfer_leadership", "settle")
    assert cluster.leaders() == ["n2"]


def test_3_10_a_transfer_is_rejected_if_no_member_responds():
    cluster = Timed(3).boot()
    cluster.script("pass 400", "request n0 c1:1 transfer_leadership")
    assert cluster.answers("c1") == [11]


@pytest.mark.parametrize("via", ["n1", "n2"])
def test_3_10_a_transfer_that_a_follower_forwards_is_acknowledged(via):
    cluster = Timed(3).boot()
    cluster.script(f"request {via} c1:1 transfer_leadership", "settle")
    assert (cluster.answers("c1"), cluster.leaders()) == (["transfer_leadership_ok"], ["n1"])


def test_3_10_the_outcome_of_a_forwarded_transfer_whose_reply_is_lost_is_unknown():
    cluster = Timed(3).boot()
    cluster.script("request n2 c1:1 transfer_leadership", "deliver n2>n0", "drop n0>n2", "settle")
    assert (cluster.answers("c1"), cluster.leaders()) == ([0], ["n1"])


def test_3_10_a_forwarded_transfer_is_not_reported_as_failed_while_a_copy_may_take_effect():
    cluster = Timed(3).boot()
    cluster.script("pass 400", "request n1 c1:1 transfer_leadership", "settle")
    assert cluster.answers("c1") == [0]


def test_3_10_a_successor_with_a_long_log_sends_its_first_entries_at_once():
    c = Timed(inflight_bytes_max=300).boot()
    for number in range(1, 12):
        c.script(f"request n0 a:{number} write key=k value={number}", "settle")
    c.script("request n0 t:1 transfer_leadership", "settle")
    (successor,) = c.leaders()
    c.script(f"request {successor} b:1 write key=k value=1", "settle")
    assert c.answers("b") == ["write_ok"]
