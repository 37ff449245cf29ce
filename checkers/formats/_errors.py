"""The errors raised when a history cannot be read or written in a format."""

from __future__ import annotations

import math
from pathlib import Path
from typing import Any, NoReturn

from checkers.history import MalformedHistoryError


class CannotWriteError(ValueError):
    """The format cannot express something in the history. The message is one line that names it."""


def fail_at(path: Path, line: int, what: str) -> NoReturn:
    """Raise MalformedHistoryError with a one-line message that points to the start of ``line``."""
    raise MalformedHistoryError(f"{path}:{line}:1: {' '.join(what.split())}")


def check_finite(value: Any, index: int) -> None:
    """Raise CannotWriteError if the op's value has an infinity or NaN, which JSON cannot express."""
    if isinstance(value, float) and not math.isfinite(value):
        raise CannotWriteError(f"op {index} has a number that JSON cannot represent: {value}")
    if isinstance(value, dict):
        value = value.values()
    elif not isinstance(value, (list, tuple)):
        return
    for item in value:
        check_finite(item, index)
