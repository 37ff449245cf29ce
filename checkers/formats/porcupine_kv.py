"""Porcupine's key-value test logs, with lines like ``{:process 0, :type :invoke, :f :get, :key "0", :value nil}``.

The functions are put, append and get. Values are strings, and an absent key reads as "". Porcupine's
own reader takes everything between the outer quotes literally, and so does this one.
"""

from __future__ import annotations

import re
from copy import copy
from pathlib import Path
from typing import Any, BinaryIO

import numpy as np

from checkers.columns import INT, NEMESIS, OTHER, STR, History
from checkers.formats._errors import CannotWriteError, fail_at
from checkers.formats._fields import Fields
from checkers.formats._forms import read_forms
from checkers.formats._input import Input
from checkers.formats._rows import Rows
from checkers.history import MalformedHistoryError, Op
from checkers.kernels.edn_ops import EdnParser

FUNCTIONS = ("get", "put", "append")
_LINE = re.compile(
    r'\{:process (\d+), :type :(invoke|ok), :f :(get|put|append), :key "(.*)", :value (?:nil|"(.*)")\}'
)
EXPECTED = '{:process 0, :type :invoke, :f :get, :key "0", :value nil}'


def read(path: Path, fields: Fields | None = None) -> History:
    """Read a history. Raises MalformedHistoryError and OSError."""
    history = read_forms(path, EdnParser(), _take, fields, _line_end)
    odd = [f for f in history.fs if f not in FUNCTIONS]
    if odd:
        op = int((history.f == history.fs.index(odd[0])).argmax())
        fail_at(path, op + 1, f"expected :f to be get, put or append, got {odd[0]!r:.40}")
    for name, column in (("key", history.key), ("value", history.value)):
        wrong = column.kind != STR if name == "key" else ~((column.kind == STR) | (column.kind == 0))
        if bool(wrong.any()):
            op = int(wrong.argmax())
            raise MalformedHistoryError(f"{path}:{op + 1}:1: expected :{name} to be a string (op {op})")
    return history


def _line_end(source: Input, begin: int) -> int:
    return source.data.find(b"\n", begin, source.size)


def _take(source: Input, begin: int, end: int, rows: Rows) -> None:
    """Parse one line into ``rows``. This is the slow path for keys and values that contain special characters."""
    found = _LINE.fullmatch(source.text(begin, end).rstrip())
    if found is None:
        source.fail(begin, f"expected {EXPECTED}")
    process, kind, f, key, value = found.groups()
    try:
        rows.add(Op(len(rows), 0, int(process[:19]), kind, f, key, value))  # type: ignore[arg-type]
    except MalformedHistoryError as e:
        source.fail(begin, str(e))


_SAME = {"read": "get", "write": "put", "get": "get", "put": "put", "append": "append"}


def write(history: History, out: BinaryIO) -> None:
    """Write for Porcupine's reader, which knows neither failures nor unknown outcomes.

    Leaves out operations that certainly failed, and reads without an answer; writes that may have happened stay
    without a completion. Numbers become strings, and a read of an absent key returns "". Raises CannotWriteError
    for other functions and values, and if two different values would become equal.
    """
    history = _numbered(history)
    for f in {history.fs[code] for code in history.f[history.process >= 0].tolist()}:
        if f not in _SAME:
            raise CannotWriteError(
                f"function {f!r:.40}: Porcupine's key-value test supports only get, put and append"
            )
    client = history.process >= 0
    for name, column in (("key", history.key), ("value", history.value)):
        kinds = set(column.kind[client].tolist()) - {0}
        if not (kinds <= {INT, OTHER} or kinds == {STR}):
            raise CannotWriteError(f"the {name}s must be either all strings or all integers")
    outcome: dict[int, str] = {}
    opened: dict[int | str, int] = {}
    for place, op in enumerate(history):
        if op.type == "invoke":
            opened[op.process] = place
        elif op.process in opened:
            outcome[opened.pop(op.process)] = op.type
    kept: dict[int | str, bool] = {}
    for place, op in enumerate(history):
        if not isinstance(op.process, int):
            continue
        f = _SAME[op.f]
        if op.type == "invoke":
            how = outcome.get(place, "info")
            kept[op.process] = how == "ok" or (how == "info" and f != "get")
            if kept[op.process]:
                out.write(_line(op, f, None if f == "get" else _text(op.value, op)))
        elif op.type == "ok" and kept.get(op.process, False):
            out.write(_line(op, f, "" if f == "get" and op.value is None else _text(op.value, op)))


def _numbered(history: History) -> History:
    """Return the history with a number for each client that has a name, because the format has no names."""
    result = copy(history)
    last = history.process.max(initial=0)
    result.process = np.where(history.process < NEMESIS, last + NEMESIS - history.process, history.process)
    return result


def _line(op: Op, f: str, value: str | None) -> bytes:
    said = "nil" if value is None else f'"{value}"'
    key = "" if op.key is None else _text(op.key, op)
    return f'{{:process {op.process}, :type :{op.type}, :f :{f}, :key "{key}", :value {said}}}\n'.encode()


def _text(value: Any, op: Op) -> str:
    if value is None:
        raise CannotWriteError(f"op {op.index} writes nil; expected a string or a number")
    text = str(value)
    if '"' in text or "\n" in text or "\r" in text or "\\" in text:
        raise CannotWriteError(
            f"op {op.index}: {text!r:.40} contains characters that Porcupine's format cannot represent"
        )
    return text
