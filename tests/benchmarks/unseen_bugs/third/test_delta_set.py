"""Each test fails with the patch of its name, benchmarks/unseen_bugs/third/delta-set-NAME.patch."""

from pathlib import Path

from splitbrain import Stepper

PROTOCOL = Path(__file__).parents[4] / "benchmarks/protocols/delta_set.py"


def test_cached_state():
    cluster = Stepper(PROTOCOL)
    cluster.request("n0", {"type": "add", "element": 1})
    cluster.run_for(0.3)
    cluster.restart("n0")
    cluster.fire("n0", "round")
    cluster.take()
    cluster.request("n0", {"type": "remove", "element": 1})
    cluster.run_for(5)
    assert [cluster.request(node, {"type": "read"}).reply["value"] for node in cluster.names] == [[], [], []]
