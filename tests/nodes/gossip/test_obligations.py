"""The step invariants notice work that a node leaves undone, or has no timer for, before any client is harmed."""

from __future__ import annotations

from functools import partial
from itertools import count

import pytest
from msgspec.structs import replace

from harness.hunting.preparing.preparation import prepare
from harness.hunting.simulating.execute_short_runs import batch
from harness.planning.plan import make_plan
from harness.planning.spec import RunSpec
from harness.running.run import Recording
from nodes.gossip import log, outbox, replica, requests
from nodes.gossip.clocks import Clocks
from nodes.gossip.core import Gossip
from nodes.gossip.crdt import Data
from nodes.gossip.detector import Detector
from nodes.gossip.dissemination import Queue
from nodes.gossip.invariants.node import TABLE_PERIODS
from nodes.gossip.log import Log
from nodes.gossip.lost_successors import LostSuccessors
from nodes.gossip.members import Members
from nodes.gossip.membership import Membership
from nodes.gossip.messages import Ack, Born, Claim, Compare, Missing, Nack, News, Ping, PingRequest, PushPull
from nodes.gossip.outbox import Outbox
from nodes.gossip.replica import Replica
from nodes.gossip.suspicion import Suspicion
from tests.nodes.gossip.one import MS, Few, One, checked, news, sent


def restarted(**config):
    return One(core=checked(), records=[Born("n0")], **config)


def probes_succeed():
    one = restarted()
    one.ahead_ms = 60_000
    one.ask(type="write", key="early", value=1)
    for _ in range(7):
        [probe] = sent(one.timer("probe", 1000), Ping)
        one.receive(probe.to, Ack(probe.message.seq, wall_ns=one.ms * MS))
    one.ask(type="write", key="late", value=1)


def probes_fail(**size):
    one = restarted(**size)
    for has_nack in (True, False):
        one.timer("probe", 500)
        for request in sent(one.timer("indirect", 500), PingRequest):
            if has_nack:
                one.receive(request.to, Nack(request.message.seq))
    for _ in range(3):
        one.timer("probe", 1000)


def probes_with_two_helpers_fail():
    probes_fail(n=4)


def a_node_probes_for_another():
    one = restarted()
    [ping] = sent(one.receive("n1", PingRequest(7, "n2")), Ping)
    one.timer("relay", 401)
    one.receive("n2", Ack(ping.message.seq))


def a_suspicion_is_confirmed():
    one = restarted(n=5)
    for accuser in ("n1", "n2", "n3"):
        one.receive(accuser, news("n4", "suspect", 0, accuser))


def members_die_and_are_reaped():
    one = restarted(n=5, reap_after_s=15, overlay="ring")
    for member in ("n1", "n2"):
        one.receive("n4", news(member, "suspect", 0, "n4"))
    for _ in range(5):
        one.timer("suspicion", 5000)
    one.timer("probe")
    for _ in range(8):
        one.timer("reconnect", 3000)


def a_node_is_accused_and_leaves():
    one = restarted(retransmit_mult=1, tags={"zone": "a"})
    one.receive("n1", PushPull((), answer=False))
    one.receive("n1", Ping(1, 0, (Claim("n0", "suspect", 1, "n1"),)))
    one.receive("n1", PushPull((), answer=True))
    one.ask(type="force_leave", member="n2")
    one.ask(type="leave")
    one.timer("push_pull")


def a_peer_keeps_lagging():
    one = restarted(message_bytes_max=1)
    for key in "aba":
        one.ask(type="write", key=key, value=1)
    one.timer("gossip")
    for seq in range(1, 7):
        one.ms += 1000
        one.receive("n1", Ping(seq, 0))
        one.receive("n1", Compare({}, answer=False))


def a_value_is_overwritten_and_collected():
    few = Few(2, core=checked(), idle_records_max=0, message_bytes_max=1)
    few.timer("push_pull")
    for node, key in [("n0", "k"), ("n0", "other"), *[("n1", "k")] * 4]:
        few.ask(node, type="write", key=key, value=1)
        few.timer("gossip")
    for _ in range(6):
        few.timer("probe", 1000)
        few.timer("reconnect")
    few.members["n0"].receive("n1", Compare({}, answer=False))


