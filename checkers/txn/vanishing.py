"""Finds the reads that violate monotonic atomic view (Bailis et al., VLDB 2013).

Once a transaction has observed a write of another, all its later reads must observe the other's writes. Unlike under
read atomicity, its earlier reads may have missed them.
"""

from __future__ import annotations

from itertools import pairwise

import numpy as np

from checkers.columns import Int32, Int64
from checkers.txn.micro import Micro
from checkers.txn.past import ReadsFrom

CHUNK = 2_000_000
"""about how many combinations of an observed writer and a later read are held in memory at once"""


def vanished(micro: Micro, reads_from: ReadsFrom) -> tuple[Int32, Int64]:
    """Return (writer, read) pairs where the read lacks a write of a transaction that an earlier read had observed.

    For a register, the read may still have returned a later version.
    """
    numbers = np.arange(len(reads_from.reads))
    if not len(numbers) or not len(reads_from.writes):
        return np.zeros(0, np.int32), np.zeros(0, np.int64)
    later = reads_from.starts[micro.txn[reads_from.reads] + 1] - numbers - 1
    combinations = later * (reads_from.high - reads_from.low)
    cuts = np.flatnonzero(np.diff(np.cumsum(combinations) // CHUNK)) + 1
    finder = _Finder(micro, reads_from)
    codes = [
        finder.missed(numbers[first:last], later[first:last], combinations[first:last])
        for first, last in pairwise([0, *cuts.tolist(), len(numbers)])
    ]
    read, writer = np.divmod(np.unique(np.concatenate(codes)), len(micro))
    return writer.astype(np.int32), read


class _Finder:
    """Looks up whether a transaction wrote a key, and whether a read shows that write."""

    def __init__(self, micro: Micro, reads_from: ReadsFrom) -> None:
        self._micro = micro
        self._reads_from = reads_from
        codes = micro.txn[reads_from.writes].astype(np.int64) * micro.keys + micro.key[reads_from.writes]
        order = np.argsort(codes)
        self._codes = codes[order]
        self._rank = reads_from.rank[order]

    def missed(self, reads: Int64, later: Int64, combinations: Int64) -> Int64:
        """Compare each writer that ``reads`` observed with the ``later`` reads of their transactions.

        Returns each pair of a read and a writer that it missed as ``read * len(micro) + writer``.
        """
        micro = self._micro
        reads_from = self._reads_from
        earlier = np.repeat(reads, combinations)
        nth = np.arange(len(earlier)) - np.repeat(np.cumsum(combinations) - combinations, combinations)
        element, distance = np.divmod(nth, np.repeat(later, combinations))
        writer = reads_from.by[reads_from.low[earlier] + element].astype(np.int64)
        read = earlier + 1 + distance
        step = reads_from.reads[read]
        wanted = writer * micro.keys + micro.key[step]
        at = np.minimum(np.searchsorted(self._codes, wanted), len(self._codes) - 1)
        is_empty = reads_from.low[read] == reads_from.high[read]
        returned = np.where(is_empty, -1, reads_from.by[reads_from.high[read] - 1]) if len(read) else read
        lacks = (self._codes[at] == wanted) & (self._rank[at] >= reads_from.shows[read])
        lacks &= (writer != micro.txn[step]) & (writer != returned)
        pairs: Int64 = read[lacks] * len(micro) + writer[lacks]
        return pairs
