"""A job queue: clients enqueue unique messages and dequeue each once. At the end, every thread drains the queue."""

from __future__ import annotations

from typing import Any

import msgspec

from checkers.history import Op
from workloads.generators import PENDING, Context, Emission, Gen, Spec, count, each_thread, invocation
from workloads.options import Option, resolve
from workloads.port import Call, CallError, Workload
from workloads.probes import fixed, new_value, request
from workloads.replies import field, ok

DEQUEUE_PERCENT = "dequeue_percent"
OPTIONS = (
    Option(DEQUEUE_PERCENT, 50, 0, 99, "percentage of operations that are dequeues; the rest are enqueues"),
)
NOTHING_THERE = 20
EMPTY_TIMES = 3
"""a thread believes that the queue is empty after this many empty replies in a row"""
REFUSED_TIMES = 30
DELIVERIES_MAX = 2
PAUSE_NS = 100_000_000
"""The delay after an empty or failed dequeue, which gives the queue time to redeliver abandoned messages."""


class Drain(msgspec.Struct, frozen=True):
    """A generator that dequeues until the queue is empty, or until no node answers.

    In case a faulty queue never runs empty, it stops after ``DELIVERIES_MAX`` times the messages that may exist.
    """

    empty: int = 0
    refused: int = 0
    since_ns: int = 0
    """the earliest time of this thread's next request"""
    delivered: int = 0

    def op(self, ctx: Context) -> Emission:
        if self.empty == EMPTY_TIMES or self.refused == REFUSED_TIMES:
            return None
        if self.delivered > DELIVERIES_MAX * ctx.asked:
            return None
        if not ctx.free:
            return PENDING, self
        op = invocation(ctx, "dequeue")
        op.time = max(op.time, self.since_ns)
        return op, self

    def update(self, _ctx: Context, op: Op) -> Gen:
        if op.type == "invoke":
            return self
        if op.type != "ok":
            return Drain(0, self.refused + 1, op.time + PAUSE_NS, self.delivered)
        if op.value is None:
            return Drain(self.empty + 1, 0, op.time + PAUSE_NS, self.delivered)
        return Drain(delivered=self.delivered + 1)


class QueueClient:
    """A client of the queue. If the queue marks a message as redelivered, the history shows that."""

    async def invoke(self, op: Op, node: str, call: Call) -> Op:
        if op.f == "enqueue":
            await call(node, {"type": "enqueue", "value": op.value})
            return ok(op, node, op.value)
        try:
            reply = await call(node, {"type": "dequeue"})
        except CallError as e:
            if e.code != NOTHING_THERE:
                raise
            return ok(op, node, None)
        value = field(reply, "value")
        marked = value is not None and reply.get("redelivered") is True
        return ok(op, node, {"value": value, "redelivered": True} if marked else value)


def generator(options: dict[str, Any]) -> Gen:
    """Return the generator of the main phase, which never ends. Messages are growing integers."""
    dequeue_percent = resolve("queue", OPTIONS, options)[DEQUEUE_PERCENT]

    def next_one(ctx: Context, n: int) -> Spec:
        return ("dequeue", None, None) if ctx.stream.below(100) < dequeue_percent else ("enqueue", None, n)

    return count(next_one)


def final(options: dict[str, Any]) -> Gen:
    """Return the final phase, in which every thread dequeues until the queue is empty."""
    resolve("queue", OPTIONS, options)
    return each_thread(Drain())


WORKLOAD = Workload(
    name="queue",
    doc="A queue of unique messages, which is drained at the end. Finds lost and duplicated messages.",
    protocol="`enqueue` (value) adds a message. `dequeue` returns `value` (null if the queue is empty) and "
    "optionally `redelivered`.",
    client=QueueClient,
    generator=generator,
    final=final,
    probe=fixed(new_value("enqueue"), request("dequeue")),
    reads=frozenset(),
    checkers=("total-queue", "stats", "availability", "progress"),
    requests=("enqueue", "dequeue"),
    options=OPTIONS,
)
