"""Assigning generators to threads, and waiting for threads."""

from __future__ import annotations

from collections.abc import Callable, Sequence

import msgspec

from checkers.history import NEMESIS, Op
from workloads.generators.base import PENDING, Context, Emission, Gen, Pending, sooner
from workloads.generators.combine import Any, Concat


class OnThreads(msgspec.Struct, frozen=True):
    """A generator that restricts ``gen`` to the threads that satisfy ``predicate``."""

    predicate: Callable[[int], bool]
    gen: Gen

    def op(self, ctx: Context) -> Emission:
        answer = self.gen.op(ctx.restrict([t for t in ctx.threads if self.predicate(t)]))
        if answer is None:
            return None
        op, after = answer
        return op, OnThreads(self.predicate, after)

    def update(self, ctx: Context, op: Op) -> Gen:
        thread = ctx.thread_of(op.process)
        if thread is None or not self.predicate(thread):
            return self
        inner = ctx.restrict([t for t in ctx.threads if self.predicate(t)])
        return OnThreads(self.predicate, self.gen.update(inner, op))


class Reserve(msgspec.Struct, frozen=True):
    """Runs ``gens[i]`` on the next ``counts[i]`` threads, and one last generator on the remaining threads."""

    counts: tuple[int, ...]
    gens: tuple[Gen, ...]

    def _ranges(self, ctx: Context) -> list[tuple[int, ...]]:
        out, at = [], 0
        for n in self.counts:
            out.append(ctx.threads[at : at + n])
            at += n
        return [*out, ctx.threads[at:]]

    def op(self, ctx: Context) -> Emission:
        gens = list(self.gens)
        answers: list[tuple[int, Op]] = []
        nexts: dict[int, Gen] = {}
        waiting = False
        for i, threads in enumerate(self._ranges(ctx)):
            answer = gens[i].op(ctx.restrict(threads)) if threads else None
            if answer is None:
                continue
            op, after = answer
            if isinstance(op, Pending):
                waiting = True
                gens[i] = after
            else:
                answers.append((i, op))
                nexts[i] = after
        if not answers:
            return (PENDING, Reserve(self.counts, tuple(gens))) if waiting else None
        chosen = sooner(ctx, answers)
        gens[chosen] = nexts[chosen]
        return dict(answers)[chosen], Reserve(self.counts, tuple(gens))

    def update(self, ctx: Context, op: Op) -> Gen:
        thread = ctx.thread_of(op.process)
        gens = tuple(
            gen.update(ctx.restrict(threads), op) if thread in threads else gen
            for gen, threads in zip(self.gens, self._ranges(ctx), strict=True)
        )
        return Reserve(self.counts, gens)


class EachThread(msgspec.Struct, frozen=True):
    """Runs a copy of ``gen`` per thread. ``copies`` has one for each thread that has begun; None once exhausted."""

    gen: Gen
    copies: dict[int, Gen | None]

    def op(self, ctx: Context) -> Emission:
        answers: list[tuple[int, Op]] = []
        nexts: dict[int, Gen] = {}
        copies = self.copies
        waiting = False
        for thread in ctx.free:
            gen = copies.get(thread, self.gen)
            if gen is None:
                continue
            answer = gen.op(ctx.restrict((thread,)))
            if answer is None:
                copies = {**copies, thread: None}
                continue
            op, after = answer
            if isinstance(op, Pending):
                waiting = True
                copies = {**copies, thread: after}
            else:
                answers.append((thread, op))
                nexts[thread] = after
        if not answers:
            busy = set(ctx.threads).difference(ctx.free)
            waiting = waiting or any(copies.get(thread, self.gen) is not None for thread in busy)
            return (PENDING, EachThread(self.gen, copies)) if waiting else None
        chosen = sooner(ctx, answers)
        return dict(answers)[chosen], EachThread(self.gen, {**copies, chosen: nexts[chosen]})

    def update(self, ctx: Context, op: Op) -> Gen:
        thread = ctx.thread_of(op.process)
        if thread is None or thread not in ctx.threads:
            return self
        gen = self.copies.get(thread, self.gen)
        if gen is None:
            return self
        return EachThread(self.gen, {**self.copies, thread: gen.update(ctx.restrict((thread,)), op)})


