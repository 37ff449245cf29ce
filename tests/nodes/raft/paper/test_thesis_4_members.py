"""Thesis, chapter 4: members come and go, one voter at a time."""

from __future__ import annotations

import pytest

from nodes.kernel import Send, Start
from nodes.raft.messages import Appended
from tests.nodes.raft.paper.members import Cluster, Timed
from tests.text import mentions

TICKS_MAX = 100


class Changing(Cluster):
    """A cluster led by n0 whose founders know changes of members. n5 and n6 are spares."""

    def __init__(self, n=3, **settings):
        super().__init__(n, **settings)
        self.asked = 0
        self.elect("n0")
        self.ask("n0", "write", "key=x", "value=1")
        self.beat()
        self.beat()
        self.script("spare n5", "spare n6")

    def ask(self, node, kind, *fields, among=()):
        """Return the answer to a request, after as many heartbeats as it takes."""
        self.asked += 1
        lines = self.script(f"request {node} c1:{self.asked} {kind} {' '.join(fields)}", "settle")
        for _ in range(TICKS_MAX):
            told = [line.split(f"=> c1:{self.asked} ")[1] for line in lines if f"=> c1:{self.asked} " in line]
            if told:
                return told[0]
            lines = self.beat(*among)
        raise AssertionError("no answer")

    def beat(self, *among):
        """Let the heartbeat timer of each leader fire."""
        self.do_pass(50)
        return self.script(*(f"timer {n} heartbeat" for n in self.leaders()), "settle " + " ".join(among))

    def voters(self, name):
        return " ".join(sorted(self.core(name).members.voters))


def test_4_2_1_a_new_member_gets_the_log_before_it_votes():
    cluster = Changing()
    cluster.script("request n1 c2:1 add_member member=n5", "settle")
    assert cluster.voters("n0") == "n0 n1 n2"
    assert list(cluster.core("n2").members.learners) == ["n5"]
    cluster.beat()
    assert cluster.voters("n0") == cluster.voters("n5") == "n0 n1 n2 n5"
    assert cluster.core("n5").machine.digest == cluster.core("n0").machine.digest
    assert cluster.core("n0").quorum == 3


def test_4_2_1_a_new_member_that_does_not_catch_up_is_taken_out_again():
    cluster = Changing()
    answer = cluster.ask("n1", "add_member", "member=n9", among=("n0", "n1", "n2"))
    assert mentions(answer, "code=11", "n9", "catch up", "removed")
    assert cluster.core("n0").members.learners == {}
    assert cluster.ask("n1", "add_member", "member=n5") == "add_member_ok"


def test_4_2_2_a_leader_that_removes_itself_hands_over():
    cluster = Changing()
    assert cluster.ask("n1", "replace_member", "member=n0", "by=n5") == "replace_member_ok"
    (leader,) = cluster.leaders()
    assert leader != "n0"
    assert cluster.voters(leader) == "n1 n2 n5"
    cluster.beat()
    assert "n0 was removed" in cluster.ask("n0", "read", "key=x")
    assert cluster.ask("n5", "read", "key=x") == "read_ok value=1"


def test_4_2_2_a_removed_member_stands_while_it_may_be_needed_for_just_that():
    cluster = Changing(2)
    cluster.script("request n0 c2:1 remove_member member=n0", "drop *>*", "kill n0", "restart n0")
    assert (cluster.voters("n0"), cluster.voters("n1")) == ("n1", "n0 n1"), (
        "nobody else has what n0 asked for"
    )
    cluster.script("timer n1 election", "settle")
    assert cluster.leaders() == [], "its log is shorter"
    cluster.script("timer n0 election", "settle")
    assert (cluster.voters("n1"), cluster.leaders()) == ("n1", ["n1"])


def test_4_2_3_a_removed_member_disturbs_nobody_and_learns_that_it_was_removed():
    cluster = Changing()
    cluster.script("kill n2")
    assert cluster.ask("n0", "remove_member", "member=n2") == "remove_member_ok"
    cluster.script("restart n2")
    assert "no leader is known" in cluster.ask("n2", "read", "key=x")
    term = cluster.core("n0").term
    cluster.script("timer n2 election", "settle")
    assert "n2 was removed" in cluster.ask("n2", "read", "key=x")
    cluster.beat()
    assert not cluster.script("timer n2 election")
    assert (cluster.leaders(), cluster.core("n1").term) == (["n0"], term)
    assert cluster.ask("n0", "add_member", "member=n2") == "add_member_ok"
    assert cluster.ask("n2", "read", "key=x") == "read_ok value=1"


