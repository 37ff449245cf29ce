"""Reads CSV histories: a header that names the fields in any order, then one op per row.

    time,process,type,f,key,value
    1000,0,invoke,write,x,1

The separator is a comma, semicolon, tab or bar. Lines above the header and empty rows are skipped. Empty cells,
``nil`` and ``null`` become None. Numbers, booleans, lists and maps are parsed as JSON or Python literals. Anything
else is a string, and so is a key such as ``1.10``. A column without a name of its own is called by its number,
such as ``column3``.
"""

from __future__ import annotations

import csv
import io
from collections.abc import Iterator, Sequence
from itertools import chain, islice, zip_longest
from pathlib import Path
from typing import TYPE_CHECKING, Any, BinaryIO

from checkers.columns import History
from checkers.formats._cells import cell_value, column_values
from checkers.formats._errors import fail_at
from checkers.formats._fields import Fields, NotAnOpError, is_time
from checkers.formats._input import COMMENT, OP_BYTES_MAX, PIECE_BYTES
from checkers.formats._table import Table
from checkers.formats._vocabulary import FIELDS, FIELDS_MAX
from checkers.unused import flags

if TYPE_CHECKING:
    from _csv import Reader

Row = tuple[int, list[str]]
"""a line's number, and its cells"""

BATCH_MAX = 1000
"""how many rows are parsed together"""
SEPARATORS = ",;\t|"
HEADER_ROWS = 20
"""the header must be among this many first lines of the file"""
EVENT = ("time", "process", "type", "f", "key", "value")
OPERATION = ("process", "f", "key", "value", "call", "return")
TOO_WIDE = (
    f"the table has more than {FIELDS_MAX:,} columns; remove those that no checker reads, and quote values that "
    "contain the separator"
)


def read(path: Path, fields: Fields | None = None) -> History:
    """Read a history. Raises MalformedHistoryError and OSError."""
    table = Table(path, fields)
    names, roles, batches = _table(path, table.fields)
    for batch in filter(None, batches):
        lines, cells = zip(*batch, strict=True)
        try:
            columns = _columns(names, roles, cells)
        except NotAnOpError:  # Report the first error, of whatever kind.
            for line, row in batch:
                table.add_row(line, _form(path, line, names, roles, row))
        else:
            table.add_columns(lines, columns)
    return table.history()


def records(path: Path, fields: Fields) -> Iterator[tuple[int, Any]]:
    """Yield each row as a map without its empty cells, with its line. Raises MalformedHistoryError."""
    names, roles, batches = _table(path, fields)
    for line, row in chain.from_iterable(batches):
        yield line, _form(path, line, names, roles, row)


def _table(path: Path, fields: Fields) -> tuple[list[str], list[str | None], Iterator[list[Row]]]:
    """Return the names and roles of the columns, and the rows that are no comments. Raises MalformedHistoryError."""
    batches = _rows(path, fields)
    [(_, names)] = next(batches)
    fields.declare(filter(None, names))
    fields.is_table = True
    roles = [*map(fields.role, names)]
    # If all rows begin like a comment, the mark is a part of a name, as in ``#1``.
    rows = islice(chain.from_iterable(_rows(path, fields)), 1, None)
    has_plain = any(len(row) > 2 and not _is_marked(row) for _, row in rows)

    def is_comment(line: int, row: list[str]) -> bool:
        is_full = sum(map(bool, row)) >= max(len(names) - 2, 2)
        if not _is_marked(row) or (is_full and not has_plain):
            return False
        if is_full and roles[0] in ("key", "key-part", "value"):
            what = f"{row[0]!r:.40} may begin a comment or be a {roles[0]}"
            fail_at(path, line, f"{what}; delete the row, or put another column first")
        fields.markers += 1
        return True

    def uncommented(batch: list[Row]) -> list[Row]:
        return batch if _begin_with_words(batch) else [row for row in batch if not is_comment(*row)]

    return names, roles, map(uncommented, batches)


def _is_marked(row: Sequence[str]) -> bool:
    return COMMENT.match(row[0].encode()) is not None


def _begin_with_words(batch: Sequence[Row]) -> bool:
    """Return whether all rows begin with a letter or a digit, so that none is empty, a rule or a comment."""
    initials = "".join([row[0][:1] for _, row in batch if row])
    return len(initials) == len(batch) and initials.isalnum()


