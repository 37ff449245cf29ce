"""Each test fails with the patch of its name, benchmarks/unseen_bugs/second/raft-NAME.patch."""

from nodes.raft.messages import InstallSnapshot, Vote
from splitbrain import Stepper
from tests.benchmarks.unseen_bugs.raft_steps import READ, ask, campaign, started, write

OK = {"type": "write_ok"}


def elect(cluster, node, *voters):
    cluster.take()
    cluster.now_ns += 10**9
    cluster.fire(node, "election")
    cluster.settle(node, *voters)
    assert cluster.cores[node].role == "leader"


def test_stale_vote():
    cluster = started()
    cluster.restart("n0")
    request = campaign(cluster, "n0", "n2")
    campaign(cluster, "n1", "n2")
    cluster.redeliver(request)
    cluster.sync()
    late = cluster.take("n2", "n0", Vote)
    campaign(cluster, "n0", "n2")
    elect(cluster, "n1", "n2")
    cluster.redeliver(late)
    assert [name for name, core in cluster.cores.items() if (core.role, core.term) == ("leader", 3)] == ["n1"]


def test_abandoned_download():
    cluster = started(log_entries_max=3)
    cluster.run_for(4, "n0", "n1")
    for value in range(10):
        ask(cluster, "n0", write(value), "n0", "n1")
    cluster.run_for(0.2, "n0", "n1")
    cluster.take()
    cluster.fire("n0", "heartbeat")
    cluster.deliver("n0", "n2")
    cluster.deliver("n2", "n0")
    cluster.deliver("n0", "n2", InstallSnapshot)
    cluster.crash("n0")
    cluster.run_for(10)
    assert ask(cluster, "n1", write(10)) == OK


def test_remembered_match():
    cluster = Stepper("raft", 5)
    cluster.fire("n0", "election")
    cluster.run_for(0.2)
    ask(cluster, "n0", write(1))
    for _ in range(3):
        ask(cluster, "n0", write(2), "n0", "n1")
    elect(cluster, "n2", "n3", "n4")
    cluster.run_for(0.2)
    cluster.restart("n2")
    elect(cluster, "n0", "n3", "n4")
    written = ask(cluster, "n0", write(3), "n0", "n3") == OK
    elect(cluster, "n4", "n1", "n2")
    assert ask(cluster, "n4", READ, "n4", "n1", "n2")["value"] == (3 if written else 1)


def test_endless_hand_over():
    cluster = started()
    cluster.request("n0", write(2))
    cluster.crash(cluster.request("n0", {"type": "transfer_leadership"}).reply["to"])
    cluster.run_for(10)
    assert ask(cluster, "n0", write(3)) == OK
