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
"""Stand in ``writers`` for an element that nobody appended, and for one that is in the list twice. They are the
numbers of checkers/kernels/lists.py, whose names cannot be imported once it is compiled.
"""

_PLAIN = (1 << INT, 1 << STR, 0)
"""Masks of the kinds of elements that a history has: only integers, only strings, or no elements. In such a history
two elements are equal exactly if their words in the columns are equal, so the words can be compared directly. In
others the elements must be numbered first.
"""


class Lists(NamedTuple):
    """The inferred version order of all lists. Reads and appends are identified by their micro-operation index.

    For each micro-operation:

    - ``base``, ``later``, ``updates``, ``updated``, ``previous``: how it relates to the rest of its transaction (see
      ``observe`` in checkers/kernels/lists.py).
    - ``strange``: whether it is a read that is not a prefix of its key's longest one.
    - ``position``: the index of an append's element in the concatenated longest reads of all keys, or -1 if the
      longest read lacks it.
    - ``places``: the offset of a read's list in ``History.pool`` (the storage of list items), or -1 for nil.
    - ``span``: the length of a read's list without its transaction's own appends, or -1 if the read produces no
      dependency edges. For a read that contradicts its own transaction, the whole list is counted.

    For each key:

    - ``top``: the longest read, or -1.
    - ``ambiguous``: an append of an element that was appended before, or -1.
    - ``closed``: whether the reads contradict one another, or the key is ambiguous.
    - ``offsets`` (int64[keys + 1]): where its longest read starts in that concatenation.

    Other arrays:

    - ``writers``, for each position in the lists: the append, GARBAGE if nobody appended the element, or TWICE if it
      is a duplicate.
    - ``before``, ``after``, for each gap before, between and after the elements of a key: the nearest committed
      appends.
    - ``committed``, for each transaction: whether it was ok, or has an unknown outcome and a read proves that it
      happened.
    - ``table``: a hash table of appends by key and element.
    - ``elements``, for each entry of the pool: a code. Equal elements have equal codes.
    """

    micro: Micro
    base: Int32
    span: Int32
    later: Int8
    updates: Int32
    updated: Int8
    previous: Int32
    strange: Int8
    position: Int64
    places: Int64
    words: Int64
    top: Int32
    ambiguous: Int32
    closed: Int8
    offsets: Int64
    writers: Int32
    before: Int32
    after: Int32
    committed: Int8
    table: Int32
    elements: Int64
    oddities: Int8
    """For each strange read, in their order, bits: 1 if an element is there twice, 2 if nobody appended an element, 4
    if the append of an element failed and the longest read lacks the element.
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

    With ``contradictions``, reads that are inconsistent with their own transaction also produce dependency edges.
    With ``dirty``, dirty reads are allowed, so a read does not prove that a writer with an unknown outcome committed.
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

    strange, closed = np.zeros(len(base), np.uint8), (ambiguous >= 0).astype(np.uint8)
    kernel.prefixes(*map(view, (micro.key, places, base, pool, elements, top, strange)))
    odd = np.flatnonzero(strange).astype(np.int32)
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
        strange,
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
    """Return the lengths of the length-prefixed lists at the offsets ``lists`` in ``pool``; 0 for a negative
    offset.
    """
    return np.where(lists >= 0, pool[lists] if len(pool) else 0, 0)


def _elements(micro: Micro) -> tuple[Int64, Int64]:
    """Encode list elements as integers that are equal only for equal elements. Return one array for the items of the
    history's lists, and one for the values of the micro-operations.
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
    """Build the ww, wr and rw dependency edges. Return (sources, targets, edge types, node count).

    The node count exceeds the transaction count if many-to-many dependencies are routed through helper nodes, which
    saves edges (see graph.py).
    """
    micro = found.micro
    n, m, keys = len(micro), len(micro.f), micro.keys
    none = np.zeros(0, np.int32)
    src, dst, cls = none, none, np.zeros(0, np.int8)
    did = micro.txn, micro.f, micro.key, found.base, found.span, found.strange, found.later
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


def reads_from(found: Lists) -> ReadsFrom:
    """Build the reads-from relation: for each read, the transactions that appended the elements it returned."""
    micro = found.micro
    clear = found.closed[micro.key] == 0
    seen = np.flatnonzero((found.span >= 0) & (found.strange == 0) & clear)
    low, shows = found.offsets[micro.key[seen]], found.span[seen]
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
