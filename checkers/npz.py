"""The columnar file of a history: numpy's ``.npz``, uncompressed. Equal histories give equal bytes.

The archive holds the arrays of ``History``, each in the narrowest integer type that fits, and ``meta``, a JSON object
with the format and the name and string tables. Two million ops load in 0.1 s, compared with 1 s from JSON lines.
"""

from __future__ import annotations

import errno
import struct
import zipfile
import zlib
from pathlib import Path
from typing import Any, BinaryIO

import msgspec
import numpy as np
import numpy.typing as npt

from checkers.columns import BOOL, LEN, LIST, MAP, OTHER, PLAIN_COLUMNS, STR, Column, History
from checkers.history import MalformedHistoryError

FORMAT = 1

_EPOCH = (1980, 1, 1, 0, 0, 0)
"""the earliest time that a zip member can have; a constant, so that equal histories give equal files"""

_VALUES = ("key", "value", "error", "pool")


class _Meta(msgspec.Struct):
    format: int
    fs: list[str]
    names: list[int | str]
    strings: list[str]
    others: list[str]


def save(history: History, path: Path | BinaryIO) -> None:
    """Write a history to an .npz file."""
    meta = _Meta(FORMAT, history.fs, history.names, history.strings, [str(n) for n in history.others])
    arrays: dict[str, npt.NDArray[Any]] = {
        "meta": np.frombuffer(msgspec.json.encode(meta), np.uint8),
        **{name: _narrow(getattr(history, name)) for name in PLAIN_COLUMNS},
    }
    for name in _VALUES:
        column: Column = getattr(history, name)
        arrays[f"{name}_kind"] = column.kind
        arrays[f"{name}_word"] = _narrow(column.word)
    with zipfile.ZipFile(path, "w", zipfile.ZIP_STORED) as file:
        for name, array in arrays.items():
            with file.open(zipfile.ZipInfo(f"{name}.npy", _EPOCH), "w", force_zip64=True) as member:
                np.lib.format.write_array(member, np.ascontiguousarray(array), allow_pickle=False)


def _narrow(array: npt.NDArray[Any]) -> npt.NDArray[Any]:
    """Convert integers to the narrowest type that holds all of them."""
    if not len(array):
        return array
    low, high = int(array.min()), int(array.max())
    for kind in (np.int8, np.int16, np.int32):
        if np.iinfo(kind).min <= low and high <= np.iinfo(kind).max:
            return array.astype(kind)
    return array


_BROKEN = (
    zipfile.BadZipFile,
    zlib.error,
    struct.error,
    ValueError,
    KeyError,
    EOFError,
    TypeError,
    OverflowError,
    MemoryError,
    RuntimeError,
    msgspec.MsgspecError,
)
"""the exceptions that zipfile, numpy and msgspec raise for a damaged archive"""


def load(path: Path) -> History:
    """Read a history from an .npz file. Raises MalformedHistoryError or OSError."""
    try:
        with path.open("rb") as raw:
            if raw.read(2) != b"PK":
                raise MalformedHistoryError(f"{path}: not a columnar history: expected a .npz file")
        with np.load(path, allow_pickle=False) as file:
            meta = _meta(file["meta"])
            columns: dict[str, Any] = {
                name: file[name].astype(kind, copy=False) for name, kind in PLAIN_COLUMNS.items()
            }
            columns |= {
                name: Column(
                    file[f"{name}_kind"].astype(np.uint8, copy=False),
                    file[f"{name}_word"].astype(np.int64, copy=False),
                )
                for name in _VALUES
            }
            history = History(
                **columns,
                fs=meta.fs,
                names=meta.names,
                strings=meta.strings,
                others=[int(n) for n in meta.others],
            )
    except _BROKEN as e:
        raise MalformedHistoryError(f"{path}: not a columnar history: {_line(e)}") from e
    except OSError as e:
        if e.errno != errno.EINVAL:
            raise
        raise MalformedHistoryError(
            f"{path}: not a columnar history: an archive entry points outside the file"
        ) from e
    wrong = _wrong(history)
    if wrong:
        raise MalformedHistoryError(f"{path}: not a columnar history: {wrong}")
    _merge_equal_integers(history)
    return history


def _merge_equal_integers(history: History) -> None:
    """Give equal integers beyond 64 bits one index. Up to 0.6.0, files had an entry for each occurrence."""
    places: dict[int, int] = {}
    merged = np.array([places.setdefault(number, len(places)) for number in history.others], np.int64)
    if len(places) < len(history.others):
        history.others = list(places)
        for kind, word in (getattr(history, name) for name in _VALUES):
            word[kind == OTHER] = merged[word[kind == OTHER]]


def _meta(array: npt.NDArray[Any]) -> _Meta:
    meta = msgspec.json.decode(array.tobytes(), type=_Meta)
    if meta.format != FORMAT:
        raise ValueError(f"format {meta.format}; expected {FORMAT}")
    return meta


def _line(error: BaseException) -> str:
    return " ".join(str(error).split())[:200]


def _wrong(history: History) -> str:
    """Describe the first inconsistency in a history, such as an index outside its table; empty if there is none."""
    sizes = {len(getattr(history, name)) for name in PLAIN_COLUMNS}
    columns = [history.key, history.value, history.error]
    sizes |= {len(part) for column in columns for part in column}
    if len(sizes) != 1 or len(history.pool.kind) != len(history.pool.word):
        return "the columns have different lengths"
    if not history.names or history.names[0] != "nemesis":
        return "the first process name is not nemesis"
    tables = (
        ("type", history.type, 0, 4),
        ("f", history.f, 0, len(history.fs)),
        ("node", history.node, -1, len(history.strings)),
        ("process", history.process, -len(history.names), 1 << 63),
    )
    for name, array, low, high in tables:
        if len(array) and not (low <= int(array.min()) and int(array.max()) < high):
            return f"the column {name} has a value out of range"
    for column in (*columns, history.pool):
        for kind, least, most in (
            (STR, 0, len(history.strings)),
            (OTHER, 0, len(history.others)),
            (LIST, 0, len(history.pool.kind)),
            (MAP, 0, len(history.pool.kind)),
            (BOOL, 0, 2),
        ):
            words = column.word[column.kind == kind]
            if len(words) and not (least <= int(words.min()) and int(words.max()) < most):
                return "a value is out of range"
        if len(column.kind) and int(column.kind.max()) > LEN:
            return "a type tag is out of range"
    return _wrong_pool(history.pool, columns)


def _wrong_pool(pool: Column, columns: list[Column]) -> str:
    """Validate ``pool``, the column that stores the items of lists and maps. Return an error message, or "".

    Each list or map must start with a length header, end within ``pool``, and refer only to earlier entries.
    """
    for column in columns:
        if bool((column.kind == LEN).any()):
            return "a length header is outside the value pool"
    starts = np.flatnonzero(pool.kind == LEN)
    for kind, entries in ((LIST, 1), (MAP, 2)):
        for column in (*columns, pool):
            places = column.word[column.kind == kind]
            if not len(places):
                continue
            if bool((pool.kind[places] != LEN).any()):
                return "a list does not start with its length"
            lengths = pool.word[places]
            if int(lengths.min()) < 0 or int(lengths.max()) > len(pool.kind):
                return "a list extends outside the value pool"
            if int((places + lengths * entries).max()) >= len(pool.kind):
                return "a list extends outside the value pool"
    if len(starts):
        held = (pool.kind == LIST) | (pool.kind == MAP)
        inside = np.flatnonzero(held)
        if bool((pool.word[inside] >= inside).any()):
            return "a list contains itself"
    return ""
