"""What a node concludes from peers that are behind, cut off or gone."""

from __future__ import annotations

import pytest

from nodes.gossip.clocks import Clocks
from nodes.gossip.messages import Ack, Claim, Compare, Missing, News, Ping, PushPull, Update
from nodes.kernel import Now, SetTimer
from tests.nodes.gossip.one import MS, Few, One, messages, names, news, sent


def serving(n=3):
    one = One(n=n)
    for peer in names(n)[1:]:
        one.receive(peer, Compare({}, answer=False))
    return one


def test_a_peer_that_is_behind_does_not_end_the_wait_for_one_that_has_more():
    one = One()
    one.receive("n1", Compare({"w": 1}, answer=False))
    one.receive("n2", Compare({}, answer=False))
    assert one.ask(type="read")["code"] == 11
    one.receive("n1", Missing((Update("w", 0, 1, 1, "add", None, "x"),)))
    assert one.ask(type="read")["value"] == ["x"]


def test_a_peer_that_is_behind_and_responds_first_does_not_end_the_wait():
    one = One()
    one.receive("n2", Compare({}, answer=False))
    assert one.ask(type="read")["code"] == 11
    one.receive("n1", Compare({"w": 1}, answer=False))
    one.receive("n1", Missing((Update("w", 0, 1, 1, "add", None, "x"),)))
    assert one.ask(type="read")["value"] == ["x"]


def test_a_silent_peer_is_awaited_for_one_probe_interval():
    one = One()
    one.receive("n2", Compare({}, answer=False))
    for _ in range(5):
        assert one.ask(type="read")["code"] == 11
        one.timer("push_pull", 200)
    assert one.ask(type="read")["value"] == []


def test_a_former_neighbour_that_has_lost_its_data_is_not_awaited_for_ever():
    few = Few(6, overlay="ring")
    for _ in range(10):
        few.timer("push_pull", 200)
    few.members["n0"] = one = One(n=6, overlay="ring", seed=2)
    one.receive("n2", Compare({"lost": 1}, answer=False))
    for _ in range(10):
        few.timer("push_pull", 200)
    assert one.ask(type="read").get("value") == []


def lacking_a_successor(**config):
    one = One(**config)
    for peer in ("n1", "n2"):
        one.receive(peer, Compare({}, answer=False))
    one.receive("n1", Missing((Update("w", 0, 2, 1, "add", None, "x", needs=(("v", 2),)),)))
    return one


def is_given_up_under_load(one, intervals, vectors):
    """Let clients write in each probe interval, and peers show their version ``vectors``."""
    for value in range(intervals):
        one.ask(type="write", key="unrelated", value=value)
        for peer, have in vectors.items():
            one.receive(peer, Compare(have, answer=False))
        one.core.replica.collect(["n1", "n2"])
    return one.core.replica.log.complete


@pytest.mark.parametrize(("overlay", "intervals"), [("mesh", 3), ("ring", 9)])
def test_a_successor_that_nobody_has_is_given_up_while_clients_write(overlay, intervals):
    one = lacking_a_successor(overlay=overlay)
    assert not is_given_up_under_load(one, intervals, {"n1": {}, "n2": {}})
    assert is_given_up_under_load(one, 1, {"n1": {}, "n2": {}})


@pytest.mark.parametrize("n2", [{}, {"n2": {"v": 2}}, {"n2": {"v": 1}}], ids=["silent", "has-it", "has-more"])
def test_a_successor_that_a_member_may_have_is_not_given_up(n2):
    assert not is_given_up_under_load(lacking_a_successor(), 30, {"n1": {}, **n2})


def test_a_successor_is_not_given_up_until_a_dead_member_is_removed():
    one = lacking_a_successor()
    one.receive("n1", news("n2", "dead", 0, "n1"))
    assert not is_given_up_under_load(one, 30, {"n1": {}})
    one.ask(type="force_leave", member="n2")
    assert is_given_up_under_load(one, 3, {"n1": {}})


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


