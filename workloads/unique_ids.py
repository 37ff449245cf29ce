"""Unique ids (Maelstrom's): no two answers may be equal."""

from __future__ import annotations

from typing import Any

from checkers.history import Op
from workloads.generators import Gen, each_thread, fn, limit
from workloads.options import resolve
from workloads.port import FINAL_REQUESTS, Call, Workload
from workloads.probes import fixed, request
from workloads.replies import field, ok


class UniqueIdsClient:
    async def invoke(self, op: Op, node: str, call: Call) -> Op:
        return ok(op, node, field(await call(node, {"type": "generate"}), "id"))


def generator(options: dict[str, Any]) -> Gen:
    """Return the generator of the main phase, which never ends."""
    resolve("unique-ids", (), options)
    return fn(lambda _ctx: ("generate", None, None))


def final(options: dict[str, Any]) -> Gen:
    """Send a few more requests on every thread, which shows that every node answers again."""
    return each_thread(limit(FINAL_REQUESTS, generator(options)))


WORKLOAD = Workload(
    name="unique-ids",
    doc="Requests for ids. Finds duplicates.",
    protocol="`generate` returns an `id` of any type.",
    client=UniqueIdsClient,
    generator=generator,
    final=final,
    probe=fixed(request("generate")),
    reads=frozenset(),
    checkers=("unique-ids", "stats", "availability", "progress"),
    requests=("generate",),
)