def a_report_names_a_removed_element():
    few = Few(2, core=checked())
    few.timer("push_pull")
    few.ask("n0", type="add", element="x")
    few.timer("gossip")
    few.ask("n1", type="remove", element="x")
    one = few.members["n0"]
    one.receive("n1", Missing((), ((one.core.replica.origin, 1, 1),)))


def a_remove_is_collected_before_its_add():
    few = Few(2, core=checked())
    few.timer("push_pull")
    for node, kind, element in (("n0", "add", "x"), ("n1", "remove", "x"), ("n1", "add", "y")):
        few.ask(node, type=kind, element=element)
        few.timer("gossip")
    for _ in range(4):
        few.timer("probe", 1000)


def a_node_survives_alone():
    one = restarted(new_writer=True)
    for member in ("n1", "n2"):
        one.receive("n1", news(member, "dead", 0, "n1"))
    one.timer("reconnect")
    one.ask(type="remove")  # is malformed
    one.ask(type="remove", element="x")


def probes_for_another_fail():
    one = restarted()
    for seq in range(10):
        one.receive("n1", PingRequest(seq, "n2"))
        one.timer("relay", 401)
    for _ in range(TABLE_PERIODS):
        one.timer("probe")


def a_writer_and_a_reader(**config):
    core = checked()
    return (One(name, core=core, records=[Born(name)], **config) for name in ("n0", "n1"))


def a_report_overtakes_another():
    writer, reader = a_writer_and_a_reader(reported_updates_max=1)
    for key in "abb":
        writer.ask(type="write", key=key, value=1)
    reader.receive("n0", Missing(tuple(writer.disk[1:])))
    for last in (4, 3):
        reader.receive("n0", Missing((), (("n0", 2, 2),), {"n0": last}))
    for _ in range(10):
        reader.timer("push_pull")


def a_successor_is_lost():
    writer, reader = a_writer_and_a_reader()
    for key in "aba":
        writer.ask(type="write", key=key, value=1)
    reader.ask(type="force_leave", member="n0")
    reader.receive("n0", Missing((replace(writer.disk[2], after=0, needs=(("n0", 3),)),)))
    for _ in range(8):
        reader.receive("n2", Compare({}, answer=False))
        [probe] = sent(reader.timer("probe", 1000), Ping)
        reader.receive(probe.to, Ack(probe.message.seq))


def a_hub_is_asked_who_agrees():
    one = restarted(overlay="star")
    for seq in range(1, 5):
        one.receive("n1", Ping(seq, 0, same=("n1",)))
        [probe] = sent(one.timer("probe", 1000), Ping)
        one.receive(probe.to, Ack(probe.message.seq))


def a_member_moves():
    one = restarted(discover=True, idle_records_max=0)
    for incarnation in range(5):
        one.receive("n1", News((Claim("n2", "left", incarnation, "n2", (("@", f"h:{incarnation}"),)),)))
    one.timer("reconnect")


def keeping_nacked(detector, now_ns, give_up=Detector.give_up):
    kept = detector._nacked
    give_up(detector, now_ns)
    detector._nacked |= kept


def nothing(*_, **__):
    return None


def without_partners(_, updates):
    return [replace(update, joined=True) for update in updates]


