"""Echo (Maelstrom's): a node returns what it received. Useful for trying out a new node."""

from __future__ import annotations

from typing import Any

from checkers.history import Op
from workloads.generators import Gen, count, each_thread, limit
from workloads.options import resolve
from workloads.port import FINAL_REQUESTS, Call, Workload
from workloads.probes import fixed, request
from workloads.replies import field, ok


class EchoClient:
    async def invoke(self, op: Op, node: str, call: Call) -> Op:
        return ok(op, node, field(await call(node, {"type": "echo", "echo": op.value}), "echo"))


def generator(options: dict[str, Any]) -> Gen:
    """Return the generator of the main phase, which never ends. Each request has a new text."""
    resolve("echo", (), options)
    return count(lambda _ctx, n: ("echo", None, f"Please echo {n}"))


def final(options: dict[str, Any]) -> Gen:
    """Send a few more requests on every thread, which shows that every node answers again."""
    resolve("echo", (), options)
    more = count(lambda ctx, n: ("echo", None, f"Please echo {n} at the end of thread {ctx.threads[0]}"))
    return each_thread(limit(FINAL_REQUESTS, more))


WORKLOAD = Workload(
    name="echo",
    doc="A first test for a new node. Finds mismatched responses.",
    protocol="The response to `echo` (echo) repeats `echo`.",
    client=EchoClient,
    generator=generator,
    final=final,
    probe=fixed(request("echo", None, "Please echo this")),
    reads=frozenset({"echo"}),
    checkers=("echo", "stats", "availability", "progress"),
    requests=("echo",),
)
