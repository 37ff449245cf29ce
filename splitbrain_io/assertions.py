"""Rejects checks that Python has emptied of their ``assert`` statements, so that they would always pass."""

from __future__ import annotations

import ast
import sys
from collections.abc import Iterable
from pathlib import Path

from splitbrain_io.errors import UsageError


def are_ignored() -> bool:
    return bool(sys.flags.optimize)


def require(checks: str) -> None:
    """Raise UsageError if Python ignores assertions. ``checks`` is the plural subject of the message."""
    if are_ignored():
        raise UsageError(
            f"{checks} need `assert` statements, which Python is ignoring; unset PYTHONOPTIMIZE, and do not pass -O"
        )


def require_in(files: Iterable[Path]) -> None:
    """Raise UsageError if Python ignores assertions, and one of these source files has any."""
    for file in files if are_ignored() else ():
        try:
            tree = ast.parse(file.read_bytes())
        except (OSError, SyntaxError, ValueError):  # whoever imports the file reports that
            continue
        if any(isinstance(node, ast.Assert) for node in ast.walk(tree)):
            require(f"the checks in {file.name}")