@pytest.mark.parametrize("lost", [1, 2, 3, 4, 5])
def test_4_1_the_next_leader_goes_on_with_a_change(lost):
    """Wherever the old leader stops, the client's one request is done as a whole."""
    cluster = Changing(5)
    cluster.script("request n1 c2:1 replace_member member=n4 by=n5")
    for _ in range(lost):
        cluster.do_pass(20)
        cluster.script("timer n0 heartbeat", "deliver *>*", *(f"stored n{n}" for n in range(6)))
    cluster.script("kill n0", "settle")
    cluster.elect("n1")
    for _ in range(4):
        cluster.beat()
    assert cluster.voters("n1") in ("n0 n1 n2 n3 n5", "n0 n1 n2 n3 n4")
    assert cluster.core("n1").members.under_way is None


def test_a_spare_belongs_to_nobody():
    cluster = Changing()
    assert cluster.script("timer n5 election", "settle") == []
    assert cluster.ask("n5", "write", "key=x", "value=2").startswith("error code=11")


def test_members_say_who_they_are():
    cluster = Changing()
    cluster.ask("n1", "add_member", "member=n5")
    cluster.ask("n1", "remove_member", "member=n1")
    told = '{"n0":{"state":"voter"},"n2":{"state":"voter"},"n5":{"state":"voter"}}'
    assert cluster.ask("n5", "members") == f"members_ok members={told}"


@pytest.mark.parametrize(
    ("request_", "code", "why"),
    [
        ("add_member member=n1", 22, "n1 is already"),
        ("remove_member member=n5", 22, "n5 is not"),
        ("replace_member member=n5 by=n6", 22, "n5 is not"),
        ("replace_member member=n0 by=n1", 22, "n1 is already"),
        ("replace_member member=n0", 12, "expected by"),
        ("add_member member=5", 12, "expected member"),
        ("add_member member=n5 address=n5", 12, "HOST:PORT, got 'n5'"),
    ],
)
def test_an_invalid_membership_change_is_rejected(request_, code, why):
    cluster = Changing()
    assert mentions(cluster.ask("n1", *request_.split()), f"error code={code}", why)


def test_one_change_at_a_time_and_never_the_last_member():
    cluster = Changing(1)
    assert cluster.ask("n0", "remove_member", "member=n0") == 'error code=22 text="n0 is the last member"'
    cluster.script("request n0 c2:1 add_member member=n5")
    refusal = 'error code=11 text="another membership change is in progress"'
    assert cluster.ask("n0", "add_member", "member=n6", among=("n0",)) == refusal


def test_a_change_that_is_asked_for_twice_is_made_once():
    cluster = Changing()
    cluster.script("request n0 c2:1 add_member member=n5")
    cluster.script("request n0 c2:1 add_member member=n5", "settle")
    assert sum("=> c2:1 add_member_ok" in line for _ in range(3) for line in cluster.beat()) == 1
    assert "n0 => c2:1 add_member_ok" in cluster.script("request n0 c2:1 add_member member=n5")


def test_the_last_member_answers_reads_that_waited_for_the_one_before():
    cluster = Changing(2)
    cluster.script("request n0 c2:1 read key=x", "request n0 c3:1 remove_member member=n1")
    assert cluster.ask("n0", "read", "key=x", among=("n0",)) == "read_ok value=1"


class Addressed(Timed):
    """A cluster in which a node reaches only the founders, and nodes whose addresses it has learned."""

    def __init__(self, n):
        self.book = {f"n{i}": f"n{i}:1" for i in range(n)}
        super().__init__(n, append_entries_max=1)

    def feed(self, member, event):
        super().feed(member, Start(event.recovered, None, self.book) if isinstance(event, Start) else event)

    def release(self, member, effect):
        if not isinstance(effect, Send) or effect.to in self.book or member.core.address(effect.to):
            super().release(member, effect)


