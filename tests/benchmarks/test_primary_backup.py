"""A witness for each regression of primary-backup: one scenario, run with and without the defect."""

from splitbrain import Stepper
from tests.benchmarks.primary_backup_steps import (
    PROTOCOL,
    R0,
    R1,
    R2,
    READ,
    M,
    ask,
    read_anywhere,
    started,
    write,
)


def fail_over(cluster):
    """Leave replica0 behind, and write 2 as soon as replica1 accepts that."""
    for _ in range(40):
        cluster.run_for(0.025, M, R1, R2)
        if write(cluster, R1, 2, M, R1, R2):
            return
    raise AssertionError("no failover")


def test_lease_from_receipt():
    def scenario(bug):
        cluster = started(bug)
        cluster.fire(R0, "tick")
        cluster.deliver(R0, M)
        grant = cluster.take(M, R0)  # replica0 is paused before it reads this
        fail_over(cluster)
        cluster.redeliver(grant)
        return cluster.request(R0, READ).reply

    assert scenario(None)["code"] == 11
    assert scenario("lease-from-receipt")["value"] == 1


def test_forgets_lease():
    def scenario(bug):
        cluster = started(bug)
        cluster.restart(M)
        fail_over(cluster)
        return cluster.request(R0, READ).reply

    assert scenario(None)["code"] == 11
    assert scenario("forgets-lease")["value"] == 1


def test_reinstalls_view():
    def scenario(bug):
        cluster = Stepper(PROTOCOL, bug=bug)
        cluster.settle(M, R0)
        install = cluster.deliver(R0, R1)
        cluster.run_for(0.1)
        assert write(cluster, R0, 1)
        cluster.redeliver(install)
        cluster.crash(R0)
        cluster.run_for(1, M, R1, R2)
        return ask(cluster, R1, READ)

    assert scenario(None)["value"] == 1
    assert scenario("reinstalls-view")["code"] == 20


def test_snapshot_without_sessions():
    def scenario(bug):
        cluster = started(bug)
        cas = cluster.request(R0, {"type": "cas", "key": 0, "from": 1, "to": 2})
        cluster.deliver(src=R0)
        cluster.crash(R0)
        cluster.run_for(0.6, M, R1, R2)
        assert cas.reply is None
        again = cluster.retry(R1, cas)
        cluster.settle()
        assert read_anywhere(cluster, R1, R2) == 2
        return again.reply

    assert scenario(None) == {"type": "cas_ok"}
    assert scenario("snapshot-without-sessions")["code"] == 22


def test_promotes_from_proposal():
    def scenario(bug):
        cluster = started(bug)
        cluster.crash(R1)
        cluster.run_for(0.3, M, R0, R2)
        assert write(cluster, R0, 2)
        cluster.crash(R0)
        cluster.restart(R1)  # the manager proposes to add it before it suspects the primary
        cluster.run_for(1, M, R1, R2)
        return read_anywhere(cluster, R1, R2)

    assert scenario(None) == 2
    assert scenario("promotes-from-proposal") == 1
