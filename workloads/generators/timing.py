"""Timing of generators: rates, pauses, limits. All times are integer ns."""

from __future__ import annotations

import msgspec

from checkers.history import Op
from workloads.generators.base import PENDING, Context, Draws, Emission, Gen, Pending, mark
from workloads.generators.sources import NOTHING

UNSET = -1
"""stands for a time that is not known yet: the first call of ``op`` sets it"""

_BITS = 32
_ONE = 1 << _BITS


def spacing(mean_ns: int, stream: Draws) -> int:
    """Draw a gap between arrivals, about exponential, with the mean ``mean_ns``, using integers only.

    -log(u) has an exponential distribution if u is uniform between 0 and 1. This computes about -log2(u):

    1. Write u as (1 + f) / 2**k, with f between 0 and 1. For example, 0.375 is (1 + 0.5) / 2**2.
    2. Take k - f, here 1.5. The exact value is 1.415: between powers of two the logarithm is interpolated linearly.
    3. On average k is 2 and f is 1/2, so k - f is 3/2. Multiply by 2/3 to get the mean 1, and by ``mean_ns``.

    A gap is at most 22 times the mean.
    """
    u = 1 + stream.below(_ONE)
    power = u.bit_length() - 1
    fraction = ((u << _BITS) >> power) - _ONE
    return (mean_ns * (((_BITS - power) << _BITS) - fraction) * 2) // (3 * _ONE)


class Spaced(msgspec.Struct, frozen=True):
    """Spaces all threads' operations ``gap_ns`` apart (on average, if ``randomized``). It never catches up."""

    gap_ns: int
    gen: Gen
    randomized: bool
    next_ns: int = UNSET

    def op(self, ctx: Context) -> Emission:
        answer = self.gen.op(ctx)
        if answer is None:
            return None
        op, after = answer
        if isinstance(op, Pending):
            return PENDING, Spaced(self.gap_ns, after, self.randomized, self.next_ns)
        op.time = max(op.time, self.next_ns)
        gap_ns = spacing(self.gap_ns, ctx.stream) if self.randomized else self.gap_ns
        return op, Spaced(self.gap_ns, after, self.randomized, op.time + gap_ns)

    def update(self, ctx: Context, op: Op) -> Gen:
        return Spaced(self.gap_ns, self.gen.update(ctx, op), self.randomized, self.next_ns)


class Sleep(msgspec.Struct, frozen=True):
    """A generator that emits no client operations for ``length_ns``.

    It emits two annotations: ``sleep`` immediately and ``wake`` at the deadline. Returning PENDING instead could
    hang: the caller would wait for an update, and none arrives unless an operation is in progress.
    """

    length_ns: int
    until_ns: int = UNSET

    def op(self, ctx: Context) -> Emission:
        if self.until_ns == UNSET:
            return mark(ctx.time, "sleep", self.length_ns), Sleep(self.length_ns, ctx.time + self.length_ns)
        return mark(max(ctx.time, self.until_ns), "wake"), NOTHING

    def update(self, _ctx: Context, _op: Op) -> Gen:
        return self


class TimeLimit(msgspec.Struct, frozen=True):
    """A generator that stops ``gen`` at ``until_ns``, which is set to ``length_ns`` after its first use."""

    length_ns: int
    gen: Gen
    until_ns: int = UNSET

    def op(self, ctx: Context) -> Emission:
        until = ctx.time + self.length_ns if self.until_ns == UNSET else self.until_ns
        if ctx.time >= until:
            return None
        answer = self.gen.op(ctx)
        if answer is None:
            return None
        op, after = answer
        if not isinstance(op, Pending) and op.time >= until:
            return None
        return op, TimeLimit(self.length_ns, after, until)

    def update(self, ctx: Context, op: Op) -> Gen:
        # The deadline is still unset if the caller discarded the result of ``op()``; start the timer now.
        until = ctx.time + self.length_ns if self.until_ns == UNSET else self.until_ns
        return TimeLimit(self.length_ns, self.gen.update(ctx, op), until)


def stagger(mean_ns: int, gen: Gen) -> Gen:
    """Space operations ``mean_ns`` apart on average, with about exponential gaps."""
    return Spaced(mean_ns, gen, randomized=True)


def delay(gap_ns: int, gen: Gen) -> Gen:
    """Space operations ``gap_ns`` apart."""
    return Spaced(gap_ns, gen, randomized=False)


def sleep(length_ns: int) -> Gen:
    """Emit no operations for ``length_ns``. Operations in progress continue."""
    return Sleep(length_ns)


def time_limit(length_ns: int, gen: Gen) -> Gen:
    """Run ``gen`` for ``length_ns``."""
    return TimeLimit(length_ns, gen)
