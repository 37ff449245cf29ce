"""What faults can find out about the services of a stack (``Services`` in nemeses/services.py)."""

from __future__ import annotations

import asyncio
from collections import Counter

from harness.live.compose.stack import Stack


class Observations:
    """Reads the Compose file and the counters of the pods. One-shot services are no dependencies."""

    def __init__(self, stack: Stack) -> None:
        self._stack = stack

    async def dependencies(self, node: str) -> list[str]:
        replicas = self._stack.replicas
        own = replicas[node].service
        declared = self._stack.project.services[own].get("depends_on", {})
        needed = {*declared, *(replicas[peer].service for peer in await self.attempts(node))} - {own}
        return [other for other, replica in replicas.items() if replica.service in needed]

    async def attempts(self, node: str) -> dict[str, int]:
        if (pod := self._stack.pod_for(node)) is None:
            return {}
        owners = {at: other for other, one in self._stack.pods.items() for at in one.all_addresses}
        counts: Counter[str] = Counter()
        for address, count in (await asyncio.to_thread(pod.connections)).items():
            if address:
                counts[owners[address]] += count
        return dict(counts)

    async def packets_sent(self, node: str) -> int:
        pod = self._stack.pod_for(node)
        return 0 if pod is None else await asyncio.to_thread(pod.packets_sent)
