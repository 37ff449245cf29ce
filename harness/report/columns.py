"""Ops as compact columns for the browser: varints, deflate, base64.

A payload is ``u32 length of the header (little-endian) | header (JSON) | columns``. The header holds the dictionaries
(processes, functions, keys, nodes, errors, texts), ``rows`` (the row of the timeline in which each process is),
``lanes`` (how many rows the timeline has), ``count``, and ``columns``: name and bytes of each column in order. A
column is one unsigned LEB128 varint an op:

| column | varint |
|---|---|
| index, time | zigzag of the difference from the op before (time in ns) |
| process, f, key, node, error | number in its dictionary |
| type | number in ``TYPES`` |
| value | 0: none; 1: the same as in the process' invocation; 2: a new text; 3 + n: the n-th text again |

Each op takes 5 to 7 bytes and its value. Values longer than ``limit`` characters are cut, and say so. All is made
from the history's own columns, with one text for each different value and no object for each op.
"""

from __future__ import annotations

import base64
import zlib
from collections.abc import Mapping
from typing import Any

import msgspec
import numpy as np

from checkers.columns import NIL, OK, Column, History, Int64
from harness.report import words
from harness.report.operations import Chosen, Operations

VALUE_CHARS_OF_WITNESSES = 2000
OPERATIONS_MAX = 300_000
"""The maximum number of operations embedded in a page. Longer histories are sampled."""


def _varints(numbers: Int64) -> bytes:
    """Encode numbers as unsigned LEB128, one after the other."""
    sizes = np.ones(len(numbers), np.int64)
    for bits in range(7, 63, 7):
        sizes += numbers >> bits > 0
    out = np.empty(int(sizes.sum()), np.uint8)
    start = np.cumsum(sizes) - sizes
    for byte in range(int(sizes.max(initial=0))):
        long = sizes > byte
        more = (sizes[long] > byte + 1) << 7
        out[start[long] + byte] = numbers[long] >> 7 * byte & 127 | more
    return out.tobytes()


def _deltas(numbers: Int64) -> Int64:
    """Return the zigzag code of the differences: 0, -1, 1, -2 become 0, 1, 2, 3."""
    differences = np.diff(numbers, prepend=0)
    return differences << 1 ^ differences >> 63


def pack(
    chosen: Chosen, rows: Mapping[str, int], extra: dict[str, Any], limit: int, witnesses: frozenset[int]
) -> bytes:
    """Encode operations as a compressed payload. Ops whose index is in ``witnesses`` keep longer values.

    ``extra`` is added to the header.
    """
    history, lines = chosen.history, chosen.lines
    process, process_of = np.unique(history.process[lines], return_inverse=True)
    processes = [str(history.names[-1 - code] if code < 0 else code) for code in process.tolist()]
    node, node_of = np.unique(history.node[lines], return_inverse=True)
    key_of, keys = _codes(history, history.key, lines)
    error_of, errors = _codes(history, history.error, lines)
    value, texts = _values(chosen, limit, witnesses)
    columns = {
        "index": _deltas(history.index[lines]),
        "time": _deltas(history.time[lines]),
        "process": process_of,
        "type": history.type[lines].astype(np.int64),
        "f": history.f[lines].astype(np.int64),
        "key": key_of,
        "value": value,
        "node": node_of,
        "error": error_of,
    }
    packed = {name: _varints(column) for name, column in columns.items()}
    header = msgspec.json.encode(
        {
            **extra,
            "count": len(lines),
            "columns": [[name, len(column)] for name, column in packed.items()],
            "processes": processes,
            "rows": [rows.get(name, 0) for name in processes],
            "lanes": max(rows.values(), default=0) + 1,
            "fs": history.fs,
            "keys": [_key(key) for key in keys],
            "nodes": ["" if code < 0 else history.strings[code] for code in node.tolist()],
            "errors": [words.shorten(words.error(error), 200) for error in errors],
            "texts": texts,
        }
    )
    return zlib.compress(len(header).to_bytes(4, "little") + header + b"".join(packed.values()), 6)


