"""Generators that change or select the operations of another one."""

from __future__ import annotations

from collections.abc import Callable

import msgspec

from checkers.history import Op
from workloads.generators.base import PENDING, Context, Emission, Gen, Pending


class Map(msgspec.Struct, frozen=True):
    """A generator that applies ``function`` to each operation of ``gen``."""

    function: Callable[[Op], Op]
    gen: Gen

    def op(self, ctx: Context) -> Emission:
        answer = self.gen.op(ctx)
        if answer is None:
            return None
        op, after = answer
        return op if isinstance(op, Pending) else self.function(op), Map(self.function, after)

    def update(self, ctx: Context, op: Op) -> Gen:
        return Map(self.function, self.gen.update(ctx, op))


class Filter(msgspec.Struct, frozen=True):
    """Passes only operations that satisfy ``predicate``. Loops for ever if none does and ``gen`` never ends."""

    predicate: Callable[[Op], bool]
    gen: Gen

    def op(self, ctx: Context) -> Emission:
        gen = self.gen
        while True:
            answer = gen.op(ctx)
            if answer is None:
                return None
            op, gen = answer
            if isinstance(op, Pending) or self.predicate(op):
                return op, Filter(self.predicate, gen)

    def update(self, ctx: Context, op: Op) -> Gen:
        return Filter(self.predicate, self.gen.update(ctx, op))


class UntilOk(msgspec.Struct, frozen=True):
    """Runs ``gen`` until an operation succeeds. ``in_flight`` lists the processes awaiting a reply."""

    gen: Gen
    in_flight: tuple[int | str, ...] = ()
    done: bool = False

    def op(self, ctx: Context) -> Emission:
        if self.done:
            return None
        answer = self.gen.op(ctx)
        if answer is None:
            # ``gen`` is exhausted and could not retry a failure, so do not wait for pending operations.
            return None
        op, after = answer
        if isinstance(op, Pending):
            return PENDING, UntilOk(after, self.in_flight)
        return op, UntilOk(after, (*self.in_flight, op.process))

    def update(self, ctx: Context, op: Op) -> Gen:
        gen = self.gen.update(ctx, op)
        if op.type == "invoke" or op.process not in self.in_flight:
            return UntilOk(gen, self.in_flight, self.done)
        in_flight = tuple(p for p in self.in_flight if p != op.process)
        return UntilOk(gen, in_flight, self.done or op.type == "ok")


def map_ops(function: Callable[[Op], Op], gen: Gen) -> Gen:
    """Apply a function to each operation (Jepsen's ``map``)."""
    return Map(function, gen)


def filter_ops(predicate: Callable[[Op], bool], gen: Gen) -> Gen:
    """Select operations (Jepsen's ``filter``)."""
    return Filter(predicate, gen)


def until_ok(gen: Gen) -> Gen:
    """Run ``gen`` until one of its operations succeeds."""
    return UntilOk(gen)
