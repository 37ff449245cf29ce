"""Raft and gossip share one log: a snapshot for the sake of either keeps the data of both."""

from __future__ import annotations

import pytest

from nodes.raft.messages import Snapshot
from tests.fleet.hybrid.net import Net


def filled(**config):
    net = Net(**config).found(*"abcd")
    for i in range(12):
        net.ask("d", type="add", name=f"t{i}")
        for node in "abcd":
            net.ask(node, type="put", key=node, value=i)
    return net.run(1000)


@pytest.mark.parametrize("due", [{"log_entries_max": 4}, {"idle_records_max": 0}])
def test_notes_and_tasks_survive_snapshots_and_a_restart_of_all_nodes(due):
    net = filled(**due)
    assert all(net.disks[node].snapshots for node in "abc")
    net.apart = {"a"}
    for node in "abcd":
        net.start(node)
    assert [net.ask("a", type="get", key=key)["value"] for key in "abcd"] == [11] * 4
    assert len(net.run(1500).ask("d", type="tasks")["tasks"]) == 12


def test_the_log_of_a_node_that_never_voted_stays_short():
    net = filled(idle_records_max=0)
    assert len(net.disks["d"].records) < 20
    net.apart = {"d"}
    net.start("d")
    assert net.ask("d", type="get", key="a")["value"] == 11


def test_notes_survive_the_loss_of_every_snapshot():
    net = filled(log_entries_max=4)
    disk = net.disks["a"]
    disk.records = disk.records[len(disk.summary) :]
    assert not any(type(record) is Snapshot for record in disk.records)
    net.apart = {"a"}
    net.start("a")
    assert net.ask("a", type="get", key="d")["value"] == 11
    net.apart = set()
    assert net.run(2000).cores["a"].counts["tasks_ready"] == 12
