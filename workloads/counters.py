"""Counters (Maelstrom's g-counter and pn-counter): clients add numbers, and read the sum."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import Any

from checkers.history import Op
from workloads.generators import Context, Gen, Spec, fn
from workloads.grow_only import read_once
from workloads.options import Option, resolve
from workloads.port import Call, Workload
from workloads.probes import fixed, request
from workloads.replies import field, ok

OPTIONS = (
    Option("read_percent", 30, 0, 100, "percentage of operations that are reads"),
    Option("max_delta", 5, 1, 1_000_000, "maximum increment"),
)


class CounterClient:
    """A client for the g-counter and pn-counter workloads."""

    async def invoke(self, op: Op, node: str, call: Call) -> Op:
        if op.f == "read":
            return ok(op, node, field(await call(node, {"type": "read"}), "value", int))
        await call(node, {"type": "add", "delta": op.value})
        return ok(op, node, op.value)


def setup(nodes: tuple[str, ...]) -> list[tuple[str, dict[str, Any]]]:
    """Return requests that add 0 at every node, so that a store with several data types creates the counter."""
    return [(node, {"type": "add", "delta": 0}) for node in nodes]


def generator(name: str, low: int, options: dict[str, Any]) -> Gen:
    """Return the generator of the main phase, which never ends. ``low``: -1 if numbers may be negative, else 0."""
    o = resolve(name, OPTIONS, options)

    def next_one(ctx: Context) -> Spec:
        if ctx.stream.below(100) < o["read_percent"]:
            return "read", None, None
        return "add", None, ctx.stream.between(low * o["max_delta"], o["max_delta"])

    return fn(next_one)


def final(name: str, options: dict[str, Any]) -> Gen:
    """Read once on every thread."""
    resolve(name, OPTIONS, options)
    return read_once()


def _workload(name: str, low: int) -> Workload:
    made: Callable[[dict[str, Any]], Gen] = partial(generator, name, low)
    return Workload(
        name=name,
        doc=f"A counter that {'grows and shrinks' if low else 'only grows'}. Finds lost and repeated updates.",
        protocol="`add` (delta) changes the sum, and `read` returns it in `value`. Setup adds 0 through each node.",
        client=CounterClient,
        generator=made,
        final=partial(final, name),
        probe=fixed(request("read"), request("add", None, 1)),
        reads=frozenset({"read"}),
        checkers=("pn-counter", "convergence", "stats", "availability", "progress"),
        requests=("add", "read"),
        setup=setup,
        options=OPTIONS,
    )


G_COUNTER = _workload("g-counter", 0)
PN_COUNTER = _workload("pn-counter", -1)
