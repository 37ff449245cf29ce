"""Jepsen's long-fork workload. In a long fork, one read sees write A but not B, while another sees B but not A.

Keys are divided into groups. Each key is written once, and each read covers a whole group. A thread that wrote a key
next reads its group. Otherwise it writes a new key, or reads the group of a key that another thread has just written.
The requests are those of Maelstrom's txn-rw-register.
"""

from __future__ import annotations

from typing import Any

import msgspec

from checkers.history import Op
from workloads.generators import PENDING, Context, Emission, Gen, each_thread, invocation
from workloads.options import Option, resolve
from workloads.port import Call, Workload
from workloads.probes import of_transactions
from workloads.replies import Micros, field, ok

OPTIONS = (Option("group_size", 3, 2, 20, "number of keys that are read together"),)


class Forks(msgspec.Struct, frozen=True):
    """Writes single keys, reads ``group`` adjacent ones. ``unread_writes``: each (thread, key) yet to read back."""

    group: int
    next_key: int = 0
    unread_writes: tuple[tuple[int, int], ...] = ()

    def op(self, ctx: Context) -> Emission:
        if not ctx.free:
            return PENDING, self
        stream, unread_writes = ctx.stream, dict(self.unread_writes)
        thread = stream.choice(ctx.free)
        alone = ctx.restrict([thread])
        if thread in unread_writes:
            key = unread_writes.pop(thread)
            return invocation(alone, "read", None, self._read(ctx, key)), self._with(
                unread_writes, self.next_key
            )
        if unread_writes and stream.below(2):
            return invocation(
                alone, "read", None, self._read(ctx, stream.choice(sorted(unread_writes.values())))
            ), self
        unread_writes[thread] = self.next_key
        return invocation(alone, "write", None, [["w", self.next_key, 1]]), self._with(
            unread_writes, self.next_key + 1
        )

    def _with(self, unread_writes: dict[int, int], next_key: int) -> Forks:
        return Forks(self.group, next_key, tuple(sorted(unread_writes.items())))

    def _read(self, ctx: Context, key: int) -> list[list[Any]]:
        first = key - key % self.group
        return [["r", k, None] for k in ctx.stream.shuffle(range(first, first + self.group))]

    def update(self, _ctx: Context, _op: Op) -> Gen:
        return self


class Sweep(msgspec.Struct, frozen=True):
    """Reads groups of keys until one is empty. Operations write one key at most, so their number bounds the scan."""

    group: int
    first: int = 0
    done: bool = False

    def op(self, ctx: Context) -> Emission:
        if self.done or self.first > ctx.asked + self.group:
            return None
        if not ctx.free:
            return PENDING, self
        keys = range(self.first, self.first + self.group)
        op = invocation(ctx, "read", None, [["r", key, None] for key in keys])
        return op, Sweep(self.group, self.first + self.group)

    def update(self, _ctx: Context, op: Op) -> Gen:
        empty = op.type != "invoke" and not any(micro[2] for micro in op.value)
        return Sweep(self.group, self.first, done=True) if empty else self


class LongForkClient:
    """Sends a whole transaction in one request."""

    async def invoke(self, op: Op, node: str, call: Call) -> Op:
        return ok(op, node, field(await call(node, {"type": "txn", "txn": op.value}), "txn", Micros))


def generator(options: dict[str, Any]) -> Gen:
    """Return the endless main-phase generator, which writes keys 0, 1, 2, ... and reads them in groups."""
    return Forks(resolve("long-fork", OPTIONS, options)["group_size"])


def final(options: dict[str, Any]) -> Gen:
    """Return the final phase, in which each client thread reads every group of keys."""
    return each_thread(Sweep(resolve("long-fork", OPTIONS, options)["group_size"]))


WORKLOAD = Workload(
    name="long-fork",
    doc="Single writes, and reads of a group of keys. Finds reads that see two writes in opposite orders.",
    protocol='`txn` (txn) carries a list of `["r", key, null]` and `["w", key, value]`. The response repeats '
    "`txn` with the read values filled in.",
    client=LongForkClient,
    generator=generator,
    final=final,
    probe=of_transactions("read", "write", "w", value=1),
    reads=frozenset({"read"}),
    checkers=("long-fork", "stats", "availability", "progress"),
    requests=("txn",),
    options=OPTIONS,
)
