"""Reads CSV histories: a header that names the fields in any order, then one op per row.

    time,process,type,f,key,value
    1000,0,invoke,write,x,1

The separator is a comma, semicolon, tab or bar. Lines above the header and empty rows are skipped. Empty cells,
``nil`` and ``null`` become None. Numbers, booleans, lists and maps are parsed as JSON or Python literals. Anything
else is a string, and so is a key such as ``1.10``. A column without a name of its own is called by its number,
such as ``column3``.
"""

from __future__ import annotations

import ast
import csv
import io
import re
from collections.abc import Iterator, Sequence
from itertools import islice
from pathlib import Path
from typing import Any, TextIO

import msgspec

from checkers.columns import History
from checkers.formats._errors import ambiguous, fail_at
from checkers.formats._fields import Fields, NotAnOpError, is_time
from checkers.formats._forms import take
from checkers.formats._input import COMMENT, OP_BYTES_MAX
from checkers.formats._rows import Rows
from checkers.formats._vocabulary import FIELDS
from checkers.history import MalformedHistoryError
from checkers.unused import flags

SEPARATORS = ",;\t|"
HEADER_ROWS = 20
"""the header must be among this many first lines of the file"""
EVENT = ("time", "process", "type", "f", "key", "value")
OPERATION = ("process", "f", "key", "value", "call", "return")

_INTEGER = re.compile(r"-?(0|[1-9]\d{0,3999})")
_FLOAT = re.compile(r"-?\d+\.\d+([eE][+-]?\d+)?")
_SCIENTIFIC = re.compile(r"(-?\d)(?:[.,](\d+))?E\+(\d{1,3})")
"""A number in a spreadsheet's scientific notation. It is rejected if digits are missing, as in ``1.2E+18``."""
_WHOLE = re.compile(r"(-?\d+)\.0+")
"""An integer with a decimal point. pandas writes integers this way in a column that has empty cells."""
_GROUPED = re.compile(r"-?[1-9]\d{0,2}(\.\d{3})+")
"""numbers such as ``1.000``; rejected, because this can mean a thousand or one"""
_LOCAL = re.compile(
    r"-?([0-9]+,[0-9]+|[1-9][0-9]{0,2}([,.\xa0\u202f][0-9]{3})+([.,][0-9]+)?|[\uff10-\uff19]+)"
)
"""A number as a locale shows it, such as ``1,200`` or ``2,5``. As text it would differ from that number in a list."""
_VALUES = ("value", "output", "expected", "argument")
_VERBATIM = {
    **dict.fromkeys(("key", "key-part", "id"), re.compile(r"-?\d+\.(?!0$)\d+|0\d+\.0")),
    **dict.fromkeys(("time", "call"), re.compile(rf"{_GROUPED.pattern}|\d\.\d{{1,14}}e\+\d\d")),
    "return": _GROUPED,
}
"""role -> the numbers that stay text, because their spelling matters: ``1.1`` and ``1.10`` are two keys, and the
digits of a time tell whether it was rounded"""
_WORDS: dict[str, Any] = {"": None, "nil": None, "null": None, "none": None, "true": True, "false": False}


def read(path: Path, fields: Fields | None = None) -> History:
    """Read a history. Raises MalformedHistoryError and OSError."""
    rows = Rows(fields=fields)
    for line, form in records(path, rows.fields):
        try:
            take(form, rows)
        except (NotAnOpError, MalformedHistoryError) as e:
            fail_at(path, line, str(e))
    return rows.history()


def records(path: Path, fields: Fields) -> Iterator[tuple[int, Any]]:
    """Yield each row as a map without its empty cells, with its line. Raises MalformedHistoryError."""
    rows = _rows(path, fields)
    names = next(rows)[1]
    fields.declare(filter(None, names))
    roles = [*map(fields.role, names)]
    # If all rows begin like a comment, the mark is a part of a name, as in ``#1``.
    has_plain = any(len(row) > 2 and not _is_marked(row) for _, row in islice(_rows(path, fields), 1, None))
    for line, row in rows:
        is_full = sum(map(bool, row)) >= max(len(names) - 2, 2)
        if _is_marked(row) and (has_plain or not is_full):
            if is_full and roles[0] in ("key", "key-part", "value"):
                what = f"{row[0]!r:.40} may begin a comment or be a {roles[0]}"
                fail_at(path, line, f"{what}; delete the row, or put another column first")
            fields.markers += 1
            continue
        try:
            yield line, _form(names, roles, row)
        except NotAnOpError as e:
            fail_at(path, line, str(e))


def _is_marked(row: Sequence[str]) -> bool:
    return COMMENT.match(row[0].encode()) is not None


