"""Definitions of the cycle anomalies (G0, G1c, G-single, ...) in terms of the edge types that they contain."""

from __future__ import annotations

from collections.abc import Sequence
from itertools import pairwise
from typing import NamedTuple

from checkers.txn.graph import (
    PROCESS,
    RT,
    RW,
    RW_PROCESS,
    RW_RT,
    RWS,
    WR,
    WW,
    WW_PROCESS,
    WW_RT,
    mask,
)
from checkers.txn.isolation import VARIANTS

Edge = tuple[int, int, int]
"""(source, target, class) between two transactions. A path through a fan (graph.py) counts as one edge."""


class Level(NamedTuple):
    """The edge types allowed in one variant of the cycle anomalies: plain, ``-process`` or ``-realtime``.

    ``ww`` and ``rw`` are bit masks of the write-write and read-write edge types. ``order`` is the mask for process
    order or real-time edges, and 0 in the plain variant.
    """

    suffix: str
    ww: int
    rw: int
    order: int

    @property
    def needed(self) -> int:
        """The bit mask of edge types of which a ``-process`` or ``-realtime`` cycle must contain at least one."""
        return (self.ww | self.rw | self.order) & ~mask(WW, RW)

    @property
    def all(self) -> int:
        return self.ww | mask(WR) | self.rw | self.order


LEVELS = (
    Level(VARIANTS[0], mask(WW), mask(RW), 0),
    Level(VARIANTS[1], mask(WW, WW_PROCESS), mask(RW, RW_PROCESS), mask(PROCESS)),
    Level(VARIANTS[2], mask(WW, WW_RT), mask(RW, RW_RT), mask(RT)),
)


class Kind(NamedTuple):
    """A type of cycle anomaly, such as G1c, defined by the edges in the cycle.

    - ``first``: an edge type that the cycle must contain. The search starts from such an edge.
    - ``wr``, ``rw``: whether the other edges may be write-read or read-write dependencies.
    - ``second``: whether at least two rw edges are required.
    - ``apart``: whether adjacent rw edges are disallowed.
    - ``covered``: a bit mask of more severe anomalies in ``KINDS``. This anomaly is not reported for a strongly
      connected component that has one of those.
    """

    name: str
    first: str
    wr: bool
    rw: bool = False
    second: bool = False
    apart: bool = False
    covered: int = 0


KINDS = (
    Kind("G0", "ww", wr=False),
    Kind("G1c", "wr", wr=True, covered=0b00001),
    Kind("G-single", "rw", wr=True),
    Kind("G-nonadjacent", "rw", wr=True, rw=True, second=True, apart=True, covered=0b00100),
    Kind("G2-item", "rw", wr=True, rw=True, second=True, covered=0b01100),
)


def first_of(kind: Kind, level: Level) -> int:
    return {"ww": level.ww, "wr": mask(WR), "rw": level.rw}[kind.first]


def rest_of(kind: Kind, level: Level) -> int:
    return level.ww | level.order | (mask(WR) if kind.wr else 0) | (level.rw if kind.rw else 0)


def classify(classes: Sequence[int]) -> str:
    """Return the anomaly name, such as ``G-single-realtime``, of a cycle with the given edge types."""
    rws = [bool(RWS >> c & 1) for c in classes]
    if not any(rws):
        name = "G1c" if WR in classes else "G0"
    elif sum(rws) == 1:
        name = "G-single"
    else:
        adjacent = any(a and b for a, b in pairwise([*rws, rws[0]]))
        name = "G2-item" if adjacent else "G-nonadjacent"
    present = mask(*set(classes))
    return name + next((v.suffix for v in reversed(LEVELS) if present & v.needed), "")


def short(edges: Sequence[Edge]) -> list[Edge]:
    """Shorten a cycle by merging consecutive process-order edges and consecutive real-time edges."""
    out: list[Edge] = []
    for edge in edges:
        if out and out[-1][2] == edge[2] and edge[2] in (PROCESS, RT):
            out[-1] = (out[-1][0], edge[1], edge[2])
        else:
            out.append(edge)
    if len(out) > 2 and out[0][2] == out[-1][2] and out[0][2] in (PROCESS, RT):
        out[0] = (out[-1][0], out[0][1], out[0][2])
        out.pop()
    return out
