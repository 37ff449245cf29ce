"""Broadcast (Maelstrom's): a message sent to one node must reach all."""

from __future__ import annotations

from math import isqrt
from typing import Any

from checkers.history import Op
from workloads.generators import Gen
from workloads.grow_only import READ_PERCENT, adds_and_reads, read_once
from workloads.options import resolve
from workloads.port import Call, Workload
from workloads.probes import fixed, new_value, request
from workloads.replies import Elements, field, ok

OPTIONS = (READ_PERCENT,)


class BroadcastClient:
    async def invoke(self, op: Op, node: str, call: Call) -> Op:
        if op.f == "read":
            return ok(op, node, field(await call(node, {"type": "read"}), "messages", Elements) or [])
        await call(node, {"type": "broadcast", "message": op.value})
        return ok(op, node, op.value)


def grid(nodes: tuple[str, ...]) -> dict[str, list[str]]:
    """Return each node's neighbours on a grid about as wide as high, Maelstrom's default topology."""
    width = max(1, isqrt(len(nodes) - 1) + 1) if nodes else 1
    out: dict[str, list[str]] = {}
    for i, node in enumerate(nodes):
        column = i % width
        near = [i - width, i + width, *([i - 1] if column else []), *([i + 1] if column < width - 1 else [])]
        out[node] = [nodes[j] for j in sorted(near) if 0 <= j < len(nodes)]
    return out


def setup(nodes: tuple[str, ...]) -> list[tuple[str, dict[str, Any]]]:
    """Send every node the topology."""
    topology = grid(nodes)
    return [(node, {"type": "topology", "topology": topology}) for node in nodes]


def generator(options: dict[str, Any]) -> Gen:
    """Return the endless main-phase generator, which mixes reads with broadcasts of 0, 1, 2, ..."""
    return adds_and_reads("broadcast", resolve("broadcast", OPTIONS, options)["read_percent"])


def final(options: dict[str, Any]) -> Gen:
    """Read once on every thread."""
    resolve("broadcast", OPTIONS, options)
    return read_once()


WORKLOAD = Workload(
    name="broadcast",
    doc="Messages that must reach every node. Finds lost writes and replicas that never converge.",
    protocol="`broadcast` (message) sends a message, and `read` returns a list in `messages`. Setup sends "
    "`topology` (topology), which nodes may ignore.",
    client=BroadcastClient,
    generator=generator,
    final=final,
    probe=fixed(request("read"), new_value("broadcast")),
    reads=frozenset({"read"}),
    checkers=("set-full", "convergence", "stats", "availability", "progress"),
    requests=("topology", "broadcast", "read"),
    setup=setup,
    options=OPTIONS,
)
