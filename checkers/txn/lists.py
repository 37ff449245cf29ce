"""Inference of the version order of append-only lists.

Such a list shows its own history: every read is a prefix of the final list, so the longest read of a key gives the
order of its appends. Elements must be unique per key. If two transactions appended the same element, the key is
``ambiguous`` and no order is inferred for it.
"""

from __future__ import annotations

from typing import NamedTuple

import numpy as np
import numpy.typing as npt

from checkers.columns import FAIL, INFO, INT, LIST, OTHER, STR, Column, Int8, Int32, Int64
from checkers.kernels import lists as kernel
from checkers.kernels import view
from checkers.txn.micro import APPEND, Micro, R, scratch, table
from checkers.txn.past import ReadsFrom

FURTHER, CONTRADICTS, NOTHING = -1, -2, -3
GARBAGE, TWICE = -1, -2
"""Stand in ``writers`` for an element that was never appended, and for one that is in the list twice. They are the
numbers of checkers/kernels/lists.py, whose names cannot be imported once it is compiled.
"""

_PLAIN = (1 << INT, 1 << STR, 0)
"""Masks of the kinds of elements that a history has: only integers, only strings, or no elements. In such a history
two elements are equal exactly if their words in the columns are equal, so the words can be compared directly. In
others the elements must be numbered first.
"""


class Lists(NamedTuple):
    """The order of the appends to each list, inferred from the longest read of that list.

    The fields are arrays that identify reads and appends by their micro-operation index in ``micro``. Unless noted
    otherwise, -1 means "none".
    """

    micro: Micro
    base: Int32
    """Per read: the length of the list, excluding the transaction's own appends. Negative codes mark a repeated read
    (FURTHER), a read that contradicts its transaction (CONTRADICTS), and an unknown result or an append (NOTHING).
    """
    span: Int32
    """Per read: how many leading elements are used to derive dependencies, or -1 if the read is unused. This is
    ``base``, or the full length if the read contradicts its transaction.
    """
    later: Int8
    """per append: whether its transaction appends to the key again"""
    updates: Int32
    """per append: its transaction's read of the key before first appending to it"""
    updated: Int8
    """per read: whether its transaction appends to the key afterwards"""
    previous: Int32
    """per append: its transaction's previous append to the key"""
    not_prefix: Int8
    """per read: true if it is not a prefix of the key's longest read"""
    position: Int64
    """per append: its index in ``writers``, or -1 if the key's longest read lacks its element"""
    places: Int64
    """per read: the offset of its list in ``History.pool``, or -1 if it returned nil"""
    words: Int64
    """per append: the integer code of its element"""
    top: Int32
    """per key: the longest read"""
    ambiguous: Int32
    """per key: an append that repeats an earlier append's element"""
    closed: Int8
    """per key: whether its reads contradict one another or an element was appended twice"""
    offsets: Int64
    """key k owns ``writers[offsets[k]:offsets[k + 1]]``"""
    writers: Int32
    """per element of each key's longest read: its append, GARBAGE if it has none, or TWICE for a duplicate"""
    before: Int32
    """``before[offsets[k] + k + n]`` is the last committed append among the first n elements of key k"""
    after: Int32
    """``after[offsets[k] + k + n]`` is the first committed append after the first n elements of key k"""
    committed: Int8
    """per transaction: whether it succeeded, or has an unknown outcome but a read proves that it committed"""
    table: Int32
    """a hash table from (key, element) to the append"""
    elements: Int64
    """per entry of ``History.pool``: an integer code that equal elements share"""
    oddities: Int8
    """Flags of each anomalous read, in order: 1 if an element is there twice, 2 if nobody appended an element,
    4 if the append of an element failed and the longest read lacks the element.
    """
    met: Int32
    """for each append: a read that has its element and is no prefix of the longest read, or -1"""

    def find(self, key: int, word: int) -> int:
        """Return the micro-operation that appended the encoded element ``word`` to ``key``, or -1."""
        m = self.micro
        found: int = kernel.find(key, word, view(m.key), view(self.words), view(self.table))
        return found


