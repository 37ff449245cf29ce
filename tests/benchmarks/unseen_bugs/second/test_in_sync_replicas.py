"""Each test fails with the patch of its name, benchmarks/unseen_bugs/second/in-sync-replicas-NAME.patch."""

from splitbrain import Stepper
from tests.benchmarks.in_sync_replicas_steps import CONTROLLER, PROTOCOL, A, B, C, elect, read, write


def started():
    cluster = Stepper(PROTOCOL)
    elect(cluster, A, B, C)
    cluster.settle()
    assert write(cluster, A, 1, B, C).reply
    return cluster


def propose_expansion(cluster):
    """Let C drop out of the ISR and return. Hold back and return the request to admit it."""
    cluster.run_for(0.5, A, B, CONTROLLER)
    cluster.take()
    cluster.fire(A, "tick")
    cluster.deliver(A, CONTROLLER)
    cluster.fire(C, "tick")
    cluster.settle(A, C)
    return cluster.take(A, CONTROLLER)


def test_cleared_proposal():
    cluster = started()
    expansion = propose_expansion(cluster)
    cluster.deliver(CONTROLLER, A)  # the response to an earlier heartbeat
    call = write(cluster, A, 2, B)
    cluster.redeliver(expansion)
    cluster.sync()
    elect(cluster, C)
    assert read(cluster, C, B) == (2 if call.reply else 1)


def test_surviving_proposal():
    cluster = started()
    propose_expansion(cluster)
    elect(cluster, B, A)
    assert write(cluster, B, 2, A).reply
    elect(cluster, A, B)
    cluster.run_for(0.05, A, CONTROLLER)
    elect(cluster, C)
    assert read(cluster, C, B) == 2


def test_truncation_shortcut():
    cluster = started()
    write(cluster, A, 2)
    write(cluster, A, 3)
    elect(cluster, B)
    write(cluster, B, 4)
    elect(cluster, A, B)
    cluster.crash(C)
    call = cluster.request(A, {"type": "write", "key": 1, "value": 5})
    for _ in range(50):  # ``run_for`` would not return from an endless exchange
        for node in (A, B):
            cluster.fire(node, "tick")
        for _ in range(4):
            cluster.sync()
            cluster.redeliver(cluster.take())
    assert call.reply == {"type": "write_ok"}


def test_watermark_while_truncating():
    cluster = started()
    write(cluster, A, 2)
    for leader, value in ((B, 3), (A, 4)):
        elect(cluster, leader)
        write(cluster, leader, value)
    elect(cluster, B, C)
    assert read(cluster, B, C) == 3
    cluster.run_for(0.5)
    elect(cluster, A, B, C)
    assert read(cluster, A, B, C) == 3
