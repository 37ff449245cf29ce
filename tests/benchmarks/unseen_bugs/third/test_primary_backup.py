"""Each test fails with the patch of its name, benchmarks/unseen_bugs/third/primary-backup-NAME.patch."""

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


def test_released_lease():
    cluster = started(None)
    cluster.restart(R0)
    heartbeat = cluster.take(R0, M)
    cluster.run_for(0.1)
    cluster.redeliver(heartbeat)
    cluster.run_for(0.2, M, R1, R2)
    written = write(cluster, R1, 2, R1, R2)
    assert ask(cluster, R0, READ, R0)["value"] == (2 if written else 1)


def test_resumed_view():
    cluster = Stepper(PROTOCOL)
    cluster.deliver(dst=M)
    cluster.sync()
    proposal = cluster.deliver(M, R0)
    cluster.settle()
    assert write(cluster, R0, 1)
    cluster.request(R0, {"type": "write", "key": 1, "value": 1})
    cluster.deliver(src=R0)
    cluster.restart(R0, power_loss=True)
    cluster.take(R0, M)
    cluster.redeliver(proposal)
    cluster.run_for(0.1)
    assert write(cluster, R0, 2)
    cluster.crash(R0)
    cluster.run_for(1)
    assert read_anywhere(cluster, R1, R2) == 2