def versions(micro: Micro, *, contradictions: bool = False, dirty: bool = False) -> Lists:
    """Infer the order of the appends to each key from the reads.

    Set ``contradictions`` to derive dependencies even from reads that contradict their own transaction. Set ``dirty``
    if dirty reads are allowed: reading an element then does not prove that its transaction committed.
    """
    pool = micro.history.pool.word
    elements, words = _elements(micro)
    places = np.where((micro.f == R) & (micro.value.kind == LIST), micro.value.word, -1)
    base, later, updates, updated, previous, top = _observed(micro, places, words, elements)
    span = np.maximum(base, -1)
    if contradictions:
        contradicts = np.flatnonzero(base == CONTRADICTS)
        span[contradicts] = _sizes(pool, places[contradicts])
    hashed, ambiguous, offsets, writers, position = _ordered(micro, places, words, elements, top)

    not_prefix, closed = np.zeros(len(base), np.uint8), (ambiguous >= 0).astype(np.uint8)
    kernel.prefixes(*map(view, (micro.key, places, base, pool, elements, top, not_prefix)))
    odd = np.flatnonzero(not_prefix).astype(np.int32)
    odd = odd[ambiguous[micro.key[odd]] < 0]
    closed[micro.key[odd]] = 1
    failed = ((micro.f == APPEND) & (position < 0) & (micro.outcome[micro.txn] == FAIL)).astype(np.uint8)
    oddities, met = np.zeros(len(odd), np.uint8), scratch(len(base))
    seen = odd, micro.key, words, places, pool, elements, hashed
    kernel.inspect(*map(view, (*seen, failed, met, oddities, scratch(len(base), 0))))

    committed = micro.known.astype(np.uint8)
    read = (position >= 0) | (met >= 0)
    committed[micro.txn[read & (micro.outcome[micro.txn] == INFO)]] = not dirty
    before, after = (np.empty(len(writers) + micro.keys, np.int32) for _ in range(2))
    kernel.around(*map(view, (offsets, writers, micro.txn, committed, before, after)))
    return Lists(
        micro,
        base,
        span,
        later,
        updates,
        updated,
        previous,
        not_prefix,
        position,
        places,
        words,
        top,
        ambiguous,
        closed,
        offsets,
        writers,
        before,
        after,
        committed,
        hashed,
        elements,
        oddities,
        met,
    )


def _observed(
    micro: Micro, places: Int64, words: Int64, elements: Int64
) -> tuple[Int32, Int8, Int32, Int8, Int32, Int32]:
    """Check each read against the earlier steps of its own transaction, and find the longest read of each key.

    Returns the ``Lists`` fields (base, later, updates, updated, previous, top).
    """
    m = len(micro.f)
    base, updates, previous = np.empty(m, np.int32), np.empty(m, np.int32), np.empty(m, np.int32)
    later, updated, top = np.zeros(m, np.uint8), np.zeros(m, np.uint8), scratch(micro.keys)
    found = base, later, updates, updated, previous, top
    did = micro.txn, micro.f, micro.key, places, words, micro.known.astype(np.uint8)
    by_key = (scratch(micro.keys) for _ in range(5))
    kernel.observe(*map(view, (*did, micro.history.pool.word, elements, *by_key, *found)))
    return found


def _ordered(
    micro: Micro, places: Int64, words: Int64, elements: Int64, top: Int32
) -> tuple[Int32, Int32, Int64, Int32, Int64]:
    """Order each key's appends as they appear in its longest read, ``top[key]``.

    Returns the ``Lists`` fields (table, ambiguous, offsets, writers, position).
    """
    hashed, ambiguous = table(int(np.count_nonzero(micro.f == APPEND))), scratch(micro.keys)
    aborted = (micro.outcome == FAIL).astype(np.uint8)
    kernel.index(*map(view, (micro.txn, micro.f, micro.key, words, aborted, hashed, ambiguous)))
    longest = np.where((top >= 0) & (ambiguous < 0), places[top] if len(places) else -1, -1)
    offsets = np.append(0, np.cumsum(_sizes(micro.history.pool.word, longest))).astype(np.int64)
    writers, position = np.empty(int(offsets[-1]), np.int32), np.full(len(places), -1, np.int64)
    appended = micro.key, words, places, elements, hashed
    kernel.order(*map(view, (*appended, top, offsets, writers, position)))
    return hashed, ambiguous, offsets, writers, position


