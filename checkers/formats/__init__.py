"""Readers and writers of histories, one module for each format.

    from checkers.formats import read
    history = read(Path("history.edn"))

Every reader streams the file into a ``History``: it needs memory for the columns, and for a megabyte of text. Files
may be compressed, and may come through a pipe (``_plain``). Every error is one line: ``path:line:column: what is
wrong, what was expected``.

Readers accept incomplete records. Ops without an index are numbered in file order. A missing time is 0, a missing
process is 0, and a missing function is ``txn``. If operations overlap and name no process, each gets its own,
provided that responses can be matched by function or value. In JSON, a type may be in capitals, an integer may have
a decimal point, and ``index`` or ``time`` may be null in all ops. A byte order mark and blank lines are skipped.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager, nullcontext
from importlib import import_module
from pathlib import Path
from typing import Any, BinaryIO, NamedTuple

from checkers.formats._detection import BEGINNINGS, uncommented
from checkers.formats._errors import CannotWriteError
from checkers.formats._input import unmarked
from checkers.formats._plain import plain
from checkers.history import MalformedHistoryError
lazy from checkers.columns import History
lazy from checkers.formats import _records, _unread
lazy from checkers.formats._drained import drained
lazy from checkers.formats._fields import FINAL, Fields
lazy from checkers.formats._keyed import keyed
lazy from checkers.formats._missing_invocations import apart, begun, without_markers
lazy from checkers.formats._numbers import with_numbers
lazy from checkers.formats._ordered import ordered
lazy from checkers.functions import renamed

AUTO = "auto"

# name -> module
TABLE = {
    "jsonl": "jsonl",
    "columns": "columns",
    "edn": "edn",
    "jepsen-log": "jepsen_log",
    "porcupine-kv": "porcupine_kv",
    "elle-json": "elle_json",
    "csv": "csv_rows",
    "call-log": "call_log",
    "etcd": "etcd",
    "maelstrom": "edn",  # its values are [key value] pairs
}
NAMES = tuple(TABLE)
WRITTEN = ("jsonl", "columns", "edn", "elle-json", "porcupine-kv", "maelstrom")
"""CSV cannot tell 1 from "1", call logs have no keys or times, and all readers of Jepsen's logs also read EDN."""

HEAD_BYTES = 4096
COMMENTS_BYTES = 1 << 16


def module(name: str) -> Any:
    """Import the module of a format, which has ``read`` and, if it is in ``WRITTEN``, ``write``."""
    return import_module(f"checkers.formats.{TABLE[name]}")


def detect(path: Path) -> str:
    """Recognise the format of a file by its beginning; ``jsonl`` if no other fits. Raises OSError."""
    if path.is_dir():
        return "etcd"
    with path.open("rb") as file:
        head = uncommented(unmarked(file.read(COMMENTS_BYTES)))[:HEAD_BYTES]
    return next((name for name, begins in BEGINNINGS.items() if begins(head)), "jsonl")


class Meant(NamedTuple):
    """The user's options for reading a history whose function names, field names or keys differ from Splitbrain's."""

    names: Mapping[str, str | None] | None = None
    """Maps function names in the file to the checkers' names. A function mapped to None is dropped."""
    fields: Mapping[str, str | None] | None = None
    """Maps field names in the file to the standard names. A field mapped to None is ignored."""
    keys: bool | None = None
    """True if values have the form ``[key value]``, False if not, None to detect it."""
    types: Mapping[str, str] | None = None
    """Maps the file's words for outcomes to invoke, ok, fail or info."""
    numbers: bool | None = None
    """True if a value such as "7" is the number 7, False if it is a string, None to detect it."""


OURS = Meant()
"""The default options: rename nothing, and detect keys."""


