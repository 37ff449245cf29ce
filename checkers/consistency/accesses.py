"""Reads and writes as arrays, from plain operations, compare-and-sets and transactions: micro_ops.py, vectorized."""

from __future__ import annotations

from typing import Any, NamedTuple

import numpy as np

from checkers.columns import LIST, OK, STR, Column, History, Int8, Int64
from checkers.micro_ops import KINDS, PLAIN, micro_ops, outcome
from checkers.operations import pair
from checkers.txn.micro import NAMES, Bools, Micro, R, W, number

CAS, TXN, OTHER = range(len(NAMES), len(NAMES) + 3)
"""codes for operations that are neither a read (R), an append (APPEND) nor a write (W)"""
CODES = {**{name: NAMES.index(kind) for name, kind in PLAIN.items()}, "cas": CAS, "txn": TXN}


def accesses(history: History) -> Micro:
    """Decompose every operation of a history into micro-operations (reads, writes and appends).

    Reads take their value from the completion, so it is known only for successful operations. Non-transactional
    writes take it from the invocation. Raises MalformedHistoryError for a malformed transaction or a completion that
    does not match its invocation.
    """
    begin, end, result = pair(history)
    f = np.array([CODES.get(name, OTHER) for name in history.fs], np.uint8)[history.f[begin]]
    sizes = np.zeros(len(history), np.int64)
    lists = history.value.kind == LIST
    sizes[lists] = history.pool.word[history.value.word[lists]]
    txns = _transactions(history, sizes)
    for at in begin[(f == TXN) & ~txns[begin]].tolist():
        micro_ops(history[at])  # raises an error for a malformed transaction; an empty one is left out below
    used = np.where(f == TXN, txns[begin], np.where(f == CAS, sizes[begin] == 2, f != OTHER))
    begin, end, result, f = begin[used], end[used], result[used], f[used]

    answered = (result == OK) & (f != CAS) & ((f == TXN) | txns[begin] & txns[end])
    _check_answers(history, begin[answered], end[answered], txns)
    source = np.where(answered | (result == OK) & (f == R), end, begin)
    of, did, key, value = _flat(history, f, begin, source, txns[source] & (f != CAS))
    keys = number(history, key)
    offsets = np.searchsorted(of, np.arange(len(begin) + 1))
    process = history.process[begin]
    elements = items(history.pool, value.word[(did == R) & (value.kind == LIST)])[1]
    kinds = sum(1 << kind for kind in np.unique(history.pool.kind[elements]).tolist())
    return Micro(
        history, begin, end, result, process, offsets, of.astype(np.int32), did, *keys, key, value, kinds
    )


def items(pool: Column, lists: Int64) -> tuple[Int64, Int64]:
    """Locate the items of several encoded lists.

    ``pool`` stores each list as a length followed by its items, and ``lists`` holds the start offsets. Returns two
    arrays with one entry per item: the index of its list in ``lists``, and its own offset in ``pool``.
    """
    sizes = pool.word[lists] if len(lists) else lists
    of = np.repeat(np.arange(len(lists)), sizes)
    return of, np.arange(len(of)) + (lists + 1 - np.cumsum(sizes) + sizes)[of]


class _Flat(NamedTuple):
    """Micro-operations as arrays. ``of``: the index of the enclosing operation; ``did``: R, APPEND or W."""

    of: Int64
    did: Int8
    key: Column
    value: Column


def _flat(history: History, f: Int8, begin: Int64, source: Int64, txn: Bools) -> _Flat:
    """Flatten operations into arrays of their reads, writes and appends, in order.

    The arguments have one entry per operation: its function code (``f``), the position of its invocation (``begin``),
    the position of the op that carries its value (``source``), and whether it is a transaction (``txn``).
    """
    plain, cas, txns = (np.flatnonzero(which) for which in (~txn & (f != CAS), f == CAS, txn))
    old = history.value.word[source[cas]] + 1
    inner = _micro_ops(history, source[txns])
    parts = [
        _Flat(plain, f[plain], _at(history.key, begin[plain]), _at(history.value, source[plain])),
        _Flat(cas, np.full_like(f[cas], R), _at(history.key, begin[cas]), _at(history.pool, old)),
        _Flat(cas, np.full_like(f[cas], W), _at(history.key, begin[cas]), _at(history.pool, old + 1)),
        inner._replace(of=txns[inner.of]),
    ]
    order = np.argsort(np.concatenate([part.of for part in parts]), kind="stable")

    def joined(*arrays: Any) -> Any:
        return np.concatenate(arrays)[order]

    of, did, key, value = zip(*parts, strict=True)
    return _Flat(joined(*of), joined(*did), Column(*map(joined, *key)), Column(*map(joined, *value)))


def _at(column: Column, places: Int64) -> Column:
    return Column(column.kind[places], column.word[places])


def _equal(one: Column, other: Column) -> Bools:
    """Compare two columns element-wise. Lists and maps are compared by reference, not by content."""
    same: Bools = (one.kind == other.kind) & (one.word == other.word)
    return same


def _transactions(history: History, sizes: Int64) -> Bools:
    """Return a mask of the ops whose value lists [function, key, value] triples. ``sizes``: the lists' lengths."""
    pool, word = history.pool, history.value.word
    found = sizes > 0
    # cheap filter: the first item of a transaction is itself a list
    found[found] = pool.kind[word[found] + 1] == LIST
    ops = np.flatnonzero(found)
    of, at = items(pool, word[ops])
    right = pool.kind[at] == LIST
    right[right] = pool.word[pool.word[at[right]]] == 3
    names = [place for place, text in enumerate(history.strings) if text in KINDS]
    function = _at(pool, pool.word[at[right]] + 1)
    right[right] = (function.kind == STR) & np.isin(function.word, names)
    found[ops[of[~right]]] = False
    return found


def _micro_ops(history: History, ops: Int64) -> _Flat:
    """Return the micro-operations of ops whose values are transactions."""
    pool = history.pool
    of, at = items(pool, history.value.word[ops])
    place = pool.word[at]
    codes = np.array([NAMES.index(KINDS.get(text, "r")) for text in history.strings], np.uint8)
    did = codes[pool.word[place + 1]] if len(place) else np.zeros(0, np.uint8)
    return _Flat(of, did, _at(pool, place + 2), _at(pool, place + 3))


def _check_answers(history: History, begin: Int64, end: Int64, txns: Bools) -> None:
    """Raise MalformedHistoryError if a transaction's completion does not match its invocation."""
    if txns[end].all():
        invoked, completed = _micro_ops(history, begin), _micro_ops(history, end)
        if np.array_equal(invoked.of, completed.of):
            same = (invoked.did == completed.did) & _equal(invoked.key, completed.key)
            same &= (invoked.did == R) | _equal(invoked.value, completed.value)
            if same.all():
                return
    for one, other in zip(begin.tolist(), end.tolist(), strict=True):
        # raises at the first completion that does not match its invocation
        outcome(history[one], history[other])
