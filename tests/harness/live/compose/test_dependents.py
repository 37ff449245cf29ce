"""Which services restart with a dependency, and when. The stack and the cluster are stand-ins."""

import asyncio
from unittest.mock import AsyncMock, Mock

from harness.live.compose.dependents import Dependents
from harness.live.compose.rewrite import Replica

RESTART = {"restart": True}
NEEDS = {
    "api": {},
    "web": {},
    "proxy": {"api": RESTART, "web": RESTART},
    "killed": {"api": RESTART},
    "edge": {"proxy": RESTART, "api": {}},
}


def test_direct_dependents_are_down_until_all_their_dependencies_are_back():
    down = {"killed"}
    stack = Mock(replicas={name: Replica(name, name, name) for name in NEEDS})
    stack.project.services = {name: {"depends_on": needs} for name, needs in NEEDS.items()}
    cluster = Mock(
        nodes=list(NEEDS),
        up=lambda node: node not in down,
        stop=AsyncMock(side_effect=down.add),
        start=AsyncMock(side_effect=down.remove),
        at_once=lambda acts: asyncio.gather(*(act() for act in acts)),
    )
    dependents = Dependents(stack, cluster)

    async def replace():
        for node in ("api", "web"):
            await dependents.stop(node)
            await dependents.started(node)  # by another fault, before it has an address
        for node in ("api", "web"):
            assert down == {"killed", "proxy"}
            dependents.release(node)
            await dependents.started(node)

    asyncio.run(replace())
    assert down == {"killed"}


def test_a_stand_in_is_not_restarted_with_its_dependency():
    stack = Mock(replicas={name: Replica(name, name, name) for name in NEEDS})
    stack.project.services = {name: {"depends_on": needs} for name, needs in NEEDS.items()}
    cluster = Mock(nodes=list(NEEDS), stop=AsyncMock())

    async def stop_api():
        cluster.at_once = lambda acts: asyncio.gather(*(act() for act in acts))
        await Dependents(stack, cluster, frozenset({"proxy"})).stop("api")

    asyncio.run(stop_api())
    cluster.stop.assert_awaited_once_with("killed")
