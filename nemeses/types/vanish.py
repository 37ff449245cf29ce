"""A node's machine hangs, disappears without closing its connections, and comes back without them."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Any, Protocol

from nemeses.crash import NEEDS, died, evidence, observed, restarted
from nemeses.draws import Draws
from nemeses.family import LIFE, Effect, Family, Parameter, Shape, Words, each, linger
from nemeses.fault import Fault
from nemeses.phrases import Phrase, mapping
from nemeses.port import ProcessPort
from nemeses.targets import resolve
from splitbrain_io.english import count, listing

NAME = "vanish"


class CablePort(ProcessPort, Protocol):
    """Takes nodes off the network, so that not even the end of a connection reaches their peers and clients."""

    def has_cable(self, node: str) -> bool:
        """Return whether the node has a network of its own."""
        ...

    async def unplug(self, node: str) -> None:
        """Drop all packets to and from the node. Overlapping calls add up."""
        ...

    async def plug(self, node: str) -> None:
        """Undo one ``unplug``. A connection that the node has lost is reset only when its peer sends on it."""
        ...

    async def connections_to(self, node: str) -> dict[str, int]:
        """Return how many connections to the node each peer, or ``clients``, takes to be open."""
        ...


@asynccontextmanager
async def applied(fault: Fault, port: CablePort, stream: Draws) -> AsyncIterator[Effect]:
    """Freeze, unplug and kill the nodes.

    A frozen node's kernel still acknowledges requests. Their senders then have nothing to retransmit, and so never
    provoke the reset that would end their wait.
    """
    chosen = await resolve(fault.target, port, stream)
    before = chosen.states
    effect = Effect(list(chosen.nodes), {"shape": fault.shape, **chosen.detail, **fault.parameters})
    since = port.now()
    able = [node for node in chosen.nodes if port.has_cable(node)]
    gone = [node for node in able if before[node].up]
    unplugged: list[str] = []

    async def strike(node: str) -> None:
        await port.pause(node)
        try:
            await port.sleep_until(port.now() + int(fault.parameters["hang_ms"]) * 1_000_000)
            await port.unplug(node)
            unplugged.append(node)
        finally:
            await port.kill(node)

    try:
        await each(port, gone, strike)
        half_open = {
            f"{peer}>{node}": n for node in gone for peer, n in (await port.connections_to(node)).items()
        }
        yield effect
        await linger(fault, port, since)
        after = await port.observe()
        nodes = {node: evidence(before[node], after[node]) for node in chosen.nodes}
        effect.evidence = {"nodes": nodes, "half_open": half_open, "bit": any(died(nodes[n]) for n in gone)}
        if not able:
            effect.evidence["idle"] = f"{listing(chosen.nodes)} has no network of its own"
    finally:
        try:
            await each(port, unplugged, port.plug)
        finally:
            await each(port, restarted(fault, able, before), port.start)


def _observed(seen: dict[str, Any]) -> str:
    half_open = mapping(seen.get("half_open"))
    links = listing([f"{link.replace('>', ' → ')}: {n}" for link, n in half_open.items()])
    left = f"{count(sum(half_open.values()), 'connection')} left half open"
    return f"{observed(seen)}; {left}" + (f" ({links})" if links else "")


_HANG = Parameter(
    "hang_ms", 0, 600_000, lambda s: s.between(400, 900), doc="how long the node is frozen before it vanishes"
)

FAMILY = Family(
    NAME,
    "nodes disappear without closing their connections, and come back",
    (Shape("one", "one random node", 1, parameters=(_HANG,)),),
    applied,
    takes=(LIFE,),
    needs=NEEDS,
    uses=(CablePort,),
    words=Words(
        lambda targets, _: Phrase(listing(targets) or "a node", "", "vanished without closing connections"),
        _observed,
        rank=49,
    ),
    evidence="a running node died while it had no network",
    details="A node freezes briefly, loses its network and is killed, so no FIN or RST leaves it. New connections "
    "get no answer until it restarts. After that, an old connection is reset as soon as its peer sends on it. A peer "
    "that only waits for a reply waits forever, unless it has a timeout or TCP keepalive.",
)
