"""Gives a service a new container and new addresses (the fault ``recreate``).

Its pod stays, with its packet filters and counters, but leaves its networks and joins them again. The engine would
hand out the same addresses, so a *placeholder* takes them in between: a container whose interfaces are down.
"""

from __future__ import annotations

import asyncio
from collections import Counter
from typing import Any

from harness.live.compose.stack import Stack
from harness.live.containers import engine
from harness.live.faults.firewall import Firewall
from harness.live.third_party.pod import Pod, PodPackets


class Replacements:
    """Replaces the containers of a stack, and keeps its ``firewall`` and ``packets`` at the present addresses.

    Its methods raise UsageError if the engine fails.
    """

    def __init__(self, stack: Stack, firewall: Firewall, packets: PodPackets) -> None:
        self._stack = stack
        self._firewall = firewall
        self._packets = packets
        self._removed: Counter[str] = Counter()
        self._lock = asyncio.Lock()
        """An address is free between a pod and its placeholder, and no other pod must join then."""

    async def remove(self, node: str, *, keeps_files: bool) -> None:
        """Take the pod of a node that is down off its networks. Unless it ``keeps_files``, replace its container."""
        async with self._lock:
            with engine.reported():
                if not keeps_files:
                    await self._stack.replace(node)
                if not self._removed[node] and (pod := self._stack.pods.get(node)):
                    await self._packets.leave(node)
                    await asyncio.to_thread(self._vacate, pod)
            self._removed[node] += 1

    async def recreate(self, node: str) -> None:
        """Have the pod join its networks again."""
        async with self._lock:
            self._removed[node] -= 1
            if self._removed[node] or (pod := self._stack.pods.get(node)) is None:
                return
            with engine.reported():
                await asyncio.to_thread(pod.join)
            await asyncio.gather(
                *(asyncio.to_thread(other.allow, pod) for other in self._stack.pods.values())
            )
            await self._firewall.moved(node, ",".join(pod.addresses.values()))
            await self._packets.join(node)

    def identity(self, node: str) -> tuple[str, str]:
        pod = self._stack.pod_for(node)
        return self._stack.containers[node].id, ", ".join(pod.addresses.values()) if pod else ""

    def _vacate(self, pod: Pod) -> None:
        freed = pod.leave()
        if not freed:
            return
        client = pod.container.client
        placeholder: Any = client.containers.create(
            pod.container.attrs["Image"],
            entrypoint=["sleep", "infinity"],
            network=freed[0],
            cap_add=["NET_ADMIN"],
            labels=self._stack.labels(),
        )
        for network in freed[1:]:
            client.api.connect_container_to_network(placeholder.id, network)
        placeholder.start()
        placeholder.exec_run(["sh", "-c", "cd /sys/class/net; for l in eth*; do ip link set $l down; done"])
