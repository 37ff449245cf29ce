"""Counts how the requests of one run ended: by their type, their node, and the error with which it declined them."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable
from typing import NamedTuple

from checkers.history import Op
from checkers.runs.stats import answers, refused
from harness.errors import one_line

ERROR_MAX = 80


class Response(NamedTuple):
    """How a request ended. ``rejection`` is the error if a running node declined it."""

    function: str
    node: str
    rejection: str


def responses(ops: Iterable[Op]) -> Counter[Response]:
    """Count how the clients' requests ended."""
    completions = (op for op in ops if op.type != "invoke" and isinstance(op.process, int))
    return Counter(Response(op.f, op.node or "", _rejection(op)) for op in completions)


def _rejection(op: Op) -> str:
    if op.type != "fail" or answers(op) or not refused(op.error):
        return ""
    text = op.error[-1] if isinstance(op.error, list | tuple) else op.error
    return one_line(str(text or op.error))[:ERROR_MAX]
