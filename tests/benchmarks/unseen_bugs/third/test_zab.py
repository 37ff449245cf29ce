"""Each test fails with the patch of its name, benchmarks/unseen_bugs/third/zab-NAME.patch."""

from splitbrain import Stepper
from tests.benchmarks.zab_steps import PROTOCOL, elect, exchange, read, stand, write


def test_unlogged_epoch():
    cluster = Stepper(PROTOCOL)
    elect(cluster, "n0", "n1", "n2")
    assert write(cluster, "n0", 1, "n1", "n2")
    write(cluster, "n0", 2)
    stand(cluster, "n1")
    for _ in range(2):  # n1 ends discovery, but synchronizes nobody
        exchange(cluster, "n1", "n2")
    cluster.sync()
    elect(cluster, "n2", "n0")
    assert read(cluster, "n2", "n0") == 2
    cluster.restart("n0")
    elect(cluster, "n1", "n0")
    assert read(cluster, "n1", "n0") == 2
