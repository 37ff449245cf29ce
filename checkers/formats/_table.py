"""Builds a history from the parsed columns of a table.

Rows are handed to the fast parser (checkers/kernels) as JSON Lines. Those that it declines are added one by one.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from math import inf
from pathlib import Path
from typing import Any

import msgspec

from checkers.columns import History
from checkers.formats._errors import fail_at
from checkers.formats._fields import Fields, NotAnOpError
from checkers.formats._forms import take
from checkers.formats._rows import Rows
from checkers.formats._vocabulary import FIELDS
from checkers.history import MalformedHistoryError
from checkers.kernels import COMPILED, text, view
from checkers.kernels.json_ops import JsonParser

_Line = msgspec.defstruct(
    "_Line", [(name, Any, None) for name in (*FIELDS, "by_hand")], omit_defaults=True, gc=False
)
"""The parser declines a line that has ``by_hand``, as it does for any unknown field."""
_encoder = msgspec.json.Encoder()


class Table:
    """The ops of a table so far. Its methods raise MalformedHistoryError."""

    def __init__(self, path: Path, fields: Fields | None) -> None:
        self._path = path
        self._parser = JsonParser()
        self._rows = Rows(self._parser, fields)
        self._parser.default_f = self._rows.string("txn")
        self.fields = self._rows.fields

    def add_row(self, line: int, form: dict[str, Any]) -> None:
        try:
            take(form, self._rows)
        except (NotAnOpError, MalformedHistoryError) as e:
            fail_at(self._path, line, str(e))

    def add_columns(self, lines: Sequence[int], columns: Mapping[str, list[Any]]) -> None:
        """Add the rows from these lines. None stands for an empty cell."""
        for row in self._declined(len(lines), columns):
            self.add_row(
                lines[row], {name: cells[row] for name, cells in columns.items() if cells[row] is not None}
            )

    def history(self) -> History:
        return self._rows.history()

    def _declined(self, count: int, columns: Mapping[str, list[Any]]) -> Iterator[int]:
        """Let the parser add rows. Yield the number of each that must be added before it goes on."""
        data = self._encoded(count, columns) if COMPILED else None
        if data is None:
            yield from range(count)
            return
        parser, size = self._parser, len(data)
        self._rows.piece(size)
        parser.buffer(view(bytearray(data + b"\0")), size)
        row = at = 0
        while (status := parser.lines()) != 0:
            if status == text.FULL:
                self._rows.widen(size)
                continue
            row += data.count(b"\n", at, parser.at)
            at = parser.at
            yield row
            parser.at = data.index(b"\n", at) + 1

    def _encoded(self, count: int, columns: Mapping[str, list[Any]]) -> bytes | None:
        """Return the rows as JSON Lines, or None if JSON cannot express them."""
        standard = {name: columns.get(name) or [None] * count for name in FIELDS}
        by_hand: list[bool | None] = [None] * count
        for name, cells in columns.items():
            if name not in FIELDS and name not in self.fields.skipped:
                by_hand = [
                    flag or cell is not None or None for flag, cell in zip(by_hand, cells, strict=True)
                ]
        if not all(standard["f"]) and "info" in standard["type"]:  # such a row may be a marker
            by_hand = [
                flag or kind == "info" or None for flag, kind in zip(by_hand, standard["type"], strict=True)
            ]
        try:
            data = _encoder.encode_lines(map(_Line, *standard.values(), by_hand, strict=True))
        except RecursionError:
            return None
        if b":null" in data and any(number in cells for cells in standard.values() for number in (inf, -inf)):
            return None
        return data
