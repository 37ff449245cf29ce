"""Self-checks of the simulated network: every frame is accounted for, and none crosses a partition.

| rule | checked by |
|---|---|
| each frame sent, or duplicated by a fault, was delivered, blocked or dropped, or is in flight | `balance` |
| a node received as many frames as links delivered to it | `balance` |
| no frame reaches a node over a link that is cut | `leaked` |

Nodes and links keep independent counters, which are compared.
"""

from __future__ import annotations

from collections.abc import Mapping

from harness.sim.event_loop import World
from harness.sim.network import ActiveFaults, SimLink
from harness.sim.node import SimNode


def balance(world: World, nodes: Mapping[str, SimNode]) -> str:
    """Compare the nodes' frame counters with those of the links. Return the first mismatch as a message, or ""."""
    flying = in_flight(world)
    inbound = dict.fromkeys(nodes, 0)
    for name, node in nodes.items():
        went = 0
        for dst, link in node.links.items():
            inbound[dst] += link.delivered
            went += link.delivered + link.refused + link.lost - link.doubled + flying.get((name, dst), 0)
        if went != node.sent:
            return f"{name} sent {node.sent} frames, but its links account for {went}"
    for name, node in nodes.items():
        if node.received != inbound[name]:
            return f"{name} received {node.received} frames, but the links delivered {inbound[name]} to it"
    return ""


def in_flight(world: World) -> dict[tuple[str, str], int]:
    """Return how many frames are in flight on each link."""
    flying: dict[tuple[str, str], int] = {}
    for call in world.planned():
        link = getattr(call, "__self__", None)
        if isinstance(link, SimLink):
            flying[link.src, link.dst] = flying.get((link.src, link.dst), 0) + 1
    return flying


def leaked(in_force: ActiveFaults) -> str:
    """Return an error message if any link delivered frames while it was cut, else ""."""
    for (src, dst), frames in in_force.leaks.items():
        return f"the link from {src} to {dst} delivered {frames} frames while it was cut"
    return ""