def _sizes(pool: Int64, lists: Int64) -> Int64:
    """Return the lengths of the length-prefixed lists at offsets ``lists`` in ``pool``; 0 for a negative offset."""
    return np.where(lists >= 0, pool[lists] if len(pool) else 0, 0)


def _elements(micro: Micro) -> tuple[Int64, Int64]:
    """Encode list elements as integers, so that compiled code can compare them.

    Returns the codes for ``history.pool`` (which holds the elements read) and for ``micro.value`` (which holds the
    elements appended). Two elements have the same code exactly if they are equal.
    """
    pool = micro.history.pool
    appended = micro.value.kind[micro.f == APPEND]
    kinds = micro.kinds
    for kind in (INT, STR, LIST, OTHER):
        kinds |= (1 << kind) if (appended == kind).any() else 0
    if kinds in _PLAIN and np.isin(appended, (INT, STR)).all():
        return pool.word, micro.value.word
    codes, _ = micro.history.codes(
        Column(np.concatenate([pool.kind, micro.value.kind]), np.concatenate([pool.word, micro.value.word]))
    )
    return codes[: len(pool.word)], codes[len(pool.word) :]


def edges(found: Lists) -> tuple[Int32, Int32, npt.NDArray[np.int8], int]:
    """Build the ww, wr and rw dependency edges between transactions.

    Returns (sources, targets, edge types, node count). The count includes auxiliary nodes, each of which connects m
    transactions to n others with m + n edges instead of m * n.
    """
    micro = found.micro
    n, m, keys = len(micro), len(micro.f), micro.keys
    none = np.zeros(0, np.int32)
    src, dst, cls = none, none, np.zeros(0, np.int8)
    did = micro.txn, micro.f, micro.key, found.base, found.span, found.not_prefix, found.later
    order = found.updates, found.updated, found.position
    around = found.offsets, found.before, found.after
    while True:
        room = scratch(keys), scratch(keys), np.empty(m, np.int32)
        connection = kernel.Connection(
            [*map(view, (*did, *order))],
            view(found.closed),
            view(found.committed),
            tuple(map(view, around)),
            tuple(map(view, room)),
            n,
        )
        connection.run(view(src), view(dst), view(cls))
        count = connection.edges
        if len(src) == count:
            return src, dst, cls, connection.nodes
        src, dst, cls = np.empty(count, np.int32), np.empty(count, np.int32), np.empty(count, np.int8)


def reads_from(found: Lists, *, repeated: bool = False) -> ReadsFrom:
    """Build the reads-from relation: for each read, the transactions that appended the elements it returned.

    With ``repeated``, it includes the reads that return what their transaction had read before.
    """
    micro = found.micro
    clear = found.closed[micro.key] == 0
    span = found.span.copy()
    if repeated:
        again = np.flatnonzero(found.base == FURTHER)
        span[again] = _sizes(micro.history.pool.word, found.places[again])
    seen = np.flatnonzero((span >= 0) & (found.not_prefix == 0) & clear)
    low, shows = found.offsets[micro.key[seen]], span[seen]
    last = (micro.f == APPEND) & (found.later == 0) & (found.committed[micro.txn] == 1) & clear
    writes = np.flatnonzero(last)
    place = found.position[writes] - found.offsets[micro.key[writes]]
    return ReadsFrom(
        seen,
        starts=np.searchsorted(micro.txn[seen], np.arange(len(micro) + 1)).astype(np.int64),
        low=low,
        high=low + shows,
        by=np.where(found.writers >= 0, micro.txn[found.writers], -1).astype(np.int32),
        shows=shows,
        writes=writes,
        rank=np.where(found.position[writes] >= 0, place, np.iinfo(np.int32).max).astype(np.int32),
    )
