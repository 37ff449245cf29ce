"""A node that starts empty serves reads once it has its peers' data, or has found that the cluster is new."""

from __future__ import annotations

import pytest

from nodes.gossip.messages import Compare
from tests.nodes.gossip.one import Few, One, news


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


def holding_x(n, **config):
    few = Few(n, **config)
    rounds(few, 8)
    few.ask("n0", type="add", element="x")
    rounds(few, 8)
    assert reads(few) == n * [["x"]]
    return few


@pytest.mark.parametrize(
    ("n", "config", "losers"),
    [
        (3, {"members": ["n0"]}, ("n1",)),
        (7, {"members": ["n0"]}, ("n1", "n2")),
        (10, {"overlay": "ring"}, ("n4", "n5")),
        (10, {"overlay": "star"}, ("n0", "n5")),
    ],
)
def test_a_minority_that_lost_its_disks_waits_for_the_data(n, config, losers):
    few = holding_x(n, **config)
    few.part(*losers)
    start(few, *losers, n=n, **config)
    rounds(few, 10)
    assert reads(few, *losers) == len(losers) * [11]
    assert few.ask(losers[0], type="remove", element="x")["code"] == 11
    few.cut = set()
    rounds(few, 3)
    assert reads(few) == n * [["x"]]


@pytest.mark.parametrize("founders", [("n0",), ("n0", "n1")])
def test_founders_that_lost_their_disks_ask_the_nodes_that_may_have_joined(founders):
    few = holding_x(5, members=founders)
    few.part(*founders)
    start(few, *founders, n=5, members=founders)
    assert reads(few, "n0") == [11]
    few.cut = set()
    few.deliver("n0", few.members["n0"].timer("push_pull", 200))
    assert reads(few, "n0") == [["x"]]


def test_data_that_a_live_peer_is_known_to_have_count_for_more_than_an_empty_majority():
    one = One("n0", n=3)
    one.receive("n2", Compare({"n2/1": 1}, answer=False))
    for _ in range(6):
        one.timer("push_pull", 200)
    one.receive("n1", Compare({}, answer=False, young=True))
    assert one.ask(type="read")["code"] == 11
    one.receive("n1", news("n2", "dead", 0, "n1"))
    one.timer("push_pull", 200)
    assert one.ask(type="read")["value"] == []


def test_a_node_stops_waiting_for_founders_that_were_removed():
    few = Few(0)
    start(few, "n0", n=3)
    rounds(few, 10)
    assert reads(few) == [11]
    for member in ("n1", "n2"):
        few.ask("n0", type="force_leave", member=member)
    rounds(few, 1)
    assert reads(few) == [[]]


def test_an_empty_majority_gives_the_other_nodes_time_to_respond():
    one = One("n0", n=3)
    one.receive("n1", Compare({}, answer=False, young=True))
    assert one.ask(type="read")["code"] == 11
    for _ in range(5):
        one.timer("push_pull", 200)
    assert one.ask(type="read")["value"] == []


@pytest.mark.parametrize(("age_ms", "code"), [(0, None), (60_000, 11)])
def test_an_outdated_report_that_a_node_is_empty_does_not_count(age_ms, code):
    one = One("n0", n=5)
    one.receive("n1", Compare({}, answer=False, young=True, also_young=("n2",), ages_ms=(age_ms,)))
    for _ in range(5):
        one.timer("push_pull", 200)
    assert one.ask(type="read").get("code") == code


def test_empty_nodes_do_not_keep_a_name_fresh_between_them():
    few = Few(0)
    start(few, "n0", "n1", n=7)
    few.members["n0"].receive("n2", Compare({}, answer=False, young=True))
    rounds(few, 50)
    start(few, "n3", n=7)
    rounds(few, 10)
    assert reads(few) == [11, 11, 11]
    start(few, "n4", n=7)
    rounds(few, 10)
    assert reads(few) == 4 * [[]]
