"""A third-party system's nodes in a cluster for experiments."""

from __future__ import annotations

import asyncio

from msgspec.structs import asdict

from harness.live.cluster import LiveCluster
from harness.live.playground.messages import Node, state_of
from harness.live.third_party.conversation import AdapterChannel
from harness.systems.compose.adapter import ComposeAdapter
from harness.systems.port import Adapter, group_of, ports_of
from nemeses.port import NodeState

PORTLESS_S = 0.5
"""how long nodes without a port get to fail, which is the only sign of a bad start"""


class AdapterNodes:
    """The status has each node's ``Place``, from which a command makes the system's own client."""

    def __init__(self, adapter: Adapter, cluster: LiveCluster) -> None:
        self._adapter = adapter
        self._cluster = cluster

    async def start(self) -> None:
        """Start the nodes, and wait until they form a cluster."""
        await self._cluster.start_all()
        if not any(map(self._ports, self._cluster.nodes)):
            await asyncio.sleep(PORTLESS_S)

    def close(self) -> None:
        """Do nothing: the cluster owns the clients' proxies."""

    async def status(self) -> list[Node]:
        return [self._status(name, observed) for name, observed in (await self._cluster.observe()).items()]

    def _status(self, name: str, observed: NodeState) -> Node:
        member = self._cluster.member(name)
        assert isinstance(member.channel, AdapterChannel)
        place = member.channel.place
        seen = member.channel.seen if observed.up else {}
        endpoints = {
            node: {port: place.endpoint(port, node) for port in self._ports(node)}
            for node in self._cluster.nodes
        }
        fields = asdict(place)
        state = state_of(observed, is_serving=self._cluster.serving(name))
        if state == "down" and name not in self._cluster.members:
            state = "spare"
        elif state == "running" and not seen.get("ready", {}).get("ready", True):
            state = "not-ready"
        return Node(
            name,
            state,
            role=seen.get("role", {}).get("role", "-"),
            addresses=[f"{host}:{port}" for host, port in endpoints[name].values()] or [place.address],
            place=fields | {"endpoints": endpoints},
            exit_reason=member.end,
        )

    def _ports(self, node: str) -> tuple[int, ...]:
        if isinstance(self._adapter, ComposeAdapter) and (group := group_of(self._adapter, node)):
            return self._adapter.awaited_ports(group)
        return ports_of(self._adapter, node)