BREAKS = {
    probes_for_another_fail: [(Detector, "give_up", keeping_nacked, "Detector._nacked")],
    a_report_overtakes_another: [
        (Replica, "_settle", nothing, "Replica._waiting"),
        (Log, "replaced_next", lambda _: [], "not report update n0:2"),
        (Data, "knows", nothing, "would not return"),
    ],
    a_successor_is_lost: [
        (LostSuccessors, "are_lost", nothing, "kept waiting"),
        (LostSuccessors, "are_lost", lambda *_: True, "before all members"),
        (Members, "others", lambda _: (), "list of live members"),
    ],
    a_hub_is_asked_who_agrees: [
        (Replica, "agrees", nothing, "tell n1 which"),
        (Replica, "same_for_ping", lambda _: (), "neighbour's behalf"),
    ],
    a_member_moves: [
        (Membership, "note_address", nothing, "address book"),
        (Membership, "records", lambda _: [], "compaction changed"),
    ],
    probes_succeed: [
        (Detector, "_next", lambda _: "n1", "did not probe n2"),
        (Detector, "patience", lambda _: 9, "timer for indirect"),
        (Clocks, "off_ns", lambda *_: 0, "median clock"),
        (Clocks, "read", lambda _, now, **__: now.wall_ns, "no peer had confirmed"),
        (outbox, "Persist", partial(outbox.Persist, sync=False), "for a sync"),
        (Replica, "held", 0, "current checksums"),
        (Queue, "put", nothing, "nor queued update"),
    ],
    probes_with_two_helpers_fail: [(Detector, "not_answered", nothing, "its missing responses")],
    probes_fail: [
        (Detector, "ask_others", nothing, "did not ask"),
        (Detector, "patience", lambda _: 1, "no more time"),
        (Membership, "accuse", nothing, "did not suspect"),
        (Membership, "adjust_health", nothing, "did not worsen"),
    ],
    a_node_probes_for_another: [
        (Detector, "relay", nothing, "ignored a request"),
        (Detector, "give_up", nothing, "sends its nack"),
        (Detector, "answered", nothing, "did not forward"),
        (Detector, "answered", lambda *_: ("n1", 8), "answered no request"),
    ],
    a_suspicion_is_confirmed: [
        (Membership, "_watch", nothing, "ends the suspicion"),
        (Membership, "_confirm", nothing, "ends the suspicion"),
        (Members, "is_news", lambda *_: False, "ignored the news"),
        (Members, "is_news", lambda *_: True, "never end"),
        (Queue, "put", nothing, "news about n4"),
    ],
    members_die_and_are_reaped: [
        (Suspicion, "due_ns", lambda *_: 4000 * MS, "whole timeout"),
        (Members, "near", ("n1", "n4"), "gone neighbours"),
        (Members, "next_gone", lambda *_: ["n1"], "left out n2"),
        (Membership, "reap", nothing, "remove a member"),
        (Outbox, "persist", nothing, "whether n1 had left"),
        (Gossip, "_reconnect_ns", lambda _: 60_000 * MS, "far beyond"),
    ],
    a_node_is_accused_and_leaves: [
        (Membership, "_tags", lambda _: (), "announcing its tags"),
        (Membership, "claims_for", lambda *_: [], "left out n0"),
        (Membership, "remove", nothing, "removed no other"),
        (Gossip, "_on_ping", Gossip._hear, "did not tell n1"),
        (Gossip, "_leave", lambda _, __: {"type": "leave_ok"}, "remained a member"),
    ],
    a_peer_keeps_lagging: [
        (Gossip, "_on_ping", nothing, "did not acknowledge"),
        (Replica, "probed", nothing, "checksum differed"),
        (Replica, "_send_missing", nothing, "that it lacked"),
        (Log, "whole", without_partners, "joined to it"),
    ],
    a_value_is_overwritten_and_collected: [
        (Replica, "learn", nothing, "continued its log"),
        (Replica, "probed", lambda one, src, *_: one._tell_replaced(src), "checksums agreed"),
        (Replica, "collect", nothing, "kept tombstone"),
        (Replica, "same_for_ping", lambda _: ("n9",), "never stored"),
        (Gossip, "_compact", nothing, "compact its log"),
        (log, "_needing", lambda *_: (), "naming its successor"),
        (replica, "parts", lambda items, _: filter(None, [tuple(items)]), "message_bytes_max"),
    ],
    a_remove_is_collected_before_its_add: [(Log, "_mark_replaced_by", nothing, "would differ")],
    a_node_survives_alone: [
        (Members, "dead_per_survivor", lambda _: 0, "no sooner"),
        (Gossip, "_store_origin", nothing, "new writer ID"),
        (requests, "_malformed", lambda *_: "no", "rejected a valid"),
    ],
    a_report_names_a_removed_element: [(Replica, "replaced", nothing, "reported as overwritten")],
}


