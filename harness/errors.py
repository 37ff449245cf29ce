"""Errors that end the command with an exit code of their own.

| raised | exit code | means |
|---|---|---|
| `UsageError` | 254 | invalid arguments or input, explained in a one-line message |
| `HarnessError` | 255 | Splitbrain itself failed, which says nothing about the system under test |
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager

from splitbrain_io.errors import (
    FAILED,
    INTERRUPTED,
    INVALID,
    OK,
    UNKNOWN,
    USAGE,
    UsageError,
    nearest,
    one_line,
    refused_file,
)

__all__ = [
    "FAILED",
    "INTERRUPTED",
    "INVALID",
    "OK",
    "UNKNOWN",
    "USAGE",
    "VERDICT_CODES",
    "EarlyEndError",
    "HarnessError",
    "HungClientError",
    "UsageError",
    "UserCodeError",
    "as_usage_error",
    "nearest",
    "one_line",
    "refused_file",
]

VERDICT_CODES = {"valid": OK, "invalid": INVALID, "unknown": UNKNOWN}


class UserCodeError(UsageError):
    """An error in a client file or plug-in during a run. The history so far can still be checked."""


class HungClientError(UserCodeError):
    """A client has been hanging in its own code for ``seconds``."""

    def __init__(self, message: str, seconds: float = 0.0) -> None:
        super().__init__(message)
        self.seconds = seconds


class EarlyEndError(BaseException):
    """A limit or a timeout has ended a run. Its history so far can still show harm, but the run cannot pass."""


class HarnessError(Exception):
    """The harness itself failed, so there is no verdict. ``str(e)`` is one line."""


@contextmanager
def as_usage_error(kind: type[Exception] | tuple[type[Exception], ...], prefix: str = "") -> Iterator[None]:
    """Turn an error of this kind in the block into a UsageError, with ``prefix`` before its message."""
    try:
        yield
    except kind as e:
        raise UsageError(f"{prefix}{e}") from e
