"""Steps that the scenarios of two-phase commit share."""

from pathlib import Path

from splitbrain import Stepper

PROTOCOL = Path(__file__).parents[2] / "benchmarks/protocols/two_phase_commit.py"
C0, C1, S0, S1, S2 = "coordinator0", "coordinator1", "shard0", "shard1", "shard2"  # key k is at shard k


def started(bug):
    cluster = Stepper(PROTOCOL, bug=bug)
    cluster.settle()
    return cluster


def txn(cluster, node, *ops):
    return cluster.request(node, {"type": "txn", "txn": [list(op) for op in ops]})


def committed(call):
    return call.reply["type"] == "txn_ok"


def final_read(cluster, *keys):
    cluster.run_for(1)
    call = txn(cluster, C1, *(("r", key, None) for key in keys))
    cluster.settle()
    return [value for _, _, value in call.reply["txn"]]


def prepare_both(cluster):
    """Append 1 to keys 0 and 1, and stop when both votes are in flight."""
    call = txn(cluster, C0, ("append", 0, 1), ("append", 1, 1))
    cluster.deliver(src=C0)
    cluster.deliver(dst=C0)
    cluster.deliver(src=C0)
    cluster.sync()
    return call
