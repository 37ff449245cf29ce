"""The dependency graph of transactions, stored in arrays, and its strongly connected components.

Nodes 0..n-1 are the transactions, in invocation order. Each edge has a type (``cls`` in the code), such as ww, wr or
rw. Dependencies that were inferred from process order or real time have types of their own.

Two kinds of auxiliary node keep the number of edges linear in the length of the history:

- A *fan* connects many transactions to many others. The path A -> fan -> B stands for an edge A -> B, with the type
  of the edge that enters the fan.
- A *barrier* is a point in time. Each successful transaction leads to the first barrier after its completion. Each
  barrier leads to the next barrier, and to the transactions invoked between the two. So A reaches B through barriers
  exactly if A completed before B was invoked.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, NamedTuple, Protocol

import numpy as np
import numpy.typing as npt

from checkers.columns import FAIL, OK, Int8, Int32, Int64
from checkers.kernels import graph as kernel
from checkers.kernels import view
from checkers.txn.micro import scratch

WW, WR, RW, PROCESS, RT, FAN, WW_PROCESS, RW_PROCESS, WW_RT, RW_RT = range(10)
"""Classes of edges. FAN is an edge out of a fan: a path through the fan has the class of the edge that entered it."""

CLASS_NAMES = ("ww", "wr", "rw", "process", "realtime", "fan", "ww", "rw", "ww", "rw")

Classes = npt.NDArray[np.int8]
Bools = npt.NDArray[np.bool_]


def mask(*classes: int) -> int:
    """Return a bit mask with one bit set for each given edge type."""
    return sum(1 << c for c in classes)


WWS, RWS = mask(WW, WW_PROCESS, WW_RT), mask(RW, RW_PROCESS, RW_RT)


class Spans(Protocol):
    """The per-transaction arrays needed to build a graph: interval, outcome and process, in invocation order."""

    @property
    def begin(self) -> Int64: ...
    @property
    def end(self) -> Int64: ...
    @property
    def outcome(self) -> Int8: ...
    @property
    def process(self) -> Int64: ...
    def __len__(self) -> int: ...


class Graph(NamedTuple):
    """A dependency graph in compressed sparse row form. Node n has the targets ``to[start[n]:start[n + 1]]``, and
    ``of`` holds the edge types. Real-time order is represented by auxiliary *barrier* nodes.

    - ``begin``: positions of the invocations, ascending.
    - ``end``: positions of ok completions, or -1.
    - ``slot``: a number for each transaction's process, or -1 for a failed transaction.
    - ``barrier``: the barrier that follows each transaction's completion, or -1.
    - ``spans``: barrier b precedes the transactions ``spans[b]:spans[b + 1]``.
    """

    txns: int
    nodes: int
    start: Int64
    to: Int32
    of: Classes
    begin: Int64
    end: Int64
    slot: Int32
    barrier: Int32
    spans: Int32

    def counts(self) -> dict[str, int]:
        """Count the edges by type: ww, wr, rw and process."""
        names: dict[str, int] = {}
        for number, name in enumerate(CLASS_NAMES):
            if name not in ("fan", "realtime"):
                names[name] = names.get(name, 0) + int(np.count_nonzero(self.of == number))
        return names

    def sources(self) -> Int32:
        """Return the source of each edge."""
        return np.repeat(np.arange(self.nodes, dtype=np.int32), np.diff(self.start))

    def plus(self, edges: Sequence[tuple[int, int, int]] | Int32) -> Graph:
        """Return a copy of the graph with additional edges, given as rows of (source, target, edge type)."""
        more = np.array(edges, np.int32).reshape(-1, 3)
        src = np.concatenate((self.sources(), more[:, 0]))
        dst, cls = (
            np.concatenate((self.to, more[:, 1])),
            np.concatenate((self.of, more[:, 2].astype(np.int8))),
        )
        return self._replace(**by_source(src, dst, cls, self.nodes))

    def inside(self, label: Int32) -> tuple[Graph, Int64]:
        """Restrict the graph to the components given by ``label``, dropping nodes with a negative label and edges
        between components. Return the subgraph and the original id of each of its nodes.

        All cycles within one component are preserved, including those that use process order or real time.
        """
        nodes = np.flatnonzero(label >= 0)
        counts = self.start[nodes + 1] - self.start[nodes]
        first = np.cumsum(counts) - counts
        at = np.arange(int(counts.sum())) + np.repeat(self.start[nodes] - first, counts)
        same = label[self.to[at]] == np.repeat(label[nodes], counts)
        at = at[same]
        start = np.append(first, len(same))
        start = np.append(0, np.cumsum(same))[start]
        number = scratch(self.nodes)
        number[nodes] = np.arange(len(nodes), dtype=np.int32)
        txns = nodes[: np.searchsorted(nodes, self.txns)]
        begin, end = self.begin[txns], self.end[txns]
        barriers = _barriers(begin, end)
        to, of = number[self.to[at]], self.of[at]
        return Graph(len(txns), len(nodes), start, to, of, begin, end, self.slot[txns], *barriers), nodes

    def out(self, node: int) -> list[tuple[int, int]]:
        """Return (target, edge type) for each outgoing edge of ``node``."""
        low, high = int(self.start[node]), int(self.start[node + 1])
        return list(zip(self.to[low:high].tolist(), self.of[low:high].tolist(), strict=True))


def build(txns: Spans, src: Int32, dst: Int32, cls: Classes, nodes: int, *, process: bool) -> Graph:
    """Build the graph of edges ``src -> dst`` of type ``cls``, real-time order and, if ``process``, process order."""
    slot = _slots(txns)
    if process:
        earlier, later = successive(slot)
        src, dst = np.concatenate([src, earlier]), np.concatenate([dst, later])
        cls = np.concatenate([cls, np.full(len(earlier), PROCESS, np.int8)])
    end = np.where(txns.outcome == OK, txns.end, -1)
    barrier, spans = _barriers(txns.begin, end)
    return Graph(
        len(txns),
        nodes,
        **by_source(src, dst, cls, nodes),
        begin=txns.begin,
        end=end,
        slot=slot,
        barrier=barrier,
        spans=spans,
    )


def by_source(src: Int32, dst: Int32, cls: Classes, nodes: int) -> dict[str, Any]:
    """Convert an edge list to compressed sparse row form: the ``Graph`` fields ``start``, ``to`` and ``of``."""
    start = np.zeros(nodes + 1, np.int64)
    to, of = np.empty(len(src), np.int32), np.empty(len(src), np.int8)
    kernel.by_source(view(src), view(dst), view(cls), view(start), view(to), view(of))
    return {"start": start, "to": to, "of": of}


def _slots(txns: Spans) -> Int32:
    process = txns.process
    low = int(process.min()) if len(process) else 0
    if len(process) and int(process.max()) - low > 4 * len(process) + 1024:
        process = np.unique(process, return_inverse=True)[1].astype(np.int64)
        low = 0
    return np.where(txns.outcome == FAIL, -1, process - low).astype(np.int32)


def successive(slot: Int32) -> tuple[Int32, Int32]:
    """Return process-order edges as (sources, targets). ``slot`` has each transaction's process; -1 skips it."""
    # Use int16 if possible, because numpy then uses a linear-time radix sort.
    narrow = slot.astype(np.int16) if len(slot) and int(slot.max()) < 1 << 15 else slot
    order = np.argsort(narrow, kind="stable").astype(np.int32)
    order = order[np.count_nonzero(slot < 0) :]
    same = slot[order[:-1]] == slot[order[1:]]
    return order[:-1][same], order[1:][same]


