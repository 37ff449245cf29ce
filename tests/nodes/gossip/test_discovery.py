"""With ``discover``, nodes learn of one another and of their addresses."""

from __future__ import annotations

import pytest

from nodes.gossip.config import GossipConfig
from nodes.gossip.messages import Claim, News
from nodes.gossip.system import SYSTEM
from tests.fleet.hybrid.net import Net
from tests.nodes.gossip.one import One


@pytest.fixture
def net():
    fast = {"probe_interval_ms": 200, "probe_timeout_ms": 50, "reconnect_interval_ms": 200}
    return Net(SYSTEM, discover=True, **fast).found("a").join("b", seed="a").join("c", seed="b").run(2000)


def alive(net, node):
    return [
        name for name, seen in net.ask(node, type="members")["members"].items() if seen["state"] == "alive"
    ]


def test_a_node_needs_the_address_of_only_one_other(net):
    net.kill("b")
    net.ask("c", type="write", key="k", value=1)
    assert net.run(1000).ask("a", type="read", key="k")["value"] == 1


def test_learned_addresses_survive_a_restart_when_the_seed_is_gone(net):
    net.kill("b")
    net.start("a")
    net.start("c")
    assert alive(net.run(8000), "c") == ["a", "c"]


def test_a_node_can_restart_at_another_address(net):
    for _ in range(2):  # its incarnation grows beyond that of a restarted node
        net.start("c")
        net.run(1000)
    net.books["c"]["c"] = "elsewhere:2"
    net.start("c")
    net.run(2000).start("a")
    assert [net.cores[node].address("c") for node in "ab"] == ["elsewhere:2"] * 2
    assert alive(net.run(1000), "a") == ["a", "b", "c"]


def test_without_it_a_node_ignores_strangers_and_passes_addresses_on_as_tags():
    node, tags = One(n=2), (("@", "host:1"),)
    node.receive("n1", News((Claim("n1", "alive", 1, "n1", tags), Claim("x", "alive", 1, "x", tags))))
    members = node.ask(type="members")["members"]
    assert (list(members), members["n1"]["tags"], hasattr(node.core, "address")) == (
        ["n0", "n1"],
        dict(tags),
        False,
    )


def test_it_needs_a_mesh():
    with pytest.raises(ValueError, match=r"`mesh`.*`discover`"):
        GossipConfig(discover=True, overlay="ring")