def _rows(path: Path, fields: Fields) -> Iterator[tuple[int, list[str]]]:
    """Yield the names of the columns and then the rows, each with its line. Raises MalformedHistoryError."""
    csv.field_size_limit(OP_BYTES_MAX)
    with path.open("rb") as raw, io.TextIOWrapper(raw, "utf-8-sig", newline="") as file:
        line, widths, last = 1, set[int](), (0, 0)
        try:
            skipped, separator, names = _start(list(islice(limited_lines(file), HEADER_ROWS)), fields)
            file.seek(0)
            table = csv.reader(limited_lines(file), delimiter=separator, skipinitialspace=True, strict=True)
            names = names or _names(next(row for row in table if table.line_num > skipped))
            yield line, names
            line = table.line_num + 1
            for row in table:
                if line > skipped and any(cell.strip().strip("-:") for cell in row) and _names(row) != names:
                    yield line, row
                    widths.add(last[1])
                    last = line, 0 if _is_marked(row) else min(len(row), len(names))
                line = table.line_num + 1
        except (csv.Error, NotAnOpError) as e:
            fail_at(path, line, str(e))
        # Some writers leave out empty cells at the end of a row. Then earlier rows are as short.
        raw.seek(-1, io.SEEK_END)
        usual = min if raw.read() in b"\r\n" else max
        if 2 < last[1] < usual(widths - {0, 1, 2}, default=len(names)):
            what = f"the last row has {last[1]} of {len(names)} cells, so the file may be truncated"
            fail_at(path, last[0], f"{what}; delete the row, or add the separators of its empty cells")


def limited_lines(file: TextIO) -> Iterator[str]:
    """Yield the lines of a file. Raises NotAnOpError for one that is too long."""
    while line := file.readline(OP_BYTES_MAX + 1):
        if len(line) > OP_BYTES_MAX:
            raise NotAnOpError(f"a line is longer than {OP_BYTES_MAX >> 20} MB")
        yield line


def _start(head: Sequence[str], fields: Fields) -> tuple[int, str, list[str]]:
    """Find the table: (lines before it, separator, its columns if it has no header). Raises NotAnOpError."""
    option = ""
    for number, line in enumerate(head):
        separator = max(SEPARATORS, key=line.count)
        cells = line.split(separator)
        numbered = [f"column{n + 1}" for n in range(1 + max(other.count(separator) for other in head))]
        is_row = sum(bool(cell.strip()) for cell in cells) > 2
        if is_row and _has_roles(numbered, fields):
            return number, separator, numbered
        if _has_roles(_names(cells), fields):
            return number, separator, []
        if is_row and not option:
            names = numbered if any(map(is_time, cells)) else filter(None, _names(cells))
            roles = EVENT if "invoke" in "".join(head).lower() else OPERATION
            example = flags({}, {"fields": dict(zip(names, roles, strict=False))})
            option = f", or the role of each column, as in {example} (compare it with line {number + 1})"
    raise NotAnOpError(f"no header row with known field names; expected {','.join(EVENT)}{option}")


def _has_roles(names: Sequence[str], fields: Fields) -> bool:
    """Return whether columns of these names can describe operations."""
    roles = {*map(fields.role, names)} - {None}
    return {"type", "process"} <= roles or (len(roles) > 2 and bool(roles & {"type", "f", "call"}))


def _names(header: Sequence[str]) -> list[str]:
    """Name the columns. An unnamed first one holds the row labels of pandas or R, and stays unnamed."""
    names: list[str] = []
    for number, cell in enumerate(header, 1):
        name = cell.strip().strip('"')
        name = name.lower() if name.lower() in FIELDS else name
        names.append(f"column{number}" if names and (not name or name in names) else name)
    return names


def _form(names: Sequence[str], roles: Sequence[str | None], row: Sequence[str]) -> dict[str, Any]:
    if any(cell.strip() for cell in row[len(names) :]):
        raise NotAnOpError(
            f"this row has {len(row)} cells, but the header has {len(names)}; quote values that contain the "
            "separator"
        )
    cells = zip(names, roles, row, strict=False)
    return {
        name: value for name, role, cell in cells if name and (value := cell_value(cell, role)) is not None
    }


def cell_value(cell: str, role: str | None = None) -> Any:
    """Parse a CSV cell. Raises NotAnOpError for a number that a spreadsheet has rounded or formatted ambiguously."""
    text = cell.strip()
    if role in _VERBATIM and _VERBATIM[role].fullmatch(text):
        return text
    if text[:1] in ("[", "{", "("):
        return _structure(text.replace("\xa0", " "))
    if text.lower() in _WORDS:
        return _WORDS[text.lower()]
    if _INTEGER.fullmatch(text):
        return int(text)
    if number := _SCIENTIFIC.fullmatch(text):
        digits, exponent = number[2] or "", int(number[3])
        if len(digits) < exponent:
            raise NotAnOpError(
                f"{text}: a spreadsheet has rounded this number; export it with all of its digits"
            )
        text = f"{number[1]}{digits[:exponent]}.{digits[exponent:]}0"
    elif _GROUPED.fullmatch(text):
        raise NotAnOpError(ambiguous(text))
    if whole := _WHOLE.fullmatch(text):
        return int(whole[1])
    if _FLOAT.fullmatch(text):
        return float(text)
    if role in _VALUES and _LOCAL.fullmatch(text):
        raise NotAnOpError(f"{text} is ambiguous; write a number as 1200 or 2.5, and a list as [1, 2]")
    return text


def _structure(text: str) -> Any:
    """Parse a list or map written in JSON or Python, and return any other text unchanged."""
    try:
        return msgspec.json.decode(text)
    except msgspec.DecodeError, RecursionError:
        pass
    try:  # Python's csv module writes the repr of a list
        return msgspec.json.decode(msgspec.json.encode(ast.literal_eval(text)))
    except ValueError, TypeError, SyntaxError, RecursionError, MemoryError:
        return text
