"""Steps that the scenarios of primary-backup share."""

from pathlib import Path

from splitbrain import Stepper

PROTOCOL = Path(__file__).parents[2] / "benchmarks/protocols/primary_backup.py"
M, R0, R1, R2 = "manager", "replica0", "replica1", "replica2"  # replica0 is the first primary
READ = {"type": "read", "key": 0}


def ask(cluster, node, body, *reachable):
    call = cluster.request(node, body)
    cluster.settle(*reachable)
    return call.reply


def write(cluster, node, value, *reachable):
    reply = ask(cluster, node, {"type": "write", "key": 0, "value": value}, *reachable)
    return reply == {"type": "write_ok"}


def started(bug):
    cluster = Stepper(PROTOCOL, bug=bug)
    cluster.run_for(0.1)
    assert write(cluster, R0, 1)
    return cluster


def read_anywhere(cluster, *nodes):
    replies = [ask(cluster, node, READ, M, *nodes) for node in nodes]
    (value,) = (reply["value"] for reply in replies if reply["type"] == "read_ok")
    return value
