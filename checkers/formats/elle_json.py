"""elle-cli's JSON: one array of ops, or ops one after the other. https://github.com/ligurio/elle-cli

Unlike in Splitbrain's own JSON format, ops may lack index, time, process and f, and may be spread over lines.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from json import JSONDecodeError, JSONDecoder
from operator import ne
from pathlib import Path
from typing import Any, BinaryIO

import msgspec

from checkers.columns import History
from checkers.formats._errors import check_finite, fail_at
from checkers.formats._fields import Fields, NotAnOpError
from checkers.formats._forms import read_forms, take
from checkers.formats._input import COMMENT, Input, unmarked
from checkers.formats._rows import Rows
from checkers.formats.edn import uniform_keys
from checkers.history import MalformedHistoryError
from checkers.kernels.json_ops import JsonParser

_decoder = msgspec.json.Decoder()
_encoder = msgspec.json.Encoder()
_BETWEEN = re.compile(r"[\s,\[\]]*")
_BYTE = re.compile(r" \(byte (\d+)\)")


def read(path: Path, fields: Fields | None = None) -> History:
    """Read a history. Raises MalformedHistoryError and OSError."""
    return read_forms(path, JsonParser(), _take, fields)


def records(path: Path, fields: Fields) -> Iterator[tuple[int, Any]]:
    """Yield each top-level value, or each item of a top-level array, with its line. Raises MalformedHistoryError."""
    lines = unmarked(path.read_bytes()).split(b"\n")
    kept = [b"" if COMMENT.match(line) else line for line in lines]
    fields.markers += sum(map(ne, kept, lines))
    decoder, at, line = JSONDecoder(), 0, 1
    try:
        text = b"\n".join(kept).decode()
        while (begin := _BETWEEN.match(text, at).end()) < len(text):  # type: ignore[union-attr]  # it always matches
            line += text.count("\n", at, begin)
            fields.is_split |= text.count("[", at, begin) > 1
            form, at = decoder.raw_decode(text, begin)
            yield line, form
            line += text.count("\n", begin, at)
    except JSONDecodeError as e:
        raise MalformedHistoryError(f"{path}:{e.lineno}:{e.colno}: invalid JSON: {e.msg}") from e
    except ValueError, RecursionError:
        fail_at(path, line, "the input is not UTF-8, is nested too deeply, or has a number that is too long")
    if text.lstrip()[:1] == "[" and text.rstrip()[-1:] != "]":
        fail_at(path, line, "the file ends before the ']' that closes the list of ops")


def _take(source: Input, begin: int, end: int, rows: Rows) -> None:
    try:
        form = _decoder.decode(source.text(begin, end))
    except RecursionError:
        source.fail(begin, "an op is nested too deeply")
    except msgspec.MsgspecError as e:
        place = _BYTE.search(str(e))
        source.fail(begin + (int(place[1]) if place else 0), _BYTE.sub("", str(e)))
    try:
        take(form, rows)
    except (NotAnOpError, MalformedHistoryError) as e:
        source.fail(begin, str(e))


def write(history: History, out: BinaryIO) -> None:
    """Write one array with an op on each line. A key goes into the value, ``[key, value]``."""
    has_keys = uniform_keys(history)
    out.write(b"[")
    for number, op in enumerate(history):
        keyed_ = has_keys and op.process != "nemesis"
        data = {
            "index": op.index,
            "time": op.time,
            "process": op.process,
            "type": op.type,
            "f": op.f,
            "value": [op.key, op.value] if keyed_ else op.value,
        }
        if op.node is not None:
            data["node"] = op.node
        if op.error is not None:
            data["error"] = op.error
        check_finite(data, op.index)
        out.write((b",\n" if number else b"") + _encoder.encode(data))
    out.write(b"]\n")
