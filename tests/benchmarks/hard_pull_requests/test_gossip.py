"""Each test fails with the patch of its name, benchmarks/pull_requests/hard/gossip-KIND-NAME.patch."""

from nodes.gossip.messages import PingRequest
from splitbrain import Stepper
from tests.nodes.gossip.one import One


def started(nodes, **config):
    cluster = Stepper("gossip", nodes, config=config)
    cluster.run_for(3)
    return cluster


def ask(cluster, node, **body):
    call = cluster.request(node, body)
    cluster.sync(node)
    return call.reply


def test_nacked_relays():
    node = One()
    for seq in range(1, 101):
        node.receive("n1", PingRequest(seq, "n2"))
        node.timer("relay", 1000)
    assert len(node.core.detector._nacked) <= 1


def test_blocked_reports():
    cluster = started(3)
    ask(cluster, "n2", type="add", element="lost")
    ask(cluster, "n2", type="remove", element="lost")
    cluster.fire("n2", "push_pull")
    cluster.deliver("n2", "n0")
    cluster.crash("n2")  # for good: it has reported its updates, but sent none
    cluster.take()
    ask(cluster, "n1", type="add", element="x")
    cluster.run_for(3)
    cluster.run_for(40, "n1")  # declares n0 dead
    ask(cluster, "n1", type="remove", element="x")
    ask(cluster, "n1", type="add", element="y")
    cluster.run_for(10, "n1")  # drops the tombstones
    cluster.take()
    cluster.run_for(90)
    assert ask(cluster, "n0", type="read")["value"] == ["y"]


def test_trimmed_replay():
    cluster = started(2, early_updates_max=2, idle_records_max=0)
    cluster.crash("n1")
    for value, key in enumerate("abcda"):
        assert ask(cluster, "n0", type="write", key=key, value=value)["type"] == "write_ok"
    cluster.fire("n0", "reconnect")  # compacts the log
    cluster.sync("n0")
    cluster.restart("n0")
    assert [ask(cluster, "n0", type="read", key=key).get("value") for key in "bcda"] == [1, 2, 3, 4]


def test_outranked_leave():
    cluster = started(3)
    cluster.restart("n2")  # raises its incarnation
    cluster.run_for(3)
    cluster.crash("n2")
    cluster.run_for(20)
    cluster.restart("n2")
    assert ask(cluster, "n2", type="leave") == {"type": "leave_ok"}
    cluster.run_for(60)
    assert ask(cluster, "n0", type="members")["members"]["n2"]["state"] == "left"
