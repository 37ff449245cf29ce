"""Reads a plain log of calls and returns: a process, the event, a function and at most one value on each line.

    1 Call Write 3
    1 Return Write
    2 Call Read
    2 Return Read 3

Lines may instead name their fields (logfmt): ``client=1 op=put key=x value=3 start=5 end=9``.

Events have the words of ``_vocabulary.OUTCOMES``, and values are parsed like the cells of a CSV file. A string
may be quoted, as in JSON.
"""

from __future__ import annotations

import json
import re
from collections.abc import Callable, Iterator
from contextlib import suppress
from functools import cache, lru_cache
from itertools import repeat
from pathlib import Path
from typing import Any

from checkers.columns import History
from checkers.formats import _records
from checkers.formats._cells import cell_value
from checkers.formats._fields import Fields, NotAnOpError
from checkers.formats._input import COMMENT
from checkers.history import MalformedHistoryError

NAMES = ("process", "type", "f", "value")
RECENT_MAX = 1024
"""how many parsed cells are remembered, since most recur"""
_PAIR = re.compile(r'(?<!\S)([\w.-]+)=(?:"([^"]*)"|(\S*))')


def read(path: Path, fields: Fields | None = None) -> History:
    """Read a history. Raises MalformedHistoryError and OSError."""
    fields = fields or Fields()
    return _records.read(path, records(path, fields), fields)


def records(path: Path, fields: Fields) -> Iterator[tuple[int, Any]]:
    """Yield each line as a map, with its number. Raises MalformedHistoryError."""
    number, role = 1, cache(fields.role)
    value_of = lru_cache(RECENT_MAX)(lambda name, cell: cell_value(cell, name and role(name)))
    with path.open(encoding="utf-8-sig") as file:
        try:
            for line in file:
                if COMMENT.match(line.encode()):
                    fields.markers += 1
                elif line.strip():
                    yield number, _form(line, value_of)
                number += 1
        except NotAnOpError as e:
            raise MalformedHistoryError(f"{path}:{number}:1: {e}") from e


def _form(line: str, value_of: Callable[[str | None, str], Any]) -> dict[str, Any]:
    """Parse a line. ``value_of`` parses a cell, given the name of its field if it has one."""
    if line.count("=") > 2:
        return {name: value_of(name, text or bare) for name, text, bare in _PAIR.findall(line)}
    words = line.strip().split(None, 3)
    form = dict(zip(NAMES, map(value_of, repeat(None), words), strict=False))
    value = form.get("value")
    if isinstance(value, str) and value.startswith('"'):
        with suppress(ValueError):
            return form | {"value": json.loads(value)}  # it must equal the same string in a list
    # Further words could be a key, a time or a second argument, and nothing says which.
    if len(words) < 3 or (isinstance(value, str) and len(value.split()) > 1):
        raise NotAnOpError(
            "expected a process, the word `call` or `return`, a function and at most one value, "
            f"got {line.strip()!r:.60}; if the log has other columns, use CSV with a header"
        )
    return form
