"""Rejects wrong arguments of the API in one line, as the command line does for flags."""

from __future__ import annotations

import os
from collections.abc import Callable
from functools import wraps
from typing import Any, NamedTuple, ParamSpec, TypeVar

from splitbrain_loader.names import own_packages

with own_packages():
    from harness.errors import UsageError, UserCodeError, one_line

P = ParamSpec("P")
T = TypeVar("T")


class Kind(NamedTuple):
    words: str
    accepts: Callable[[Any], bool]


BOOLEAN = Kind("True or False", lambda value: type(value) is bool)
NAME = Kind("a name", lambda value: isinstance(value, str))
PATH = Kind("a path", lambda value: isinstance(value, str | os.PathLike))
NUMBER = Kind("a number", lambda value: isinstance(value, int | float) and type(value) is not bool)
POSITIVE_NUMBER = Kind("a number above 0", lambda value: NUMBER.accepts(value) and value > 0)
POSITIVE_INTEGER = Kind("an integer above 0", lambda value: type(value) is int and value > 0)


def brief_errors(function: Callable[P, T]) -> Callable[P, T]:
    """Make the traceback of a UsageError end at the user's call, unless it leads on into the user's own code."""

    @wraps(function)
    def call(*arguments: P.args, **keywords: P.kwargs) -> T:
        __tracebackhide__ = True
        try:
            return function(*arguments, **keywords)
        except UsageError as e:
            if isinstance(e, UserCodeError) and _has_other_cause(e):
                raise
            raise e.with_traceback(None) from None

    return call


def _has_other_cause(error: BaseException) -> bool:
    """Return whether an error was caused by one that the user's code has raised."""
    cause = error.__cause__
    return cause is not None and (not isinstance(cause, UserCodeError) or _has_other_cause(cause))


def expect(where: str, value: object, kind: Kind, *, optional: bool = False) -> None:
    """Raise UsageError unless ``value`` is of this kind, or is optional and None."""
    if not (kind.accepts(value) or (optional and value is None)):
        raise UsageError(one_line(f"{where}: expected {kind.words}, got {value!r}"))
