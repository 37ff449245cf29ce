"""Calls of a user's own functions (docs/drivers.md). An operation's ``f`` names a driver, and its value is ``n``.

Planning gives the generator the names of the drivers. harness/running/functions.py is the client.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, NoReturn

import msgspec

from checkers.history import Op
from workloads.generators import NOTHING, PENDING, Context, Emission, Gen, count, one
from workloads.options import resolve
from workloads.port import FINAL_REQUESTS, Workload

NAME = "drivers"


class FinalCalls(msgspec.Struct, frozen=True):
    """A generator that calls the ``owed`` drivers in turn, and drops each entry once its call has returned."""

    owed: tuple[str, ...]
    n: int
    is_waiting: bool = False

    def op(self, ctx: Context) -> Emission:
        if not self.owed:
            return None
        asked = None if self.is_waiting else one(self.owed[0], None, self.n).op(ctx)
        if asked is None or asked[0] is PENDING:
            return PENDING, self
        return asked[0], FinalCalls(self.owed, self.n + 1, is_waiting=True)

    def update(self, _ctx: Context, op: Op) -> Gen:
        if op.type == "invoke":
            return self
        return FinalCalls(self.owed[1:] + (() if op.type == "ok" else self.owed[:1]), self.n)


def generator(options: dict[str, Any], names: Sequence[str] = ()) -> Gen:
    """Return the generator of the main phase: calls of random drivers, numbered from 0."""
    resolve(NAME, (), options)
    return count(lambda ctx, n: (ctx.stream.choice(names), None, n)) if names else NOTHING


def final_calls(names: Sequence[str], first: int) -> Gen:
    """Return the calls that show that every driver works again, numbered from ``first``."""
    return FinalCalls(tuple(dict.fromkeys(names)) * FINAL_REQUESTS, first)


def _no_client() -> NoReturn:
    raise NotImplementedError("only a run has the functions to call")


WORKLOAD = Workload(
    name=NAME,
    client=_no_client,
    generator=generator,
    final=None,
    reads=frozenset(),
    checkers=("stats", "availability", "progress"),
    requests=(),
)
