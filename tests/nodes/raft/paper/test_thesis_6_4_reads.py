"""Thesis, section 6.4: linearizable reads without writing to the log (ReadIndex)."""

from __future__ import annotations

import pytest

from nodes.kernel import Timer
from nodes.raft.messages import Appended, Heartbeat, HeartbeatReply, RequestVote
from tests.nodes.raft.paper.members import (
    Cluster,
    One,
    Timed,
    messages,
    names,
    persisted,
    replies,
    sent,
    values_of,
)

READ = {"type": "read", "key": "k"}


def leader(n=3, bug=None, terms=(1, 2)):
    """Return a leader of term 3 that has committed its empty entry."""
    one = One(n, term=2, terms=terms, bug=bug)
    one.elect()
    for peer in names(n)[1:]:
        one.receive(peer, Appended(3, ok=True, index=len(terms) + 1))
    assert one.core.commit == len(terms) + 1
    return one


def answer(one, rounds_ago=0):
    """Return a follower's answer to the last round of heartbeats, or to an earlier one."""
    return HeartbeatReply(one.core.term, one.core.rounds.number - rounds_ago)


def test_6_4_a_read_is_not_written_to_the_log():
    one = leader()
    before = values_of(one.core)
    effects = one.request(READ)
    assert not persisted(effects)
    assert values_of(one.core) == before


@pytest.mark.parametrize("n", [1, 3, 4, 5])
def test_6_4_a_read_is_answered_after_a_round_of_heartbeats_to_a_majority(n):
    one = leader(n)
    effects = one.request(READ)
    for peer in names(n)[1 : 1 + n // 2]:
        assert not replies(effects)
        effects = one.receive(peer, HeartbeatReply(3, one.core.rounds.number))
    assert replies(effects) == [{"type": "read_ok", "value": 202}]


def test_6_4_with_a_short_quorum_it_is_answered_too_early():
    one = leader(5, bug="short-read-quorum")
    one.request(READ)
    assert replies(one.receive("n1", answer(one)))
    sound = leader(5)
    sound.request(READ)
    assert not replies(sound.receive("n1", answer(sound)))


def test_6_4_a_new_leader_reads_nothing_before_it_committed_in_its_own_term():
    one = One(3, term=2, terms=(1, 2))
    one.elect()
    effects = one.request(READ)
    assert not messages(effects, Heartbeat), "no round is even begun"
    assert not replies(one.receive("n1", answer(one)))
    effects = one.receive("n1", Appended(3, ok=True, index=3))
    assert [m.round for m in messages(effects, Heartbeat)] == [2, 2]
    assert replies(one.receive("n1", answer(one))) == [{"type": "read_ok", "value": 202}]


def test_6_4_with_the_bug_a_new_leader_does_not_see_what_was_committed():
    one = One(3, term=2, terms=(1, 2), bug="reads-before-own-commit")
    one.elect()
    one.request(READ)
    assert replies(one.receive("n1", answer(one)))[0]["code"] == 20


def test_6_4_a_reply_to_an_earlier_round_or_term_confirms_nothing():
    one = leader()
    one.request(READ)
    one.receive("n1", answer(one))
    one.request(READ, msg_id=2)
    for stale in (answer(one, 1), answer(one, 2), HeartbeatReply(2, one.core.rounds.number)):
        assert not replies(one.receive("n1", stale))
    assert replies(one.receive("n1", answer(one)))


def test_6_4_one_node_does_not_confirm_twice():
    one = leader(5)
    one.request(READ)
    one.receive("n1", answer(one))
    assert not replies(one.receive("n1", answer(one)))
    assert replies(one.receive("n2", answer(one)))


def test_6_4_reads_that_wait_share_the_next_round():
    one = leader()
    one.request(READ)
    for msg_id in (2, 3, 4):
        assert not sent(one.request(READ, msg_id=msg_id)), "a round is under way"
    before = one.core.rounds.number
    effects = one.receive("n1", answer(one))
    assert len(replies(effects)) == 1
    assert {m.round for m in messages(effects, Heartbeat)} == {before + 1}
    assert len(replies(one.receive("n2", answer(one)))) == 3


def test_6_4_where_a_round_was_lost_the_next_heartbeat_serves():
    one = leader()
    one.request(READ)
    lost = one.core.rounds.number
    assert {m.round for m in messages(one.timer("heartbeat"), Heartbeat)} == {lost + 1}
    assert replies(one.receive("n2", answer(one)))


def test_6_4_a_read_sees_every_write_that_was_answered_before_it():
    cluster = Cluster(3)
    cluster.elect("n0")
    for value in (1, 2, 3):
        cluster.script(f"request n0 c1:{value} write key=x value={value}", "settle")
        assert f"n2 => c2:{value} read_ok value={value}" in cluster.script(
            f"request n2 c2:{value} read key=x", "settle"
        )


def test_6_4_a_deposed_leader_answers_no_read():
    one = leader()
    one.request(READ)
    body = replies(one.receive("n1", RequestVote(4, 9, 3)))[0]
    assert (body["type"], body["code"]) == ("error", 11), "certainly not done"
    assert not replies(one.receive("n2", answer(one)))


def test_6_4_the_word_of_a_follower_waits_for_its_term_to_be_stored():
    one = One(3, term=2, slow=True)
    assert sent(one.receive("n1", Heartbeat(3, 1, 0)))[0].after == one.core.token
    one.stored()
    assert sent(one.receive("n1", Heartbeat(3, 2, 0)))[0].after is None


def test_6_4_1_an_election_timer_that_a_heartbeat_overtook_does_not_break_the_lease():
    cluster = Timed(3, reads="lease").boot()
    cluster.script("pass 160", "timer n0 heartbeat", "drop n0>n2", "deliver n0>n1", "deliver n1>n0")
    cluster.feed(cluster.members["n1"], Timer("election"))  # it fell due while n1 was paused
    cluster.script("settle n1 n2", "request n0 c1:1 read key=x")
    assert cluster.answers("c1") == [20], "n0 holds the lease"
    assert cluster.leaders() == ["n0"]
    cluster.run(1000, "n1", "n2")
    assert cluster.leaders() in (["n1"], ["n2"])
