"""The negotiation of versions: new requests wait until all nodes know them."""

from __future__ import annotations

import pytest

from fleet.member import Member
from nodes.description import builder
from nodes.kernel import Request, Timer
from nodes.raft.config import RaftConfig
from tests.nodes.raft.paper.members import Timed


class FirstRelease(Member):
    last_version = 1


class SecondRelease(Member):
    last_version = 2


class Mixed(Timed):
    """A cluster in which the nodes ``old`` report the first version when they start."""

    def __init__(self, *old, release=FirstRelease):
        super().__init__(0)
        self.old = set(old)
        self.build = lambda name, *more: builder(
            "fleet", release if name in self.old else Member, RaftConfig, {}
        )(name, *more)

    def ask(self, text):
        self.asked = getattr(self, "asked", 0) + 1
        return self.do(f"request {self.leaders()[0]} c:{self.asked} {text}") + self.do("settle")

    def accepts_new_requests(self):
        self.run(1500)
        return any("purge_ok" in line for line in self.ask("purge"))


def test_new_requests_wait_until_every_node_has_been_upgraded():
    cluster = Mixed("n0", "n1", "n2")
    cluster.script("nodes 3")
    cluster.boot().run(500)
    for name in ("n0", "n1", "n2"):
        cluster.do(f"kill {name}")
        if name == "n2":
            assert not cluster.accepts_new_requests(), "a node that is down may be an old one"
            assert any('members=["n2"]' in line for line in cluster.ask("outdated"))
        cluster.old.remove(name)
        cluster.do(f"restart {name}")
        cluster.run(1000)
    assert cluster.accepts_new_requests()
    cluster.do(f"kill {cluster.leaders()[0]}")
    assert cluster.accepts_new_requests()


def test_a_new_cluster_does_not_wait_for_a_founder_that_is_down():
    cluster = Mixed()
    cluster.script("nodes 3", "kill n2")
    assert cluster.accepts_new_requests()


@pytest.mark.parametrize("old", [True, False])
def test_an_old_node_gets_no_vote_in_an_upgraded_cluster(old):
    cluster = Mixed(*["n1"] * old)
    cluster.script("nodes 1", "spare n1")
    assert cluster.accepts_new_requests()
    cluster.ask("add_member member=n1")
    cluster.run(3000)
    assert ("n1" in cluster.core("n0").members.voters) != old


def led_by_n0(*old):
    """Return a cluster that the first release founded, in which only the nodes ``old`` still run it."""
    cluster = Mixed("n0", "n1", "n2")
    cluster.script("nodes 3")
    cluster.boot().run(500)
    cluster.old = set(old)
    cluster.script(*(f"{verb} {name}" for verb in ("kill", "restart") for name in ("n0", "n1", "n2")))
    cluster.elect("n0")
    cluster.run(200)
    return cluster


def test_a_node_that_went_back_to_the_first_release_holds_the_upgrade_up():
    cluster = led_by_n0("n2")
    for name, old in (("n1", {"n1", "n2"}), ("n2", {"n1"})):
        cluster.old = old
        cluster.script(f"kill {name}", f"restart {name}")
        cluster.run(200)
    assert not cluster.accepts_new_requests()


@pytest.mark.parametrize("committed", [True, False])
def test_an_old_node_counts_until_its_removal_is_committed(committed):
    cluster = led_by_n0("n2")
    cluster.do("request n0 c:0 remove_member member=n2")
    if not committed:
        cluster.script("stored n0", "drop *>*")
        cluster.feed(cluster.members["n0"], Timer("heartbeat"))
        cluster.script("last n0>n1", "drop n0>*", "deliver n1>n0", "stored n0", "kill n0", "drop *>*")
        cluster.run(1000)
        cluster.do("restart n0")
    assert cluster.accepts_new_requests() == committed
    assert ("n2" in cluster.core("n0").members) != committed


def test_the_upgrade_waits_for_a_node_that_is_down_although_it_was_upgraded():
    cluster = led_by_n0("n2")
    cluster.do("kill n1")
    cluster.run(1000)
    cluster.old = set()
    cluster.script("kill n2", "restart n2")
    assert not cluster.accepts_new_requests()
    assert any('members=["n1"]' in line for line in cluster.ask("outdated"))
    cluster.do("restart n1")
    assert cluster.accepts_new_requests()


