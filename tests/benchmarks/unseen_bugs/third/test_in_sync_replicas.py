"""Each test fails with the patch of its name, benchmarks/unseen_bugs/third/in-sync-replicas-NAME.patch."""

from splitbrain import Stepper
from tests.benchmarks.in_sync_replicas_steps import PROTOCOL, A, B, C, elect, read, write


def started():
    cluster = Stepper(PROTOCOL)
    elect(cluster, A, B, C)
    cluster.settle()
    assert write(cluster, A, 1, B, C).reply
    return cluster


def test_same_leader():
    cluster = started()
    write(cluster, A, 2, C)
    elect(cluster, B, A)
    cluster.settle(A, B)
    write(cluster, B, 3, A)
    elect(cluster, A, B, C)
    assert read(cluster, A, B, C) == 3
    elect(cluster, C, A, B)
    seen = read(cluster, C, A, B)
    elect(cluster, A, B, C)
    assert [seen, read(cluster, A, B, C)] == [3, 3]


def test_reelected_leader():
    cluster = started()
    call = write(cluster, A, 2, C)
    elect(cluster, B, C)
    cluster.settle(B, C)
    elect(cluster, A, B)
    cluster.settle(A, B)
    elect(cluster, C, B)
    assert read(cluster, C, B) == (2 if call.reply else 1)
