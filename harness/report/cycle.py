"""A cycle of transactions: its parts, each with the dependency that leads to the next, and their statements."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import msgspec

from harness.storage import run_reader

PARTS_MAX = 12
"""The maximum number of transactions in a drawn cycle. Longer cycles are only described in text."""


class Part(msgspec.Struct):
    """A transaction of a cycle, as checkers/txn/descriptions.py stores it.

    ``edge`` is the kind of its dependency with the next one: ww, wr, rw, process or realtime.
    """

    txn: str
    edge: str = ""
    who: str = ""
    when: str = ""
    micro: str = ""
    key: Any = ""
    why: str = ""
    ops: list[int] = []


class Transaction(msgspec.Struct):
    """A transaction of a cycle, such as ``T1``, and the SQL statements that its client sent."""

    name: str
    statements: list[str]


def _parts(cycle: Any) -> list[Part]:
    try:
        return msgspec.convert(cycle, list[Part])
    except msgspec.ValidationError:
        return []


def cycle_of(cycle: Any) -> list[Part]:
    """Return the parts of an anomaly's ``cycle``; none if it is malformed or too long to draw."""
    parts = _parts(cycle)
    return parts if 2 <= len(parts) <= PARTS_MAX else []


def transactions(cycle: Any, history_file: Path | None) -> list[Transaction]:
    """Return the transactions of a ``cycle`` whose statements the history records."""
    parts = _parts(cycle)[:PARTS_MAX]
    if history_file is None or not parts:
        return []
    sent = run_reader.statements(history_file, {index for part in parts for index in part.ops})
    return [Transaction(part.txn, sent[index]) for part in parts for index in part.ops if index in sent]