def _barriers(begin: Int64, end: Int64) -> tuple[Int32, Int32]:
    """Encode real-time order in linear space, using auxiliary graph nodes ("barriers") that stand for points in time.

    Returns (barrier, spans). ``barrier[t]`` is the first barrier after transaction t completed, or -1. The
    transactions ``spans[b]:spans[b + 1]`` were invoked between barrier b and the next.
    """
    n = len(begin)
    done = np.flatnonzero(end >= 0)
    # Completions with no invocation between them precede the same transactions, so they can share one node.
    place = np.searchsorted(begin, end[done]).astype(np.int32)
    used = np.zeros(n + 1, np.bool_)
    used[place] = True
    used[n] = False  # completions after the last invocation precede nothing, so they need no node
    number = np.cumsum(used, dtype=np.int32) - 1
    barrier = scratch(n)
    barrier[done] = np.where(place < n, number[np.minimum(place, n - 1)], -1)
    return barrier, np.append(np.flatnonzero(used), n).astype(np.int32)


def components(graph: Graph, classes: int, inside: Bools | None = None) -> Int32:
    """Label nodes by strongly connected component, or with -1 if they are in no cycle.

    ``classes`` is a bit mask of the edge types to follow, and ``inside`` optionally restricts the nodes. Components
    are numbered by their first transaction.
    """
    timed = bool(classes >> RT & 1)
    barriers = len(graph.spans) - 1 if timed else 0
    total = graph.nodes + barriers
    # A FAN edge only continues a dependency through an auxiliary node. The dependency's type is checked on the edge
    # into that node, so FAN edges are always allowed.
    classes = classes & ~mask(RT) | mask(FAN)
    rindex = scratch(total, 0)
    kernel.components(
        view(graph.start),
        view(graph.to),
        view(graph.of),
        classes,
        view(np.ones(graph.nodes, np.uint8) if inside is None else inside.astype(np.uint8)),
        view(graph.barrier if timed else graph.barrier[:0]),
        view(graph.spans if timed else graph.spans[:1]),
        view(rindex),
        view(np.empty(total, np.int32)),
        view(np.empty(total, np.int32)),
        view(np.empty(total, np.int64)),
        view(np.empty(total, np.uint8)),
    )
    return _labels(rindex[: graph.nodes], total + 3)


def labels_of(start: Int64, to: Int32, of: Classes, classes: int) -> Int32:
    """Label the nodes of any graph by strongly connected component, or with -1 if they are in no cycle."""
    nodes = len(start) - 1
    rindex = scratch(nodes, 0)
    none = np.zeros(1, np.int32)
    kernel.components(
        view(start),
        view(to),
        view(of),
        classes,
        view(np.ones(nodes, np.uint8)),
        view(none[:0]),
        view(none),
        view(rindex),
        view(np.empty(nodes, np.int32)),
        view(np.empty(nodes, np.int32)),
        view(np.empty(nodes, np.int64)),
        view(np.empty(nodes, np.uint8)),
    )
    return _labels(rindex, nodes + 3)


def _labels(numbers: Int32, bound: int) -> Int32:
    sizes = np.bincount(numbers, minlength=bound)
    sizes[0] = 0
    members = np.flatnonzero(sizes[numbers] > 1)
    labels = scratch(len(numbers))
    if len(members):
        _, first, inverse = np.unique(numbers[members], return_index=True, return_inverse=True)
        rank = np.empty(len(first), np.int32)
        rank[np.argsort(first)] = np.arange(len(first), dtype=np.int32)
        labels[members] = rank[inverse]
    return labels
