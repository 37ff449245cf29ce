"""Each test fails with the patch of its name, benchmarks/unseen_bugs/third/chain-NAME.patch."""

from pathlib import Path

from splitbrain import Stepper

PROTOCOL = Path(__file__).parents[4] / "benchmarks/protocols/chain.py"
M, A, B, C = "master", "server0", "server1", "server2"


def write(cluster, node, value):
    return cluster.request(node, {"type": "write", "key": 0, "value": value})


def read(cluster, node, *reached):
    call = cluster.request(node, {"type": "read", "key": 0})
    cluster.settle(node, *reached)
    return call.reply["value"]


def connect(cluster, *servers):
    """Let only these servers run until the master has removed the others."""
    cluster.take()
    cluster.run_for(0.5, M, *servers)
    cluster.take()


def started():
    cluster = Stepper(PROTOCOL)
    write(cluster, A, 1)
    cluster.run_for(0.1)
    return cluster


def test_joiner_commits():
    cluster = started()
    connect(cluster, A, B)
    write(cluster, A, 2)
    connect(cluster, A)
    for server in (C, A):
        cluster.fire(server, "tick")
        cluster.settle(M, A, C)
    cluster.crash(A)  # C has caught up, but has not told the master
    cluster.take()
    cluster.fire(B, "tick")
    cluster.settle(M, B)
    connect(cluster, B, C)
    first = read(cluster, C)
    cluster.restart(A)
    connect(cluster, A, B)
    assert read(cluster, A, B) == first


def test_surviving_sessions():
    cluster = started()
    call = write(cluster, C, 2)
    copy = cluster.deliver(C, A)
    cluster.sync()
    for servers in ((B, C), (A, B, C)):
        cluster.take()
        for _ in range(25):
            for server in servers:
                cluster.fire(server, "tick")
                cluster.take(kind=type(copy[0].message))  # the retries are lost
                cluster.settle(M, *servers)
    cluster.redeliver(copy)
    cluster.settle()
    assert read(cluster, A) == (2 if call.reply else 1)
