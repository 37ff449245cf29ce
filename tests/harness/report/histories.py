"""Failed histories and their reports."""

from __future__ import annotations

from checkers.columns import History
from checkers.history import Op

STALE = [
    (0, "invoke", "write", 1),
    (0, "ok", "write", 1),
    (1, "invoke", "write", 2),
    (1, "ok", "write", 2),
    (2, "invoke", "read", None),
    (2, "ok", "read", 1),
]
CYCLE = [
    (0, "invoke", "txn", [["append", "x", 1], ["r", "y", None]]),
    (1, "invoke", "txn", [["append", "y", 1], ["r", "x", None]]),
    (0, "ok", "txn", [["append", "x", 1], ["r", "y", []]]),
    (1, "ok", "txn", [["append", "y", 1], ["r", "x", []]]),
    (0, "invoke", "txn", [["r", "x", None], ["r", "y", None]]),
    (0, "ok", "txn", [["r", "x", [1]], ["r", "y", [1]]]),
]


def made(lines, step=0, begin=0):
    """Return a history whose ops are so many ns apart."""
    ops = [
        Op(n, begin + n * step, process, *rest[:2], None, rest[2]) for n, (process, *rest) in enumerate(lines)
    ]
    return History.from_ops(ops)
