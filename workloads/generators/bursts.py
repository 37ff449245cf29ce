"""Bursty load: many operations at once, then none for a while.

Bursts fill batches and queues at a low average rate. The idle time between them exposes systems that rely on the next
request to repair a lost message.
"""

from __future__ import annotations

import msgspec

from checkers.history import Op
from workloads.generators.base import PENDING, Context, Emission, Gen, Pending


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
