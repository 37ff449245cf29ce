"""Which addresses a simulated node is given when it joins."""

import pytest

from harness.planning.random_streams import Streams
from harness.planning.spec import RunSpec
from harness.sim.cluster import SimCluster
from nodes.kernel import Start
from nodes.systems import SYSTEMS


@pytest.mark.parametrize(
    ("system", "config", "known"),
    [("gossip", {"discover": True}, {"n0", "n1", "n2"}), ("raft", {}, {"n0", "n2"})],
)
def test_only_a_node_that_introduces_itself_is_told_of_later_members(system, config, known):
    books = {}

    def on_step(_time, node, _core, event, *_):
        if type(event) is Start:
            books[node] = set(event.addresses)

    spec = RunSpec(system=system, nodes=1, spares=2, options={"config": config})
    cluster = SimCluster(spec, SYSTEMS[system], Streams(1), on_step=on_step)

    async def main():
        await cluster.start_all()
        cluster._roster.asleep.clear()
        await cluster.admit("n2", ("n1", "n2"))
        await cluster.sleep_until(100_000_000)

    cluster.drive(main())
    assert books["n2"] == known
