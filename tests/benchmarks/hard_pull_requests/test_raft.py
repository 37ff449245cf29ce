"""Each test fails with the patch of its name, benchmarks/pull_requests/hard/raft-KIND-NAME.patch."""

from cProfile import Profile

from msgspec.structs import replace

from nodes.raft.messages import Forward, TakeOver
from splitbrain import Stepper

READ = {"type": "read", "key": 0}


def write(value, key=0):
    return {"type": "write", "key": key, "value": value}


def ask(cluster, node, body, *reachable):
    call = cluster.request(node, body)
    cluster.settle(*reachable)
    return call.reply


def started(**config):
    """Return a cluster that n0 leads. n2 has missed the election."""
    cluster = Stepper("raft", config=config)
    cluster.fire("n0", "election")
    cluster.settle("n0", "n1")
    cluster.take()
    cluster.restart("n2")
    cluster.run_for(0.2)
    assert ask(cluster, "n0", write(1)) == {"type": "write_ok"}
    return cluster


def check_read_at_isolated_leader(cluster):
    cluster.settle("n1", "n2")
    written = ask(cluster, "n1", write(2), "n1", "n2") == {"type": "write_ok"}
    assert ask(cluster, "n0", READ, "n0")["value"] == (2 if written else 1)


def test_restart_without_vote():
    cluster = started(reads="lease")
    cluster.fire("n1", "election")
    delayed = cluster.take("n1", "n2")
    cluster.fire("n0", "heartbeat")
    cluster.settle("n0", "n2")
    cluster.restart("n2")
    cluster.redeliver(delayed)
    check_read_at_isolated_leader(cluster)


def test_stale_take_over():
    cluster = started(reads="lease")
    cluster.request("n0", {"type": "transfer_leadership"})
    (delayed,) = cluster.take("n0", "n1", TakeOver)
    cluster.restart("n0")
    cluster.fire("n0", "election")
    cluster.run_for(0.2)
    cluster.redeliver([delayed])
    check_read_at_isolated_leader(cluster)


def test_snapshot_across_leaders():
    cluster = started(log_entries_max=2, snapshot_piece_bytes=10)
    cluster.cores["n1"].config = replace(cluster.cores["n1"].config, snapshot_piece_bytes=20)
    cluster.crash("n2")
    cluster.run_for(4)
    for key in range(20):
        ask(cluster, "n0", write(1, key))
    cluster.run_for(0.2)
    cluster.restart("n2")
    cluster.fire("n0", "heartbeat")
    for _ in range(4):
        cluster.deliver("n0")
        cluster.sync()
        cluster.deliver(dst="n0")
    assert cluster.cores["n2"].snapshots.incoming.number > 1
    cluster.crash("n0")
    cluster.take()
    cluster.run_for(2)
    assert ask(cluster, "n1", {"type": "transfer_leadership"})["to"] == "n2"
    assert [ask(cluster, "n2", {**READ, "key": key}).get("value") for key in range(20)] == [1] * 20


def calls_to_repeat(requests):
    """Count the function calls with which a follower repeats so many lost requests."""
    cluster = started()
    for number in range(requests):
        cluster.request("n1", write(number), client=f"waiting{number}")
    cluster.take()
    cluster.run_for(0.4, "n0", "n2")
    with Profile() as profile:
        cluster.deliver("n0", "n1")
    assert len(cluster.take("n1", "n0", Forward)) == requests
    return sum(entry.callcount for entry in profile.getstats())


def test_oldest_forward():
    assert calls_to_repeat(400) < 5 * calls_to_repeat(100)
