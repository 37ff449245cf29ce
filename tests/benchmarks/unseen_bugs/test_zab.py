"""Each test fails with the patch of its name, benchmarks/unseen_bugs/first/zab-NAME.patch."""

from splitbrain import Stepper
from tests.benchmarks.zab_steps import PROTOCOL, elect, exchange, read, stand, write

OK = {"type": "write_ok"}


def started():
    cluster = Stepper(PROTOCOL)
    elect(cluster, "n0", "n1", "n2")
    assert write(cluster, "n0", 1, "n1", "n2") == OK
    return cluster


def discover(cluster, leader, follower):
    """Run an election until NEWLEADER is on its way to the follower."""
    stand(cluster, leader)
    exchange(cluster, leader, follower)
    exchange(cluster, leader, follower)
    cluster.settle(leader)


def test_epoch_before_history():
    cluster = started()
    for value in range(2, 71):
        assert write(cluster, "n0", value, "n1") == OK
    elect(cluster, "n0", "n2")
    cluster.crash("n0")
    elect(cluster, "n1", "n2")
    cluster.run_for(0.2)
    assert read(cluster, "n1", "n2") == 70


def test_rejected_copy():
    cluster = started()
    call = cluster.request("n2", {"type": "write", "key": 1, "value": 2})
    copy = cluster.deliver("n2", "n0")
    cluster.deliver("n0", "n1")
    cluster.sync()
    elect(cluster, "n1", "n0", "n2")
    cluster.redeliver(copy)
    cluster.settle()
    assert read(cluster, "n1", "n2") == 2
    assert call.reply in (None, OK)


def test_repeated_new_leader():
    cluster = started()
    cluster.crash("n0")
    discover(cluster, "n2", "n1")
    cluster.deliver("n2", "n1")
    cluster.sync("n1")
    assert cluster.take("n1", "n2")
    cluster.run_for(5)
    assert write(cluster, "n2", 2, "n1") == OK


def test_proposal_after_promise():
    cluster = started()
    discover(cluster, "n2", "n1")
    late = cluster.take("n2", "n1")
    written = write(cluster, "n0", 2, "n1") == OK
    cluster.redeliver(late)
    cluster.settle("n1", "n2")
    assert read(cluster, "n2", "n1") == (2 if written else 1)
