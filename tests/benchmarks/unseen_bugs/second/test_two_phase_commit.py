"""Each test fails with the patch of its name, benchmarks/unseen_bugs/second/two-phase-commit-NAME.patch."""

from tests.benchmarks.two_phase_commit_steps import (
    C0,
    C1,
    S0,
    S1,
    committed,
    final_read,
    prepare_both,
    started,
    txn,
)


def test_replayed_execute():
    cluster = started(None)
    first = txn(cluster, C0, ("r", 0, None), ("append", 0, 1))
    copy = cluster.deliver(C0, S0)
    cluster.run_for(0.6, S0)  # the coordinator is paused
    second = txn(cluster, C1, ("r", 0, None), ("append", 0, 2))
    cluster.settle(C1, S0)
    cluster.redeliver(copy)
    cluster.settle()
    assert [call.reply["txn"][0][2] for call in (first, second) if committed(call)] == [None]


def test_dangling_branch():
    cluster = started(None)
    prepare_both(cluster)
    cluster.crash(C0)
    cluster.restart(S0)
    cluster.run_for(0.6)
    cluster.take()
    cluster.restart(C0)
    cluster.run_for(5)
    call = txn(cluster, C1, ("append", 0, 2))
    cluster.settle()
    assert committed(call)


def test_recovered_read_vote():
    cluster = started(None)
    call = prepare_both(cluster)
    cluster.take(S0, C0)
    cluster.restart(S0)
    cluster.run_for(0.2)
    assert committed(call)
    assert final_read(cluster, 0, 1) == [[1], [1]]


def test_late_refusal():
    cluster = started(None)
    call = txn(cluster, C0, ("append", 0, 1), ("append", 1, 1))
    copy = cluster.deliver(C0, S0)
    cluster.deliver(C0, S1)
    cluster.deliver(dst=C0)
    cluster.settle(C0, S1)
    cluster.settle(C0, S0)
    assert committed(call)
    cluster.take(C0, S1)
    txn(cluster, C1, ("r", 0, None))
    cluster.deliver(C1, S0)
    cluster.redeliver(copy)
    cluster.settle()
    assert final_read(cluster, 0, 1) == [[1], [1]]
