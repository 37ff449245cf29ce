"""What faults can find out about the services of a stack (``Services`` in nemeses/services.py)."""

from __future__ import annotations

import asyncio
from collections.abc import Collection

from harness.live.compose.service_pod import OUTSIDE
from harness.live.compose.stack import Stack


class Observations:
    """Reads the Compose file and the counters of the pods.

    One-shot services are no dependencies. Nor is the owner of a shared network, without which a service cannot start.
    """

    def __init__(self, stack: Stack, lost: Collection[str]) -> None:
        self._stack = stack
        self._lost = lost

    def lost(self) -> list[str]:
        return sorted(self._lost)

    async def dependencies(self, node: str) -> list[str]:
        replicas = self._stack.replicas
        own = replicas[node].service
        declared = self._stack.project.services[own].get("depends_on", {})
        needed = {*declared, *(replicas[peer].service for peer in await self.attempts(node))} - {own}
        needed.discard(replicas[self._stack.owner_of(node)].service)
        return [other for other, replica in replicas.items() if replica.service in needed]

    async def attempts(self, node: str) -> dict[str, int]:
        """An attempt to connect to a node that is down usually ends with the lookup of its name."""
        if (pod := self._stack.pod_for(node)) is None:
            return {}
        counts = await asyncio.to_thread(pod.connections)
        del counts[OUTSIDE]
        for name, lookups in (await asyncio.to_thread(pod.failed_lookups)).items():
            counts.update(dict.fromkeys(self._stack.nodes_named(name), lookups))
        return dict(counts)

    async def packets_sent(self, node: str) -> int:
        pod = self._stack.pod_for(node)
        return 0 if pod is None else await asyncio.to_thread(pod.packets_sent)
