"""The values that keys had before the first transaction: given by the option ``initial``, or inferred."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any

import msgspec
import numpy as np

from checkers.columns import INT, NIL, OTHER, STR, History, columnar
from checkers.formatting import identity
from checkers.history import Op
from checkers.txn.micro import APPEND, Bools, Micro, R, extract


def initial_values(micro: Micro, initial: Any) -> Bools:
    """Mark the micro-operations whose value is their register's initial one. Raises ValueError.

    ``initial`` is one value for all keys, or a map from keys to values. Keys are compared as text, as in JSON.
    """
    nothing: Bools = micro.value.kind == NIL
    by_key = {str(key): value for key, value in initial.items()} if isinstance(initial, Mapping) else None
    for value in (initial,) if by_key is None else by_key.values():
        if value is not None and type(value) not in (int, str):
            raise ValueError(
                "the initial value of a register must be an integer or a string, or a map from keys to those; "
                f"got {value!r:.60}"
            )
    if initial is None:
        return nothing
    tables = (micro.history.strings, micro.history.others)
    places = {value: place for table in tables for place, value in enumerate(table)}
    encoded = np.zeros((micro.keys, 2), np.int64)
    if by_key is None:
        encoded[:] = _encoded(initial, places)
    else:
        for key, m in zip(*np.unique(micro.key, return_index=True), strict=True):
            encoded[key] = _encoded(by_key.get(str(micro.key_of(int(m)))), places)
    same: Bools = (micro.value.kind == encoded[micro.key, 0]) & (micro.value.word == encoded[micro.key, 1])
    return nothing | same


def _encoded(value: int | str | None, places: Mapping[object, int]) -> tuple[int, int]:
    """Return a value's kind and word in the columns; those of nil if no micro-operation can have it."""
    if isinstance(value, int) and -(2**63) <= value < 2**63:
        return INT, value
    kind = STR if isinstance(value, str) else OTHER
    return (kind, places[value]) if value in places else (NIL, 0)


def inferred_values(micro: Micro, *, written_back: bool = True) -> Bools:
    """Like ``initial_values``, for registers that were prefilled with unknown values.

    A key's initial value is the first that was read before any write of it had begun, unless the key was read as nil.
    With ``written_back``, the transaction that read the value may be the first to write it.
    """
    codes, firsts = micro.history.codes(micro.value)
    version = np.unique(micro.key.astype(np.int64) * len(firsts) + codes, return_inverse=True)[1]
    writes = np.flatnonzero(micro.f != R)
    first_write = np.full(len(version), len(version))
    np.minimum.at(first_write, version[writes], writes)
    nothing: Bools = micro.value.kind == NIL
    reads = np.flatnonzero((micro.f == R) & micro.known[micro.txn])
    was_empty = np.isin(micro.key[reads], micro.key[reads[nothing[reads]]])
    write = first_write[version[reads]]
    writer = np.append(micro.txn, [len(micro)])[write]
    is_early = micro.end[micro.txn[reads]] < np.append(micro.begin, len(micro.history))[writer]
    if written_back:
        is_early |= (writer == micro.txn[reads]) & (write > reads)
    early = reads[~was_empty & is_early]
    first = early[np.unique(micro.key[early], return_index=True)[1]]
    return nothing | np.isin(version, version[first])


def inferred_prefixes(micro: Micro) -> dict[Any, int]:
    """Return how many elements each prefilled list had: all its reads begin with them, and nobody appended them."""
    appended = {
        (int(micro.key[m]), identity(micro.value_of(m))) for m in np.flatnonzero(micro.f == APPEND).tolist()
    }
    prefixes: dict[Any, list[Any]] = {}
    for m in np.flatnonzero((micro.f == R) & micro.known[micro.txn]).tolist():
        name = identity(micro.key_of(m))
        if prefixes.get(name) != []:
            elements = map(identity, micro.value_of(m) or ())
            shared = prefixes.get(name)
            prefixes[name] = list(_leading(elements, shared, int(micro.key[m]), appended))
    return {name: len(prefix) for name, prefix in prefixes.items() if prefix}


def _leading(
    elements: Iterator[Any], shared: list[Any] | None, key: int, appended: set[tuple[int, Any]]
) -> Iterator[Any]:
    """Yield the leading elements that nobody appended, as far as they match ``shared``."""
    for at, element in enumerate(elements):
        if (key, element) in appended or (shared is not None and shared[at : at + 1] != [element]):
            return
        yield element


def without_prefixes(micro: Micro) -> Micro:
    """Return the transactions of prefilled lists as if these had started empty."""
    prefixes = inferred_prefixes(micro)
    if not prefixes:
        return micro

    def shortened(op: Op) -> Op:
        if op.type != "ok" or op.f != "txn":
            return op
        steps = [
            [
                f,
                key,
                value[prefixes.get(identity(key), 0) :]
                if isinstance(value, list) and f != "append"
                else value,
            ]
            for f, key, value in op.value
        ]
        return msgspec.structs.replace(op, value=steps)

    return extract(columnar([shortened(op) for op in micro.history]), "append")


def may_be_prefilled(history: History, writes: str) -> bool:
    """Return whether some key was read with a value that it may have had from the start. See ``extract``."""
    micro = extract(history, writes)
    if writes == "append":
        return bool((micro.f == APPEND).any() and inferred_prefixes(micro))
    return bool((inferred_values(micro, written_back=False) & (micro.value.kind != NIL)).any())
