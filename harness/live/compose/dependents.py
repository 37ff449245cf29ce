"""Restarts the services whose ``depends_on`` has ``restart: true``, when their dependency is replaced.

As in ``docker compose up``, they stop before the dependency does, and start once it meets their condition. Their own
dependents keep running, and so do stand-ins.
"""

from __future__ import annotations

from collections.abc import Collection
from functools import partial

from harness.live.cluster import LiveCluster
from harness.live.compose.stack import Stack
from harness.live.members.startup import until_serving


class Dependents:
    """A replacement calls ``stop``, then ``release`` when the node's next start is to bring them back."""

    def __init__(self, stack: Stack, cluster: LiveCluster, stand_ins: frozenset[str] = frozenset()) -> None:
        self._stand_ins = stand_ins
        self._stack = stack
        self._cluster = cluster
        self._waiting: dict[str, set[str]] = {}
        """a node that is being replaced -> the nodes that wait for it"""
        self._released: set[str] = set()

    def _conditions(self, node: str) -> dict[str, str]:
        """Return the nodes that restart with this one, and the condition of each."""
        replicas = self._stack.replicas
        found = {}
        for other in self._cluster.nodes:
            needs = self._stack.project.services[replicas[other].service].get("depends_on", {})
            need = needs.get(replicas[node].service, {})
            if need.get("restart") and other not in self._stand_ins:
                found[other] = need.get("condition", "")
        return found

    def _is_waiting(self, node: str) -> bool:
        return any(node in nodes for nodes in self._waiting.values())

    async def stop(self, node: str, *, but: Collection[str] = ()) -> None:
        """Stop a node's dependents. One that is down for another reason will not be started."""
        cluster = self._cluster
        declared = self._conditions(node).keys() - but
        stopped = {other for other in declared if cluster.up(other) or self._is_waiting(other)}
        self._waiting.setdefault(node, set()).update(stopped)
        await cluster.at_once([partial(cluster.stop, other) for other in stopped])

    def release(self, node: str) -> None:
        self._released.add(node)

    async def started(self, node: str) -> None:
        """Start the dependents of a node that was released. If it never gets healthy, they start nevertheless."""
        if node not in self._released:
            return
        self._released.remove(node)
        cluster = self._cluster
        if node in cluster.nodes and "service_healthy" in self._conditions(node).values():
            await until_serving([cluster.member(node)], cluster.startup.rules.timeout_s)
        due = [other for other in self._waiting.pop(node, ()) if not self._is_waiting(other)]
        await cluster.at_once([partial(self._restart, other) for other in due])

    async def _restart(self, node: str) -> None:
        await self._cluster.stop(node)  # another fault may have started it too early
        await self._cluster.start(node)
