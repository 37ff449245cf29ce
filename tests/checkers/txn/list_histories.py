"""A short notation for list-append histories.

Histories are written as lines: ``process op micro-ops``; ``T`` is a transaction that is invoked and ok at once.
"""

from __future__ import annotations

import re
from typing import Any

from tests.checkers.histories import History

MICRO = re.compile(r"([ar])([a-z])(\d+|\[[\d ]*\])")


def micro_ops(text: str) -> list[list[Any]]:
    """Parse ``ax1 ry[1 2]`` to ``[["append", "x", 1], ["r", "y", [1, 2]]]``."""
    made: list[list[Any]] = []
    for f, key, value in MICRO.findall(text):
        if f == "a":
            made.append(["append", key, int(value)])
        else:
            made.append(["r", key, [int(v) for v in value[1:-1].split()]])
    return made


def blank(micro: list[list[Any]]) -> list[list[Any]]:
    return [[f, k, None if f == "r" else v] for f, k, v in micro]


def history(*lines: str) -> History:
    """Parse lines ``<process> <T|invoke|ok|fail|info> <micro-ops>``. Completions repeat the micro-ops."""
    h = History()
    for line in lines:
        process, type_, text = [*line.split(" ", 2), ""][:3]
        micro = micro_ops(text)
        if type_ in ("T", "invoke"):
            h.invoke(int(process), "txn", blank(micro))
        if type_ in ("T", "ok"):
            h.ok(int(process), "txn", micro)
        elif type_ in ("fail", "info"):
            h.op(int(process), type_, "txn", blank(micro))
    return h
