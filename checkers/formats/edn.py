"""Jepsen's ``history.edn``, and Knossos' and Elle's files: maps one after the other, or one vector or list of maps.

The fast parser (checkers/kernels) handles plain maps. ``_edn_text`` parses those with tags, sets, floats and so on,
and documents how it converts them.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from itertools import islice
from pathlib import Path
from typing import Any, BinaryIO

from checkers.columns import NEMESIS, NIL, History
from checkers.formats._edn_text import EdnError, parse
from checkers.formats._errors import CannotWriteError, fail_at
from checkers.formats._fields import Fields, NotAnOpError
from checkers.formats._forms import read_forms, take
from checkers.formats._input import Input
from checkers.formats._rows import Rows
from checkers.history import MalformedHistoryError, Op
from checkers.kernels.edn_ops import EdnParser


def read(path: Path, fields: Fields | None = None) -> History:
    """Read a history from EDN. Raises MalformedHistoryError and OSError."""
    return read_forms(path, EdnParser(), _parse_op, fields)


def records(path: Path, _fields: Fields) -> Iterator[tuple[int, Any]]:
    """Yield each top-level form, or each item of a top-level list, with its number. Raises MalformedHistoryError."""
    text = path.read_text("utf-8-sig")
    try:
        forms = [item for form in parse(text) for item in (form if isinstance(form, list) else [form])]
    except EdnError as e:
        fail_at(path, text.count("\n", 0, e.offset) + 1, str(e))
    return enumerate(forms, 1)


def _parse_op(source: Input, begin: int, end: int, rows: Rows) -> None:
    text = source.text(begin, end)
    try:
        for form in islice(parse(text), 1):
            take(form, rows)
    except EdnError as e:
        source.fail(begin + len(text[: e.offset].encode()), str(e))
    except (NotAnOpError, MalformedHistoryError) as e:
        source.fail(begin, str(e))


_NAME = re.compile(r"[A-Za-z*!_?<>=][\w.*+!?<>=-]*(/[A-Za-z*!_?<>=][\w.*+!?<>=-]*)?")
_ESCAPES = str.maketrans({"\\": "\\\\", '"': '\\"', "\n": "\\n", "\r": "\\r", "\t": "\\t"})


def write(history: History, out: BinaryIO) -> None:
    """Write one EDN map per line. Keyed ops get the value ``[key value]``, as in ``jepsen.independent``."""
    has_keys = uniform_keys(history)
    out.writelines(_line(op, has_keys=has_keys and op.process != "nemesis").encode() for op in history)


def uniform_keys(history: History) -> bool:
    """Return whether the clients' ops have keys. Raises CannotWriteError if only some of them do."""
    kinds = history.key.kind[history.process != NEMESIS]
    without = int((kinds == NIL).sum())
    if 0 < without < len(kinds):
        raise CannotWriteError("only some ops have a key, which this format cannot represent")
    return len(kinds) > 0 and without == 0


def _line(op: Op, *, has_keys: bool) -> str:
    process = op.process if isinstance(op.process, int) else _named(op.process, "process")
    value = _value(op.value, mops=op.f == "txn")
    if has_keys:
        value = f"[{_value(op.key)} {value}]"
    rest = ""
    if op.node is not None:
        rest += f", :node {_value(op.node)}"
    if op.error is not None:
        rest += f", :error {_value(op.error)}"
    return (
        f"{{:index {op.index}, :time {op.time}, :process {process}, :type :{op.type}, :f {_named(op.f, 'f')}, "
        f":value {value}{rest}}}\n"
    )


def _named(name: str, what: str) -> str:
    if not _NAME.fullmatch(name):
        raise CannotWriteError(f"{what} {name!r:.60} is not a valid EDN keyword")
    return f":{name}"


def _value(value: Any, *, mops: bool = False) -> str:
    if value is None:
        return "nil"
    if isinstance(value, bool):
        return "true" if value else "false"
    if isinstance(value, int):
        return str(value) if -(1 << 63) <= value < 1 << 63 else f"{value}N"
    if isinstance(value, float):
        return {"inf": "##Inf", "-inf": "##-Inf", "nan": "##NaN"}.get(repr(value), repr(value))
    if isinstance(value, str):
        return _text(value)
    if isinstance(value, dict):
        return "{" + ", ".join(f"{_key(k)} {_value(v)}" for k, v in value.items()) + "}"
    if mops:
        return "[" + " ".join(_mop(item) for item in value) + "]"
    return "[" + " ".join(_value(item) for item in value) + "]"


def _mop(item: Any) -> str:
    """Write ``["append", 1, 2]`` as ``[:append 1 2]``, because Elle looks for the keyword."""
    if not isinstance(item, list) or not item or not isinstance(item[0], str) or not _NAME.fullmatch(item[0]):
        return _value(item)
    return "[" + " ".join((f":{item[0]}", *(_value(part) for part in item[1:]))) + "]"


def _key(name: str) -> str:
    return f":{name}" if _NAME.fullmatch(name) else _text(name)


def _text(text: str) -> str:
    return '"' + text.translate(_ESCAPES) + '"'
