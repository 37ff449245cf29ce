"""A table of nodes against the elements in which their final reads differ."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from typing import Any

import msgspec

from harness.diagnosis import prose
from harness.diagnosis.damage import is_ok
from harness.diagnosis.operations import Operation, responding_nodes

ROWS_MAX, TEXT_MAX = 200, 80
MISSING, PRESENT = "missing", "\u2713"


class Differences(msgspec.Struct):
    """``columns`` has each read's node and history index. A row has a ``subject`` and a cell for each read."""

    subject: str
    columns: list[tuple[str, int]]
    rows: list[tuple[str, list[str]]]
    left_out: int
    alike: int
    """how many rows are the same in all reads, and therefore not listed"""


def differences(cited: Sequence[Operation]) -> Differences | None:
    """Compare the last of each node's ``cited`` reads that have the same result. None if they all agree."""
    reads = {
        (_reader(read), prose.compact(read.complete.value)): (read.invoke.index, read.complete.value)
        for read in cited
        if read.complete and is_ok(read)
    }
    columns = sorted(reads, key=lambda column: (len(column[0]), column[0], reads[column][0]))
    values = [reads[column][1] for column in columns]
    for subject, table in _tables(values):
        names = dict.fromkeys(name for cells in table for name in cells)
        rows = [(name, [cells.get(name, MISSING) for cells in table]) for name in sorted(names, key=_order)]
        if differing := [row for row in rows if len(set(row[1])) > 1]:
            return Differences(
                subject,
                [(column[0], reads[column][0]) for column in columns],
                [(_short(name), list(map(_short, cells))) for name, cells in differing[:ROWS_MAX]],
                left_out=len(differing[ROWS_MAX:]),
                alike=len(rows) - len(differing),
            )
    return None


def _reader(read: Operation) -> str:
    return prose.listing(responding_nodes(read)) or f"client {read.invoke.process}"


def _tables(values: Sequence[Any]) -> list[tuple[str, list[dict[str, str]]]]:
    """Return the ways to compare the values, the most telling first: what a row is, and each value's cells."""
    tables = []
    if all(isinstance(value, list | None) for value in values):
        lists = [list(map(prose.compact, value or ())) for value in values]
        tables.append(("Element", [{e: _times(n) for e, n in Counter(texts).items()} for texts in lists]))
        tables.append(("Position", [{str(at): e for at, e in enumerate(texts)} for texts in lists]))
    elif all(isinstance(value, dict | None) for value in values):
        fields = [{str(name): prose.compact(v) for name, v in (value or {}).items()} for value in values]
        tables.append(("Key", fields))
    return [*tables, ("", [{"Value": prose.compact(value)} for value in values])]


def _times(count: int) -> str:
    return PRESENT if count == 1 else f"{count:,} times"


def _order(name: str) -> tuple[int, str]:
    """Sort whole numbers by size, and before other text."""
    return (len(name) if name.isdigit() else 1 << 30), name


def _short(text: str) -> str:
    return prose.cut(text, TEXT_MAX)
