"""A witness for each regression of two-phase commit: one scenario, run with and without the defect."""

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


def test_presumes_abort_early():
    def scenario(bug):
        cluster = started(bug)
        call = prepare_both(cluster)
        cluster.run_for(0.15, C0, S0)  # shard0 inquires while the other vote is delayed
        cluster.settle()
        assert committed(call)
        return final_read(cluster, 0, 1)

    assert scenario(None) == [[1], [1]]
    assert scenario("presumes-abort-early") == [None, [1]]


def test_readers_skip_vote():
    def scenario(bug):
        cluster = started(bug)
        reader = txn(cluster, C0, ("r", 0, None), ("r", 1, None))
        cluster.settle(C0, S0)
        cluster.restart(S0)  # the read lock is gone
        writer = txn(cluster, C1, ("append", 0, 1), ("append", 1, 1))
        cluster.settle(C1, S0, S1)
        assert committed(writer)
        cluster.settle()
        return reader.reply

    assert scenario(None)["code"] == 30
    assert scenario("readers-skip-vote")["txn"] == [["r", 0, None], ["r", 1, [1]]]


def test_reuses_ids():
    def scenario(bug):
        cluster = started(bug)
        prepare_both(cluster)
        cluster.take(dst=C0)
        cluster.restart(C0)
        call = txn(cluster, C0, ("append", 3, 2))  # at shard0, too
        cluster.settle()
        assert committed(call)
        return final_read(cluster, 0, 1, 3)

    assert scenario(None) == [None, None, [2]]
    assert scenario("reuses-ids") == [[1], None, None]


def test_unforced_commit():
    def scenario(bug):
        cluster = started(bug)
        call = prepare_both(cluster)
        cluster.settle()
        assert committed(call)
        cluster.restart(S0, power_loss=True)
        return final_read(cluster, 0, 1)

    assert scenario(None) == [[1], [1]]
    assert scenario("unforced-commit") == [None, [1]]


def test_in_doubt_unlocked():
    def scenario(bug):
        cluster = started(bug)
        call = prepare_both(cluster)
        cluster.deliver(dst=C0)
        cluster.settle(C0, S1)
        assert committed(call)
        cluster.take(dst=S0)
        cluster.restart(S0)
        reader = txn(cluster, C1, ("r", 0, None), ("r", 1, None))
        cluster.settle()
        return reader.reply

    assert scenario(None)["code"] == 30
    assert scenario("in-doubt-unlocked")["txn"] == [["r", 0, None], ["r", 1, [1]]]
