"""Jepsen's text log: ``INFO  jepsen.util - 3 :invoke :write 4`` (``jepsen.print`` since 0.3.12).

Files of bare ops, one per line, are also accepted: ``3 :invoke :write 4`` (``history.txt``) or ``[3 :invoke :write
4]`` (early Knossos).

Lines that are not ops are skipped in a log. In a file of bare ops they are rejected, unless they continue a
multi-line error. An op's error either replaces its value (``:timed-out``) or follows it, as an EDN form or as free
text after a tab. Wall-clock timestamps are ignored, because the lines are already in real-time order.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from functools import lru_cache
from itertools import islice
from pathlib import Path
from typing import Any, BinaryIO

from checkers.columns import TYPE_CODES, History
from checkers.formats._edn_text import EdnError, parse
from checkers.formats._errors import fail_at
from checkers.formats._fields import Fields
from checkers.formats._input import OP_BYTES_MAX, unmarked
from checkers.formats._rows import Rows
from checkers.history import NEMESIS, MalformedHistoryError, Op

_OP = r"(:?[\w.-]+)\s+:([\w-]+)\s+:([\w./*+!?<>=-]+)\s*(.*)"
_LINE = re.compile(r".*?\bjepsen\.(?:util|print)(?:\s+-|:)\s+(?:\[\s*\d+\s*\]\s+)?" + _OP, re.DOTALL)
LOGGERS = re.compile(rb"jepsen\.(?:util|print)\b")
_BARE = re.compile(r"\s*(?:\[\s*)?" + _OP, re.DOTALL)
_OP_WITHIN = re.compile(
    r":(?:invoke|ok|fail|info)\s+:[a-z]|(?<=[\s:]):?[\w.-]+\s+:(?:invoke|ok|fail|info)\s*\n"
)
"""An op anywhere in a line. The second half of the pattern finds an op that was cut off after its type."""
_BARE_HEAD = re.compile(rb"\s*(?:\[\s*)?:?[\w.-]+\s+:(?:invoke|ok|fail|info)\s+:")
_VALUE_TAIL = re.compile(rb"\s*\d[\d\s]*[\])}\s]*|\s*[\])}]+\s*")
"""a line that holds only the end of a value"""
_OP_HEAD = re.compile(rb"[\s:\[-]*(?:(?:\d+|:nemesis)(?:\s+:\S*){0,2}\s*)?")
"""An op that a line break cut off before its value: at most process, type and function. If this is all that follows
the logger's name, the file is rejected because its lines were broken.
"""
_OP_TAIL = re.compile(rb"(?:^\s*|\s(?:\d+|:nemesis)\s+):(?:invoke|ok|fail|info)\s+:")
"""an op that lacks its process, or that stands in the middle of a line, because lines were broken"""
_TRUNCATED_LITERALS = frozenset({"n", "ni", "t", "tr", "tru", "f", "fa", "fal", "fals"})
"""Prefixes of ``nil``, ``true`` and ``false``, which indicate a wrapped line."""
_ENDINGS = (b"\n", b"\r")
"""The last line has none while a test is still writing it."""
WRAPPED = "the log's lines seem to be wrapped, perhaps by a narrow terminal"
EXPECTED = "INFO  jepsen.util - 0 :invoke :read nil"
BARE_EXPECTED = "0 :invoke :read nil"
MEMO_MAX = 1 << 16
MEMO_TEXT_MAX = 64
"""equal values with at most this many characters are parsed only once"""


def read(path: Path, fields: Fields | None = None) -> History:
    """Read a history. Raises MalformedHistoryError and OSError."""
    rows = Rows(fields=fields)
    rows.fields.met_all()
    rows.fields.declare(["error"])
    opened: dict[int | str, Any] = {}
    remembered = lru_cache(MEMO_MAX)(_values)
    with path.open("rb") as file:
        number, error = 0, None
        after_op = (
            0  # the line after the last op; other messages, such as the results, have values of their own
        )
        bare = _BARE_HEAD.match(unmarked(file.peek())) is not None
        for part in _lines(file):
            raw = unmarked(part) if number == 0 else part
            number += 1
            if len(raw) == OP_BYTES_MAX:
                fail_at(path, number, f"a line is longer than {OP_BYTES_MAX >> 20} MB")
            if not raw.strip() if bare else LOGGERS.search(raw) is None:
                if not bare and (_OP_TAIL.search(raw) or (number == after_op and _VALUE_TAIL.fullmatch(raw))):
                    fail_at(path, number, f"{WRAPPED}; expected {EXPECTED} on one line")
                after_op += number == after_op and not raw.strip()
                continue
            line = raw.decode().rstrip("\r\n")
            found = (_BARE if bare else _LINE).fullmatch(line)
            if found is None:
                if bare and error is None:
                    fail_at(path, number, f"expected an op such as {BARE_EXPECTED}, got {line!r:.40}")
                _reject_partial_op(path, number, raw, bare=bare)
                continue
            name, kind, f, text = found.groups()
            if bare and line.lstrip()[0] == "[":
                text = text.rstrip().removesuffix("]")
            if kind not in TYPE_CODES:
                if bare or name.isdecimal():
                    what = f"expected invoke, ok, fail or info, got {kind!r}"
                    fail_at(path, number, what, found.start(2) + 1)
                continue
            if not text.strip() and not raw.endswith(_ENDINGS):
                continue
            try:
                value, error = (*(_values if len(text) > MEMO_TEXT_MAX else remembered)(text), None, None)[:2]
                process: int | str = (
                    int(name) if name.isdecimal() and len(name) < 19 else name.removeprefix(":")
                )
                if process != NEMESIS and kind in ("info", "fail") and isinstance(value, str):
                    value, error = opened.get(process), value
                opened[process] = value
                after_op = number + 1
                kept_error = None if "error" in rows.fields.named else error
                rows.add(Op(len(rows), 0, process, kind, f, None, value, None, kept_error))  # type: ignore[arg-type]
            except EdnError as e:
                fail_at(path, number, str(e), found.start(4) + e.offset + 1)
            except MalformedHistoryError as e:
                fail_at(path, number, str(e), found.start(4) + 1)
    if not len(rows):
        fail_at(path, 1, f"the file has no Jepsen log lines; expected lines such as {EXPECTED}")
    return rows.history()


def _reject_partial_op(path: Path, line: int, raw: bytes, *, bare: bool) -> None:
    """Raise MalformedHistoryError if a line that did not parse contains a fragment of an op."""
    logger = LOGGERS.search(raw)
    if not bare and (op := _OP_WITHIN.search(raw.decode())) is not None:
        fail_at(path, line, f"cannot parse this op; expected {EXPECTED}", op.start() + 1)
    head = raw if bare or logger is None else raw[logger.end() :]
    is_beginning = raw.endswith(_ENDINGS) and head.strip() and _OP_HEAD.fullmatch(head)
    if is_beginning or (bare and _OP_TAIL.search(raw)):
        fail_at(path, line, f"{WRAPPED}; expected {BARE_EXPECTED if bare else EXPECTED} on one line")


def _lines(file: BinaryIO) -> Iterator[bytes]:
    """Yield lines with any line ending: progress bars and old editors write carriage returns alone."""
    while raw := file.readline(OP_BYTES_MAX):
        if b"\r" in raw[:-2]:
            yield from raw.splitlines(keepends=True)
        else:
            yield raw


def _values(text: str) -> list[Any]:
    """Parse the end of an op's line: its value, and its error if it has one. Raises EdnError."""
    if not text.strip() or text.strip() in _TRUNCATED_LITERALS:
        raise EdnError(0, f"the op's value is missing (expected a value or nil); {WRAPPED}")
    try:
        return list(islice(parse(text), 2))
    except EdnError:
        value, tab, error = text.partition("\t")
        if not tab:
            raise
        return [*islice(parse(value), 1), error.strip()]
