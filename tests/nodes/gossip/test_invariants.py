"""The step invariants accept a correct node, and reject one that breaks a rule at that very step."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from nodes.gossip import log
from nodes.gossip.clocks import Clocks
from nodes.gossip.core import Gossip
from nodes.gossip.crdt import Data
from nodes.gossip.initial_sync import InitialSync
from nodes.gossip.members import Members
from nodes.gossip.membership import Membership
from nodes.gossip.messages import Ack, Born, Claim, Compare, Missing, News, Ping, PushPull
from nodes.gossip.outbox import Outbox
from nodes.gossip.replica import Replica
from tests.nodes.gossip.one import MS, Few, One, checked, messages, news, removed_while_cut_off, sent, traced


def scenario():
    one = One(core=checked(), slow=True, idle_records_max=0)
    for peer in ("n1", "n2"):
        one.receive(peer, Compare({}, answer=False))
    one.ask(type="add", element="x")
    one.receive("n1", Compare({}, answer=False))
    one.stored()
    one.ask(type="read")
    one.receive("n1", news("n2", "dead", 0, "n1"))
    one.timer("reconnect")


def test_a_correct_node_passes():
    scenario()


@pytest.mark.parametrize(
    ("owner", "name", "broken", "why"),
    [
        (Outbox, "send_stored", Outbox.send, "before logging it durably"),
        (Outbox, "_durable", lambda _: None, "responded to `add` before"),
        (Data, "apply", lambda *_: [], "missing from.*memory"),
        (Data, "read", lambda *_: [], "log gives"),
        (Replica, "records", lambda replica: [Born(replica.origin)], "compaction changed `have`"),
        (Gossip, "_contact_gone", lambda _: None, "contacted no peer"),
    ],
)
def test_a_broken_rule_is_reported(monkeypatch, owner, name, broken, why):
    monkeypatch.setattr(owner, name, broken)
    with pytest.raises(AssertionError, match=why):
        scenario()


def test_a_handoff_that_omits_a_deletion_is_reported(monkeypatch):
    few = removed_while_cut_off(core=checked())
    compare = Compare(dict(few.members["n0"].core.replica.log.have), answer=True)
    few.members["n1"].receive("n0", compare)
    monkeypatch.setattr(Replica, "hand_off_replaced", lambda *_, **__: None)
    with pytest.raises(AssertionError, match="without telling n0"):
        few.members["n1"].receive("n0", compare)


def departed():
    """Return a node that has left after it removed an element. It lists n0, but not n9."""
    return removed_while_cut_off(core=checked(), discover=True).members["n1"]


def test_a_node_that_has_left_owes_a_new_node_no_handoff():
    assert not sent(departed().receive("n9", Compare({}, answer=True, syncing=True)))


@pytest.mark.parametrize(("peer", "syncing"), [("n0", True), ("n9", False)])
def test_a_node_that_has_left_owes_a_handoff_to_a_peer_that_is_listed_or_has_data(monkeypatch, peer, syncing):
    one, compare = departed(), Compare({}, answer=True, syncing=syncing)
    assert sent(one.receive(peer, compare), Missing)
    monkeypatch.setattr(Gossip, "_hand_off", lambda *_: None)
    with pytest.raises(AssertionError, match=r"without telling n0|wrong count"):
        one.receive(peer, compare)


def test_a_report_to_a_new_node_is_checked_like_any_other(monkeypatch):
    one, report = departed(), Missing((), (("n0", 1, 1),), {})
    monkeypatch.setattr(Gossip, "_on_compare", lambda core, src, _: core.out.send(src, report))
    with pytest.raises(AssertionError, match="sent a version vector"):
        one.receive("n9", Compare({}, answer=True, syncing=True))


def test_a_node_that_has_left_need_not_tell_a_new_node_so():
    assert not sent(departed().receive("n9", news("n1", "alive", 0, "n1")))


def test_a_node_that_has_left_must_tell_a_listed_peer_so(monkeypatch):
    one, outdated = departed(), news("n1", "alive", 0, "n1")
    assert sent(one.receive("n0", outdated), News)
    monkeypatch.setattr(Outbox, "send", lambda *_: None)
    with pytest.raises(AssertionError, match="did not tell n0"):
        one.receive("n0", outdated)


def test_a_node_may_learn_that_an_element_is_gone_before_it_has_the_remove():
    core = checked()
    writer, reader = (One(name, core=core, records=[Born(name)]) for name in ("n0", "n1"))
    writer.ask(type="add", element="x")
    added = writer.disk[-1]
    writer.ask(type="remove", element="x")
    reader.receive("n2", Missing((replace(added, over=(added.dot,)),)))
    assert reader.ask(type="read")["value"] == []


def ask_for_data(one):
    for _ in range(6):
        one.timer("push_pull", 200)


def a_peer_has_more():
    one = One(core=checked())
    one.receive("n1", Compare({"w": 1}, answer=False))
    one.receive("n2", Compare({}, answer=False))


def a_peer_is_silent():
    One(core=checked()).receive("n1", Compare({}, answer=False))


def a_sole_founder_starts():
    ask_for_data(One(core=checked(), members=["n0"]))


def an_empty_peer_falls_silent():
    one = One(core=checked(), n=5)
    one.receive("n1", Compare({}, answer=False, syncing=True))
    ask_for_data(one)
    one.ms += 60_000
    one.receive("n2", Compare({}, answer=False, syncing=True))


def a_node_writes_before_and_after_it_is_alone():
    one = One(core=checked(), n=2, records=[Born("n0")])
    [probe] = sent(one.timer("probe", 5000), Ping)
    one.receive("n1", Ack(probe.message.seq, wall_ns=3000 * MS))
    one.ask(type="write", key="a", value=1)
    one.ask(type="force_leave", member="n1")
    one.ask(type="write", key="b", value=1)


def a_node_misses_a_successor():
    few = Few(3, core=checked())
    for key in ("k", "other"):
        few.ask("n1", type="write", key=key, value="old")
    few.timer("gossip")
    few.part("n2")
    few.ask("n0", type="write", key="k", value="new")
    few.timer("gossip")
    one = few.members["n0"]
    for peer in ("n1", "n2"):
        one.receive(peer, Compare(dict(few.members[peer].core.replica.log.have), answer=False))
    for _ in range(2):
        one.timer("probe")


def a_repair_is_interrupted():
    core = checked()
    holder, skipper, source = (One(name, core=core, records=[Born(name)]) for name in ("n0", "n1", "n2"))

    def everything(one):
        return messages(one.receive("n1", Compare({}, answer=False)), Missing)[0]

    for key in ("k", "other"):
        holder.ask(type="write", key=key, value="old")
    source.receive("n0", everything(holder))
    source.ask(type="write", key="k", value="new")
    for member in ("n0", "n1"):
        source.receive("n0", news(member, "dead", 0, "n0"))
    for _ in range(2):
        source.timer("probe")
    skipper.receive("n2", Missing(everything(source).updates[:1]))
    skipper.timer("push_pull")


def two_nodes_accuse_each_other():
    one = One(core=checked())
    one.receive("n2", news("n1", "dead", 0, "n2"))
    one.receive("n1", PushPull((Claim("n0", "dead", 0, "n1"),), answer=False))


def a_node_hears_of_its_old_tags():
    one = One(core=checked(), tags={"version": "new"})
    one.receive("n1", News((Claim("n0", "alive", 1, "n0", (("version", "old"),)),)))


def one_node_declares_a_death():
    One(core=checked()).receive("n1", News((Claim("n2", "dead", 0, "n1"),)))


def a_removed_member_is_accused():
    core = checked()
    One("n2", core=core).receive("n1", news("n2", "suspect", 2, "n1"))
    one = One(core=core)
    one.ask(type="force_leave", member="n2")
    one.receive("n1", news("n2", "suspect", 3, "n1"))


@pytest.mark.parametrize(
    ("steps", "owner", "name", "broken", "why"),
    [
        (a_peer_has_more, InitialSync, "awaited", lambda *_: [], "n1 had offered"),
        (a_peer_is_silent, InitialSync, "_all_responded", lambda _: True, "time to respond"),
        (a_sole_founder_starts, Members, "outsiders", lambda *_: [], "without asking whether n1"),
        (a_sole_founder_starts, InitialSync, "_is_new", lambda _: False, "kept waiting"),
        (an_empty_peer_falls_silent, InitialSync, "advance", lambda *_: None, "as empty more recently"),
        (an_empty_peer_falls_silent, InitialSync, "_is_new", lambda _: True, "confirming that a majority"),
        (a_node_writes_before_and_after_it_is_alone, Gossip, "_time", lambda _: 0, "its peers' clocks"),
        (
            a_node_writes_before_and_after_it_is_alone,
            Clocks,
            "forget",
            lambda *_, **__: None,
            "its own clock",
        ),
        (a_node_misses_a_successor, log, "covers", lambda *_: True, "before n2 had stored"),
        (
            a_repair_is_interrupted,
            log.Log,
            "_gaps",
            lambda _, span, **__: [span],
            "no successor",
        ),
        (two_nodes_accuse_each_other, Membership, "_refuting", lambda _, old: old, "did not refute"),
        (two_nodes_accuse_each_other, Outbox, "send", lambda *_: None, "refuted a claim from"),
        (two_nodes_accuse_each_other, Gossip, "_given_up", lambda _: None, "schedule a check"),
        (a_node_hears_of_its_old_tags, Membership, "_hear_of_itself", lambda *_: None, "`alive` claim"),
        (
            one_node_declares_a_death,
            Membership,
            "_is_lone_verdict",
            lambda *_: False,
            "only one node",
        ),
        (a_removed_member_is_accused, Membership, "_predates_removal", lambda *_: False, "after removing it"),
    ],
)
def test_a_situation_passes_until_its_rule_is_broken(monkeypatch, steps, owner, name, broken, why):
    steps()
    monkeypatch.setattr(owner, name, broken)
    with pytest.raises(AssertionError, match=why):
        steps()


def a_death_follows_a_probe(*, answered):
    """Let n1 suspect n2, let n0 probe n2 itself, and let n1 declare n2 dead. Return what n0 then thinks of n2."""
    one = One(core=checked(), n=5)
    while (probe := sent(one.timer("probe"), Ping)[0]).to != "n2":
        one.receive(probe.to, Ack(probe.message.seq))
    if answered:
        one.receive("n2", Ack(probe.message.seq))
    one.receive("n1", news("n2", "suspect", 0, "n1"))
    one.timer("probe")
    one.receive("n1", News((Claim("n2", "dead", 0, "n1"),)))
    return one.state("n2")


def test_a_failed_probe_makes_the_node_itself_a_second_accuser():
    assert a_death_follows_a_probe(answered=False) == "dead"


def test_an_answered_probe_leaves_a_single_accuser(monkeypatch):
    assert a_death_follows_a_probe(answered=True) == "suspect"
    monkeypatch.setattr(Membership, "_is_lone_verdict", lambda *_: False)
    with pytest.raises(AssertionError, match="only one node"):
        a_death_follows_a_probe(answered=True)


def a_peer_has_yet_to_sync(*, vector_leaves):
    """Let n1 log a remove of n0 and hold its version vector for a sync that never completes. Return n0."""
    core = checked()
    writer = One("n0", n=2, core=core, records=[Born("n0")])
    peer = One("n1", n=2, core=core, records=[Born("n1")], slow=True)
    writer.ask(type="add", element="x")
    writer.ask(type="remove", element="x")
    writer.ask(type="add", element="y")
    for answer in messages(writer.receive("n1", Compare({}, answer=False)), Missing):
        peer.receive("n0", answer)
    [held] = sent(peer.timer("push_pull"), Compare)
    assert held.after == peer.core.out.token
    if vector_leaves:
        writer.receive("n1", held.message)
    return writer


def forgotten(one):
    return [event["id"] for _ in range(2) for event in traced(one.timer("probe"), "forgot")]


def test_a_version_vector_that_a_host_releases_before_the_sync_is_noticed():
    with pytest.raises(AssertionError, match="tombstone n0:2 before n1 had stored"):
        forgotten(a_peer_has_yet_to_sync(vector_leaves=True))


def test_a_version_vector_that_is_still_held_back_proves_nothing(monkeypatch):
    assert forgotten(a_peer_has_yet_to_sync(vector_leaves=False)) == []
    monkeypatch.setattr(log.Log, "_everywhere", lambda _, have, __: dict(have))
    with pytest.raises(AssertionError, match="tombstone n0:2 before n1 had stored"):
        forgotten(a_peer_has_yet_to_sync(vector_leaves=False))


@pytest.mark.parametrize("is_logged", [True, False])
def test_a_version_vector_that_is_ahead_of_the_disk_is_reported(monkeypatch, is_logged):
    one = One(core=checked(), records=[Born("n0")], slow=True)
    if is_logged:
        one.ask(type="add", element="x")
    vector = Compare({"n0": 1}, answer=False)
    monkeypatch.setattr(Replica, "compare", lambda _, to, **__: one.core.out.send(to, vector))
    with pytest.raises(AssertionError, match="before they were durable"):
        one.timer("push_pull")