def _codes(history: History, column: Column, lines: Int64) -> tuple[Int64, list[Any]]:
    """Dictionary-encode ``column`` at the rows ``lines``: return a code per row, and the distinct values.

    1, 1.0 and True count as distinct.
    """
    codes, firsts = history.codes(column, lines)
    return codes, [history.decode(column.kind[at], column.word[at]) for at in firsts.tolist()]


def _values(chosen: Chosen, limit: int, witnesses: frozenset[int]) -> tuple[Int64, list[str]]:
    """Encode the ``value`` column as described in the module docstring. Return the codes and their string table."""
    history, lines = chosen.history, chosen.lines
    codes, _ = history.codes(history.value, lines)
    # a value's text depends on the function, on whether a read found nothing, and on whether it must be shown
    # completely
    found = (history.type[lines] == OK) & (history.value.kind[lines] == NIL)
    whole = np.isin(history.index[lines], np.fromiter(witnesses, np.int64, len(witnesses)))
    ways = ((codes * len(history.fs) + history.f[lines]) * 2 + found) * 2 + whole
    _, firsts, way_of = np.unique(ways, return_index=True, return_inverse=True)
    numbers: dict[str, int] = {"": -1}
    order = np.argsort(firsts)
    first = lines[firsts[order]]
    parts = (
        history.f[first],
        *(part[first] for part in history.value),
        found[firsts[order]],
        whole[firsts[order]],
    )
    number = []
    for f, kind, word, ok, is_whole in zip(*(part.tolist() for part in parts), strict=True):
        text = words.seen(history.fs[f], history.decode(kind, word), ok=ok)
        text = words.shorten(text, VALUE_CHARS_OF_WITNESSES if is_whole else limit)
        number.append(numbers.setdefault(text, len(numbers) - 1))
    text_of = np.array(number, np.int64)[np.argsort(order)][way_of]
    invoked = np.full(len(lines), -1)
    invoked[chosen.end] = text_of[chosen.begin]
    value = text_of + 3
    value[np.unique(text_of, return_index=True)[1]] = 2
    value[text_of == invoked] = 1
    value[text_of < 0] = 0
    return value, list(numbers)[1:]


def _key(key: Any) -> str:
    if key is None:
        return ""
    return words.shorten(key if isinstance(key, str) else words.compact(key), 200)


def fit(
    operations: Operations,
    rows: Mapping[str, int],
    extra: dict[str, Any],
    budget: int,
    witnesses: frozenset[int],
) -> tuple[str, list[str]]:
    """Encode the operations for the page's script, in at most ``budget`` Base64 characters. Returns the text, and
    notes on what was left out.

    First long values are cut shorter. In histories of millions of operations only every n-th is then kept, besides
    those that prove an anomaly.
    """
    notes: list[str] = []
    share = -(-len(operations) // OPERATIONS_MAX) or 1
    limits = (400, 120, 40, 12)
    attempt = 0
    while True:
        limit = limits[min(attempt, len(limits) - 1)]
        chosen = operations.chosen(share, witnesses)
        packed = base64.b64encode(pack(chosen, rows, extra | {"share": share}, limit, witnesses)).decode()
        if len(packed) <= budget:
            break
        # Try the next limit for the length of values. After the last limit, keep fewer operations: if this attempt
        # was three times too large, keep a sixth of them.
        attempt += 1
        if attempt >= len(limits):
            share = share * 2 * (len(packed) // budget)
    if attempt and share == 1:
        notes.append(
            f"Values are cut to {limit} characters to keep this file small; those of witnesses are longer."
        )
    if share > 1:
        notes.append(
            f"This history is too large to show whole: one in {share} operations is shown, and every one that"
            f" proves an anomaly."
        )
    return packed, notes
