"""The shared part of formats that have one map for each op: reading a file, and building an op from a map."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path
from typing import Any

from checkers.columns import TYPE_CODES, History
from checkers.formats._edn_text import Tuple
from checkers.formats._fields import Fields, NotAnOpError
from checkers.formats._input import COMMENT, Input
from checkers.formats._rows import Rows
from checkers.history import Op
from checkers.kernels import text, view
from checkers.kernels.edn_ops import EdnParser
from checkers.kernels.json_ops import JsonParser

FallbackParser = Callable[[Input, int, int, Rows], None]
"""a function that parses ``data[begin:end]`` of an input as an op, or raises an error"""


def read_forms(
    path: Path,
    parser: JsonParser | EdnParser,
    fallback: FallbackParser,
    fields: Fields | None = None,
    extent: Callable[[Input, int], int] | None = None,
) -> History:
    """Parse a JSON or EDN file of ops into a history.

    The fast ``parser`` handles simple ops and leaves the rest to ``fallback``. The optional ``extent`` overrides how
    the end of such an op is found: it returns the end offset, or -1 if more input is needed. A missing ``f`` defaults
    to ``txn``, as in Elle's examples. Raises MalformedHistoryError and OSError.
    """
    rows = Rows(parser, fields)
    parser.default_f = rows.string("txn")
    with path.open("rb", buffering=0) as file:
        source = Input(path, file)
        at = 0
        while source.more(at):
            rows.piece(source.size)
            parser.buffer(view(source.data), source.size)
            while (status := parser.many()) != 0:
                if status == text.FULL:
                    rows.widen(source.size)
                elif status == text.ROOM:
                    rows.flush()
                elif status == text.BAD:
                    if not COMMENT.match(source.data, parser.at):
                        rows.fields.is_foreign |= source.data[parser.at] == ord("[")  # a list for each client
                        got = (
                            source.data[parser.at : parser.at + 20].decode("utf-8", "replace").split("\n")[0]
                        )
                        source.fail(parser.at, f"expected an op, got {got!r}")
                    if (end := source.data.find(b"\n", parser.at, source.size)) < 0:
                        break
                    rows.fields.markers += 1
                    parser.at = end
                else:
                    begin = parser.at
                    end = int(parser.extent(begin)) if extent is None else extent(source, begin)
                    if end < 0:
                        if source.ended:
                            source.fail(begin, "the file ends in the middle of this op")
                        break
                    fallback(source, begin, end, rows)
                    parser.at = end
                    parser.comma = 1
            at = parser.at
        if parser.close:
            source.fail(
                max(source.size - 1, 0),
                f"the file ends before the {chr(parser.close)!r} that closes the list of ops",
            )
    return rows.history()


def take(form: Any, rows: Rows) -> None:
    """Append a parsed record's op, unless it is a marker. Raises NotAnOpError and MalformedHistoryError."""
    if not rows.fields.is_marker(form, is_first=not len(rows)):
        rows.add(op_of(form, len(rows), rows.fields))
        rows.pass_over()


def eased(form: dict[str, Any]) -> dict[str, Any]:
    """Normalise an op in place: lowercase ``type``, string ``node``, integer ``index``, ``time`` and ``process``."""
    kind = form.get("type")
    if isinstance(kind, str):
        form["type"] = kind.strip().lower()
    for name in ("index", "time", "process", "node"):
        number = form.get(name)
        if isinstance(number, float) and number.is_integer():
            form[name] = int(number)
    if form.get("node") is not None:
        form["node"] = str(form["node"])
    return form


def op_of(form: Any, number: int, fields: Fields) -> Op:
    """Convert a parsed map into an op. Raises NotAnOpError.

    ``index`` defaults to ``number``, ``time`` and ``process`` to 0, and ``f`` to ``txn``. A ``Tuple`` value is split
    into a key and a value.
    """
    if not isinstance(form, dict):
        raise NotAnOpError(f"expected an op (a map with a type field), got {form!r:.40}")
    form = fields.known(form)
    given = form.get("type")
    form = eased(form)
    kind = form.get("type")
    if not isinstance(kind, str) or kind not in TYPE_CODES:
        raise NotAnOpError(f"expected `type` to be invoke, ok, fail or info; got {given!r:.40}")
    process, f = form.get("process", 0), form.get("f", "txn")
    if isinstance(process, bool) or not isinstance(process, (int, str)):
        raise NotAnOpError(f"expected `process` to be an integer or a name, got {process!r:.40}")
    if not isinstance(f, str):
        raise NotAnOpError(f"expected `f` to be a name, got {f!r:.40}")
    index, time = form.get("index"), form.get("time")
    index, time = number if index is None else index, 0 if time is None else time
    for name, value in (("index", index), ("time", time)):
        if isinstance(value, bool) or not isinstance(value, int):
            unit = " in nanoseconds" if name == "time" else ""
            raise NotAnOpError(f"expected `{name}` to be an integer{unit}, got {value!r:.40}")
    key, value, node = form.get("key"), form.get("value"), form.get("node")
    if isinstance(value, Tuple) and key is None:
        key, value = value
    return Op(index, time, process, kind, f, key, value, node, form.get("error"))  # type: ignore[arg-type]
