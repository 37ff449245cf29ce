"""What faults can find out about the ways in which nodes depend on each other.

Only a Compose stack knows this (``ServicePort``). In any other cluster, each member depends on all the others.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from typing import Any, Protocol, cast

from msgspec.structs import replace

from nemeses.fault import Fault
from nemeses.links import OTHERS
from nemeses.port import BasePort

MS = 1_000_000
POLL_NS = 30 * MS
CONNECT_NS = 10_000 * MS
"""how long a service that has just started may take to call its dependencies, before a fault goes on without that"""


class Services(Protocol):
    """Observations of the services of an application."""

    async def dependencies(self, node: str) -> Sequence[str]:
        """Return the nodes that ``node`` declares as its dependencies, or has connected to."""
        ...

    async def attempts(self, node: str) -> Mapping[str, int]:
        """Return how often ``node`` has tried to connect to each other node so far."""
        ...

    async def packets_sent(self, node: str) -> int:
        """Return how many packets have left the node's network so far."""
        ...

    def lost(self) -> Sequence[str]:
        """Return the services that have exited by themselves, and that no restart policy brings back."""
        ...


def services_of(port: BasePort) -> Services | None:
    """Return the observations of the cluster's services; None if its nodes are not services."""
    return cast("Services | None", getattr(port, "services", None))


def lost(port: Any) -> Sequence[str]:
    """Return the services that stay down. They make the run invalid, so it need not wait for a recovery."""
    services = services_of(port)
    return () if services is None else services.lost()


async def dependencies(fault: Fault, port: BasePort, nodes: Collection[str]) -> list[str]:
    """Return the nodes in the fault's parameter ``others``, or else those on which ``nodes`` depend."""
    found = set(str(fault.parameters.get(OTHERS, "")).split())
    if not found:
        services = services_of(port)
        for node in nodes:
            found.update(port.members if services is None else await services.dependencies(node))
    return [node for node in port.nodes if node in found and node not in nodes]


async def attempts(port: BasePort, nodes: Collection[str], peers: Collection[str]) -> int | None:
    """Return how often ``nodes`` have tried to connect to ``peers`` so far; None if the cluster cannot tell."""
    if (services := services_of(port)) is None:
        return None
    counts = [await services.attempts(node) for node in nodes]
    return sum(count.get(peer, 0) for count in counts for peer in peers)


async def until_connecting(
    port: BasePort, nodes: Collection[str], peers: Collection[str], before: int | None
) -> None:
    """Wait until one of the ``nodes``, which have just started, tries to connect to ``peers``, or all have exited.

    ``before`` counts their earlier attempts. If there were none, none is expected now.
    """
    deadline_ns = port.now() + CONNECT_NS
    while before and port.now() < deadline_ns and await attempts(port, nodes, peers) == before:
        states = await port.observe()
        if not any(states[node].up for node in nodes):
            return
        await port.sleep_until(port.now() + POLL_NS)


def pinned(fault: Fault, detail: dict[str, Any]) -> list[Fault]:
    """Return a fault with the ``services`` and ``dependencies`` that its record names."""
    fault = replace(fault, target=tuple(detail["services"]))
    if not detail["dependencies"]:
        return [fault]
    parameters = {**fault.parameters, OTHERS: " ".join(detail["dependencies"])}
    return [replace(fault, shape="between", parameters=parameters)]