class Synchronize(msgspec.Struct, frozen=True):
    """A generator that waits until all threads are idle and then runs ``gen``."""

    gen: Gen

    def op(self, ctx: Context) -> Emission:
        return self.gen.op(ctx) if len(ctx.free) == len(ctx.threads) else (PENDING, self)

    def update(self, _ctx: Context, _op: Op) -> Gen:
        return self


class ProcessLimit(msgspec.Struct, frozen=True):
    """Stops ``gen`` before it uses over ``n`` process ids. A thread gets a new id after each unknown outcome."""

    n: int
    gen: Gen
    seen: frozenset[int] = frozenset()

    def op(self, ctx: Context) -> Emission:
        answer = self.gen.op(ctx)
        if answer is None:
            return None
        op, after = answer
        if isinstance(op, Pending):
            return PENDING, ProcessLimit(self.n, after, self.seen)
        seen = self.seen | {op.process} if isinstance(op.process, int) else self.seen
        return (op, ProcessLimit(self.n, after, seen)) if len(seen) <= self.n else None

    def update(self, ctx: Context, op: Op) -> Gen:
        return ProcessLimit(self.n, self.gen.update(ctx, op), self.seen)


class Clients(msgspec.Struct, frozen=True):
    """A generator that runs ``gen`` and passes it only the updates about client operations."""

    gen: Gen

    def op(self, ctx: Context) -> Emission:
        answer = self.gen.op(ctx)
        return None if answer is None else (answer[0], Clients(answer[1]))

    def update(self, ctx: Context, op: Op) -> Gen:
        return Clients(self.gen.update(ctx, op)) if isinstance(op.process, int) else self


class Nemesis(msgspec.Struct, frozen=True):
    """A generator that records the operations of ``gen`` as nemesis annotations instead of sending them."""

    gen: Gen

    def op(self, ctx: Context) -> Emission:
        # Nemesis annotations occupy no client thread, so give ``gen`` one dummy thread that is always idle.
        answer = self.gen.op(Context(ctx.time, (0,), (0,), {0: 0}, ctx.stream, ctx.asked))
        if answer is None:
            return None
        op, after = answer
        if not isinstance(op, Pending):
            op.process, op.type = NEMESIS, "info"
        return op, Nemesis(after)

    def update(self, ctx: Context, op: Op) -> Gen:
        return self if isinstance(op.process, int) else Nemesis(self.gen.update(ctx, op))


def on_threads(predicate: Callable[[int], bool], gen: Gen) -> Gen:
    """Run ``gen`` on the threads that satisfy ``predicate``."""
    return OnThreads(predicate, gen)


def reserve(shares: Sequence[tuple[int, Gen]], rest: Gen) -> Gen:
    """Run each ``(n, gen)`` on the next ``n`` threads, and ``rest`` on all others."""
    return Reserve(tuple(n for n, _ in shares), (*(gen for _, gen in shares), rest))


def each_thread(gen: Gen) -> Gen:
    """Run a copy of ``gen`` on every thread."""
    return EachThread(gen, {})


def synchronize(gen: Gen) -> Gen:
    """Wait until no operation is open, then run ``gen``."""
    return Synchronize(gen)


def phases(*gens: Gen) -> Gen:
    """Run one generator after the other. Each begins only when no operation is open."""
    return Concat(tuple(Synchronize(gen) for gen in gens))


def then(first: Gen, second: Gen) -> Gen:
    """Run ``first`` until it is exhausted, wait for pending operations to complete, then run ``second``."""
    return Concat((first, Synchronize(second)))


def process_limit(n: int, gen: Gen) -> Gen:
    """Run ``gen``, stopping before it uses more than ``n`` distinct process ids."""
    return ProcessLimit(n, gen)


def clients(gen: Gen) -> Gen:
    """Run ``gen`` on the clients' threads."""
    return Clients(gen)


def nemesis(gen: Gen) -> Gen:
    """Record the operations of ``gen`` in the history as nemesis annotations. This injects no faults."""
    return Nemesis(gen)


def routed(client: Gen, marks: Gen) -> Gen:
    """Run ``client`` on the client threads while recording the operations of ``marks`` as nemesis annotations."""
    return Any((Clients(client), Nemesis(marks)))
