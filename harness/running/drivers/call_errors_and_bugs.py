"""Calls one of a user's functions in a thread, and tells a failed assertion from an error and from a bug.

The thread is abandoned if the function does not return in time.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from pathlib import Path
from subprocess import CalledProcessError
from traceback import extract_tb
from typing import Any, NamedTuple

from checkers.runs.assertions import Failure
from harness.errors import UserCodeError
from harness.running.drivers.failed_assertion import failure_of, recordable_text
from harness.running.drivers.stack import UnknownNameError
from harness.systems.user_client import run_in_thread

BUGS = (NameError, ImportError, SyntaxError, UnknownNameError)
"""errors that no fault can cause"""


class Attempt(NamedTuple):
    """How a call of a function ended. A failed assertion has both an ``error`` and a ``failure``."""

    result: Any = None
    error: BaseException | None = None
    failure: Failure | None = None

    @property
    def is_final(self) -> bool:
        """Whether the function raised ``Violation``."""
        return self.failure is not None and self.failure.is_final


async def attempt(name: str, function: Callable[..., Any], *arguments: object, limit_s: float) -> Attempt:
    """Call a function in a thread, and wait up to ``limit_s`` for it. Raises UserCodeError if it has a bug."""

    def call() -> Attempt:
        try:
            return Attempt(function(*arguments))
        except BaseException as e:  # noqa: BLE001  pytest's own failures are not Exceptions
            return Attempt(error=e, failure=failure_of(e))

    try:
        ended = await asyncio.wait_for(run_in_thread(call), limit_s)
    except TimeoutError:
        return Attempt(error=TimeoutError(f"it did not return within {limit_s:g} s"))
    error = ended.error
    if (
        error is not None
        and ended.failure is None
        and (isinstance(error, BUGS) or not isinstance(error, Exception))
    ):
        raise UserCodeError(raised(name, error))
    return ended


def is_raised_by_itself(error: BaseException) -> bool:
    """Return whether the error arose in the file of the function that was called, rather than in a library."""
    frames = extract_tb(error.__traceback__)[1:]
    return not frames or frames[0].filename == frames[-1].filename


def raised(name: str, error: BaseException) -> str:
    """Say what the function ``name`` raised, and at which line of its file."""
    frames = extract_tb(error.__traceback__)[1:]
    own = [frame for frame in frames if frame.filename == frames[0].filename]
    where = f" ({Path(own[-1].filename).name}, line {own[-1].lineno})" if own else ""
    return f"{name} raised {described(error)}{where}"


def described(error: BaseException) -> str:
    """Return an error as one line for the history."""
    said = f" {error.stderr}" if isinstance(error, CalledProcessError) and error.stderr else ""
    return recordable_text(f"{type(error).__name__}: {error}{said}")
