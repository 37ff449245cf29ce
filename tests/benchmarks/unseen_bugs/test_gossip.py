"""Each test fails with the patch of its name, benchmarks/unseen_bugs/first/gossip-NAME.patch."""

from nodes.gossip.messages import Missing
from tests.benchmarks.unseen_bugs.gossip_steps import ask, started
from tests.nodes.gossip.one import One


def test_compacted_initial_sync():
    empty = One(idle_records_max=0)  # has lost its disk, and reaches no peer
    assert empty.ask(type="read")["type"] == "error"
    empty.timer("reconnect", 3000)
    restarted = One(records=empty.disk, idle_records_max=0)
    assert restarted.ask(type="read")["type"] == "error"


def test_compacted_removal():
    cluster = started(3, idle_records_max=0)
    cluster.crash("n2")
    assert ask(cluster, "n0", type="force_leave", member="n2") == {"type": "force_leave_ok"}
    cluster.run_for(7)
    cluster.restart("n0")
    cluster.restart("n1")
    cluster.run_for(30)
    assert ask(cluster, "n0", type="members")["members"]["n2"]["state"] == "left"


def test_equal_vectors():
    cluster = started(2)
    ask(cluster, "n1", type="add", element="x")
    cluster.run_for(3)
    cluster.run_for(30, "n1")  # declares n0 dead
    ask(cluster, "n1", type="remove", element="x")
    ask(cluster, "n1", type="add", element="y")
    cluster.run_for(10, "n1")  # drops the tombstones
    cluster.take()
    cluster.fire("n0", "push_pull")
    cluster.deliver("n0", "n1")
    cluster.deliver("n1", "n0", Missing)  # overtakes the report
    cluster.run_for(90)
    assert ask(cluster, "n0", type="read")["value"] == ["y"]


def test_idempotent_remove():
    cluster = started(2)
    ask(cluster, "n0", type="add", element="x")
    cluster.run_for(1)
    cluster.request("n0", {"type": "remove", "element": "x"})
    second = cluster.request("n0", {"type": "remove", "element": "x"})
    cluster.restart("n0", power_loss=True)
    cluster.run_for(5)
    assert ask(cluster, "n0", type="read")["value"] == ([] if second.reply else ["x"])
