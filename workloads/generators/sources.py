"""Generators that make operations from functions and constants."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, TypeAlias

import msgspec

from checkers.history import Op
from workloads.generators.base import PENDING, Context, Emission, Gen, invocation, mark

Spec: TypeAlias = tuple[str, Any, Any] | tuple[str, Any, Any, str | None]
"""what an operation does: (f, key, value) or (f, key, value, node)"""


class Nothing(msgspec.Struct, frozen=True):
    """An exhausted generator."""

    def op(self, _ctx: Context) -> Emission:
        return None

    def update(self, _ctx: Context, _op: Op) -> Gen:
        return self


class Fn(msgspec.Struct, frozen=True):
    """Calls ``function(ctx)`` for each operation, until it returns None.

    Some operations may be discarded, so the function must not count its calls.
    """

    function: Callable[[Context], Spec | None]

    def op(self, ctx: Context) -> Emission:
        if not ctx.free:
            return PENDING, self
        spec = self.function(ctx)
        return None if spec is None else (invocation(ctx, *spec), self)

    def update(self, _ctx: Context, _op: Op) -> Gen:
        return self


class One(msgspec.Struct, frozen=True):
    """A single operation."""

    spec: Spec

    def op(self, ctx: Context) -> Emission:
        return (invocation(ctx, *self.spec), NOTHING) if ctx.free else (PENDING, self)

    def update(self, _ctx: Context, _op: Op) -> Gen:
        return self


class Count(msgspec.Struct, frozen=True):
    """A generator that calls ``function(ctx, n)`` for n = 0, 1, 2, ... until it returns None."""

    function: Callable[[Context, int], Spec | None]
    n: int = 0

    def op(self, ctx: Context) -> Emission:
        if not ctx.free:
            return PENDING, self
        spec = self.function(ctx, self.n)
        return None if spec is None else (invocation(ctx, *spec), Count(self.function, self.n + 1))

    def update(self, _ctx: Context, _op: Op) -> Gen:
        return self


class Log(msgspec.Struct, frozen=True):
    """A generator that writes one ``log`` annotation with the given text to the history."""

    text: str

    def op(self, ctx: Context) -> Emission:
        return mark(ctx.time, "log", self.text), NOTHING

    def update(self, _ctx: Context, _op: Op) -> Gen:
        return self


NOTHING = Nothing()


def fn(function: Callable[[Context], Spec | None]) -> Gen:
    """Generate operations by calling ``function(ctx)`` until it returns None."""
    return Fn(function)


def count(function: Callable[[Context, int], Spec | None]) -> Gen:
    """Generate operations by calling ``function(ctx, n)``, where n is the number of operations so far."""
    return Count(function)


def one(f: str, key: Any = None, value: Any = None, node: str | None = None) -> Gen:
    """Make exactly one operation."""
    return One((f, key, value, node))


def log(text: str) -> Gen:
    """Write ``text`` to the history as an annotation, without sending a request."""
    return Log(text)