def read(path: Path, form: str = AUTO, meant: Meant = OURS) -> History:
    """Read a history file in the format ``form``, applying the user's renaming and key options in ``meant``.

    Raises MalformedHistoryError for invalid content, OSError for an unreadable file, KeyError for an unknown format,
    and ValueError if the options do not match the file. Messages are one line long.
    """
    with reader(path, form, in_order=False) as read_as:
        return read_as(meant)


@contextmanager
def reader(path: Path, form: str = AUTO, *, in_order: bool = True) -> Iterator[Callable[[Meant], History]]:
    """Yield a function that reads the history with given options. It can be called again, even for a pipe."""
    with nullcontext(path) if path.is_dir() else plain(path) as file:

        def read_as(meant: Meant) -> History:
            try:
                history = _read(file, detect(file) if form == AUTO else form, meant)
            except MalformedHistoryError as e:
                raise MalformedHistoryError(str(e).replace(str(file), str(path), 1)) from e
            return ordered(history, path) if in_order else history

        yield read_as


def _read(file: Path, name: str, meant: Meant) -> History:
    fields = Fields(meant.fields, meant.types, meant.names)
    if fields.named and name == "jsonl":
        name = "elle-json"  # unlike jsonl, this reader accepts ops that lack standard fields
    found: History | None = None
    if fields.is_literal:
        try:
            found = module(name).read(file, fields)
            fields.is_foreign |= fields.markers > 1 and not len(found) and hasattr(module(name), "records")
        except MalformedHistoryError:
            if not fields.is_foreign:
                raise
    if found is None or fields.is_foreign:
        if not hasattr(module(name), "records"):
            raise ValueError(
                f"the options `fields` and `types` do not apply to the format {name}, whose fields are fixed"
            )
        fields = Fields(meant.fields, meant.types, meant.names)
        found = _records.read(file, module(name).records(file, fields), fields)
    found.form = name + found.form
    fields.check(found, file)
    return _normalize(found, fields, meant, register=name == "maelstrom")


def _normalize(history: History, fields: Fields, meant: Meant, *, register: bool) -> History:
    """Normalize a parsed history: rename functions, add missing invocations and processes, and split off keys."""
    size, history = len(history), without_markers(history)
    fields.markers += size - len(history)
    history.notes += tuple(fields.notes())
    history.unused += tuple(_unread.unused(fields, history) if fields.unread else ())
    history.stated, history.unread = fields.stated, fields.unread
    history = begun(
        translated(history, meant._replace(keys=None, numbers=None)), has_processes="process" in fields.met
    )
    if "process" not in fields.met:
        history = apart(history)
    history = translated(keyed(history, meant.keys, register=register), Meant(numbers=meant.numbers))
    if fields.final and (marked := fields.final_from(history)) is not None:
        history.stated = {**history.stated, "final_from": (FINAL, marked)}
    return drained(history)


def translated(history: History, meant: Meant) -> History:
    """Rename functions, split off keys and convert numbers as ``meant``. Raises ValueError if that does not fit."""
    if meant.names is not None:
        history = renamed(history, meant.names)
    if meant.keys:
        history = keyed(history, meant.keys)
    if meant.numbers:
        history = with_numbers(history)
    return history


def read_in_order(path: Path, form: str = AUTO, meant: Meant = OURS) -> History:
    """Read a history and, if necessary, sort its ops into real-time order (see ``_ordered``)."""
    with reader(path, form) as read_as:
        return read_as(meant)


def write(history: History, out: BinaryIO, form: str) -> None:
    """Write a history in the format ``form``. Raises OSError, or CannotWriteError if the format cannot express it."""
    if form in NAMES and form not in WRITTEN:
        instead = "edn" if form == "jepsen-log" else "jsonl"
        raise CannotWriteError(f"the format {form} is read-only; use {instead} instead")
    module(form).write(history, out)


__all__ = [
    "AUTO",
    "NAMES",
    "OURS",
    "WRITTEN",
    "CannotWriteError",
    "Meant",
    "detect",
    "read",
    "read_in_order",
    "reader",
    "translated",
    "write",
]
