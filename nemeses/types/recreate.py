"""A service's container is replaced, as in a deployment, and the new one has another address."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Any, Protocol

from nemeses.crash import NEEDS, died, evidence, observed
from nemeses.draws import Draws
from nemeses.family import LIFE, Effect, Family, Shape, Words, each, linger
from nemeses.fault import Fault
from nemeses.phrases import Phrase, of_nodes
from nemeses.port import ProcessPort
from nemeses.targets import resolve
from splitbrain_io.english import listing, were

NAME = "recreate"
ADDRESS = "address"


class ContainerPort(ProcessPort, Protocol):
    """Replaces the containers of nodes."""

    async def remove(self, node: str, *, keeps_files: bool = False) -> None:
        """Stop the node, and discard its addresses and, unless it ``keeps_files``, its container. Volumes stay."""
        ...

    async def recreate(self, node: str) -> None:
        """End a ``remove``: the node's next start also brings back the dependents that stopped with it."""
        ...

    def identity(self, node: str) -> tuple[str, str]:
        """Return the id of the node's container, and its addresses."""
        ...


@asynccontextmanager
async def applied(fault: Fault, port: ContainerPort, stream: Draws) -> AsyncIterator[Effect]:
    """Remove the nodes. Their new addresses complete the evidence when the fault has healed."""
    chosen = await resolve(fault.target, port, stream)
    before = chosen.states
    effect = Effect(list(chosen.nodes), {"shape": fault.shape, **chosen.detail})
    since = port.now()
    old = {node: port.identity(node) for node in chosen.nodes}
    running = [node for node in chosen.nodes if before[node].up]
    removed: list[str] = []

    async def remove(node: str) -> None:
        await port.remove(node, keeps_files=fault.shape == ADDRESS)
        removed.append(node)

    try:
        await each(port, running, remove)
        yield effect
        await linger(fault, port, since)
        after = await port.observe()
    finally:
        await each(port, removed, port.recreate)
        await each(port, removed, port.start)
    nodes = {
        node: evidence(before[node], after[node]) | _change(old[node], port.identity(node))
        for node in chosen.nodes
    }
    changed = [node for node in chosen.nodes if port.identity(node) != old[node]]
    effect.evidence = {"nodes": nodes, "bit": any(died(nodes[node]) for node in changed)}
    if running and not changed:
        effect.evidence["idle"] = f"the address of {listing(running)} is static or shared"


def _change(old: tuple[str, str], new: tuple[str, str]) -> dict[str, Any]:
    return {"replaced": new[0] != old[0], "address_before": old[1], "address_after": new[1]}


def _observed(seen: dict[str, Any]) -> str:
    parts = [observed(seen)]
    for name, node in of_nodes(seen):
        old, new = node.get("address_before"), node.get("address_after")
        if died(node) and new:
            whose = f"the new container of {name}" if node.get("replaced") else name
            parts.append(f"{whose} has " + ("the same address" if old == new else f"{new} instead of {old}"))
    return "; ".join(parts)


def _phrase(targets: list[str], detail: dict[str, Any]) -> Phrase:
    what = "restarted at a new address" if detail.get("shape") == ADDRESS else "replaced by a new container"
    return Phrase(listing(targets) or "a node", were(targets), what)


FAMILY = Family(
    NAME,
    "containers are replaced, and come back at a new address",
    (
        Shape("one", "one node gets a new container and a new address", 1),
        Shape(ADDRESS, "one node gets only a new address, and keeps all its files", 1, by_name=True),
    ),
    applied,
    takes=(LIFE,),
    needs=NEEDS,
    in_turn=True,
    uses=(ContainerPort,),
    words=Words(_phrase, _observed, rank=52),
    evidence="a running node got a new container or address",
    details="The service is stopped gracefully, and its container is removed. The new container has the same "
    "volumes, including anonymous ones, but none of the old one's other files. It has a new hostname, unless the "
    "Compose file sets one. Nothing answers at the old address again. A service keeps an `ipv4_address`, and an "
    "address that it shares through `network_mode`. A service that shares its network, or whose `depends_on` names "
    "it with `restart: true`, is stopped first, and started after it. So it is in an `upgrade`.",
)
