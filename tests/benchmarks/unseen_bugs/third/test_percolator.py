"""Each test fails with the patch of its name, benchmarks/unseen_bugs/third/percolator-NAME.patch."""

from pathlib import Path

from splitbrain import Stepper
from tests.benchmarks.two_phase_commit_steps import txn

PROTOCOL = Path(__file__).parents[4] / "benchmarks/protocols/percolator.py"
W0, W1, ORACLE, T0, T1 = "worker0", "worker1", "oracle", "tablet0", "tablet1"  # key k is at tablet k


def prewrite(cluster):
    """Append 1 to keys 0 and 1, and stop when the commit is in flight. Return the primary's prewrite."""
    txn(cluster, W0, ("append", 0, 1), ("append", 1, 1))
    for peer in (ORACLE, T0, T1):
        cluster.settle(W0, peer)
    copy = cluster.deliver(W0, T0)
    for peer in (T0, T1, ORACLE):
        cluster.settle(W0, peer)
    return copy


def assert_atomic(cluster):
    call = txn(cluster, W1, ("r", 0, None), ("r", 1, None))
    cluster.run_for(0.5)
    first, second = (value for _, _, value in call.reply["txn"])
    assert first == second


def test_collapsed_rollbacks():
    cluster = Stepper(PROTOCOL)
    copy = prewrite(cluster)
    commit = cluster.take()
    txn(cluster, W1, ("r", 1, None))
    cluster.run_for(0.3, W1, ORACLE, T0, T1)
    txn(cluster, W1, ("append", 2, 2))
    txn(cluster, W1, ("append", 2, 3), ("append", 0, 3))  # conflicts, and rolls key 0 back
    cluster.settle()
    cluster.redeliver(copy + commit)
    cluster.settle()
    assert_atomic(cluster)


def test_unsynced_status():
    cluster = Stepper(PROTOCOL)
    prewrite(cluster)
    cluster.deliver(W0, T0)
    txn(cluster, W1, ("r", 1, None))
    cluster.settle(W1, ORACLE, T1)
    cluster.deliver(W1, T0)
    cluster.restart(T0, power_loss=True)
    cluster.restart(W0)
    cluster.settle()
    assert_atomic(cluster)
