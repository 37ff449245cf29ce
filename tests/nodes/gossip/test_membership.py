"""SWIM's claims (section 4.2), and what Lifeguard adds to them."""

from __future__ import annotations

import msgspec
import pytest

from nodes.gossip.messages import Ack, Claim, Compare, Missing, News, Ping, PushPull, Update
from nodes.usage import data_bytes
from tests.nodes.gossip.one import (
    Few,
    One,
    messages,
    names,
    news,
    removed_while_cut_off,
    sent,
    timers,
    traced,
)
from tests.text import mentions

ORDER = ("alive", "suspect", "dead", "left")


@pytest.mark.parametrize("new", [(i, s) for i in (2, 3, 4) for s in ORDER])
@pytest.mark.parametrize("old", ORDER)
def test_a_claim_wins_by_incarnation_then_by_state(old, new):
    one = One(n=5)
    one.receive("n1", news("n2", old, 3, "n1"))
    one.receive("n1", news("n2", new[1], new[0], "n1"))
    wins = (new[0], ORDER.index(new[1])) > (3, ORDER.index(old))
    seen = one.ask(type="members")["members"]["n2"]
    assert seen == ({"state": new[1], "incarnation": new[0]} if wins else {"state": old, "incarnation": 3})


@pytest.mark.parametrize(("accuser", "state"), [("n1", "suspect"), ("n3", "dead")])
def test_a_death_is_believed_only_with_a_second_accuser(accuser, state):
    one = One(n=5)
    one.receive(accuser, News((Claim("n2", "suspect", 1, accuser),)))
    for _ in range(2):
        one.receive("n1", News((Claim("n2", "dead", 1, "n1"),)))
    assert one.ask(type="members")["members"]["n2"]["state"] == state


def test_a_suspect_that_does_not_refute_in_time_is_dead():
    one = One(n=3, lifeguard=False)
    effects = one.receive("n1", News((Claim("n2", "suspect", 0, "n1"),)))
    wait = timers(effects)["suspicion"].delay_ns_min // 1_000_000
    assert wait == pytest.approx(4000, abs=2), "4 probe intervals, as few members ask for"
    one.timer("suspicion", 100)
    assert one.state("n2") == "suspect"
    effects = one.timer("suspicion", wait)
    assert traced(effects, "member") == [{"member": "n2", "state": "dead", "incarnation": 0, "from": "n0"}]


def test_who_is_accused_refutes_with_a_greater_incarnation():
    one = One(n=5)
    effects = one.receive("n1", News((Claim("n0", "suspect", 6, "n1"),)))
    assert traced(effects, "member") == [{"member": "n0", "state": "alive", "incarnation": 7, "from": "n0"}]
    told = [c for m in messages(one.timer("gossip"), News) for c in m.claims]
    assert {(c.member, c.state, c.incarnation) for c in told} == {("n0", "alive", 7)}


def test_an_accusation_of_the_past_is_no_matter():
    one = One(n=5)
    one.receive("n1", News((Claim("n0", "suspect", 6, "n1"),)))
    assert traced(one.receive("n1", News((Claim("n0", "dead", 6, "n1"),))), "member") == []


def test_a_refutation_that_did_not_arrive_is_told_again():
    one = One(n=5)
    one.receive("n1", News((Claim("n0", "suspect", 6, "n1"),)))
    while messages(one.timer("gossip"), News):
        pass  # told often enough, and then no more: all of it may have been lost
    one.receive("n1", News((Claim("n0", "suspect", 6, "n1"),)))
    told = [c for m in messages(one.timer("gossip"), News) for c in m.claims]
    assert {(c.member, c.state, c.incarnation) for c in told} == {("n0", "alive", 7)}


@pytest.mark.parametrize(("state", "refutes"), [("suspect", True), ("dead", True), ("alive", False)])
def test_the_reply_to_an_accusation_carries_the_refutation_however_small_the_message(state, refutes):
    one = One(n=5, message_bytes_max=1)
    ping = Ping(0, 0, (Claim("n0", state, 0, "n1"), Claim("n2", "alive", 1, "n2")))
    (ack,) = messages(one.receive("n1", ping), Ack)
    assert [(c.member, c.incarnation) for c in ack.claims] == [("n0", 1)] * refutes + [("n2", 1)]


