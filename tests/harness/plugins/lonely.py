"""A family of faults from another package, which isolates one node and judges itself whether it took effect."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

from nemeses.draws import Draws
from nemeses.family import Effect, Family, Shape, linger
from nemeses.fault import Fault
from nemeses.links import Between
from nemeses.port import FaultPort
from nemeses.targets import resolve
from nemeses.types.partition import others


@asynccontextmanager
async def applied(fault: Fault, port: FaultPort, stream: Draws) -> AsyncIterator[Effect]:
    side = await resolve(fault.target, port, stream)
    links = list(Between(side.nodes, others(port.nodes, side.nodes)))
    since, before = port.now(), port.links()
    refused = sum(before[link].refused for link in links if link in before)
    effect = Effect(list(side.nodes), {"shape": fault.shape})
    handle = await port.cut(links)
    try:
        yield effect
        await linger(fault, port, since)
        after = port.links()
        effect.evidence = {"bit": sum(after[link].refused for link in links if link in after) > refused}
    finally:
        await port.release(handle)


FAMILY = Family(
    "lonely", "one node alone", (Shape("alone", "cut off", 1, (("leader", 1),), nodes_min=2),), applied
)
