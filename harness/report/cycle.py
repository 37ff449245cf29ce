"""A cycle of transactions: its parts, each with the dependency that leads to the next, and their statements."""

from __future__ import annotations

from pathlib import Path

import msgspec

from checkers.facts import Part
from harness.storage import run_reader

PARTS_MAX = 60
"""The maximum number of transactions in a drawn cycle. Longer cycles are only described in text."""


class Transaction(msgspec.Struct):
    """A transaction of a cycle, such as ``T1``, and the SQL statements that its client sent."""

    name: str
    statements: list[str]


def cycle_of(cycle: list[Part]) -> list[Part]:
    """Return the parts of an anomaly's ``cycle``; none if it is malformed or too long to draw."""
    return cycle if 2 <= len(cycle) <= PARTS_MAX and all(part.txn for part in cycle) else []


def transactions(cycle: list[Part], history_file: Path | None) -> list[Transaction]:
    """Return the transactions of a ``cycle`` whose statements the history records."""
    parts = cycle[:PARTS_MAX]
    if history_file is None or not parts:
        return []
    sent = run_reader.statements(history_file, {index for part in parts for index in part.ops})
    return [Transaction(part.txn, sent[index]) for part in parts for index in part.ops if index in sent]
