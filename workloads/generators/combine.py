"""Combinators that mix, sequence, limit and repeat generators."""

from __future__ import annotations

from typing import TypeAlias

import msgspec

from checkers.history import Op
from workloads.generators.base import PENDING, Context, Emission, Gen, Pending, sooner
from workloads.generators.sources import NOTHING

Gens: TypeAlias = tuple[Gen, ...]


def _updated(gens: Gens, ctx: Context, op: Op) -> Gens:
    return tuple([g.update(ctx, op) for g in gens])


def _replaced(gens: Gens, i: int, gen: Gen) -> Gens:
    return (*gens[:i], gen, *gens[i + 1 :])


class Any(msgspec.Struct, frozen=True):
    """A generator that emits the earliest operation offered by any of ``gens``, until all are exhausted."""

    gens: Gens

    def op(self, ctx: Context) -> Emission:
        alive: list[Gen] = []
        answers: list[tuple[int, Op]] = []
        nexts: dict[int, Gen] = {}
        for gen in self.gens:
            answer = gen.op(ctx)
            if answer is None:
                continue
            op, after = answer
            if isinstance(op, Pending):
                alive.append(after)
            else:
                answers.append((len(alive), op))
                nexts[len(alive)] = after
                alive.append(gen)
        if not alive:
            return None
        gens = tuple(alive)
        if not answers:
            return PENDING, Any(gens)
        chosen = sooner(ctx, answers)
        return dict(answers)[chosen], Any(_replaced(gens, chosen, nexts[chosen]))

    def update(self, ctx: Context, op: Op) -> Gen:
        return Any(_updated(self.gens, ctx, op))


class Mix(msgspec.Struct, frozen=True):
    """Takes each operation from a random one of ``gens``, until all end. ``turn``: the chosen index, or -1."""

    gens: Gens
    turn: int = -1

    def op(self, ctx: Context) -> Emission:
        gens, turn = self.gens, self.turn
        while gens:
            if turn < 0:
                turn = ctx.stream.below(len(gens))
            answer = gens[turn].op(ctx)
            if answer is None:
                gens, turn = (*gens[:turn], *gens[turn + 1 :]), -1
                continue
            op, after = answer
            if isinstance(op, Pending):
                return PENDING, Mix(_replaced(gens, turn, after), turn)
            return op, Mix(_replaced(gens, turn, after))
        return None

    def update(self, ctx: Context, op: Op) -> Gen:
        return Mix(_updated(self.gens, ctx, op), self.turn)


class Concat(msgspec.Struct, frozen=True):
    """A generator that runs ``gens`` in sequence. Only the current one receives updates."""

    gens: Gens

    def op(self, ctx: Context) -> Emission:
        for i, gen in enumerate(self.gens):
            answer = gen.op(ctx)
            if answer is not None:
                op, after = answer
                return op, Concat((after, *self.gens[i + 1 :]))
        return None

    def update(self, ctx: Context, op: Op) -> Gen:
        if not self.gens:
            return self
        return Concat((self.gens[0].update(ctx, op), *self.gens[1:]))


class FlipFlop(msgspec.Struct, frozen=True):
    """A generator that takes operations from ``gens`` round-robin, and stops when it meets an exhausted one."""

    gens: Gens
    turn: int = 0

    def op(self, ctx: Context) -> Emission:
        answer = self.gens[self.turn].op(ctx)
        if answer is None:
            return None
        op, after = answer
        gens = _replaced(self.gens, self.turn, after)
        if isinstance(op, Pending):
            return PENDING, FlipFlop(gens, self.turn)
        return op, FlipFlop(gens, (self.turn + 1) % len(gens))

    def update(self, ctx: Context, op: Op) -> Gen:
        return FlipFlop(_updated(self.gens, ctx, op), self.turn)


class Limit(msgspec.Struct, frozen=True):
    """A generator that emits at most ``remaining`` operations of ``gen``."""

    remaining: int
    gen: Gen

    def op(self, ctx: Context) -> Emission:
        if self.remaining <= 0:
            return None
        answer = self.gen.op(ctx)
        if answer is None:
            return None
        op, after = answer
        return op, Limit(self.remaining - (not isinstance(op, Pending)), after)

    def update(self, ctx: Context, op: Op) -> Gen:
        return Limit(self.remaining, self.gen.update(ctx, op))


class Repeat(msgspec.Struct, frozen=True):
    """A generator that emits the first operation of ``gen`` ``remaining`` times, or forever if that is negative."""

    remaining: int
    gen: Gen

    def op(self, ctx: Context) -> Emission:
        if self.remaining == 0:
            return None
        answer = self.gen.op(ctx)
        if answer is None:
            return None
        op, after = answer
        if isinstance(op, Pending):
            return PENDING, Repeat(self.remaining, after)
        return op, Repeat(self.remaining - 1, self.gen)

    def update(self, ctx: Context, op: Op) -> Gen:
        return Repeat(self.remaining, self.gen.update(ctx, op))


class Cycle(msgspec.Struct, frozen=True):
    """A generator that runs ``gen`` to its end ``remaining`` times, or forever if that is negative."""

    remaining: int
    gen: Gen
    current: Gen

    def op(self, ctx: Context) -> Emission:
        remaining, current = self.remaining, self.current
        fresh = False
        while remaining != 0:
            answer = current.op(ctx)
            if answer is not None:
                op, after = answer
                return op, Cycle(remaining, self.gen, after)
            if fresh:  # ``gen`` is empty even after a restart, so cycling again would yield nothing
                return None
            remaining, current, fresh = remaining - 1, self.gen, True
        return None

    def update(self, ctx: Context, op: Op) -> Gen:
        return Cycle(self.remaining, self.gen, self.current.update(ctx, op))


def any_of(*gens: Gen) -> Gen:
    """Take the earliest operation of all generators (Jepsen's ``any``)."""
    return Any(gens)


def mix(*gens: Gen) -> Gen:
    """Take each operation from one of the generators, chosen uniformly at random."""
    return Mix(gens)


def concat(*gens: Gen) -> Gen:
    """Run one generator after the other, without waiting for open operations (``phases`` waits)."""
    return Concat(gens)


def flip_flop(*gens: Gen) -> Gen:
    """Take operations from the generators round-robin, until one of them is exhausted."""
    return FlipFlop(gens) if gens else NOTHING


def limit(n: int, gen: Gen) -> Gen:
    """Take at most ``n`` operations."""
    return Limit(n, gen)


def once(gen: Gen) -> Gen:
    """Take at most one operation."""
    return Limit(1, gen)


def repeat(gen: Gen, n: int | None = None) -> Gen:
    """Repeat the next operation of ``gen`` ``n`` times (None: without end)."""
    return Repeat(-1 if n is None else n, gen)


def cycle(gen: Gen, n: int | None = None) -> Gen:
    """Run ``gen`` from start to end ``n`` times (None: without end)."""
    return Cycle(-1 if n is None else n, gen, gen)
