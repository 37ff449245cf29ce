"""Encodes a history compactly for the HTML report, as columns of varints that are deflated and Base64-encoded.

The payload is ``header length (little-endian u32) | JSON header | columns``. The header holds:

- the lookup tables for processes, functions, keys, nodes, errors and value texts
- ``nodes`` has lists: the node that an invocation asked, or those that sent a completion
- ``rows``: each process's timeline row; ``lanes``: the number of timeline rows
- ``count``: the number of history entries
- ``columns``: the name and byte length of each column, in order

Each column has one unsigned LEB128 varint per history entry:

| column | varint |
|---|---|
| index, time | zigzag-encoded delta from the previous entry (time in the header's ``unit`` of ns) |
| process, f, key, node, error | index into the column's lookup table |
| type | index into ``TYPES`` |
| value | 0: none; 1: same as the invocation; 2: the next unused text; 3 + n: text number n |

An entry takes 5 to 7 bytes, excluding its value. Long values are truncated and marked as such.
"""

from __future__ import annotations

import base64
import zlib
from collections.abc import Mapping
from typing import Any

import msgspec
import numpy as np

from checkers.columns import NIL, OK, Column, History, Int64
from harness.diagnosis import prose
from harness.diagnosis.operations import Chosen, Operations

VALUE_CHARS_OF_WITNESSES = 2000
EXACT_TIMES_MAX = 20_000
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
    """Return the differences between consecutive numbers, zigzag-encoded: 0, -1, 1, -2 become 0, 1, 2, 3."""
    differences = np.diff(numbers, prepend=0)
    return differences << 1 ^ differences >> 63


def pack(
    chosen: Chosen, rows: Mapping[str, int], extra: dict[str, Any], limit: int, witnesses: frozenset[int]
) -> bytes:
    """Compress operations, with ``extra`` in the header. Values are cut at ``limit``, later for ``witnesses``."""
    history, lines = chosen.history, chosen.lines
    process, process_of = np.unique(history.process[lines], return_inverse=True)
    processes = [str(history.names[-1 - code] if code < 0 else code) for code in process.tolist()]
    node_of, nodes = _nodes(chosen)
    key_of, keys = _codes(history, history.key, lines)
    error_of, errors = _codes(history, history.error, lines)
    value, texts = _values(chosen, limit, witnesses)
    unit = _time_unit(history.time[lines])
    columns = {
        "index": _deltas(history.index[lines]),
        "time": _deltas(history.time[lines] // unit),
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
            "unit": unit,
            "columns": [[name, len(column)] for name, column in packed.items()],
            "processes": processes,
            "rows": [rows.get(name, 0) for name in processes],
            "lanes": max(rows.values(), default=0) + 1,
            "fs": history.fs,
            "keys": [key_text(key) for key in keys],
            "nodes": nodes,
            "errors": [prose.shorten(prose.error(error), 200) for error in errors],
            "texts": texts,
        }
    )
    return zlib.compress(len(header).to_bytes(4, "little") + header + b"".join(packed.values()), 6)


def _time_unit(times: Int64) -> int:
    """Return 1,000 for a long history whose ops are far apart. The page shows no ns, and they do not compress."""
    is_coarse = len(times) > EXACT_TIMES_MAX and np.ptp(times) > 10_000 * len(times)
    return 1_000 if is_coarse else 1


def _nodes(chosen: Chosen) -> tuple[Int64, list[tuple[str, ...]]]:
    """Encode the ``node`` column. Return the codes and their table."""
    history, responders = chosen.history, chosen.responders
    named = history.node[chosen.lines]
    named[chosen.end] = np.where(named[chosen.end] < 0, named[chosen.begin], named[chosen.end])
    if responders.is_indirect:
        named[chosen.end] = -1
    distinct, codes = np.unique(named, return_inverse=True)
    table: dict[tuple[str, ...], int] = {
        () if code < 0 else (history.strings[code],): number for number, code in enumerate(distinct.tolist())
    }
    indexes = history.index[chosen.lines]
    for line in np.flatnonzero(np.isin(indexes, list(responders.recorded))).tolist():
        codes[line] = table.setdefault(responders.recorded[indexes.item(line)], len(table))
    return codes, list(table)


def _codes(history: History, column: Column, lines: Int64) -> tuple[Int64, list[Any]]:
    """Return a code for each of the rows ``lines`` of ``column``, and the distinct values. 1, 1.0 and True differ."""
    codes, firsts = history.codes(column, lines)
    return codes, [history.decode(column.kind[at], column.word[at]) for at in firsts.tolist()]


def _values(chosen: Chosen, limit: int, witnesses: frozenset[int]) -> tuple[Int64, list[str]]:
    """Encode the ``value`` column as described in the module docstring. Return the codes and their string table."""
    history, lines = chosen.history, chosen.lines
    codes, _ = history.codes(history.value, lines)
    # Equal values may be formatted differently, depending on the operation name, on whether the value is a successful
    # nil result, and on whether the operation is evidence of an anomaly.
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
        text = prose.seen(history.fs[f], history.decode(kind, word), ok=ok)
        text = prose.shorten(text, VALUE_CHARS_OF_WITNESSES if is_whole else limit)
        number.append(numbers.setdefault(text, len(numbers) - 1))
    text_of = np.array(number, np.int64)[np.argsort(order)][way_of]
    invoked = np.full(len(lines), -1)
    invoked[chosen.end] = text_of[chosen.begin]
    value = text_of + 3
    value[np.unique(text_of, return_index=True)[1]] = 2
    value[text_of == invoked] = 1
    value[text_of < 0] = 0
    return value, list(numbers)[1:]


def key_text(key: Any) -> str:
    """Return a key as the page shows it, and as its address names it."""
    if key is None:
        return ""
    return prose.shorten(key if isinstance(key, str) else prose.compact(key), 200)


def fit(
    operations: Operations,
    rows: Mapping[str, int],
    extra: dict[str, Any],
    budget: int,
    witnesses: frozenset[int],
) -> tuple[str, list[str]]:
    """Encode the operations in at most ``budget`` Base64 characters. Return the payload and notes on any omissions.

    To fit, long values are truncated and, if necessary, operations are sampled. Operations whose index is in
    ``witnesses`` are always kept.
    """
    notes: list[str] = []
    share = -(-len(operations) // OPERATIONS_MAX) or 1
    limits = (400, 120, 40, 12)
    attempt = 0
    while True:
        limit = limits[min(attempt, len(limits) - 1)]
        chosen = operations.chosen(share, witnesses)
        packed = base64.b64encode(pack(chosen, rows, extra | {"share": share}, limit, witnesses)).decode()
        if len(packed) <= budget or share > max(len(operations), 1):  # or nothing more can be left out
            break
        # The payload is too large, so truncate values further. Once at the shortest limit, sample fewer operations
        # instead, aiming for about half the budget.
        attempt += 1
        if attempt >= len(limits):
            share = share * 2 * (len(packed) // budget)
    if attempt and share == 1:
        notes.append(
            f"Values are truncated to {limit} characters to keep this file small. The limit is higher for "
            "operations that prove an anomaly."
        )
    if share > 1:
        notes.append(
            f"This history is too large to show in full. The page shows one in {share} operations, plus "
            "every operation that proves an anomaly."
        )
    return packed, notes
