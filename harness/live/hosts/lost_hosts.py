"""Keeps track of the hosts that are out of reach, and restarts their nodes when they are back."""

from __future__ import annotations

import asyncio
from collections.abc import Mapping
from typing import Any

from harness.live.hosts.host import Machine
from harness.live.operators import Operator
from splitbrain_io.english import listing, were

RETRY_S = 1.0


class LostHosts(Operator):
    """A node counts as down once its host is lost, but its process may live on, even paused. A start replaces it."""

    def __init__(self, machines: Mapping[str, Machine]) -> None:
        self.nodes: set[str] = set()
        """the nodes whose hosts are lost now"""
        self._machines = machines
        self._ever: set[str] = set()

    def add(self, node: str) -> None:
        if node not in self.nodes:
            self.nodes.add(node)
            self._ever.add(node)
            self.cluster.spawn(self._restart(node))

    def figures(self) -> dict[str, Any]:
        hosts = [self._machines[node].name for node in sorted(self._ever)]
        warning = (
            f"{listing(hosts)} {were(hosts)} out of reach during the run, so a node counted as down, and was "
            "neither disturbed nor checked meanwhile; check the connection, and repeat the run"
        )
        return {"warnings": [warning]} if hosts else {}

    async def _restart(self, node: str) -> None:
        while node in self.nodes:
            await asyncio.sleep(RETRY_S)
            if await asyncio.to_thread(self._machines[node].is_reachable) and node in self.nodes:
                await self.cluster.start(node)
