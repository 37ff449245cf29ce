"""The project's own format: one op a line, as runs write it to ``history.jsonl``. File order is real-time order.

A line is an op if msgspec can decode it as ``Op``. A compiled parser (checkers/kernels) handles simple lines, and
msgspec the others one by one. If the kernels are not compiled, msgspec parses all of them, which takes over ten times
as long.
"""

from __future__ import annotations

import re
from contextlib import suppress
from pathlib import Path
from typing import BinaryIO

import msgspec

from checkers.columns import History
from checkers.formats import elle_json
from checkers.formats._errors import check_finite
from checkers.formats._fields import Fields
from checkers.formats._forms import eased
from checkers.formats._input import COMMENT, Input
from checkers.formats._rows import Rows
from checkers.history import MalformedHistoryError, Op, encode
from checkers.kernels import COMPILED, text, view
from checkers.kernels.json_ops import JsonParser


class _Exact(Op, forbid_unknown_fields=True):
    """An op that may have no other fields."""


_decoder = msgspec.json.Decoder(Op)
_exact = msgspec.json.Decoder(_Exact)

_BLANK_LINES = re.compile(rb"\s*\n")
EXPECTED = '{"index": 0, "time": 0, "process": 0, "type": "invoke", "f": "read"}'

PARSED = COMPILED
"""Whether to use the parser in checkers/kernels. It is faster than msgspec only when compiled."""

records = elle_json.records


def read(path: Path, fields: Fields | None = None) -> History:
    """Read a history from JSON lines. Raises MalformedHistoryError and OSError."""
    parser = JsonParser()
    rows = Rows(parser, fields)
    with path.open("rb", buffering=0) as file:
        source = Input(path, file)
        at = 0
        timeless: list[int] = []
        while source.more(at):
            at = _parse_chunk(source, rows, parser, timeless)
    history = rows.history()
    if timeless and history.time.any():
        raise MalformedHistoryError(f"{path}: op {timeless[0]} has no time, although other ops do")
    return history


def _parse_chunk(source: Input, rows: Rows, parser: JsonParser, timeless: list[int]) -> int:
    """Parse complete lines into ``rows``; return the bytes consumed. ``timeless`` collects ops with a null time."""
    size = source.data.rfind(b"\n", 0, source.size) + 1
    if not size:
        return 0
    rows.piece(size)
    # Temporarily NUL-terminate the input for the parser.
    behind, source.data[size] = source.data[size], 0
    parser.buffer(view(source.data), size)
    while parser.at < size:
        status = parser.lines() if PARSED else None
        if status == text.FULL:
            rows.widen(size)
        elif status != 0:
            end = source.data.index(b"\n", parser.at)
            line = bytes(source.data[parser.at : end])
            try:
                if COMMENT.match(line):
                    rows.fields.markers += 1
                elif line.strip() and (op := _op(line, len(rows), timeless, rows.fields)) is not None:
                    rows.add(op)
                    rows.pass_over()
            except (ValueError, RecursionError) as e:
                what, offset = _describe_error(line, e)
                source.fail(parser.at + offset, what)
            parser.at = _BLANK_LINES.match(source.data, end).end()  # type: ignore[union-attr]  # it always matches
    source.data[size] = behind
    return size


def _op(line: bytes, number: int, timeless: list[int], fields: Fields) -> Op | None:
    """Decode a JSON line, tolerating variations such as a null time; None for a marker. Raises ValueError."""
    try:
        return _exact.decode(line)
    except msgspec.ValidationError:
        pass
    try:
        op = _decoder.decode(line)
    except msgspec.ValidationError:
        form = msgspec.json.decode(line)
        if not isinstance(form, dict):
            raise
        if fields.is_marker(form, is_first=not number):
            return None
        form = fields.known(form)
        given = repr(form)
        if form.get("index", 0) is None:
            form["index"] = number
        if form.get("time", 0) is None:
            form["time"] = 0
            timeless.append(number)
        if repr(eased(form)) == given:
            raise  # normalising changed nothing, so the validation error stands
        with suppress(msgspec.ValidationError):
            return msgspec.convert(form, Op)
        raise
    # Decode again only to record unknown field names; an undecodable number in such a field is harmless.
    with suppress(msgspec.DecodeError):
        fields.known(msgspec.json.decode(line))
    return op


_BYTE = re.compile(r"\(byte (\d+)\)")
_PATH = re.compile(r" - at `\$\.(\w+)")


def _describe_error(line: bytes, error: Exception) -> tuple[str, int]:
    """Convert a decoder's exception into (error message, byte offset within the line)."""
    if isinstance(error, RecursionError):
        return "not a valid history op: nested too deeply", 0
    # msgspec raises a UnicodeDecodeError for invalid UTF-8, and a DecodeError from version 0.23 on
    if isinstance(error, UnicodeDecodeError) or "UTF-8" in str(error):
        before = line.decode("utf-8", "replace").partition("\ufffd")[0]
        return "not a valid history op: not UTF-8 text", len(before.encode())
    if line.lstrip()[:1].isalnum():
        return f"expected an op such as {EXPECTED}, got {line.decode('utf-8', 'replace')!r:.40}", 0
    text_ = str(error)
    place = _BYTE.search(text_)
    field = _PATH.search(text_)
    if place is not None:
        # msgspec's offset of trailing characters is one too high
        offset = int(place[1]) - ("trailing" in text_)
    elif field is not None:
        value = re.search(rb'"%b"\s*:\s*' % field[1].encode(), line)
        offset = value.end() if value else 0
    elif "truncated" in text_:
        offset = len(line)
    else:
        offset = 0
    if "missing" in text_:
        text_ += f"; expected {EXPECTED}"
    elif field is not None and field[1] == "time":
        text_ += ", in nanoseconds"
    return f"not a valid history op: {text_}", min(offset, len(line))


def write(history: History, out: BinaryIO) -> None:
    """Write ops, one a line. Raises CannotWriteError for numbers that JSON cannot express, and OSError."""
    for op in history:
        check_finite((op.key, op.value, op.error), op.index)
        out.write(encode(op))