def _rows(path: Path, fields: Fields) -> Iterator[list[Row]]:
    """Yield the names of the columns alone, and then the rows in batches. Raises MalformedHistoryError."""
    csv.field_size_limit(OP_BYTES_MAX)
    with path.open("rb") as raw, io.TextIOWrapper(raw, "utf-8-sig", newline="") as file:
        try:
            skipped, separator, names = _start(list(islice(file, HEADER_ROWS)), fields)
            file.seek(0)
            table = csv.reader(file, delimiter=separator, skipinitialspace=True, strict=True)
            names = names or _names(next(row for row in table if table.line_num > skipped))
        except (csv.Error, NotAnOpError) as e:
            fail_at(path, 1, str(e))
        yield [(1, names)]
        widths: set[int] = set()
        last: list[Row] = []
        for batch in _batches(path, table, raw):
            if (widest := max([len(row) for _, row in batch])) > FIELDS_MAX:
                fail_at(path, next(line for line, row in batch if len(row) == widest), TOO_WIDE)
            if batch[0][0] > skipped and _begin_with_words(batch) and not _may_have_header(batch, names):
                rows = batch
                widths.update([len(row) for _, row in rows[:-1]])
            else:
                rows = [(line, row) for line, row in batch if line > skipped and _has_data(row, names)]
                widths.update(len(row) for _, row in rows[:-1] if not _is_marked(row))
            if rows:
                widths.update(len(row) for _, row in last if not _is_marked(row))
                last = rows[-1:]
                yield rows
        # Some writers leave out empty cells at the end of a row. Then earlier rows are as short.
        raw.seek(-1, io.SEEK_END)
        usual = (min if raw.read() in b"\r\n" else max)(widths - {0, 1, 2}, default=len(names))
        for line, row in last:
            if 2 < len(row) < min(len(names), usual) and not _is_marked(row):
                what = f"the last row has {len(row)} of {len(names)} cells, so the file may be truncated"
                fail_at(path, line, f"{what}; delete the row, or add the separators of its empty cells")


def _batches(path: Path, table: Reader, raw: BinaryIO) -> Iterator[list[Row]]:
    """Yield the rows of ``table``, up to ``PIECE_BYTES`` of ``raw`` at a time. Raises MalformedHistoryError."""
    count = 16
    while True:
        batch: list[Row] = []
        begin, line = raw.tell(), table.line_num + 1
        try:
            for row in islice(table, count):
                batch.append((line, row))
                line = table.line_num + 1
        except csv.Error as e:
            yield from [batch] if batch else []  # it may have an earlier error
            fail_at(path, line, str(e))
        if not batch:
            return
        count = max(1, min(BATCH_MAX, 2 * count, count * PIECE_BYTES // (raw.tell() - begin + 1)))
        yield batch


def _may_have_header(batch: Sequence[Row], names: Sequence[str]) -> bool:
    return names[0].lower() in map(str.lower, {row[0].rstrip().rstrip('"') for _, row in batch})


def _has_data(row: Sequence[str], names: Sequence[str]) -> bool:
    """Return whether a row is more than empty cells, a rule such as ``---``, or the header again."""
    if not any(cell.strip().strip("-:") for cell in row):
        return False
    return len(row) != len(names) or _names(row[:2]) != names[:2] or _names(row) != names


def _start(head: Sequence[str], fields: Fields) -> tuple[int, str, list[str]]:
    """Find the table: (lines before it, separator, its columns if it has no header). Raises NotAnOpError."""
    option = ""
    widths = {one: 1 + max((line.count(one) for line in head), default=0) for one in SEPARATORS}
    for number, line in enumerate(head):
        separator = max(SEPARATORS, key=line.count)
        cells = line.split(separator, FIELDS_MAX)
        numbered = [f"column{n + 1}" for n in range(min(widths[separator], FIELDS_MAX))]
        is_row = sum(bool(cell.strip()) for cell in cells) > 2
        if is_row and _has_roles(numbered, fields):
            return number, separator, numbered
        if len(cells) > FIELDS_MAX and not option:
            raise NotAnOpError(TOO_WIDE)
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
    taken: set[str] = set()
    for number, cell in enumerate(header, 1):
        name = cell.strip().strip('"')
        name = name.lower() if name.lower() in FIELDS else name
        names.append(f"column{number}" if names and (not name or name in taken) else name)
        taken.add(names[-1])
    return names


def _form(
    path: Path, line: int, names: Sequence[str], roles: Sequence[str | None], row: Sequence[str]
) -> dict[str, Any]:
    """Parse a row. Raises MalformedHistoryError."""
    if any(cell.strip() for cell in row[len(names) :]):
        what = f"this row has {len(row)} cells, but the header has {len(names)}"
        fail_at(path, line, f"{what}; quote values that contain the separator")
    cells = zip(names, roles, row, strict=False)
    try:
        return {
            name: value
            for name, role, cell in cells
            if name and (value := cell_value(cell, role)) is not None
        }
    except NotAnOpError as e:
        fail_at(path, line, str(e))


def _columns(
    names: Sequence[str], roles: Sequence[str | None], rows: Sequence[list[str]]
) -> dict[str, list[Any]]:
    """Parse rows by column, which is much faster. Raises NotAnOpError if one of them is malformed."""
    if max(map(len, rows)) > len(names):
        if any(cell.strip() for row in rows for cell in row[len(names) :]):
            raise NotAnOpError
        rows = [row[: len(names)] for row in rows]
    columns = zip(names, roles, zip_longest(*rows, fillvalue=""), strict=False)
    return {name: column_values(cells, role) for name, role, cells in columns if name}