def test_the_only_known_clock_counts_after_its_removal_until_another_is_known():
    one = serving()
    one.ahead_ms = 60_000
    [probe] = sent(one.timer("probe", 5000), Ping)
    one.receive(probe.to, Ack(probe.message.seq, wall_ns=5000 * MS))
    one.ask(type="force_leave", member=probe.to)
    assert one.ask(type="write", key="a", value=1)["timestamp"][0] == 5000 * MS
    [probe] = sent(one.timer("probe"), Ping)
    one.receive(probe.to, Ack(probe.message.seq, wall_ns=1000 * MS))
    assert one.ask(type="write", key="b", value=1)["timestamp"][0] == 1000 * MS


def test_a_node_that_was_alone_still_knows_the_time_when_a_member_returns():
    one = serving(2)
    [probe] = sent(one.timer("probe", 5000), Ping)
    one.receive("n1", Ack(probe.message.seq, wall_ns=5000 * MS))
    one.ask(type="force_leave", member="n1")
    assert one.ask(type="write", key="a", value=1)["timestamp"][0] == 5000 * MS
    one.receive("n1", news("n1", "alive", 2, "n1"))
    assert one.ask(type="write", key="b", value=1)["timestamp"][0] == 5000 * MS


def test_the_clocks_of_members_that_stay_silent_stop_outvoting_the_living():
    clocks, now = Clocks(500, answers_max=30), Now(0, 60_000 * MS)

    def answer(member, wall_ns):
        clocks.asked(1, now)
        clocks.answered(1, member, wall_ns, now)

    answer("n1", 1)
    answer("n2", 1)
    for _ in range(29):
        answer("n3", now.wall_ns)
    assert clocks.read(now, alone=False) == 1
    answer("n3", now.wall_ns)
    assert clocks.read(now, alone=False) == now.wall_ns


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


@pytest.mark.parametrize("seed", range(5))
def test_every_absent_neighbour_is_contacted_within_one_round_of_its_group(seed):
    one = One(n=7, seed=seed, members=names(4))
    for member, state in (("n1", "dead"), ("n2", "left")):
        one.receive("n3", news(member, state, 0, "n3"))
    contacted = [{e.to for e in sent(one.timer("reconnect"), PushPull)} for _ in range(4)]
    assert all("n1" in peers and len(peers) == 2 for peers in contacted)
    assert set().union(*contacted) == {"n1", "n2", "n4", "n5", "n6"}


def test_nodes_that_saw_the_same_first_death_do_not_reconnect_in_lockstep():
    contacted = set()
    for node in names(8):
        one = One(node, n=20)
        one.receive("n9", news("n10", "dead", 0, "n9"))
        one.timer("reconnect")
        for member in names(20)[11:]:
            one.receive("n9", news(member, "dead", 0, "n9"))
        contacted |= {e.to for e in sent(one.timer("reconnect"), PushPull)}
    assert len(contacted) > 3


@pytest.mark.parametrize(
    ("n", "dead", "config", "wait_ms"),
    [
        (7, 1, {}, 3000),
        (6, 3, {}, 3000),
        (5, 3, {}, 1500),
        (4, 3, {}, 1000),
        (30, 29, {"probe_timeout_ms": 500}, 500),
        (30, 29, {"probe_timeout_ms": 10}, 375),
        (4, 3, {"reconnect_interval_ms": 10}, 10),
        (9, 3, {"members": names(4)}, 1000),  # spares are not survivors
        (20, 4, {"overlay": "ring"}, 1500),  # only neighbours count
    ],
)
def test_a_node_reconnects_more_often_if_most_neighbours_are_dead(n, dead, config, wait_ms):
    one = One(n=n, **config)
    gone = names(n)[1 : 1 + dead]
    for member in gone:
        one.core.members.believe(Claim(member, "dead", 0, "n0"))
    effects = one.timer("reconnect")
    assert SetTimer("reconnect", wait_ms * MS, wait_ms * MS) in effects
    assert len({e.to for e in sent(effects, PushPull)}.intersection(gone)) == 1
