"""What a node concludes from peers that are behind, cut off or gone."""

from __future__ import annotations

from nodes.gossip.messages import Ack, Claim, Compare, Missing, News, Ping, PushPull, Update
from tests.nodes.gossip.one import MS, One, messages, news


def serving(n=3):
    one = One(n=n)
    one.receive("n1", Compare({}, answer=False))
    return one


def test_a_peer_that_is_behind_does_not_end_the_wait_for_one_that_has_more():
    one = One()
    one.receive("n1", Compare({"w": 1}, answer=False))
    one.receive("n2", Compare({}, answer=False))
    assert one.ask(type="read")["code"] == 11
    one.receive("n1", Missing((Update("w", 0, 1, 1, "add", None, "x"),)))
    assert one.ask(type="read")["value"] == ["x"]


def test_a_member_that_returns_has_time_to_bring_a_successor():
    one = serving()
    one.receive("n1", news("n2", "dead", 0, "n1"))
    one.receive("n1", Missing((Update("w", 0, 2, 1, "add", None, "x", needs=(("v", 1),)),)))
    for seq in range(20):
        one.receive("n1", Ping(seq, one.core.replica.log.checksum))
        one.core.replica.collect(["n1"])
    one.receive("n2", news("n2", "alive", 1, "n2"))
    one.core.replica.collect(["n1", "n2"])
    assert not one.core.replica.log.complete


def test_the_clock_of_a_removed_member_does_not_count():
    one = serving(n=2)
    one.ahead_ms = 60_000
    [ping] = messages(one.timer("probe"), Ping)
    one.receive("n1", Ack(ping.seq, wall_ns=1))
    assert one.ask(type="write", key="a", value=1)["timestamp"][0] < 1000 * MS
    one.ask(type="force_leave", member="n1")
    assert one.ask(type="write", key="b", value=1)["timestamp"][0] == 60_000 * MS


def test_a_member_that_has_left_tells_those_who_hold_it_dead():
    one = serving()
    one.ask(type="leave")
    [told] = messages(one.receive("n1", PushPull((Claim("n0", "dead", 0, "n1"),), answer=True)), News)
    assert [(claim.member, claim.state) for claim in told.claims] == [("n0", "left")]
    assert not messages(one.receive("n1", told))


def test_collected_tombstones_are_no_longer_queued_for_gossip():
    one = serving()
    for element in range(20):
        one.ask(type="add", element=element)
        one.ask(type="remove", element=element)
    for _ in range(3):
        one.core.replica.collect([])
    assert len(one.core.replica.news.take(1 << 20, 1)[0]) == one.core.replica.log.size == 1
