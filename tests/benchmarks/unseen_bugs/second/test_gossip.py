"""Each test fails with the patch of its name, benchmarks/unseen_bugs/second/gossip-NAME.patch."""

from tests.benchmarks.unseen_bugs.gossip_steps import ask, started


def test_last_sibling_stamp():
    cluster = started(2)
    ask(cluster, "n1", type="write", key=0, value=1)
    cluster.now_ns += 10**6
    ask(cluster, "n0", type="write", key=0, value=2)
    cluster.run_for(1)
    cluster.restart("n0")
    assert ask(cluster, "n0", type="write", key=0, value=3)["type"] == "write_ok"
    cluster.run_for(5)
    assert ask(cluster, "n0", type="read", key=0)["value"] == 3


def test_trailing_remove():
    cluster = started(2, idle_records_max=0)
    ask(cluster, "n0", type="add", element="x")
    ask(cluster, "n0", type="remove", element="x")
    cluster.run_for(7)
    cluster.restart("n0")
    assert ask(cluster, "n0", type="add", element="y") == {"type": "add_ok"}
    cluster.run_for(60)
    assert ask(cluster, "n1", type="read")["value"] == ["y"]


def test_death_before_restart():
    cluster = started(2)
    for _ in range(4):
        cluster.crash("n1")
        cluster.run_for(40)
        cluster.restart("n1")
        cluster.run_for(30)
    assert ask(cluster, "n0", type="members")["members"]["n1"]["state"] == "alive"


def test_full_buffer():
    cluster = started(2, early_updates_max=2)
    ask(cluster, "n0", type="add", element=1)
    cluster.run_for(2, "n0")
    cluster.take()
    for element in (2, 3):
        ask(cluster, "n0", type="add", element=element)
    cluster.fire("n0", "gossip")
    cluster.settle()
    cluster.run_for(60)
    assert ask(cluster, "n1", type="read")["value"] == [1, 2, 3]
