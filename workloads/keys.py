"""Keys with a limited life: a few are in use at a time, and each is replaced after a number of uses.

Keys are numbered in the order of their first use. So a final sweep can find them all: it reads 0, 1, 2, ... If n keys
are in use at a time, it stops after n missing keys in a row.
"""

from __future__ import annotations

from collections.abc import Callable

import msgspec

from checkers.history import Op
from workloads.generators import PENDING, Context, Draws, Emission, Gen, Spec, each_thread, invocation
from workloads.options import Option

KEY_SKEW = Option("key_skew", 0, 0, 10, "how strongly operations favor a few of the keys; 0 means uniform")


class Keys(msgspec.Struct, frozen=True):
    """The keys in use, with the ``uses`` of each, up to ``uses_max`` (0: no limit). ``fresh`` is the next new key."""

    keys: tuple[int, ...]
    uses: tuple[int, ...]
    fresh: int
    uses_max: int
    skew: int = 0

    @staticmethod
    def begin(n: int, uses_max: int, skew: int = 0) -> Keys:
        return Keys(tuple(range(n)), (0,) * n, n, uses_max, skew)

    def pick(self, stream: Draws) -> int:
        """Draw the position of a key: the least of ``skew + 1`` uniform draws."""
        position = stream.below(len(self.keys))
        for _ in range(self.skew):
            position = min(position, stream.below(len(self.keys)))
        return position

    def used(self, i: int) -> tuple[Keys, bool]:
        """Count a use of ``keys[i]``, replacing it after its last. Return the new state, and whether replaced."""
        keys, uses = self.keys, self.uses
        n = uses[i] + 1
        if n != self.uses_max:
            return Keys(keys, (*uses[:i], n, *uses[i + 1 :]), self.fresh, self.uses_max, self.skew), False
        fresh = self.fresh
        keys, uses = (*keys[:i], fresh, *keys[i + 1 :]), (*uses[:i], 0, *uses[i + 1 :])
        return Keys(keys, uses, fresh + 1, self.uses_max, self.skew), True


class Sweep(msgspec.Struct, frozen=True):
    """A generator that reads keys 0, 1, 2, ..., ``step`` at a time, until ``stop`` consecutive keys are absent.

    In case a faulty node returns a value for every key, it also stops soon after the highest key that the run can
    have used, given at most ``per_op`` keys per operation.
    """

    read: Callable[[int], Spec]
    found: Callable[[Op], bool]
    stop: int
    step: int
    per_op: int
    key: int = 0
    absent: int = 0

    def op(self, ctx: Context) -> Emission:
        if self.absent >= self.stop or self.key >= 2 * self.stop + self.per_op * ctx.asked:
            return None
        if not ctx.free:
            return PENDING, self
        return invocation(ctx, *self.read(self.key)), self._at(self.key + self.step, self.absent)

    def update(self, _ctx: Context, op: Op) -> Gen:
        if op.type == "invoke":
            return self
        return self._at(self.key, 0 if op.type == "ok" and self.found(op) else self.absent + self.step)

    def _at(self, key: int, absent: int) -> Sweep:
        return Sweep(self.read, self.found, self.stop, self.step, self.per_op, key, absent)


def sweep(
    read: Callable[[int], Spec], found: Callable[[Op], bool], stop: int, step: int = 1, per_op: int = 1
) -> Gen:
    """Return a generator that makes every client thread read all keys that were ever written.

    - ``read(key)``: the operation that reads the keys ``key`` to ``key + step - 1``.
    - ``found(op)``: whether the operation found any of them.
    - ``per_op``: the most keys that an operation of the main phase uses.
    """
    return each_thread(Sweep(read, found, stop, step, per_op))
