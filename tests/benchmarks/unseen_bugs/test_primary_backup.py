"""Each test fails with the patch of its name, benchmarks/unseen_bugs/first/primary-backup-NAME.patch."""

from tests.benchmarks.primary_backup_steps import R0, R1, R2, READ, M, read_anywhere, started, write


def propose_without_r1(cluster):
    """Let the manager suspect replica1, and stop once replica0 leads the next view."""
    for _ in range(10):
        for node in (R0, R2):
            cluster.fire(node, "tick")
            cluster.deliver(node, M)
        cluster.fire(M, "tick")
        cluster.settle(M, R0)
        if cluster.cores[R0].role == "candidate":
            return
    raise AssertionError("no view change")


def read_after_failover(cluster):
    cluster.crash(R0)
    cluster.take()
    cluster.run_for(1)
    return read_anywhere(cluster, R1, R2)


def test_early_renewal():
    cluster = started(None)
    propose_without_r1(cluster)
    cluster.settle(R0, R2)
    cluster.fire(R0, "tick")
    cluster.deliver(R0, M)
    cluster.redeliver(cluster.take(M, R0))
    written = write(cluster, R0, 2, R0, R2)
    cluster.restart(M, power_loss=True)
    assert read_after_failover(cluster) == (2 if written else 1)


def test_candidate_reads():
    cluster = started(None)
    assert not write(cluster, R0, 2, R0)
    propose_without_r1(cluster)
    seen = cluster.request(R0, READ).reply.get("value")
    assert seen in (None, read_after_failover(cluster))


def test_replay_without_sessions():
    cluster = started(None)
    cas = cluster.request(R0, {"type": "cas", "key": 0, "from": 1, "to": 2})
    cluster.restart(R0)
    cluster.run_for(0.2)
    cluster.retry(R0, cas)
    cluster.settle()
    assert read_anywhere(cluster, R0) == 2
    assert cas.reply == {"type": "cas_ok"}


def test_pending_failover():
    cluster = started(None)
    cluster.crash(R0)
    cluster.run_for(0.25)
    assert cluster.cores[R1].role == "candidate"
    cluster.restart(R1)
    cluster.run_for(5)
    assert write(cluster, R1, 2)
