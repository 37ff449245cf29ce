"""Vector clocks that represent each transaction's causal past, as defined by process order and reads-from."""

from __future__ import annotations

from collections.abc import Callable
from typing import NamedTuple

import numpy as np

from checkers.columns import Int32, Int64
from checkers.kernels import view
from checkers.kernels import visibility as kernel
from checkers.txn.graph import PROCESS, WR, successive
from checkers.txn.kinds import Edge
from checkers.txn.micro import Bools, Micro, scratch

CELLS_MAX = 100_000_000
"""causality is not checked if the vector clocks of all transactions would have more entries than this together"""


class ReadsFrom(NamedTuple):
    """The reads-from relation of committed transactions, for keys whose written values are unique.

    - ``reads``, ``writes``: sorted micro-operation indexes. Only a transaction's last write to each key is included.
    - ``reads[starts[t]:starts[t + 1]]``: the reads of transaction t.
    - ``by[low[i]:high[i]]``: the transactions whose writes ``reads[i]`` saw.
    - ``shows[i]``: the length of the list that ``reads[i]`` saw; 0 for registers.
    - ``rank[j]``: the list index of the element that ``writes[j]`` appended; 0 for registers.
    """

    reads: Int64
    starts: Int64
    low: Int64
    high: Int64
    by: Int32
    shows: Int32
    writes: Int64
    rank: Int32

    def read(self, txn: int, writer: int) -> int:
        """Return the index of the first read in transaction ``txn`` that saw a write of transaction ``writer``."""
        reads = range(int(self.starts[txn]), int(self.starts[txn + 1]))
        return next(r for r in reads if (self.by[int(self.low[r]) : int(self.high[r])] == writer).any())

    def writers(self, txn: int) -> list[int]:
        """Return the transactions from which a transaction read."""
        reads = range(int(self.starts[txn]), int(self.starts[txn + 1]))
        found = {writer for r in reads for writer in self.by[int(self.low[r]) : int(self.high[r])].tolist()}
        return sorted(found - {txn})


class Past(NamedTuple):
    """Vector clocks. A transaction's clock counts, per process, the transactions in its causal past, including
    itself.

    - ``clock`` (int32[n * width]): the clocks of the n transactions, one after the other.
    - ``slot`` (int32[n]): a number below ``width`` for each transaction's process, or -1 for a failed transaction.
    """

    reads_from: ReadsFrom
    slot: Int32
    width: int
    clock: Int32

    @classmethod
    def of(cls, reads_from: ReadsFrom, slot: Int32) -> Past | None:
        """Compute vector clocks of acyclic causality; None if too large. ``slot``: each transaction's process."""
        happened = slot >= 0
        names, numbers = np.unique(slot[happened], return_inverse=True)
        width, txns = len(names), len(slot)
        if width * txns > CELLS_MAX:
            return None
        slot = scratch(txns)
        slot[happened] = numbers
        before, clock = scratch(txns), scratch(txns * width, 0)
        earlier, later = successive(slot)
        before[later] = earlier
        kernel.know(
            view(reads_from.starts),
            view(reads_from.low),
            view(reads_from.high),
            view(reads_from.by),
            view(before),
            view(slot),
            width,
            view(clock),
            view(np.empty(txns, np.int32)),
            view(np.empty(txns, np.int64)),
            view(np.empty(txns, np.int64)),
        )
        return cls(reads_from, slot, width, clock)

    def knows(self, txn: Int32 | int, others: Int32 | int) -> Bools:
        """Return whether ``others`` causally precede or equal ``txn``. Either argument may be an array."""
        clock, slot = self.clock.reshape(len(self.slot), self.width), self.slot[others]
        known: Bools = clock[txn, slot] >= clock[others, slot]
        return known

    def lacking(self, micro: Micro) -> tuple[Int32, Int64]:
        """Return (writer, read) pairs in which the read missed a write from its transaction's causal past."""
        reads_from = self.reads_from
        txn, key = micro.txn[reads_from.writes], micro.key[reads_from.writes]
        order = np.lexsort((txn, self.slot[txn], key))
        txn, key = txn[order], key[order]
        groups = np.flatnonzero((np.diff(key, prepend=-1) != 0) | (np.diff(self.slot[txn], prepend=-1) != 0))
        return pairs(
            lambda writer, read: kernel.lacking(
                view(reads_from.starts),
                view(micro.key[reads_from.reads]),
                view(reads_from.low),
                view(reads_from.high),
                view(reads_from.by),
                view(reads_from.shows),
                view(self.slot),
                self.width,
                view(self.clock),
                view(np.searchsorted(key[groups], np.arange(micro.keys + 1)).astype(np.int64)),
                view(np.append(groups, len(txn))),
                view(txn),
                view(reads_from.rank[order]),
                view(writer),
                view(read),
            )
        )

    def path(self, first: int, then: int) -> list[Edge]:
        """Return a causal path from ``first`` to ``then``, merging consecutive process-order edges."""
        process = int(self.slot[first])
        known = self.clock.reshape(-1, self.width)[:, process]
        edges: list[Edge] = []
        txn = then
        while txn != first:
            members = np.flatnonzero(self.slot == self.slot[txn])
            entry = int(members[np.searchsorted(known[members], known[first])])
            if entry != txn:
                edges.append((entry, txn, PROCESS))
            if entry != first:
                writers = self.reads_from.writers(entry)
                txn = next(w for w in writers if known[w] >= known[first])
                edges.append((txn, entry, WR))
            else:
                txn = first
        return edges[::-1]


def pairs(find: Callable[[Int32, Int64], int]) -> tuple[Int32, Int64]:
    """Allocate two arrays, have ``find(writers, reads)`` fill them, and return them.

    ``find`` must return the number of entries that it needs. It is first called with empty arrays to get that number.
    """
    count = find(np.empty(0, np.int32), np.empty(0, np.int64))
    writer, read = np.empty(count, np.int32), np.empty(count, np.int64)
    if count:
        find(writer, read)
    return writer, read
