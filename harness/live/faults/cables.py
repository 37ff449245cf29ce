"""Takes nodes off the network with iptables, as if their machines had lost power (the fault ``vanish``).

The sockets of a killed process would go on sending their FIN, and deliver it once the node is back. So outgoing
segments are not dropped but rejected: the reset goes to the node's own socket, which ends without a word to its peer.
"""

from __future__ import annotations

import asyncio
import time
from collections import Counter
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

from harness.live.faults.firewall import Firewall
from harness.live.links.client_proxies import ClientProxies
from harness.live.remote.port import checked
from harness.live.third_party import agent
from harness.live.third_party.sockets import ESTABLISHED, IDLE, Socket, sockets_at
from nemeses.types.lose_reply import CLIENTS

DRAIN_S = 5.0
"""how long the sockets of a dead node may take to end. One with unacknowledged data waits for its retransmission"""
POLL_S = 0.05
RULES = (
    "INPUT -i lo -j ACCEPT",
    f"INPUT -p tcp --dport {agent.PORT} -j ACCEPT",
    "INPUT -j DROP",
    "OUTPUT -o lo -j ACCEPT",
    f"OUTPUT -p tcp --sport {agent.PORT} -j ACCEPT",
    "OUTPUT -p tcp -j REJECT --reject-with tcp-reset",
    "OUTPUT -j DROP",
)
"""They come before all other rules. The harness still reaches the agent of a pod."""


class Cables:
    """Implements ``CablePort`` for the nodes of a ``firewall``, and for the ``clients`` that use proxies."""

    def __init__(self, firewall: Firewall, clients: ClientProxies) -> None:
        self._firewall = firewall
        self._clients = clients
        self._unplugged: Counter[str] = Counter()
        self._lock = asyncio.Lock()

    def has(self, node: str) -> bool:
        return node in self._firewall.remotes

    def is_unplugged(self, node: str) -> bool:
        return self._unplugged[node] > 0

    @asynccontextmanager
    async def rebuilding(self, node: str) -> AsyncIterator[None]:
        """Keep a node unplugged, if it is, when the block gives it a new network."""
        async with self._lock:
            yield
            if self.is_unplugged(node):
                await self._insert_rules(node)

    async def _insert_rules(self, node: str) -> None:
        await self._change(node, [f"-I {rule}" for rule in reversed(RULES)])

    async def unplug(self, node: str) -> None:
        async with self._lock:
            if not self._unplugged[node]:
                await self._insert_rules(node)
                self._clients.silence(node)
            self._unplugged[node] += 1

    async def plug(self, node: str) -> None:
        deadline = time.monotonic() + DRAIN_S
        while await self._has_leftovers(node) and time.monotonic() < deadline:  # noqa: ASYNC110
            await asyncio.sleep(POLL_S)
        async with self._lock:
            self._unplugged[node] -= 1
            if not self._unplugged[node]:
                await self._change(node, [f"-D {rule}" for rule in RULES])
                self._clients.end_silence(node)

    async def connections_to(self, node: str) -> dict[str, int]:
        addresses = self._firewall.addresses_of(node)
        found = {CLIENTS: self._clients.silenced(node)}
        for peer in self._firewall.remotes:
            if peer != node:
                sockets = await self._sockets(peer)
                found[peer] = sum(one.state == ESTABLISHED and one.remote in addresses for one in sockets)
        return {peer: count for peer, count in found.items() if count}

    async def _has_leftovers(self, node: str) -> bool:
        """Return whether a closed socket of the node has yet to tell its peer."""
        return any(
            one.state not in (ESTABLISHED, *IDLE) and one.is_external and one.port != agent.PORT
            for one in await self._sockets(node)
        )

    async def _sockets(self, node: str) -> list[Socket]:
        return await asyncio.to_thread(sockets_at, self._firewall.remotes[node])

    async def _change(self, node: str, lines: list[str]) -> None:
        await asyncio.to_thread(checked, self._firewall.remotes[node], self._firewall.restore(lines))
