from copy import deepcopy

import pytest
from msgspec import Struct

from splitbrain import (
    Group,
    Message,
    Persist,
    Receive,
    Reply,
    Request,
    Send,
    SetTimer,
    Start,
    Stepper,
    Stored,
    System,
    Timer,
    Trace,
    builder,
    regressions,
)


class Copy(Message, frozen=True, tag="copy"):
    value: int


class Config(Struct):
    pass


class Copier:
    def __init__(self, node_id, node_ids, _config):
        self.peers = [name for name in node_ids if name != node_id]
        self.values, self.token, self.ticks = [], 0, []

    def after(self):
        return self.token

    def handle(self, event, now):
        match event:
            case Start(recovered):
                self.values = list(recovered)
                return [SetTimer("tick", 10**9, 2 * 10**9)]
            case Request(client, msg_id, body):
                self.token += 1
                copies = [Send(peer, Copy(body["value"])) for peer in self.peers]
                write = Persist(self.token, (body["value"],), compacts=body.get("compacts", ""))
                return [write, *copies, Reply(client, msg_id, {"type": "ok"}, self.after())]
            case Receive(_, Copy(value)):
                self.values.append(value)
            case Timer():
                self.ticks.append(now.monotonic_ns)
                return [SetTimer("tick", 10**9, 2 * 10**9)]
        return []


class EarlyAck(Copier):
    """Replies at once.

    More text."""

    def after(self):
        return None


BUGS = regressions(EarlyAck)
SYSTEM = System("copier", builder("copier", Copier, Config, BUGS), Copy, int, frozenset({"write"}), bugs=BUGS)


def test_a_regression_takes_its_name_and_description_from_its_class():
    assert (BUGS["early-ack"].core, BUGS["early-ack"].defect) == (EarlyAck, "Replies at once.")
    assert list(regressions(type("NoWALSync", (), {}), type("_lost_vote", (), {}))) == [
        "no-wal-sync",
        "lost-vote",
    ]
    for wrong in ((EarlyAck, EarlyAck), ("early-ack",)):
        with pytest.raises(ValueError, match="regressions"):
            regressions(*wrong)


@pytest.mark.parametrize(("bug", "answered"), [(None, False), ("early-ack", True)])
def test_a_power_loss_discards_unsynced_writes_and_held_replies(bug, answered):
    cluster = Stepper(SYSTEM, bug=bug)
    first = cluster.request("n0", {"value": 1})
    cluster.sync("n0")
    second = cluster.request("n0", {"value": 2})
    cluster.restart("n0", power_loss=True)
    cluster.settle()
    assert (bool(first.reply), bool(second.reply), cluster.cores["n0"].values) == (True, answered, [1])


def test_a_crash_keeps_unsynced_writes_and_loses_messages_to_the_node():
    cluster = Stepper(SYSTEM)
    cluster.request("n0", {"value": 1})
    cluster.crash("n0")
    cluster.request("n1", {"value": 2})
    cluster.settle()
    cluster.restart("n0")
    assert cluster.cores["n0"].values == [1]


def test_messages_can_be_lost_delayed_and_duplicated():
    cluster = Stepper(SYSTEM, 4)
    cluster.request("n0", {"value": 1})
    late, _ = cluster.take(dst="n1"), cluster.take(dst="n3")
    cluster.redeliver(cluster.deliver(kind=Copy))
    cluster.request("n0", {"value": 2})
    cluster.settle("n0", "n1")
    cluster.redeliver(late)
    assert [cluster.cores[name].values for name in ("n1", "n2", "n3")] == [[2, 1], [1, 1], []]
    assert [one.dst for one in cluster.in_flight] == ["n2", "n3"]


def test_timers_fire_only_on_the_named_nodes():
    cluster = Stepper(SYSTEM)
    cluster.run_for(2.5, "n0")
    cluster.fire("n1", "tick")
    assert [cluster.cores[name].ticks for name in cluster.names] == [[10**9, 2 * 10**9], [25 * 10**8], []]


@pytest.mark.parametrize(
    ("marks", "recovered"),
    [
        (["", "whole", ""], [1, 2]),
        (["", "begins", "goes on", "", "ends"], [2, 1, 3, 4]),
        (["", "begins", "goes on", ""], [0, 1, 3]),
    ],
)
def test_a_restart_recovers_the_last_complete_summary(marks, recovered):
    cluster = Stepper(SYSTEM)
    for value, mark in enumerate(marks):
        cluster.request("n0", {"value": value, "compacts": mark})
    cluster.restart("n0")
    assert cluster.cores["n0"].values == recovered


