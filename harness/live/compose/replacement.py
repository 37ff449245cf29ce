"""Gives a service a new container and new addresses (the fault ``recreate``).

The engine hands out the lowest free address, which is usually the old one. So a *placeholder* takes that first: a
container whose interfaces are down.
"""

from __future__ import annotations

import asyncio
from ipaddress import IPv4Address
from typing import Any

from harness.live.compose.networks import Networks
from harness.live.compose.service_pod import ServicePod
from harness.live.compose.stack import Stack
from harness.live.containers import engine


class Replacements:
    """Replaces the containers of a stack. Its methods raise UsageError if the engine fails."""

    def __init__(self, stack: Stack, networks: Networks) -> None:
        self._stack = stack
        self._networks = networks
        self._lock = asyncio.Lock()

    async def remove(self, node: str, *, keeps_files: bool) -> None:
        """Take its addresses from a node that is down, for good. Unless it ``keeps_files``, replace its container."""
        await self._networks.detach(node)
        async with self._lock:
            with engine.reported():
                if pod := self._stack.pods.get(node):
                    await asyncio.to_thread(self._occupy_addresses, pod)
                if not keeps_files:
                    await self._stack.replace(node)

    def identity(self, node: str) -> tuple[str, str]:
        pod = self._stack.pod_for(node)
        return self._stack.containers[node].id, ", ".join(pod.addresses.values()) if pod else ""

    def _occupy_addresses(self, pod: ServicePod) -> None:
        """Have placeholders take a stopped pod's addresses. Lower ones, of other stopped pods, are given back."""
        wanted = {net: IPv4Address(at) for net, at in pod.addresses.items() if net not in pod.static_networks}
        surplus = []
        while wanted:
            placeholder = self._start_placeholder(pod, list(wanted))
            endpoints = placeholder.attrs["NetworkSettings"]["Networks"]
            taken = {network: IPv4Address(endpoints[network]["IPAddress"]) for network in wanted}
            surplus += [(placeholder.id, network) for network in wanted if taken[network] != wanted[network]]
            wanted = {network: at for network, at in wanted.items() if taken[network] < at}
        for container, network in surplus:
            pod.container.client.api.disconnect_container_from_network(container, network)

    def _start_placeholder(self, pod: ServicePod, networks: list[str]) -> Any:
        client = pod.container.client
        placeholder = client.containers.create(
            pod.container.attrs["Image"],
            entrypoint=["sleep", "infinity"],
            network=networks[0],
            cap_add=["NET_ADMIN"],
            labels=self._stack.labels(),
        )
        for network in networks[1:]:
            client.api.connect_container_to_network(placeholder.id, network)
        placeholder.start()
        placeholder.exec_run(["sh", "-c", "cd /sys/class/net; for l in eth*; do ip link set $l down; done"])
        placeholder.reload()
        return placeholder
