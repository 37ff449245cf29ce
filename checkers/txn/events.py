"""The dependency graph as a plain graph of events, in which every cycle is a violation.

Under snapshot isolation a transaction is two events, its snapshot and its commit. An rw edge leads from a snapshot to
a commit, and every other edge from a commit to a snapshot. So the cycles of events are the cycles of transactions
without two adjacent rw edges (Cerone and Gotsman, Analysing Snapshot Isolation, PODC 2016).
"""

from __future__ import annotations

from typing import NamedTuple

import numpy as np

from checkers.columns import Int32, Int64
from checkers.txn.graph import FAN, RT, RWS, Bools, Graph, by_source, labels_of, mask


class Events(NamedTuple):
    """Event e follows the events ``before[start[e]:start[e + 1]]``.

    Node n of the dependency graph commits at event n, and takes its snapshot at event ``n + shift``. The barriers
    come last.
    """

    start: Int64
    before: Int32
    shift: int


def events_of(graph: Graph, classes: int, *, snapshots: bool) -> Events:
    """Convert the edges in the bit mask ``classes``. Without ``snapshots``, a transaction is a single event."""
    shift = graph.nodes if snapshots else 0
    used = (classes | mask(FAN)) >> graph.of.astype(np.int16) & 1 == 1
    src, dst, cls = graph.sources()[used], graph.to[used], graph.of[used].astype(np.int16)
    txns = np.arange(graph.txns)
    edges: list[tuple[Int32 | Int64, Int32 | Int64]] = [(src, dst)]
    if snapshots:
        is_rw, is_fan = RWS >> cls & 1 == 1, cls == FAN
        edges = [
            (src + shift * is_rw, dst + shift * ~(is_rw | is_fan)),
            (src[is_fan] + shift, dst[is_fan] + shift),
            (txns + shift, txns),
        ]
    count = graph.nodes + shift
    if classes >> RT & 1:
        barriers = count + np.arange(len(graph.spans) - 1)
        ended = txns[graph.barrier >= 0]
        edges += [
            (ended, barriers[graph.barrier[ended]]),
            (barriers[:-1], barriers[1:]),
            (np.repeat(barriers, np.diff(graph.spans)), txns[graph.spans[0] :] + shift),
        ]
        count += len(barriers)
    src, dst = (np.concatenate(ends, dtype=np.int32) for ends in zip(*edges, strict=True))
    reverse = by_source(dst, src, np.zeros(len(src), np.int8), count)
    return Events(reverse["start"], reverse["to"], shift)


def in_snapshot_cycles(graph: Graph, classes: int) -> Bools:
    """Return a mask of the nodes that can be in a cycle without two adjacent rw edges. It takes linear time."""
    start, before, shift = events_of(graph, classes, snapshots=True)
    label = labels_of(start, before, np.zeros(len(before), np.int8), mask(0))
    return (label[:shift] >= 0) | (label[shift : 2 * shift] >= 0)
