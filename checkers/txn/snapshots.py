"""Inference of write order under snapshot isolation and similar models, where no read reveals that order.

Suppose that transaction A did not see a write of transaction B, and that both also wrote a second key. Which of them
wrote that key first?

- If it was B, there is a cycle: B precedes A (ww), and A precedes B, whose write it missed (rw). It has a single rw
  edge, which the models from consistent view to snapshot isolation forbid.
- So in any valid execution it was A. This gives a ww edge from A to B.

A cycle of edges inferred in this way proves that no valid write order exists.
"""

from __future__ import annotations

from collections import Counter

import numpy as np

from checkers.txn.cycles import Cycle, Found, search
from checkers.txn.descriptions import Reason, Reasons, named
from checkers.txn.graph import FAN, RWS, WW, Graph, components
from checkers.txn.isolation import VARIANTS
from checkers.txn.kinds import LEVELS, Edge
from checkers.txn.micro import Micro, R

MISSED_MAX = 5_000_000
"""how many rw edges are examined beyond those that the graph stores; its fans can stand for quadratically many"""
SKIPPED = "the order of writes that no read shows, as too many transactions missed one another's writes"
NAME = "G-single"
"""The name of the anomaly: in either order of the two writes, a forbidden cycle exists, usually one of this kind."""


class Snapshots:
    """A search for dependency cycles that uses an extra rule of snapshot isolation: if transaction A missed a write
    of B, and both wrote the same key, then A wrote that key before B did.

    Edges that do not come from this rule are explained by ``reasons``.
    """

    def __init__(self, micro: Micro, reasons: Reasons) -> None:
        self._micro = micro
        self._reasons = reasons
        self._missed: dict[Edge, tuple[Edge, int]] = {}
        """inferred edge -> the rw edge that it follows from, and the second key, which both transactions wrote"""
        self.skipped = ""

    def search(self, graph: Graph, forbidden: frozenset[str]) -> Found | None:
        """Add the inferred ww edges to a graph without a forbidden cycle. Search again; None if it still has none."""
        levels = [level for level in LEVELS if NAME + level.suffix in forbidden]
        if not levels or "G2-item" + levels[-1].suffix in forbidden:
            return None
        label = components(graph, levels[-1].all)
        members = np.flatnonzero(label[: graph.txns] >= 0).tolist()
        micro = self._micro
        wrote = {txn: {int(micro.key[m]) for m in micro.of(txn) if micro.f[m] != R} for txn in members}
        left = MISSED_MAX + len(graph.to)
        for txn in members:
            missed = _missed(graph, txn) if wrote[txn] else []
            left -= len(missed)
            if left < 0:
                self.skipped = SKIPPED
                break
            for edge in missed:
                both = wrote[txn] & wrote[edge[1]] if label[edge[1]] == label[txn] else None
                if both:
                    self._missed[txn, edge[1], WW] = edge, min(both)
        found = search(graph.plus([*self._missed]), forbidden) if self._missed else None
        if found is not None and not found.complete:
            self.skipped = SKIPPED
        if found is None or not found.cycles:
            return None
        cycle = min(found.cycles, key=lambda cycle: len(cycle.edges))
        name = NAME + next(suffix for suffix in reversed(VARIANTS) if cycle.name.endswith(suffix))
        return Found([Cycle(name, cycle.edges)], Counter([name]), found.cyclic, complete=True)

    def because(self, edge: Edge, first: str, second: str) -> Reason:
        if edge not in self._missed:
            return self._reasons.because(edge, first, second)
        missed, key = self._missed[edge]
        m = next(m for m in self._micro.of(edge[0]) if self._micro.key[m] == key)
        name = self._micro.key_of(m)
        why = self._reasons.because(missed, first, second)[0]
        seen = f"if {second} had written that key first, {first} would have seen all of {second}'s writes"
        return Reason(f"{why}. Both transactions wrote {named(name)}; {seen}", name)


def _missed(graph: Graph, txn: int) -> list[Edge]:
    """Return a direct read-write (rw) edge from ``txn`` to each transaction whose write it missed."""
    found = []
    for first, cls in graph.out(txn):
        open_ = [first] if RWS >> cls & 1 else []
        while open_:
            node = open_.pop()
            if node < graph.txns:
                found.append((txn, node, cls))
            else:
                open_ += [target for target, c in graph.out(node) if c == FAN]
    return found
