"""The shared part of locks, leases and elections: clients take something, use it as its holder, and release it."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

import msgspec

from checkers.history import Op
from workloads.generators import PENDING, Context, Emission, Gen, Spec, each_thread, invocation, limit
from workloads.generators.base import Pending
from workloads.port import FINAL_REQUESTS

SECOND = 1_000_000_000
REFUSALS_MAX = 3
"""After this many consecutive failed operations, a client assumes that it has lost its lock or lease."""


class Holder(msgspec.Struct, frozen=True):
    """A generator for one client that repeatedly acquires a lock or lease, uses it, and releases it.

    ``take(ctx)`` returns the operation that acquires it. While it is held, ``act(ctx, taken)`` returns the next
    operation, where ``taken`` is the completed acquisition. ``release_f`` is the name of the operation that
    releases it.
    """

    take: Callable[[Context], Spec]
    act: Callable[[Context, Op], Spec]
    release_f: str
    held: Op | None = None
    refusals: int = 0

    def op(self, ctx: Context) -> Emission:
        return self.next_op(ctx), self

    def next_op(self, ctx: Context, wanted: int | None = None) -> Op | Pending:
        """Return the client's next operation. If it holds nothing, ``wanted`` replaces the key that it asks for."""
        if not ctx.free:
            return PENDING
        if self.held is not None:
            return invocation(ctx, *self.act(ctx, self.held))
        f, key, value = self.take(ctx)[:3]
        return invocation(ctx, f, key if wanted is None else wanted, value)

    def update(self, _ctx: Context, op: Op) -> Holder:
        if op.type == "invoke":
            return self
        if self.held is None:
            return msgspec.structs.replace(self, held=op if op.type == "ok" else None, refusals=0)
        refusals = self.refusals + 1 if op.type == "fail" else 0
        # After an unknown outcome (``info``), the thread continues as a new process, which holds no lock.
        over = op.type == "info" or refusals == REFUSALS_MAX or (op.type == "ok" and op.f == self.release_f)
        return msgspec.structs.replace(self, held=None if over else self.held, refusals=refusals)


def on_private_keys(holder: Callable[[Callable[[Context], int]], Holder]) -> Gen:
    """Return the final phase: each thread acquires and releases a private key to show that its node is up."""
    return each_thread(limit(2 * FINAL_REQUESTS, holder(lambda ctx: -1 - ctx.free[0])))


def owner(op: Op) -> str:
    """Return the lock owner's name for requests. It derives from the process id, so it changes after a timeout."""
    return f"p{op.process}"


def fields(value: Any) -> dict[str, Any]:
    """Return the fields that an operation's value adds to its request."""
    return dict(value) if isinstance(value, dict | frozendict) else {}
