"""Operations written by hand, each for a certain client at a certain time."""

from __future__ import annotations

from collections.abc import Iterable

import msgspec

from checkers.history import Op
from workloads.generators.base import PENDING, Context, Emission, Gen
from workloads.invocation import Invocation

US = 1_000


class Script(msgspec.Struct, frozen=True):
    """A generator that plays a fixed list of operations. ``left`` holds the rest, timed relative to ``origin_ns``."""

    left: tuple[Invocation, ...]
    origin_ns: int

    def op(self, ctx: Context) -> Emission:
        waiting: set[int] = set()
        for place, planned in enumerate(self.left):
            if planned.client in waiting:
                continue
            if planned.client not in ctx.free:
                waiting.add(planned.client)
                continue
            time, process = max(ctx.time, self.origin_ns + planned.at_us * US), ctx.processes[planned.client]
            op = Op(-1, time, process, "invoke", planned.f, planned.key, planned.value, planned.node)
            return op, Script(self.left[:place] + self.left[place + 1 :], self.origin_ns)
        return (PENDING, self) if self.left else None

    def update(self, _ctx: Context, _op: Op) -> Gen:
        return self


def script(invocations: Iterable[Invocation], origin_ns: int) -> Gen:
    """Run exactly these operations, each at its time after ``origin_ns`` or as soon as its client is free."""
    return Script(tuple(sorted(invocations, key=lambda planned: planned.at_us)), origin_ns)
