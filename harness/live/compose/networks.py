"""Gives each service a network when its container starts, and takes it away when the container exits, as Docker does.

The network is a pod's. It starts just before the container, so that its filters and the faults in force apply to the
service's first packet. Names, addresses and what happens to a service that shares the network are left to the engine.
"""

from __future__ import annotations

import asyncio
from collections import defaultdict

import docker.errors

from harness.live import settings
from harness.live.compose.shared_links import SharedFirewall, SharedPackets
from harness.live.compose.stack import Stack
from harness.live.containers import engine
from harness.live.errors import OutOfReachError, StartError
from harness.live.faults.cables import Cables
from harness.planning.subject import Subject

NOWHERE = "192.0.2.0"
"""stands in the firewall for a node whose addresses others have taken. It is reserved for documentation"""


class OwnerDownError(OutOfReachError):
    """A service cannot start yet, because the service whose network it shares is down."""


class Networks:
    """Starts and stops the pods of a stack, which all run at first. Its methods raise UsageError if the engine fails.

    ``firewall`` and ``packets`` inject the network faults, and follow the pods' addresses.
    """

    cables: Cables
    """set once the cluster exists"""

    def __init__(self, stack: Stack, subject: Subject) -> None:
        self._stack = stack
        nodes = subject.spec.node_names()
        pods = {node: stack.pods[node] for node in nodes if node in stack.pods}
        owners = {node: stack.owner_of(node) for node in nodes if node not in pods}
        self.firewall = SharedFirewall(pods, owners)
        self.packets = SharedPackets(pods, owners, subject.streams, settings.latency(subject.spec))
        self._attached = set(stack.pods)
        """the nodes whose pods run and have their rules"""
        self._detaching: set[asyncio.Task[None]] = set()
        self._pod_locks: defaultdict[str, asyncio.Lock] = defaultdict(asyncio.Lock)
        self._addresses_lock = asyncio.Lock()
        """held while the pods learn of an address, so that none of them stops meanwhile"""

    def exited(self, node: str) -> None:
        """Begin to take the network from a node whose container has exited.

        An unplugged node keeps it, because a machine that vanishes does not give up its name or its address.
        """
        if node in self._attached and not self.cables.is_unplugged(node):
            self._detaching.add(asyncio.create_task(self.detach(node)))

    async def settled(self) -> None:
        """Wait until the nodes that have exited have lost their networks."""
        if tasks := set(self._detaching):
            await asyncio.wait(tasks)
            self._detaching -= tasks
            for task in tasks:
                task.result()

    async def detach(self, node: str) -> None:
        """Stop the pod of a node that is down, if it has one that runs."""
        async with self._pod_locks[node]:
            async with self._addresses_lock:
                if node not in self._attached:
                    return
                self._attached.remove(node)
            if node in self.firewall.remotes:
                await self.firewall.refused()  # the counters vanish with the pod
                self.firewall.gone(node)
                await self.packets.leave(node)
            with engine.reported():
                await asyncio.to_thread(self._stack.pods[node].stop)

    async def attach(self, node: str) -> None:
        """Prepare the network in which a node's container is about to start. Raises StartError."""
        await self.settled()
        if node not in self._stack.pods:
            await self._share(node)
            return
        async with self._pod_locks[node]:
            if node in self._attached:
                return
            await self._start_pod(node)
            async with self._addresses_lock:
                await self._announce(node)
                self._attached.add(node)

    async def _share(self, node: str) -> None:
        """As with ``docker compose up``, a service gets a new container if the owner of its network has one."""
        owner = self._stack.owner_of(node)
        if owner not in self._stack.pods:
            return
        if owner not in self._attached:
            raise OwnerDownError(f"cannot join the network of {owner}, which is down")
        if not self._stack.joins_present_pod(node):
            with engine.reported():
                await self._stack.replace(node)

    async def _start_pod(self, node: str) -> None:
        with engine.reported():
            try:
                await asyncio.to_thread(self._stack.pods[node].start)
            except docker.errors.APIError as e:  # as when another service has taken its static address
                raise StartError(f"node {node}: {engine.one_line(e)}") from e

    async def _announce(self, node: str) -> None:
        """Give a new pod its rules, and change those of the others if it has another address."""
        stack = self._stack
        pod = stack.pods[node]
        displaced = {stack.address_owners.get(at, node) for at in pod.addresses.items()} - {node}
        stack.address_owners |= dict.fromkeys(pod.addresses.items(), node)
        async with self.cables.rebuilding(node):
            await asyncio.to_thread(pod.confine, stack.address_owners)
        await asyncio.gather(
            *(asyncio.to_thread(stack.pods[other].confine, stack.address_owners) for other in self._attached)
        )
        for other in (*displaced, node):  # the packets that were dropped so far count for the earlier owner
            await self._move_partitions(other)
        if node in self.firewall.remotes:
            await self.firewall.rebuilt(node)
            await self.packets.join(node)

    async def _move_partitions(self, node: str) -> None:
        latest = self._stack.pods[node].addresses.items()
        kept = [at for network, at in latest if self._stack.address_owners[network, at] == node] or [NOWHERE]
        if node in self.firewall.remotes and kept != self.firewall.addresses_of(node):
            await self.firewall.moved(node, ",".join(kept))
