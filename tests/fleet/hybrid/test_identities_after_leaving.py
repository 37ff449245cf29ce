"""Identities in a fleet whose leader has left gossip, and so does not see the nodes that join or die afterwards."""

from __future__ import annotations

from msgspec.structs import replace

from fleet.hybrid.messages import Seek
from fleet.hybrid.node import Hybrid
from tests.fleet.hybrid.net import MS, Net

OPERATOR, ALICE = "0" * 64, "a" * 64


def send(net, node, sender, kind, **fields):
    return net.ask(node, (f"key:{sender}:{next(net.numbers)}", 1), type=kind, **fields)


def outdated(net, node):
    return net.ask(node, type="outdated", version=3)["members"]


def test_enable_admits_the_nodes_that_joined_after_the_leader_left():
    net = Net().found("a").join("b", seed="a").run(1000)
    net.ask("a", type="leave")
    net.run(1000).join("c", "d", seed="b").run(3000)
    assert net.leader("b") == "a"
    assert net.voters("b") in (["a", "b", "c"], ["a", "b", "d"])
    assert send(net, "b", OPERATOR, "enable")["enabled"]
    assert net.run(1000).status("b")["not_admitted"] == []
    net.kill("b")
    assert net.run(5000).voters("c") == ["a", "c", "d"]


def test_an_old_node_that_joined_after_the_leader_left_holds_up_enable_while_it_lives(monkeypatch):
    receive = Hybrid._on_receive

    def poll_as_an_earlier_release(node, event):
        is_old = event.src == "e" and type(event.message) is Seek
        receive(node, replace(event, message=Seek(member=event.message.member)) if is_old else event)

    monkeypatch.setattr(Hybrid, "_on_receive", poll_as_an_earlier_release)
    net = Net().found(*"abcd").run(1000)
    net.ask(net.leader("d"), type="leave")
    net.run(1000).join("e", seed="d").run(2000)
    for _ in range(20):
        assert outdated(net.run(130), "d") == ["e"]
    assert send(net, "d", OPERATOR, "enable")["type"] == "error"
    net.kill("e")
    assert send(net.run(3000), "d", OPERATOR, "enable")["enabled"]


def test_a_new_leader_that_has_left_enables_only_after_a_later_node_has_polled_it():
    net = Net().found(*"abc").run(1000)
    first = net.leader("a")
    followers = [name for name in "abc" if name != first]
    for name in followers:
        net.ask(name, type="leave")
    net.run(1000).join("e", seed=first).run(2000)
    net.apart = {first, "e"}
    while net.leader(followers[0]) not in followers:
        assert net.run(10).now < 20_000 * MS
    net.apart = set()
    leader = net.leader(followers[0])
    assert "new leader" in send(net, leader, OPERATOR, "enable")["text"]
    while not send(net, leader, OPERATOR, "enable").get("enabled"):
        assert net.run(10).now < 20_000 * MS
    assert net.run(1000).status(first)["not_admitted"] == []


def test_a_node_that_died_after_the_voters_left_does_not_hold_up_enable():
    net = Net().found(*"abcde").run(1000)
    for voter in "abc":
        net.ask(voter, type="leave")
    net.kill("e")
    net.apart = {net.leader("d")}  # the next leader gets no poll from e
    net.run(1000).apart = set()
    assert outdated(net.run(3000), "d") == []
    assert send(net, "d", OPERATOR, "enable")["enabled"]


def test_keys_reach_the_other_nodes_although_all_voters_have_left():
    net = Net().found("a").join("b", seed="a").run(1000)
    net.ask("a", type="leave")
    send(net.run(1000), "b", OPERATOR, "enable")
    send(net, "b", OPERATOR, "issue", name="alice", key=ALICE)
    assert net.run(1000).ask("b", type="put", key="k", value=1).get("denied")
    assert send(net, "b", ALICE, "put", key="k", value=2)["type"] == "put_ok"
    net.apart = {"b"}
    send(net, "a", OPERATOR, "revoke", name="alice")
    net.run(3000).apart = set()
    assert send(net.run(2000), "b", ALICE, "put", key="k", value=3).get("denied")