@pytest.mark.parametrize(
    "carrier",
    [lambda claims: News(claims, ()), lambda claims: Ping(0, 0, claims), lambda claims: Ack(0, claims)],
)
@pytest.mark.parametrize(
    ("overlay", "state", "incarnation", "relays"),
    [
        ("star", "dead", 1, True),
        ("star", "suspect", 1, True),
        ("star", "left", 1, True),
        ("star", "suspect", 2, False),
        ("star", "alive", 1, False),
        ("mesh", "dead", 1, False),
    ],
)
def test_a_hub_answers_an_outdated_accusation_with_the_refutation(
    carrier, overlay, state, incarnation, relays
):
    one = One(n=5, overlay=overlay)
    refutation = news("n1", "alive", 2, "n1")
    one.receive("n1", refutation)
    effects = one.receive("n3", carrier((Claim("n1", state, incarnation, "n3"),)))
    assert [(e.to, e.message) for e in sent(effects, News)] == [("n3", refutation)] * relays


def test_an_accused_hub_sends_its_refutation_to_the_accuser():
    effects = One(n=5, overlay="star").receive("n3", news("n0", "suspect", 0, "n3"))
    assert [(e.to, e.message) for e in sent(effects, News)] == [("n3", news("n0", "alive", 1, "n0"))]


def test_whoever_speaks_with_us_hears_what_we_hold_against_it():
    one = One(n=5)
    one.receive("n1", news("n2", "dead", 1, "n1"))
    one.timer("gossip")
    (ack,) = messages(one.receive("n2", Ping(1, 0)), Ack)
    assert Claim("n2", "dead", 1, "n1") in ack.claims