@pytest.mark.parametrize(
    ("steps", "owner", "name", "broken", "why"),
    [(steps, *row) for steps, rows in BREAKS.items() for row in rows],
)
def test_a_situation_passes_until_the_work_is_left_undone(monkeypatch, steps, owner, name, broken, why):
    steps()
    monkeypatch.setattr(owner, name, broken)
    with pytest.raises(AssertionError, match=why):
        steps()


@pytest.mark.parametrize("name", ["probed", "_send_missing"])
def test_a_node_may_skip_every_other_repair(monkeypatch, name):
    method, calls = getattr(Replica, name), count()
    monkeypatch.setattr(Replica, name, lambda *given: next(calls) % 2 and method(*given))
    a_peer_keeps_lagging()


def test_a_short_hunt_finds_a_table_that_is_no_longer_cleaned(monkeypatch):
    """Only an indirect probe that fails cleans this table, and no message shows what it holds."""
    monkeypatch.setattr(Detector, "give_up", keeping_nacked)
    [(run, _)] = batch(prepare(RunSpec(system="gossip")).space, range(1, 200), first=True).failed
    recording = Recording(make_plan(run.spec), None)
    recording.make(None)
    [result] = (result for result in recording.results() if result.verdict == "invalid")
    assert "`Detector._nacked` had" in result.why


def test_any_checksum_will_do_that_tells_version_vectors_apart(monkeypatch):
    def write_twice():
        one = restarted()
        for key in "ab":
            one.ask(type="write", key=key, value=1)
            one.timer("probe", 1000)

    monkeypatch.setattr(log, "mark", lambda words: int.from_bytes(words.encode()))
    write_twice()
    monkeypatch.setattr(log, "mark", len)
    with pytest.raises(AssertionError, match="same checksum"):
        write_twice()


def test_a_node_that_has_yet_to_join_need_not_invite_the_rest_of_a_repair():
    def repair(*members):
        one = One(core=checked(), members=members, message_bytes_max=1, repair_messages_max=1)
        for element in "xy":
            one.ask(type="add", element=element)
        [part] = sent(one.receive("n1", Compare({}, answer=False, syncing=True)), Missing)
        return part.message

    assert repair("n0", "n1").more
    assert not repair("n1", "n2").more


def test_a_death_is_outdated_once_an_earlier_claim_of_its_message_is_refuted(monkeypatch):
    def hear(*states):
        one = restarted()
        one.receive("n1", PushPull((), answer=False))
        one.receive("n1", News(tuple(Claim("n0", state, 1, "n1") for state in states)))

    hear("suspect", "dead")
    hear("dead", "suspect")
    monkeypatch.setattr(Gossip, "_given_up", nothing)
    with pytest.raises(AssertionError, match="declared dead"):
        hear("dead", "suspect")


@pytest.mark.parametrize("seed", range(3))
def test_a_founder_gets_its_turn_to_be_probed_only_once_it_is_discovered(seed):
    founders = [f"n{i}" for i in range(6)]
    one = restarted(n=5, discover=True, members=founders, seed=seed)
    for period in range(24):
        if period == 9:
            one.receive("n1", news("n5", "suspect", 0, "n1"))
        [probe] = sent(one.timer("probe", 1000), Ping)
        one.receive(probe.to, Ack(probe.message.seq))


def test_a_suspicion_is_outdated_once_its_message_has_shown_a_later_incarnation(monkeypatch):
    claims = Claim("n0", "alive", 2, "n0"), Claim("n0", "suspect", 1, "n1")
    restarted().receive("n1", News(claims))
    monkeypatch.setattr(Membership, "adjust_health", nothing)
    with pytest.raises(AssertionError, match="local health"):
        restarted().receive("n1", News(claims[::-1]))
