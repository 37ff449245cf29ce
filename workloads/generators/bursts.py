"""Bursty load: many operations at once, then none for a while.

Bursts fill batches and queues at a low average rate. The idle time between them exposes systems that rely on the next
request to repair a lost message.
"""

from __future__ import annotations

import msgspec

from checkers.history import NEMESIS, Op
from workloads.generators.base import PENDING, Context, Emission, Gen, Pending, mark

SENDING_NS = 100_000_000
"""A timed burst emits operations for this long."""
BUSY_NS_MAX = 300_000_000
"""Later responses do not lengthen the rest after it, or a request that hangs would keep all clients idle."""
ALWAYS_BUSY = 100


class Bursts(msgspec.Struct, frozen=True):
    """A generator that emits the operations of ``gen`` in bursts. ``emitted`` counts those of the current burst."""

    size: int
    pause_ns: int
    gen: Gen
    emitted: int = 0
    next_ns: int = 0

    def op(self, ctx: Context) -> Emission:
        answer = self.gen.op(ctx)
        if answer is None:
            return None
        op, after = answer
        if isinstance(op, Pending):
            return PENDING, msgspec.structs.replace(self, gen=after)
        op.time = max(op.time, self.next_ns)
        emitted = (self.emitted + 1) % self.size
        pause_ns = 0 if emitted else self.pause_ns // 2 + ctx.stream.below(self.pause_ns + 1)
        return op, Bursts(self.size, self.pause_ns, after, emitted, op.time + pause_ns)

    def update(self, ctx: Context, op: Op) -> Gen:
        return msgspec.structs.replace(self, gen=self.gen.update(ctx, op))


def bursts(size: int, pause_ns: int, gen: Gen) -> Gen:
    """Emit ``size`` operations as fast as threads are free, pause for 50 to 150 % of ``pause_ns``, and repeat."""
    return Bursts(size, pause_ns, gen)


class Intermittent(msgspec.Struct, frozen=True):
    """A generator that emits the operations of ``gen`` in timed bursts, which take ``busy_percent`` of the time.

    The current burst began at ``began_ns``. It lasts until its last response, so a slow system gets longer rests.
    """

    busy_percent: int
    gen: Gen
    began_ns: int
    responded_ns: int = 0

    def op(self, ctx: Context) -> Emission:
        began_ns = self.began_ns
        if ctx.time >= began_ns + SENDING_NS:
            busy_ns = min(BUSY_NS_MAX, max(SENDING_NS, self.responded_ns - began_ns))
            next_ns = began_ns + busy_ns * 100 // self.busy_percent
            if ctx.time < next_ns:
                return mark(next_ns, "wake"), self  # The interpreter waits for it, and then asks again.
            began_ns = ctx.time
        answer = self.gen.op(ctx)
        if answer is None:
            return None
        op, after = answer
        return op, Intermittent(self.busy_percent, after, began_ns, self.responded_ns)

    def update(self, ctx: Context, op: Op) -> Gen:
        is_response = op.type != "invoke" and op.process != NEMESIS
        responded_ns = ctx.time if is_response else self.responded_ns
        return Intermittent(self.busy_percent, self.gen.update(ctx, op), self.began_ns, responded_ns)


def intermittent(busy_percent: int, now_ns: int, gen: Gen) -> Gen:
    """Run ``gen`` at its own pace, but rest often, so that the system is busy for only this share of the time."""
    return gen if busy_percent >= ALWAYS_BUSY else Intermittent(busy_percent, gen, now_ns)