def test_lifeguard_waits_longer_for_a_suspicion_that_nobody_shares():
    one = One(n=20)
    waits = []
    for accuser in ("n1", "n1", "n3", "n4", "n5"):
        effects = one.receive(accuser, News((Claim("n2", "suspect", 0, accuser),)))
        waits += (
            [timers(effects)["suspicion"].delay_ns_min // 10**9] if "suspicion" in timers(effects) else []
        )
    assert waits == [31, 14, 5], "each accuser counts once, and the fourth not at all"


def test_push_pull_only_suspects_whom_the_other_holds_for_dead():
    one = One(n=5)
    one.receive("n1", PushPull((Claim("n2", "dead", 0, "n1"),), answer=False))
    assert one.state("n2") == "suspect"


def test_who_missed_the_news_of_a_member_hears_it_by_the_next_probe():
    few = Few(4)
    few.part("n3")
    few.ask("n2", type="leave")
    for _ in range(4):
        few.timer("gossip")
    few.cut = set()
    assert [few.members[m].state("n2") for m in ("n0", "n1", "n3")] == ["left", "left", "alive"]
    few.timer("probe", 1000)
    few.timer("probe", 1000)
    assert few.members["n3"].state("n2") == "left"
    few.timer("gossip")
    effects = [e for one in few.members.values() for e in one.timer("probe", 1000)]
    assert not messages(effects, PushPull), "they agree"


def test_halves_that_hold_each_other_for_dead_meet_again():
    few = Few(6, lifeguard=False)
    for _ in range(5):  # the initial sync
        few.timer("push_pull")
    few.part("n0", "n1", "n2")
    for _ in range(30):
        few.timer("probe", 500)
        few.timer("indirect", 0)
        few.timer("suspicion", 500)
        few.timer("gossip")
    assert [few.members["n0"].state(m) for m in ("n1", "n3", "n4")] == ["alive", "dead", "dead"]
    assert few.ask("n4", type="add", element="x")["type"] == "add_ok"
    few.cut = set()
    for _ in range(12):
        few.timer("reconnect", 1000)
        few.timer("gossip")
        few.timer("gossip")
    for one in few.members.values():
        assert {m["state"] for m in one.ask(type="members")["members"].values()} == {"alive"}
        assert one.ask(type="read")["value"] == ["x"]


@pytest.mark.parametrize("reap_after_s", [86_400, 600])
def test_halves_that_lost_sight_of_each_other_for_an_hour_meet_again(reap_after_s):
    few = Few(4, reap_after_s=reap_after_s)
    few.part("n0", "n1")
    for _ in range(360):
        few.timer("probe", 2000)
        few.timer("indirect", 1000)
        few.timer("suspicion", 1000)
        few.timer("gossip")
        few.timer("reconnect", 6000)
    gone = "dead" if reap_after_s > 3600 else "left"
    assert [few.members["n0"].state(m) for m in ("n1", "n2", "n3")] == ["alive", gone, gone]
    few.ask("n0", type="add", element="x")
    few.ask("n3", type="add", element="y")
    few.cut = set()
    for _ in range(4):
        few.timer("reconnect", 3000)
        few.timer("push_pull")
        few.timer("gossip")
        few.timer("probe", 1000)
    for node in few.members:
        assert {m["state"] for m in few.ask(node, type="members")["members"].values()} == {"alive"}
        assert sorted(few.ask(node, type="read")["value"]) == ["x", "y"]


def test_who_left_is_silent_and_comes_back_with_what_it_had():
    few = Few(3)
    few.ask("n2", type="add", element="old")
    few.timer("gossip")
    few.ask("n2", type="add", element="unheard")
    assert few.members["n2"].ask(type="leave") == {"type": "leave_ok"}
    assert few.members["n2"].ask(type="read")["text"] == "n2 has left the cluster"
    few.ask("n0", type="force_leave", member="n2")

    again = few.members["n2"] = One("n2", records=few.members["n2"].disk)
    again.ms = 10_000
    few.deliver("n2", again.started)
    for _ in range(2):
        few.timer("gossip")
        few.timer("probe", 1000)
    for node in few.members:
        assert few.members[node].state("n2") == "alive"
        assert few.ask(node, type="read")["value"] == ["old", "unheard"]


def test_who_has_left_does_not_grow():
    """The others regularly try whether it is back, and then send it updates that replaced earlier ones."""
    few = Few()
    few.ask("n2", type="leave")
    left = few.members["n2"]
    sizes = set()
    for _ in range(50):
        left.receive("n0", Compare({"n0/1": 2}, answer=True, replaced=(("n0/1", 1, 1),)))
        sizes.add(data_bytes(left.core))
    assert len(sizes) == 1


def test_a_member_that_has_left_does_not_request_the_updates_that_it_would_discard():
    few = Few()
    few.ask("n2", type="add", element="old")
    few.ask("n2", type="leave")
    left = few.members["n2"]
    effects = left.receive("n0", Compare({"n0/1": 2}, answer=True))
    assert not messages(effects, Compare)
    assert [u.value for m in messages(effects, Missing) for u in m.updates] == ["old"]
    assert messages(left.receive("n0", Compare({"n0/1": 2}, answer=True, syncing=True)), Compare)


@pytest.mark.parametrize("lost_reports", [0, 3])
def test_a_remove_survives_the_departure_of_a_member_that_dropped_its_tombstone(lost_reports):
    few = removed_while_cut_off()
    left, peer = few.members["n1"], few.members["n0"]
    for attempt in range(lost_reports + 2):
        for reply in messages(left.receive("n0", Compare(dict(peer.core.replica.log.have), answer=True))):
            if attempt >= lost_reports or not reply.replaced:
                peer.receive("n1", reply)
    assert peer.ask(type="read")["value"] == ["y"]


def test_the_deletions_of_a_departed_member_wait_for_the_successors_that_it_lacks():
    few = removed_while_cut_off()
    left, peer = few.members["n1"], few.members["n0"]
    left.core.replica.log._needed["n2/1"] = 1
    for reply in 3 * messages(left.receive("n0", Compare(dict(peer.core.replica.log.have), answer=True))):
        peer.receive("n1", reply)
    assert sorted(peer.ask(type="read")["value"]) == ["x", "y"]
    assert len(peer.core.replica._waiting) == 1
    peer.receive(
        "n1", Missing((Update(origin="n2/1", after=0, seq=1, stamp=1, f="add", key=None, value="z"),))
    )
    assert sorted(peer.ask(type="read")["value"]) == ["y", "z"]


def test_who_leaves_hands_over_what_it_alone_has():
    few = Few(3)
    few.part("n2")
    few.ask("n2", type="add", element="x")
    for _ in range(4):
        few.timer("gossip")  # news that nobody hears, and then no more
    few.ask("n2", type="leave")
    few.cut = set()
    leaves = few.members["n2"]
    for _ in range(5):
        few.deliver("n2", leaves.timer("push_pull", 1000))
    assert not messages(leaves.timer("push_pull", 1000)), "it is done"
    few.timer("gossip")
    assert [few.ask(node, type="read")["value"] for node in ("n0", "n1")] == [["x"], ["x"]]


def test_a_return_outlives_restarts_as_a_removal_does():
    one = One("n0")
    one.receive("n1", News((Claim("n2", "left", 3, "n1"),)))
    one.receive("n1", News((Claim("n2", "suspect", 4, "n1"),)))
    again = One("n0", records=one.disk)
    assert again.ask(type="members")["members"]["n2"] == {"state": "alive", "incarnation": 4}


def test_members_that_all_hold_each_other_for_gone_meet_again():
    few = Few(4)
    for node in few.members:
        gone = [Claim(other, "left", 2, other) for other in few.members if other != node]
        few.members[node].receive(node, News(tuple(gone)))
        few.members[node] = One(node, n=4, records=few.members[node].disk)
        few.ask(node, type="add", element=node)
    for _ in range(8):
        few.timer("reconnect", 3000)
        few.timer("push_pull")
        few.timer("gossip")
        few.timer("probe", 1000)
    for node in few.members:
        assert {m["state"] for m in few.ask(node, type="members")["members"].values()} == {"alive"}
        assert sorted(few.ask(node, type="read")["value"]) == sorted(few.members)


@pytest.mark.parametrize("gone", ["left", "dead"])
def test_who_was_away_drops_what_was_removed_meanwhile_though_nobody_remembers_it(gone):
    few = Few(3)
    for element in "ab":
        few.ask("n1", type="add", element=element)
    few.timer("gossip")
    few.part("n2")
    for node in ("n0", "n1"):
        few.members[node].receive(node, news("n2", gone, 1, node))
    few.ask("n0", type="remove", element="a")
    few.ask("n0", type="add", element="c")
    for _ in range(4):
        few.timer("gossip")
        few.timer("probe", 1000)
        few.timer("reconnect", 1000)
    assert not few.members["n0"].core.replica.log.has_tombstones, "the removal is forgotten"
    few.ask("n2", type="add", element="d")
    few.cut = set()
    few.timer("reconnect", 1000)
    few.timer("push_pull")
    few.timer("gossip")
    for node in few.members:
        assert sorted(few.ask(node, type="read")["value"]) == ["b", "c", "d"]
    restarted = One("n2", records=few.members["n2"].disk)
    assert sorted(restarted.ask(type="read")["value"]) == ["b", "c", "d"]


@pytest.mark.parametrize("overlay", ["mesh", "ring", "star", "hierarchy", "random"])
@pytest.mark.parametrize("n", [2, 3, 40])
def test_a_new_cluster_serves_at_once_or_if_large_after_a_probe_interval(overlay, n):
    few = Few(n, overlay=overlay)
    for _ in range(3 if n < 10 else 6):
        few.timer("push_pull", 200)
    assert [few.ask(node, type="read")["type"] for node in few.members] == n * ["read_ok"]


def test_a_crash_after_it_said_that_it_is_back_does_not_save_a_member_what_was_removed():
    few = Few(3)
    for element in [*range(500), "x", "z"]:
        few.ask("n2", type="add", element=element)
    few.timer("probe", 1000)
    few.part("n2")
    for node in ("n0", "n1"):
        few.members[node].receive(node, news("n2", "dead", 1, node))
    few.ask("n0", type="remove", element="x")
    few.ask("n0", type="add", element="y")
    for _ in range(4):
        few.timer("gossip")
        few.timer("probe", 1000)
        few.timer("reconnect", 1000)
    assert not few.members["n0"].core.replica.log.has_tombstones, "the removal is forgotten"
    few.members["n2"].receive("n0", News((Claim("n2", "dead", 1, "n0"),)))
    for node in ("n0", "n1"):
        few.members[node].receive("n2", News((Claim("n2", "alive", 2, "n2"),)))
    few.cut = set()
    few.members["n2"] = again = One("n2", records=few.members["n2"].disk)
    few.deliver("n2", again.started)
    assert few.ask("n2", type="read")["value"][500:] == ["z", "y"]


def test_who_comes_back_without_its_disk_gets_everything_and_nothing_that_was_removed():
    few = Few(3)
    for element in "abc":
        few.ask("n2", type="add", element=element)
    few.timer("gossip")
    few.ask("n1", type="remove", element="c")  # n2 makes no more updates, so all remember this last one
    few.ask("n1", type="add", element="d")
    for _ in range(4):
        few.timer("gossip")
        few.timer("probe", 1000)
        few.timer("reconnect", 1000)
    assert {update.f for update in few.members["n0"].core.replica.log.missing({})} == {"add"}
    few.members["n2"] = again = One("n2", seed=2)
    assert few.ask("n2", type="add", element="e")["type"] == "add_ok", "before it has heard of anybody"
    few.deliver("n2", again.started)
    few.timer("gossip")
    few.timer("probe", 1000)
    for node in few.members:
        assert sorted(few.ask(node, type="read")["value"]) == ["a", "b", "d", "e"]


def test_an_empty_node_rejects_removes_and_writes_until_its_initial_sync():
    few = Few(5)
    few.ask("n1", type="add", element="x")
    few.timer("gossip")
    few.part("n3", "n4")
    lost = {node: One(node, n=5, seed=2) for node in ("n3", "n4")}
    few.members |= lost
    for node, again in lost.items():
        few.deliver(node, again.started)
    for body in (
        {"type": "read"},
        {"type": "remove", "element": "x"},
        {"type": "write", "key": "k", "value": 1},
    ):
        assert mentions(few.ask("n3", **body)["text"], "n3", "initial sync")
    few.members["n3"] = One("n3", n=5, records=few.members["n3"].disk)
    assert few.ask("n3", type="read")["code"] == 11, "a restart changes nothing"
    few.cut = set()
    for _ in range(5):
        few.timer("push_pull", 200)
    assert few.ask("n3", type="read")["value"] == ["x"]
    assert One("n3", n=5, records=few.members["n3"].disk).ask(type="read")["value"] == ["x"]


def test_who_lost_its_disk_while_an_element_was_removed_does_not_keep_it():
    few = Few(3)
    few.ask("n1", type="add", element="x")
    few.timer("gossip")
    few.part("n1")
    few.ask("n0", type="remove", element="x")
    few.ask("n0", type="add", element="y")
    for _ in range(3):
        few.timer("gossip")
        few.timer("probe", 1000)  # n0 knows that n2 has the removal
    few.cut = {("n0", "n2"), ("n2", "n0")}
    few.members["n2"] = again = One("n2", seed=2)  # without it, and without its disk, it reaches n1 only
    few.deliver("n2", again.started)
    for _ in range(5):
        few.deliver("n2", again.timer("push_pull", 200))
    assert few.ask("n2", type="read")["value"] == ["x"]
    few.part("n2")
    for _ in range(6):  # the others forget the removal
        few.timer("gossip")
        few.timer("probe", 500)
        few.timer("reconnect", 500)
    few.cut = set()
    for _ in range(3):
        few.timer("probe", 1000)
        few.timer("gossip")
    assert [few.ask(node, type="read")["value"] for node in few.members] == [["y"]] * 3


def test_the_dead_can_be_removed_and_the_removal_outlives_a_restart():
    few = Few(3)
    few.members["n0"].receive("n1", News((Claim("n2", "dead", 4, "n1"),)))
    assert few.ask("n0", type="force_leave", member="n7")["code"] == 1
    assert few.ask("n0", type="force_leave", member="n2") == {"type": "force_leave_ok"}
    again = One("n0", records=few.members["n0"].disk)
    assert again.state("n2") == "left"


def test_a_restarted_member_takes_a_greater_incarnation_than_anybody_remembers():
    few = Few(3)
    for node in ("n0", "n1"):
        few.members[node].receive("n0", News((Claim("n2", "alive", 4, "n2"),)))
    again = few.members["n2"] = One("n2", records=few.members["n2"].disk)
    few.deliver("n2", again.started)
    assert again.ask(type="members")["members"]["n2"]["incarnation"] == 5


def test_who_is_not_in_the_starting_list_joins():
    few = Few(4, members=["n0", "n1", "n2"])
    for _ in range(4):
        few.timer("gossip")
    assert [few.members[m].state("n3") for m in few.members] == ["alive"] * 4


def test_tags_travel_with_their_member_and_stay_when_it_is_gone():
    few = Few(3, tags={"zone": "a"})
    for _ in range(3):
        few.timer("gossip")
    assert few.ask("n0", type="members")["members"]["n1"]["tags"] == {"zone": "a"}
    few.ask("n2", type="force_leave", member="n1")
    few.cut = {("n2", "n1")}
    few.timer("gossip")
    assert few.ask("n0", type="members")["members"]["n1"] == {
        "state": "left",
        "incarnation": 2,
        "tags": {"zone": "a"},
    }


def test_a_long_list_of_members_goes_in_messages_of_bounded_size():
    one = One(n=200, message_bytes_max=1024)
    told = tuple(Claim(f"n{i}", "alive", 1, f"n{i}", (("zone", "a"),)) for i in range(1, 200))
    one.receive("n1", PushPull(told, answer=False))
    answers = messages(one.receive("n1", PushPull((), answer=True)), PushPull)
    assert {claim for message in answers for claim in message.claims} == set(told)
    assert max(len(msgspec.msgpack.encode(message)) for message in answers) < 1100


def test_news_that_all_have_are_passed_on_no_more():
    few = Few(3)
    for element in range(1000):
        few.ask("n0", type="add", element=30 * "x" + str(element))
    for _ in range(3):
        few.timer("probe", 1000)
    assert len(few.ask("n2", type="read")["value"]) == 1000
    for _ in range(3):
        few.timer("probe", 1000)
    assert not any(messages(one.timer("gossip")) for one in few.members.values())
    few.ask("n0", type="add", element="y")
    few.timer("gossip")
    assert len(few.ask("n2", type="read")["value"]) == 1001


def test_a_removal_is_forgotten_some_probes_after_all_have_it():
    few = Few(20)
    few.ask("n3", type="add", element="x")
    few.timer("gossip")
    few.ask("n4", type="remove", element="x")
    for node in ("n3", "n4"):
        few.ask(node, type="add", element=node)
    for _ in range(7):
        few.timer("gossip")
        few.timer("probe", 1000)
    assert not any(one.core.replica.log.has_tombstones for one in few.members.values())
    effects = [e for one in few.members.values() for e in one.timer("probe", 1000)]
    assert not any(m.same for m in messages(effects, Ping))


def test_a_node_that_restarts_empty_with_other_tags_replaces_its_old_ones():
    few = Few(3, tags={"version": "old"})
    for _ in range(5):
        few.timer("gossip")
    few.members["n1"] = again = One("n1", seed=2, tags={"version": "new"})
    few.deliver("n1", again.started)
    few.timer("gossip")
    seen = [few.ask(node, type="members")["members"]["n1"]["tags"] for node in few.members]
    assert seen == 3 * [{"version": "new"}]


@pytest.mark.parametrize(("old", "new"), [("a", "b"), ("b", "a")])
def test_old_tags_are_replaced_where_only_distant_nodes_remember_them(old, new):
    few = Few(0)
    few.members = {node: One(node, 6, overlay="ring") for node in names(6)}
    few.members["n0"] = One("n0", 6, overlay="ring", tags={"version": new})
    few.members["n3"].receive("n2", News((Claim("n0", "alive", 1, "n0", (("version", old),)),)))
    few.members["n3"].core.membership.news.clear()
    for _ in range(10):
        few.timer("gossip")
        few.timer("gossip")
        few.timer("push_pull", 200)
    seen = [few.ask(node, type="members")["members"]["n0"]["tags"] for node in few.members]
    assert seen == 6 * [{"version": new}]
