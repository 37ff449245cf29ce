"""Membership stays right when a node has restarted, was declared dead, or has lost its neighbours."""

from __future__ import annotations

import pytest

from nodes.gossip.messages import Born, Claim, Compare, News, PushPull
from tests.nodes.gossip.one import Few, One, messages, news


def rounds(few, count):
    for _ in range(count):
        few.timer("probe", 1000)
        for name in ("gossip", "suspicion", "push_pull"):
            few.timer(name)


def test_a_member_whose_neighbours_are_all_down_is_declared_dead():
    few = Few(6, overlay="ring", lifeguard=False)
    for node in ("n2", "n3", "n4"):
        del few.members[node]
    rounds(few, 25)
    assert few.members["n0"].state("n3") == "dead"


def test_a_star_outlives_the_removal_of_its_hub():
    few = Few(3, overlay="star")
    rounds(few, 2)
    few.ask("n0", type="leave")
    rounds(few, 2)
    del few.members["n0"]
    few.ask("n1", type="add", element="x")
    rounds(few, 2)
    assert few.ask("n2", type="read")["value"] == ["x"]


@pytest.mark.parametrize("answer", [False, True])
def test_a_member_that_learns_of_its_death_from_a_full_view_asks_what_was_replaced(answer):
    one = One("n0")
    effects = one.receive("n1", PushPull((Claim("n0", "dead", 0, "n1"),), answer)) + one.timer("push_pull")
    assert any(message.ask_replaced for message in messages(effects, Compare))


def test_a_recovered_claim_that_equals_the_initial_state_leaves_the_checksum_alone():
    recovered = One(records=[Born("n0"), Claim("n1", "alive", 0, "n0")])
    assert recovered.core.members.checksum == One().core.members.checksum


def restarted(node):
    """Return a cluster that knows n2 at incarnation 3, in which ``node`` has just restarted."""
    few = Few(3)
    few.deliver("n2", few.members["n2"].receive("n0", news("n2", "suspect", 2, "n0")))
    rounds(few, 2)
    few.members[node] = One(node, records=few.members[node].disk)
    return few


def test_a_leave_right_after_a_restart_wins_against_earlier_incarnations():
    few = restarted("n2")
    few.ask("n2", type="leave")
    rounds(few, 3)
    assert few.members["n0"].state("n2") == "left"


@pytest.mark.parametrize("state", ["alive", "suspect", "dead"])
def test_a_removal_right_after_a_restart_wins_against_earlier_incarnations(state):
    few = restarted("n0")
    del few.members["n2"]
    few.members["n1"].receive("n0", news("n2", state, 3, "n1"))
    few.ask("n0", type="force_leave", member="n2")
    rounds(few, 3)
    assert [one.state("n2") for one in few.members.values()] == ["left", "left"]


def test_a_running_member_comes_back_from_a_repeated_removal():
    few = restarted("n0")
    few.ask("n0", type="force_leave", member="n2")
    rounds(few, 4)
    assert [one.state("n2") for one in few.members.values()] == 3 * ["alive"]


def test_a_node_that_had_joined_is_a_member_after_a_restart_without_any_peer():
    assert One("n1", records=[Born("n1")], members=["n0"]).state("n1") == "alive"


def test_a_short_suspicion_is_refuted_without_a_round_of_gossip():
    few = Few(3)
    few.deliver("n0", few.members["n0"].receive("n2", news("n1", "suspect", 0, "n2")))
    assert few.members["n0"].state("n1") == "alive"


@pytest.mark.parametrize(("overlay", "n"), [("star", 3), ("ring", 6)])
def test_a_member_collects_tombstones_that_all_others_have_collected_already(overlay, n):
    few = Few(n, overlay=overlay)
    rounds(few, 6)
    for kind, element in (("add", 1), ("remove", 1), ("add", 2)):
        few.ask("n0", type=kind, element=element)
    rounds(few, 12)
    few.members["n1"] = one = One("n1", n, records=few.members["n1"].disk, overlay=overlay)
    assert one.core.replica.log.collectable
    rounds(few, 12)
    assert not one.core.replica.log.collectable


def test_a_refutation_goes_at_once_to_an_accuser_that_is_itself_taken_for_dead():
    one = One(n=2)
    one.receive("n1", PushPull((Claim("n1", "dead", 0, "n0"),), answer=False))
    one.timer("suspicion", 600_000)
    assert one.state("n1") == "dead"
    effects = one.receive("n1", PushPull((Claim("n0", "dead", 0, "n1"),), answer=False))
    claims = [(claim.member, claim.state) for told in messages(effects, News) for claim in told.claims]
    assert claims == [("n1", "dead"), ("n0", "alive")]
