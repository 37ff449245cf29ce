"""Checks of read atomicity and causal consistency: which writes a transaction is required to see.

Suppose that transaction T read a write of transaction W. Then T must see more:

- all other writes of W (read atomic);
- everything in W's causal past (causal consistency).

So if T reads a key, and must see a certain write of this key, it must return that write or a later one. If the order
of the two versions is known, or the read returned the initial state, this is decided at once. Otherwise the writer of
the version that T must see has to precede the writer of the version that T returned. A cycle of such edges proves
that no order exists (Biswas and Enea, On the Complexity of Checking Transactional Consistency, OOPSLA 2019).

Without causal convergence, replicas may order concurrent writes differently. A read is then wrong only if the write
that it missed causally follows the version that it returned.

Models that forbid read skew imply both guarantees. The checks are useful for those models too, because the version
order of registers is only partly known.

Read atomicity takes O(n). Causal consistency takes O(n k) for k processes, using vector clocks as in AWDIT (arXiv
2504.06975).
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable

import numpy as np

from checkers.columns import Int32, Int64
from checkers.formatting import who
from checkers.kernels import view
from checkers.kernels import visibility as kernel
from checkers.txn.cycles import KEPT_MAX, Cycle, Found, search
from checkers.txn.descriptions import Reason, Reasons, named, shown, text
from checkers.txn.graph import PROCESS, RW, WR, WW, Graph
from checkers.txn.kinds import Edge
from checkers.txn.micro import Micro
from checkers.txn.past import Past, ReadsFrom, pairs
from checkers.txn.vanishing import vanished

FRACTURED, CAUSALITY = "fractured-read", "causality-violation"
VANISHED = "OTV"


class Visibility:
    """Detects fractured reads and causality violations. ``reasons`` explains the ordinary edges of their cycles."""

    _reads_from: ReadsFrom

    def __init__(self, micro: Micro, reasons: Reasons, *, converging: bool = True) -> None:
        self._micro = micro
        self._reasons = reasons
        self._converging = converging
        self._because: dict[Edge, int] = {}
        """edge of a reported cycle -> the number of the read from which the edge follows"""
        self.unknown = ""
        """why a check did not finish, or empty"""

    def search(
        self, graph: Graph, forbidden: frozenset[str], reads_from: Callable[..., ReadsFrom]
    ) -> Found | None:
        """Look for a fractured read or a causality violation in a graph that has no forbidden cycle; return None if
        there is none. ``reads_from`` computes the reads-from relation on demand; with ``repeated``, for all reads.
        """
        if VANISHED in forbidden and FRACTURED not in forbidden:
            self._reads_from = reads_from(repeated=True)
            return self._judge(graph, forbidden, VANISHED, *vanished(self._micro, self._reads_from), None)
        if FRACTURED not in forbidden or "G-single-realtime" in forbidden:
            # Skip the search if fractured reads are allowed. Also skip it if real-time order is enforced, because the
            # ordinary cycle search then finds nearly all of them, and checkers/txn/executions.py the rest.
            return None
        self._reads_from = reads_from()
        name = "G-single" if "G-single" in forbidden else FRACTURED
        past = None if self._converging else Past.of(self._reads_from, graph.slot)
        found = self._judge(graph, forbidden, name, *self._kept(past, *self._fractured()), None)
        if found is not None or CAUSALITY not in forbidden:
            return found
        past = past or Past.of(self._reads_from, graph.slot)
        name = "G-single-process" if "G-single-process" in forbidden else CAUSALITY
        if past is None:
            if name == CAUSALITY:
                self.unknown = (
                    "there are too many transactions and processes to compute what each transaction had seen"
                )
            return None
        return self._judge(graph, forbidden, name, *self._kept(past, *past.lacking(self._micro)), past)

    def _kept(self, past: Past | None, writer: Int32, read: Int64) -> tuple[Int32, Int64]:
        """Given that each ``read[i]`` missed a write of transaction ``writer[i]``, return the pairs that may be
        violations.

        If replicas must agree on the order of writes, all pairs qualify. Otherwise a pair qualifies only if the
        missed write causally follows the version that was read.
        """
        if self._converging or past is None:
            return writer, read
        reads_from = self._reads_from
        known = reads_from.low[read] == reads_from.high[read]
        some = np.flatnonzero(~known)
        known[some] = past.knows(writer[some], reads_from.by[reads_from.high[read[some]] - 1])
        return writer[known], read[known]

    def because(self, edge: Edge, first: str, second: str) -> Reason:
        if edge not in self._because:
            return self._reasons.because(edge, first, second)
        micro, read = self._micro, self._because[edge]
        m = int(self._reads_from.reads[read])
        key, value = micro.key_of(m), micro.value_of(m)
        if isinstance(value, list):  # drop the transaction's own appends
            value = value[: int(self._reads_from.shows[read])]
        seen = f"read {named(key)} as {shown(value) if isinstance(value, list) else text(value)}"
        if edge[2] == WR:
            return Reason(f"{first} wrote to {named(key)}, and {second} {seen}", key)
        if edge[2] == RW:
            return Reason(f"{first} {seen} and did not see {second}'s write to that key", key)
        operation = micro.operation(int(micro.txn[m]))
        reader = f"{who(operation.invoke)} (op {operation.indexes()[-1]})"
        return Reason(
            f"{reader} {seen} (written by {second}) after observing {first}, which also wrote that key",
            key,
            int(micro.txn[m]),
        )

    def _judge(
        self,
        graph: Graph,
        forbidden: frozenset[str],
        name: str,
        writer: Int32,
        read: Int64,
        past: Past | None,
    ) -> Found | None:
        """Look for dependency cycles caused by missed writes, and label them with the anomaly type ``name``.

        For each i, transaction ``writer[i]`` was visible to ``read[i]`` and wrote the same key, but the read did not
        return that write. Returns None if no cycle results.
        """
        reads_from = self._reads_from
        certain = np.flatnonzero(
            (reads_from.low[read] == reads_from.high[read]) | (reads_from.shows[read] > 0)
        )
        if len(certain):
            cycles = [self._missed(name, int(writer[at]), int(read[at]), past) for at in certain[:KEPT_MAX]]
            return Found(cycles, Counter({name: len(certain)}), 0, complete=True)
        if not len(read):
            return None
        returned = reads_from.by[reads_from.high[read] - 1]
        found = search(graph.plus(np.stack((writer, returned, np.full_like(writer, WW)), axis=1)), forbidden)
        if not found.complete and "G-single" not in forbidden:
            self.unknown = "the search for a cycle of missed writes did not finish"
        for edge in {edge for cycle in found.cycles for edge in cycle.edges if edge[2] == WW}:
            at = np.flatnonzero((writer == edge[0]) & (returned == edge[1]))
            if len(at):
                self._because[edge] = int(read[at[0]])
        if name == FRACTURED and any(edge[2] == PROCESS for cycle in found.cycles for edge in cycle.edges):
            name = CAUSALITY
        cycles = [cycle._replace(name=name) for cycle in found.cycles]
        return found._replace(cycles=cycles, counts=Counter({name: found.counts.total()})) if cycles else None

    def _missed(self, name: str, writer: int, read: int, past: Past | None) -> Cycle:
        """Build the cycle for a missed write: an rw edge from the reader to ``writer``, and the causal path back."""
        reader = int(self._micro.txn[self._reads_from.reads[read]])
        missed = reader, writer, RW
        path = [(writer, reader, WR)] if past is None else past.path(writer, reader)
        self._because[missed] = read
        self._because |= {edge: self._reads_from.read(edge[1], edge[0]) for edge in path if edge[2] == WR}
        return Cycle(name, [missed, *path])

    def _fractured(self) -> tuple[Int32, Int64]:
        """Return (writer, read) pairs where the read missed a write, though its transaction saw another of them."""
        micro, reads_from = self._micro, self._reads_from
        writes = np.searchsorted(micro.txn[reads_from.writes], np.arange(len(micro) + 1)).astype(np.int64)
        return pairs(
            lambda writer, read: kernel.fractured(
                view(reads_from.starts),
                view(micro.key[reads_from.reads]),
                view(reads_from.low),
                view(reads_from.high),
                view(reads_from.by),
                view(reads_from.shows),
                view(writes),
                view(micro.key[reads_from.writes]),
                view(reads_from.rank),
                view(np.full(micro.keys, -1, np.int64)),
                view(writer),
                view(read),
            )
        )
