"""Lays out a table as plain lines, which are never wrapped or cut."""

from __future__ import annotations

from collections.abc import Sequence
from itertools import zip_longest

from rich.cells import cell_len, set_cell_size


def columns(rows: Sequence[Sequence[str]]) -> list[str]:
    """Format rows as lines, each column as wide on a terminal as its widest cell. A row may lack its last cells."""
    widths = [max(map(cell_len, column)) for column in zip_longest(*rows, fillvalue="")]
    return ["  ".join(map(set_cell_size, row, widths)).rstrip() for row in rows]
