"""A set that only grows (Maelstrom's g-set): clients add elements, and read the whole set."""

from __future__ import annotations

from typing import Any

from checkers.history import Op
from workloads.generators import Gen
from workloads.grow_only import READ_PERCENT, adds_and_reads, read_once
from workloads.options import resolve
from workloads.port import Call, Workload
from workloads.probes import fixed, new_value, request
from workloads.replies import Elements, field, ok

OPTIONS = (READ_PERCENT,)


class GSetClient:
    """A client for the grow-only set workload."""

    async def invoke(self, op: Op, node: str, call: Call) -> Op:
        if op.f == "read":
            return ok(op, node, field(await call(node, {"type": "read"}), "value", Elements) or [])
        await call(node, {"type": "add", "element": op.value})
        return ok(op, node, op.value)


def generator(options: dict[str, Any]) -> Gen:
    """Return the endless main-phase generator, which mixes reads with adds of 0, 1, 2, ..."""
    return adds_and_reads("add", resolve("g-set", OPTIONS, options)["read_percent"])


def final(options: dict[str, Any]) -> Gen:
    """Read once on every thread."""
    resolve("g-set", OPTIONS, options)
    return read_once()


WORKLOAD = Workload(
    name="g-set",
    doc="A set that only grows. Finds lost writes and replicas that never converge.",
    protocol="`add` (element) adds to the set, and `read` returns a list in `value`.",
    client=GSetClient,
    generator=generator,
    final=final,
    probe=fixed(request("read"), new_value("add")),
    reads=frozenset({"read"}),
    checkers=("set-full", "convergence", "stats", "availability", "progress"),
    requests=("add", "read"),
    options=OPTIONS,
)