def away_while_n3_replaced_n0():
    cluster = Addressed(3).boot()
    cluster.script("spare n3", "kill n2", "request n0 c3:1 write key=x value=1")
    cluster.do("request n0 c1:1 replace_member member=n0 by=n3 address=n3:1")
    cluster.run(500)
    assert cluster.answers("c1") == ["replace_member_ok"]
    return cluster


def test_4_1_a_node_that_was_away_can_vote_for_a_member_that_it_does_not_know():
    cluster = away_while_n3_replaced_n0()
    cluster.script("kill n0", "kill n1", "kill n3", "restart n2", "restart n3")
    cluster.run(1000)
    assert cluster.leaders() == ["n3"]


def test_4_1_a_follower_that_restarts_while_it_catches_up_can_reach_a_leader_that_it_does_not_know():
    cluster = away_while_n3_replaced_n0()
    if cluster.leaders() != ["n3"]:
        cluster.script("request n1 c2:1 transfer_leadership", "settle")
    cluster.do("restart n2")
    while cluster.core("n2").log.last_index < 2:
        cluster.hop()
    cluster.script("stored n2", "deliver n2>n3", "kill n2", "settle", "restart n2")
    assert not cluster.core("n2").address("n3")
    cluster.script("timer n3 heartbeat", "settle")
    assert cluster.core("n2").address("n3") == "n3:1"


def test_4_2_2_a_leader_that_joined_later_and_removes_itself_campaigns_after_a_restart():
    cluster = Timed(1).boot()
    cluster.script("spare n1", "request n0 c1:1 add_member member=n1")
    cluster.run(200)
    cluster.script("request n0 c1:2 transfer_leadership", "settle")
    cluster.script("request n1 c1:3 remove_member member=n1", "drop n1>*", "kill n1", "restart n1")
    assert list(cluster.core("n1").members.voters) == ["n0"]
    cluster.run(1500)
    assert cluster.leaders() == ["n0"]
    assert list(cluster.core("n0").members.voters) == ["n0"]


def test_4_2_1_a_learner_with_the_best_log_campaigns_and_finishes_its_own_promotion():
    cluster = Timed(3).boot()
    cluster.script("spare n3", "request n0 c1:1 add_member member=n3")
    while "n3" not in cluster.core("n0").members.voters:
        cluster.hop()
    cluster.script("drop *>*", "kill n0", "timer n1 election")
    while not cluster.leaders():
        cluster.script("stored n1", "stored n2", "deliver n1>n2", "deliver n2>n1")
    cluster.script("drop n1>n2", "drop n1>n0", "deliver n1>n3", "kill n1", "settle", "restart n0")
    assert [cluster.core(n).log.last_term for n in ("n0", "n2", "n3")] == [1, 1, 2]
    cluster.run(2000)
    assert cluster.leaders() == ["n3"]
    assert sorted(cluster.core("n0").members.voters) == ["n0", "n1", "n2", "n3"]
    assert cluster.core("n3").commit == cluster.core("n3").log.last_index


def test_4_1_a_late_copy_of_a_rejected_change_is_not_executed():
    cluster = Timed(3).boot()
    cluster.script("spare n3", "request n1 c1:1 remove_member member=n3")
    (late,) = cluster.flight
    cluster.script("settle", "request n0 c2:1 add_member member=n3")
    cluster.run(200)
    cluster.arrive(*late)
    cluster.run(200)
    assert (cluster.answers("c1"), cluster.answers("c2")) == ([22], ["add_member_ok"])
    assert "n3" in cluster.core("n0").members


def test_4_1_a_deposed_leader_rejects_no_change_by_its_outdated_configuration():
    cluster = Timed(3).boot()
    cluster.do("spare n3")
    del cluster.due["n0", "heartbeat"]  # n0 is paused
    cluster.run(800, "n1", "n2", "n3")
    cluster.do("request n1 c1:1 add_member member=n3")
    cluster.run(300, "n1", "n2", "n3")
    cluster.script("request n0 c1:2 remove_member member=n3", "settle")
    assert cluster.answers("c1") == ["add_member_ok", 0]


