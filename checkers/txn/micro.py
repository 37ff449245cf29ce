"""Transactions and their micro-operations, as flat arrays."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, NamedTuple, NoReturn

import numpy as np
import numpy.typing as npt

from checkers.columns import INT, LIST, NIL, OK, Column, History, Int8, Int32, Int64
from checkers.history import MalformedHistoryError, Op
from checkers.kernels import micro as kernel
from checkers.kernels import view
from checkers.keys import check_keys
from checkers.micro_ops import matches
from checkers.operations import Operation, pair

Bools = npt.NDArray[np.bool_]

R, APPEND, W = range(3)
"""the functions of micro-operations: read, append, write; the same numbers as in checkers/kernels/micro.py"""
NAMES = ("r", "append", "w")


class Micro(NamedTuple):
    """The transactions of a history in invocation order, with their micro-operations (reads, writes and appends).

    For each of the n transactions:

    - ``begin``, ``end`` (int64): positions in the history. ``end`` is -1 without a completion.
    - ``outcome`` (uint8), and ``process`` (int64) as in the history.
    - ``offsets`` (int64[n + 1]): its first micro-operation.

    For each of the m micro-operations:

    - ``txn`` (int32): its transaction.
    - ``f`` (uint8): R, APPEND or W.
    - ``key`` (int32): its key's id, in ``range(keys)``.
    - ``value``: what was read, written or appended. Reads of transactions that were not ok are unknown.

    ``kinds`` is a bit mask of the element types (INT, STR, ...) in the lists that were read.
    """

    history: History
    begin: Int64
    end: Int64
    outcome: Int8
    process: Int64
    offsets: Int64
    txn: Int32
    f: Int8
    key: Int32
    keys: int
    key_value: Column
    value: Column
    kinds: int

    def __len__(self) -> int:
        """Return the number of transactions."""
        return len(self.begin)

    @property
    def known(self) -> Bools:
        """A mask of the transactions that completed with ``ok``."""
        return np.equal(self.outcome, OK)

    def key_of(self, m: int) -> Any:
        """Return the key of a micro-operation, as in the history."""
        return self.history.decode(self.key_value.kind[m], self.key_value.word[m])

    def value_of(self, m: int) -> Any:
        """Return what a micro-operation read or wrote."""
        return self.history.decode(self.value.kind[m], self.value.word[m])

    def of(self, txn: int) -> range:
        """Return the micro-operations of a transaction."""
        return range(int(self.offsets[txn]), int(self.offsets[txn + 1]))

    def operation(self, txn: int) -> Operation:
        begin, end = int(self.begin[txn]), int(self.end[txn])
        if end < 0:
            return Operation(self.history[begin], begin)
        return Operation(self.history[begin], begin, self.history[end], end)


def extract(history: History, writes: str) -> Micro:
    """Extract a history's transactions. ``writes`` is ``append`` or ``w``. Raises MalformedHistoryError."""
    pairs = pair(history)
    code = history.code_of("txn")
    own = history.f[pairs.begin] == code
    begin, end, outcome = pairs.begin[own], pairs.end[own], pairs.outcome[own]
    source = np.where(outcome == OK, end, begin)
    kind, word = history.value.kind[source], history.value.word[source]
    if (kind != LIST).any():
        at = int(source[np.argmax(kind != LIST)])
        _malformed(history[at], f"the value of a txn must be a list of micro-ops, got {history[at].value!r}")
    flat, problem = _flat(history, word, outcome == OK, writes)
    if problem[0] != kernel.FINE:
        op = history[int(source[problem[1]])]
        _misfit(op, int(problem[0]), op.value[int(problem[2])], writes)
    answered = (outcome == OK) & (history.value.kind[begin] == LIST)
    _check_answers(history, begin, end, answered, flat, writes)
    offsets, txn, f, key, value, kinds = flat
    check_keys(history, key, lambda m: begin[txn[m]])
    codes, keys = number(history, key)
    return Micro(
        history, begin, end, outcome, history.process[begin], offsets, txn, f, codes, keys, key, value, kinds
    )


class _Flat(NamedTuple):
    """The micro-operations of some transactions, with the fields of ``Micro``."""

    offsets: Int64
    txn: Int32
    f: Int8
    key: Column
    value: Column
    kinds: int


