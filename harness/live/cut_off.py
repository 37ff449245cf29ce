"""Ends runs on real clusters early, for example when a hunt's time is over. The cluster is closed as usual."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from contextvars import ContextVar

from harness.errors import EarlyEndError, HarnessError

POLL_S = 0.5

_conditions: ContextVar[tuple[Callable[[], bool], ...]] = ContextVar("cut_off", default=())


class CutOffError(HarnessError, EarlyEndError):
    """A run was ended early, and has no verdict."""


@contextmanager
def cut_off_when(is_over: Callable[[], bool]) -> Iterator[None]:
    """Make runs on real clusters inside the block raise CutOffError as soon as ``is_over()`` is true."""
    token = _conditions.set((*_conditions.get(), is_over))
    try:
        yield
    finally:
        _conditions.reset(token)


def check() -> None:
    """Raise CutOffError if a condition of ``cut_off_when`` holds."""
    if any(is_over() for is_over in _conditions.get()):
        raise CutOffError("the time limit was reached before the run finished")


async def watch() -> None:
    """Wait until a condition of ``cut_off_when`` holds, and raise CutOffError."""
    while True:
        check()
        await asyncio.sleep(POLL_S)