@pytest.mark.parametrize("healthy", ["n0", "n1"])
def test_4_2_a_removal_that_would_leave_no_quorum_is_rejected(healthy):
    cluster = Timed(3).boot()
    cluster.do("kill n2")
    cluster.run(400)
    cluster.script(f"request n0 c1:1 remove_member member={healthy}", "settle")
    cluster.script("request n0 c1:2 remove_member member=n2", "settle")
    assert cluster.answers("c1") == [11, "remove_member_ok"]


@pytest.mark.parametrize("working", ["n0", "n1"])
def test_4_2_a_removal_is_rejected_while_the_disk_of_a_remaining_voter_hangs(working):
    cluster = Timed(3).boot()
    cluster.script("kill n2", "request n0 c2:1 write key=x value=1")
    for _ in range(16):
        cluster.advance(50)
        cluster.script(f"stored {working}", "deliver *>*", "deliver *>*")
    cluster.script("request n0 c1:1 remove_member member=n2", "settle")
    cluster.script("request n0 c1:2 remove_member member=n2", "settle")
    assert cluster.answers("c1") == [11, "remove_member_ok"]


@pytest.mark.parametrize(("dead", "answer"), [(True, "remove_member_ok"), (False, 11)])
def test_4_2_a_voter_that_always_lags_prevents_only_the_removal_of_a_faster_one(dead, answer):
    cluster = Timed(3).boot()
    if dead:
        cluster.do("kill n2")
    acknowledgements = []
    for n in range(20):  # those of n1 take 700 ms
        cluster.advance(50)
        cluster.script(f"request n0 c2:{n + 1} write key=x value=1", "deliver *>*")
        cluster.script(*(f"stored {name}" for name in ("n0", "n1", "n2") if cluster.core(name)))
        late = [sent for sent in cluster.flight if sent[0] == "n1" and type(sent[2]) is Appended]
        acknowledgements.append(late)
        cluster.flight[:] = [sent for sent in cluster.flight if sent not in late]
        for sent in acknowledgements[n - 14] if n >= 14 else ():
            cluster.arrive(*sent)
    cluster.script("request n0 c1:1 remove_member member=n2", "settle")
    assert cluster.answers("c1") == [answer]


def test_4_2_a_replacement_keeps_the_old_member_until_the_new_one_has_stored_its_promotion():
    cluster = Timed(2).boot()
    cluster.script("spare n2", "request n0 c1:1 replace_member member=n1 by=n2")
    while "n2" not in cluster.core("n0").members.voters:
        cluster.hop()
    for n in range(8):  # the disk of n2 hangs
        cluster.advance(50)
        cluster.script("deliver *>*", "stored n0", "stored n1", "deliver *>*")
        if n == 4:
            cluster.do("request n0 c2:1 write key=x value=2")
    assert (cluster.answers("c1"), cluster.answers("c2")) == ([], ["write_ok"])
    cluster.run(200)
    assert cluster.answers("c1") == ["replace_member_ok"]


def test_4_2_a_replacement_keeps_the_old_member_while_the_quorum_needs_it():
    cluster = Timed(2).boot()
    cluster.script("spare n2", "request n0 c1:1 replace_member member=n1 by=n2")
    while "n2" not in cluster.core("n0").members.voters:
        cluster.hop()
    cluster.do("kill n2")
    for _ in range(8):  # the promotion commits late, because the disk of n1 is slow
        cluster.advance(50)
        cluster.script("stored n0", "deliver *>*", "deliver *>*")
    cluster.run(1000)
    cluster.script("request n0 c2:1 write key=x value=1", "settle", "restart n2")
    assert (cluster.answers("c1"), cluster.answers("c2")) == ([], ["write_ok"])
    cluster.run(200)
    assert cluster.answers("c1") == ["replace_member_ok"]


def test_a_follower_that_repeats_a_request_does_not_take_the_response_from_the_client_that_moved_on():
    cluster = Timed(3).boot()
    cluster.script("request n1 c1:1 add_member member=n3", "settle", "request n0 c1:1 add_member member=n3")
    cluster.run(500)
    cluster.do("spare n3")
    lines = cluster.script(*("timer n0 heartbeat", "settle") * 3)
    assert {"n0 => c1:1 add_member_ok", "n1 => c1:1 add_member_ok"} <= set(lines)