def _flat(history: History, word: Int64, known: Bools, writes: str) -> tuple[_Flat, Int64]:
    """Decode transactions into flat arrays of micro-operations. Transaction i is stored at offset ``word[i]`` of
    ``history.pool``.

    The second result describes the first malformed micro-operation as [error code, transaction, index within the
    transaction]. The error code is ``kernel.FINE`` if all are well-formed.
    """
    pool = history.pool
    sizes = pool.word[word] if len(word) else word
    offsets = np.concatenate([[0], np.cumsum(sizes)]).astype(np.int64)
    m = int(offsets[-1])
    txn, f = np.empty(m, np.int32), np.empty(m, np.uint8)
    key, value = _column(m), _column(m)
    problem = np.zeros(3, np.int64)
    strings = {text: place for place, text in enumerate(history.strings) if text in NAMES}
    names = np.array([strings.get(n, -1) if n in ("r", writes) else -1 for n in NAMES], np.int64)
    kinds = kernel.extract(
        view(word),
        view(known.astype(np.uint8)),
        view(pool.kind),
        view(pool.word),
        view(names),
        int(writes == "append"),
        view(offsets),
        view(txn),
        view(f),
        view(key.kind),
        view(key.word),
        view(value.kind),
        view(value.word),
        view(problem),
    )
    return _Flat(offsets, txn, f, key, value, kinds), problem


def _check_answers(
    history: History, begin: Int64, end: Int64, answered: Bools, completed: _Flat, writes: str
) -> None:
    """Raise MalformedHistoryError if a completion's functions, keys or written values are not its invocation's."""
    numbers = np.flatnonzero(answered)
    requested, problem = _flat(
        history, history.value.word[begin[numbers]], np.zeros(len(numbers), bool), writes
    )
    if problem[0] != kernel.FINE:
        return  # the invocations do not list their micro-operations, so there is nothing to compare
    sizes = np.diff(completed.offsets)[numbers]
    suspects = numbers[np.diff(requested.offsets) != sizes]
    if not len(suspects):
        rows = slice(None) if len(numbers) == len(answered) else answered[completed.txn]
        wrote = (requested.f != R) & (requested.value.kind != NIL)
        differ = requested.f != completed.f[rows]
        for one, other, where in (
            (requested.key, completed.key, True),
            (requested.value, completed.value, wrote),
        ):
            differ |= ((one.kind != other.kind[rows]) | (one.word != other.word[rows])) & where
        suspects = numbers[np.unique(requested.txn[differ])] if differ.any() else suspects
    for number in suspects.tolist():
        invoked, done = history[int(begin[number])], history[int(end[number])]
        if len(invoked.value) != len(done.value) or not all(map(matches, done.value, invoked.value)):
            raise MalformedHistoryError(
                f"op {done.index}: this transaction does not match its invocation (op {invoked.index}): got "
                f"{_shown(done.value)}, expected {_shown(invoked.value)}"
            )


def _shown(value: Any) -> str:
    text = repr(value)
    return text if len(text) <= 200 else f"{text[:197]}..."


def number(history: History, values: Column) -> tuple[Int32, int]:
    """Map equal values to equal small integers. Return the integers and an exclusive upper bound on them."""
    kind, word = values
    if not len(word):
        return np.zeros(0, np.int32), 0
    if (kind == INT).all():
        low, high = int(word.min()), int(word.max())
        if high - low <= 2 * len(word) + 1024:
            return (word - low).astype(np.int32), high - low + 1
    codes, firsts = history.codes(values)
    return codes.astype(np.int32), len(firsts)


def _column(size: int) -> Column:
    return Column(np.empty(size, np.uint8), np.empty(size, np.int64))


def _misfit(op: Op, problem: int, micro: Any, writes: str) -> NoReturn:
    if problem == kernel.NO_MICRO:
        _malformed(op, f"expected a micro-op [f, key, value], got {micro!r}")
    if problem == kernel.NO_FUNCTION:
        _malformed(op, f"the function of a micro-op must be {writes} or r, got {micro[0]!r}")
    _malformed(op, f"a read of key {micro[1]!r} must return a list, got {micro[2]!r}")


def _malformed(op: Op, what: str) -> NoReturn:
    raise MalformedHistoryError(f"op {op.index}: {what}")


def scratch(size: int, fill: int = -1) -> Int32:
    """Return int32[size], filled with ``fill``."""
    return np.full(size, fill, np.int32)


def table(entries: int) -> Int32:
    """Allocate an empty open-addressing hash table with room for ``entries`` entries."""
    return scratch(1 << max(2 * entries, 2).bit_length())


def indexes(found: Micro, txns: Sequence[int]) -> list[int]:
    """Return the sorted ``Op.index`` values of the invocations and completions of the transactions ``txns``."""
    return sorted({i for n in txns for i in found.operation(n).indexes()})
