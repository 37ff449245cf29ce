"""Each test fails with the patch of its name, benchmarks/unseen_bugs/third/two-phase-commit-NAME.patch."""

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


def test_remembered_reader():
    cluster = started(None)
    reader = txn(cluster, C0, ("r", 0, None), ("r", 1, None))
    cluster.take(C0, S1)
    cluster.settle()
    cluster.run_for(0.6, S0, S1, C1)  # the reader's coordinator is paused
    txn(cluster, C1, ("append", 0, 1), ("append", 1, 1))
    cluster.run_for(0.2)
    assert not committed(reader) or reader.reply["txn"][0][2] == reader.reply["txn"][1][2]


def test_cumulative_end():
    cluster = started(None)
    call = prepare_both(cluster)
    cluster.deliver(dst=C0)
    cluster.sync()
    cluster.take(C0, S1)
    assert committed(call)
    txn(cluster, C0, ("append", 3, 1), ("append", 4, 1))
    cluster.settle()
    cluster.restart(C0)
    assert final_read(cluster, 0, 1) == [[1], [1]]