def test_raft_elects_a_leader_and_serves():
    cluster = Stepper("raft")
    cluster.fire("n1", "election")
    cluster.run_for(1)
    write = cluster.request("n1", {"type": "write", "key": 1, "value": 2})
    cluster.run_for(1)
    assert write.reply == {"type": "write_ok"}


def test_an_impossible_step_says_what_is_possible():
    cluster = Stepper(SYSTEM)
    cluster.request("n0", {"value": 1})
    cluster.crash("n2")
    for step, word in (
        (lambda: cluster.deliver("n1"), "n0->n1"),
        (lambda: cluster.fire("n0", "tock"), "tick"),
        (lambda: cluster.sync("n2"), "down"),
        (lambda: cluster.restart("n9"), "n2"),
        (lambda: Stepper("nothing"), "System"),
    ):
        with pytest.raises(ValueError, match=word):
            step()


def test_a_regression_affects_only_the_group_whose_class_it_extends():
    witness = type("Witness", (Copier,), {})
    lazy = type("Lazy", (witness,), {})
    cores = {Group("copier", 2): Copier, Group("witness"): witness}
    build = builder("groups", cores, Config, regressions(EarlyAck, lazy))
    nodes = ("copier0", "copier1", "witness")
    built = {bug: [type(build(n, nodes, bug, {})) for n in nodes[1:]] for bug in (None, "early-ack", "lazy")}
    assert built == {None: [Copier, witness], "early-ack": [EarlyAck, witness], "lazy": [Copier, lazy]}
    with pytest.raises(ValueError, match="n0"):
        build("n0", nodes, None, {})
    with pytest.raises(ValueError, match="early-ack"):
        builder("groups", {Group("witness"): witness}, Config, BUGS)


class Scripted:
    """Performs the effects that a request lists."""

    def __init__(self, *_):
        self.events = []

    def handle(self, event, now):
        self.events.append(event)
        self.now = now
        return event.body["effects"] if isinstance(event, Request) else []


def performed(*effects):
    cluster = Stepper(System("scripted", Scripted, Copy, int, frozenset({"write"})))
    return cluster, cluster.request("n0", {"effects": effects}, "client")


def test_an_exception_reaches_the_test_and_the_node_runs_on():
    cluster, call = performed(Persist(1, (1,)), Reply("client", 1, {"type": "ok"}, 1))
    with pytest.raises(KeyError, match="effects"):
        cluster.request("n0", {})
    cluster.sync()
    assert call.reply == {"type": "ok"}


@pytest.mark.parametrize(("sync", "recovered"), [(True, (1, 2)), (False, ())])
def test_one_sync_confirms_all_pending_writes(sync, recovered):
    cluster, _ = performed(Persist(1, (1,), sync), Persist(2, (2,), sync=False))
    cluster.settle()
    assert cluster.cores["n0"].events[2:] == [Stored(2)]
    cluster.restart("n0", power_loss=True)
    assert cluster.cores["n0"].events[0].recovered == recovered


def test_values_pass_unchanged_even_if_no_host_could_encode_them():
    body = {"value": object()}
    trace = Trace("started", body)
    cluster, call = performed(Persist(1, (body,)), Send("nobody", body), Reply("client", 1, body), trace)
    cluster.restart("n0")
    assert call.reply is cluster.in_flight[0].message is cluster.cores["n0"].events[0].recovered[0] is body
    assert cluster.traces == [("n0", trace)]


def test_a_test_may_replace_cores_and_set_clocks():
    cluster, _ = performed(SetTimer("tick", 1, 2))
    began = cluster.cores["n0"].now
    core = Scripted()
    cluster.cores = {"n0": core}
    cluster.now_ns = 50
    cluster.skew_ns["n0"] = 7
    cluster.fire("n0", "tick")
    assert (core.now.monotonic_ns, core.now.wall_ns - began.wall_ns) == (50, 57)


def test_a_deep_copy_goes_on_independently():
    cluster, call = performed(Persist(1, (1,)), Reply("client", 1, {"type": "ok"}, 1), SetTimer("tick", 5, 9))
    copy, copied_call = deepcopy((cluster, call))
    cluster.crash("n0", power_loss=True)
    copy.run_for(1)
    assert copy.cores["n0"].events[2:] == [Stored(1), Timer("tick")]
    assert (call.reply, copied_call.reply, cluster.now_ns) == (None, {"type": "ok"}, 0)
