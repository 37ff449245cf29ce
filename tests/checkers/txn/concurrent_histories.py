"""Histories of concurrent transactions."""

from __future__ import annotations

from typing import Any

from checkers.history import Op

Txn = list[list[Any]]


def concurrent(*txns: Txn) -> list[Op]:
    """Return a history in which all the transactions overlap and commit."""
    asked = [[[f, key, None if f == "r" else value] for f, key, value in txn] for txn in txns]
    rows = [*(("invoke", *row) for row in enumerate(asked)), *(("ok", *row) for row in enumerate(txns))]
    return [Op(n, n + 1, process, kind, "txn", None, txn) for n, (kind, process, txn) in enumerate(rows)]


def steps(text: str) -> Txn:
    """Parse ``w x 1, r y -, r z [1 2]``, where ``a`` appends and ``-`` is nil."""
    found = []
    for step in text.split(", "):
        f, key, value = step.split(" ", 2)
        read = (
            [int(n) for n in value[1:-1].split()] if value[0] == "[" else None if value == "-" else int(value)
        )
        found.append(["append" if f == "a" else f, key, read])
    return found
