"""Each test fails with the patch of its name, benchmarks/unseen_bugs/first/raft-NAME.patch."""

from nodes.raft.messages import Heartbeat
from tests.benchmarks.unseen_bugs.raft_steps import READ, ask, campaign, started, write


def test_released_vote():
    cluster = started()
    cluster.restart("n0")
    first, second = campaign(cluster, "n0", "n2"), campaign(cluster, "n1", "n2")
    cluster.redeliver(first)
    cluster.sync("n2")
    cluster.deliver("n2", "n0")
    cluster.deliver("n0", "n2", Heartbeat)
    cluster.fire("n2", "election")
    cluster.take()
    cluster.redeliver(second)
    cluster.settle("n1", "n2")
    assert [name for name, core in cluster.cores.items() if (core.role, core.term) == ("leader", 2)] == ["n0"]


def test_uncommitted_snapshot_members():
    cluster = started(log_entries_max=3)
    cluster.request("n0", write(2))
    cluster.deliver("n0")
    cluster.request("n0", {"type": "remove_member", "member": "n2"})
    cluster.sync()
    cluster.deliver(dst="n0")  # commits the write, which starts a snapshot
    cluster.settle("n0")
    cluster.take()
    cluster.restart("n0")
    cluster.run_for(0.3, "n1", "n2")
    cluster.run_for(0.3)
    assert [sorted(core.members.voters) for core in cluster.cores.values()] == [["n0", "n1", "n2"]] * 3


def test_stranded_reads():
    cluster = started()
    assert ask(cluster, "n0", {"type": "remove_member", "member": "n2"})["type"] == "remove_member_ok"
    cluster.crash("n1")
    cluster.request("n0", READ)
    assert ask(cluster, "n0", {"type": "remove_member", "member": "n1"})["type"] == "remove_member_ok"
    call = cluster.request("n0", READ)
    cluster.run_for(3)
    assert call.reply == {"type": "read_ok", "value": 1}


def test_vote_under_lease():
    cluster = started(reads="lease")
    request = campaign(cluster, "n1", "n2")
    cluster.fire("n0", "heartbeat")
    cluster.settle("n0", "n2")
    cluster.redeliver(request)
    cluster.settle("n1", "n2")
    written = ask(cluster, "n1", write(2), "n1", "n2") == {"type": "write_ok"}
    assert ask(cluster, "n0", READ, "n0")["value"] == (2 if written else 1)