def test_an_old_node_that_was_down_during_the_upgrade_is_named_and_gets_no_entries_that_would_crash_it():
    cluster = Mixed("n2")
    cluster.script("nodes 3", "kill n2")
    assert cluster.accepts_new_requests()
    cluster.do("restart n2")
    assert not cluster.accepts_new_requests()
    assert any('members=["n2"]' in line for line in cluster.ask("outdated"))
    assert any("add_ok" in line for line in cluster.ask("add name=t"))
    assert not cluster.core("n2").commit
    cluster.old = set()
    cluster.script("kill n2", "restart n2")
    assert cluster.accepts_new_requests()
    assert "t" in cluster.core("n2").machine.graph.tasks


@pytest.mark.parametrize("old", [(), ("n1",)])
def test_an_old_node_gets_a_vote_only_if_a_voter_shows_that_no_leader_has_upgraded(old):
    """n2 is down. For all that n0 knows, it has upgraded the cluster, and nobody has heard of that yet."""
    cluster = Mixed("n0", "n1", "n2", "n3")
    cluster.script("nodes 3", "spare n3")
    cluster.boot().run(500)
    cluster.old = {"n3", *old}
    cluster.script("kill n2", "kill n0", "kill n1", "restart n0", "restart n1")
    cluster.elect("n0")
    cluster.run(500)
    cluster.ask("add_member member=n3")
    cluster.run(3000)
    assert ("n3" in cluster.core("n0").members.voters) == bool(old)


@pytest.mark.parametrize("is_new", [True, False])
def test_the_third_version_waits_for_every_node_while_workers_go_on(is_new):
    cluster = Mixed(*(["n2"] if is_new else ["n0", "n1", "n2"]), release=SecondRelease)
    cluster.script("nodes 3")
    cluster.boot().run(500)

    def format_after_a_claim(name):
        cluster.run(1500)
        cluster.ask(f"add name={name}")
        assert any("claim_ok" in line for line in cluster.ask("claim holder=w lease_ms=9000 confirm=true"))
        return cluster.core(cluster.leaders()[0]).machine.format

    cluster.old = {"n2"}
    cluster.script("kill n0", "kill n1", "kill n2", "restart n0", "restart n1", "restart n2")
    cluster.elect("n0")
    assert cluster.accepts_new_requests()
    assert any('members=["n2"]' in line for line in cluster.ask("outdated version=3"))
    cluster.ask("revoke name=x")
    assert format_after_a_claim("a") == 2
    cluster.old = set()
    cluster.script("kill n2", "restart n2")
    assert format_after_a_claim("b") == 3

    cluster.old = {"n2"}
    cluster.script("kill n2")
    cluster.run(1000)
    cluster.script("restart n2")
    assert format_after_a_claim("c") == 3
    assert "c" not in cluster.core("n2").machine.graph.tasks, "it gets no entries that it cannot apply"


@pytest.mark.parametrize("restarts", [False, True])
def test_a_new_leader_sends_an_old_node_no_entries_either(restarts):
    cluster = Mixed(release=SecondRelease)
    cluster.script("nodes 3")
    cluster.boot().run(500)
    cluster.do("kill n2")
    cluster.run(1000)
    cluster.ask("revoke name=x")
    cluster.run(200)
    cluster.old = {"n2"}
    cluster.script("kill n0", *["kill n1", "restart n1"] * restarts, "restart n2")
    cluster.run(3000)
    assert cluster.leaders() == ["n1"]
    assert cluster.core("n2").machine.format < 3
    cluster.old = set()
    cluster.script("kill n2", "restart n2")
    assert cluster.accepts_new_requests()


def test_an_agent_cannot_depose_a_leader_that_has_not_read_its_log_yet():
    cluster = Mixed()
    cluster.script("nodes 3")
    cluster.boot().run(500)
    leader = cluster.core("n0")
    leader.machine.start_identities("0" * 64)
    leader.term_start = leader.commit + 1
    cluster.feed(cluster.members["n0"], Request(f"key:{'e' * 64}:", 1, {"type": "transfer_leadership"}))
    assert not leader.successor
