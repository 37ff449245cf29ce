"""Each test fails with the patch of its name, benchmarks/pull_requests/hard_second/raft-KIND-NAME.patch."""

from nodes.raft.messages import Append, Forward, InstallSnapshot
from tests.benchmarks.hard_pull_requests.test_raft import ask, started, write

ADD = {"type": "add_member", "member": "n2"}


def remove_n2(cluster):
    assert ask(cluster, "n0", {"type": "remove_member", "member": "n2"}) == {"type": "remove_member_ok"}
    cluster.run_for(0.1)


def test_outdated_removal():
    cluster = started()
    remove_n2(cluster)
    cluster.request("n0", ADD)
    cluster.settle("n0", "n1")
    cluster.fire("n0", "heartbeat")
    cluster.settle("n0", "n2")
    assert "n2" in cluster.cores["n2"].members.voters
    cluster.request("n0", write(2))
    cluster.settle("n0", "n2")
    assert cluster.take("n0", "n1", Append)  # n1 has not learned that n2's return is committed
    cluster.crash("n0")
    cluster.take()
    cluster.restart("n2")
    cluster.run_for(10)
    assert ask(cluster, "n1", write(3)) == {"type": "write_ok"}


def test_slow_learner():
    cluster = started(log_entries_max=2, snapshot_piece_bytes=20)
    remove_n2(cluster)
    for key in range(80):
        ask(cluster, "n0", write(1, key))
    call = cluster.request("n0", ADD)
    chunks = 0
    while call.reply is None:  # a round trip to n2 takes 50 ms
        cluster.run_for(0.05, "n0", "n1")
        arriving = cluster.take(dst="n2")
        chunks += sum(isinstance(one.message, InstallSnapshot) for one in arriving)
        cluster.redeliver(arriving)
        cluster.sync("n2")
        cluster.redeliver(cluster.take("n2"))
    assert chunks > 50
    assert call.reply == {"type": "add_member_ok"}


def test_remembered_address():
    cluster = started()
    remove_n2(cluster)
    cluster.request("n0", {**ADD, "address": "old:7000"})
    cluster.run_for(0.5)
    cluster.fire("n2", "election")  # its request for pre-votes names its address
    cluster.run_for(0.5)
    remove_n2(cluster)
    call = cluster.request("n0", {**ADD, "address": "new:7000"})
    is_reached = cluster.cores["n0"].address("n2") == "new:7000"
    cluster.run_for(4, *(cluster.names if is_reached else ("n0", "n1")))
    assert call.reply == {"type": "add_member_ok"}


def test_forward_across_terms():
    cluster = started(session_ms=2000)
    cluster.run_for(3)  # no entry records this time
    call = cluster.request("n1", {"type": "add", "delta": 1})
    delayed = cluster.take("n1", "n0", Forward)
    cluster.restart("n0")
    cluster.fire("n0", "election")
    cluster.settle()
    cluster.retry("n0", call)
    cluster.run_for(3.1)
    ask(cluster, "n0", write(2))  # the session expires
    cluster.redeliver(delayed)
    cluster.settle()
    assert ask(cluster, "n0", {"type": "read"})["value"] == 1
