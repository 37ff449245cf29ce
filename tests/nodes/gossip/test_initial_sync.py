"""A node that starts empty serves reads once it has its peers' data, or has found that the cluster is new."""

from __future__ import annotations

import pytest

from tests.nodes.gossip.one import Few, One


def rounds(few, count):
    for _ in range(count):
        few.timer("push_pull", 200)
        few.timer("gossip")


def reads(few, *nodes):
    """Return what each node reads, or the code of its error."""
    responses = [few.ask(node, type="read") for node in nodes or few.members]
    return [response.get("code") or response["value"] for response in responses]


def start(few, *nodes, n, **config):
    """Start these nodes of an address book of ``n`` without data."""
    few.members |= {node: One(node, n, seed=2, **config) for node in nodes}
    for node in nodes:
        few.deliver(node, few.members[node].started)


@pytest.mark.parametrize(("founders", "running"), [(1, 1), (2, 2), (3, 2)])
def test_a_new_cluster_does_not_wait_for_nodes_that_have_yet_to_join(founders, running):
    few, members = Few(0), [f"n{i}" for i in range(founders)]
    start(few, *members[:running], n=7, members=members)
    rounds(few, 6)
    assert reads(few) == running * [[]]
