"""The search for the shortest cycle of each anomaly type in each strongly connected component of the dependency
graph.

Redundant cycles are not reported (mostly as in Elle):

- Each type has three variants, from weakest to strongest: plain, -process and -realtime. Only the weakest variant
  found in a component is reported.
- A dependency that directly contradicts process order or real time forms a two-transaction cycle. Every such cycle is
  reported, unless its component has a weaker variant of the same type.
- G0 suppresses G1c, G-single suppresses cycles with several rw edges, and G-nonadjacent suppresses G2-item.

The search is limited by a step count, not by time, so its results are deterministic.
"""

from __future__ import annotations

from collections import Counter
from typing import Any, NamedTuple

import numpy as np

from checkers.columns import Int32, Int64
from checkers.kernels import cycles as kernel
from checkers.kernels import view
from checkers.txn.detours import simple_cycle
from checkers.txn.events import in_snapshot_cycles
from checkers.txn.graph import RWS, WR, WW, WWS, Bools, Graph, components, mask
from checkers.txn.kinds import KINDS, LEVELS, Edge, Kind, Level, classify, first_of, rest_of, short
from checkers.txn.micro import scratch

STEPS_MAX = 400_000
"""how many edges are followed for one kind in one component"""
STEPS_ALL = 8_000_000
"""how many edges are followed in all components together"""
KEPT_MAX = 8
"""how many cycles of each kind are kept; the rest are only counted"""
DETOURS_MAX = 100
"""in how many components, for all kinds together, every path may be tried (checkers/txn/detours.py)"""
FLAGS = 8


class Cycle(NamedTuple):
    name: str
    edges: list[Edge]


class Found(NamedTuple):
    """The result of a cycle search.

    - ``counts``: per anomaly type, the number of strongly connected components that contain it. Dependencies that
      directly contradict process order or real time are counted individually.
    - ``cyclic``: the number of components that have cycles.
    - ``complete``: whether the search finished within its step limit.
    """

    cycles: list[Cycle]
    counts: Counter[str]
    cyclic: int
    complete: bool


class Part(NamedTuple):
    """The strongly connected components of the dependency graph.

    ``label`` gives each node's component, or -1. Component c has the nodes ``members[spans[c]:spans[c + 1]]``, and
    ``have[c]`` is a bit mask of the anomaly types already found in it.
    """

    label: Int32
    members: Int32
    spans: Int64
    have: Int64

    @classmethod
    def of(cls, label: Int32) -> Part:
        nodes = np.flatnonzero(label >= 0)
        order = np.argsort(label[nodes], kind="stable")
        members = nodes[order].astype(np.int32)
        count = int(label.max()) + 1 if len(label) else 0
        spans = np.searchsorted(label[members], np.arange(count + 1)).astype(np.int64)
        return cls(label, members, spans, np.zeros(count, np.int64))


def search(graph: Graph, forbidden: frozenset[str]) -> Found:
    """Find cycles of the ``forbidden`` anomaly types, preferring those that need no process or real-time edges.

    If the model forbids all cycles, every component with a cycle is reported.
    """
    found = _Search(graph, forbidden).run()
    levels = [level for level in LEVELS if "G-single" + level.suffix in forbidden]
    if found.complete or found.counts or not levels or "G2-item" in forbidden:
        return found
    # The steps went into cycles that the model allows. Search again, without the nodes that are only in write skew.
    suspects = in_snapshot_cycles(graph, levels[-1].all)
    return _Search(graph, forbidden).run(suspects)._replace(cyclic=found.cyclic)


class _Search:
    def __init__(self, graph: Graph, forbidden: frozenset[str]) -> None:
        self.graph = graph
        self.names: Int64 = np.zeros(0, np.int64)
        """the number that each node of ``graph`` has in the whole graph: ``graph`` has only the nodes in cycles"""
        self.forbidden = forbidden
        self.levels = [v for v in LEVELS if any(k.name + v.suffix in forbidden for k in KINDS)]
        # bit mask of the edge types that can be part of a forbidden cycle
        self.usable = mask(WW) | WWS
        if any(k.wr and k.name + v.suffix in forbidden for k in KINDS for v in self.levels):
            self.usable |= mask(WR)
        if any(k.first == "rw" and k.name + v.suffix in forbidden for k in KINDS for v in self.levels):
            self.usable |= RWS
        self.usable |= sum(v.order for v in self.levels)
        self.kept: dict[str, list[Cycle]] = {}
        self.counts: Counter[str] = Counter()
        self.complete = True
        self.weaker: list[Part] = []
        self.detours = DETOURS_MAX
        self._scratch: _Scratch | None = None

    def run(self, inside: Bools | None = None) -> Found:
        if not self.levels:
            return Found([], self.counts, 0, complete=True)
        top = components(self.graph, self.levels[-1].all & self.usable, inside)
        if not (top >= 0).any():
            return Found([], self.counts, 0, complete=True)
        self.graph, self.names = self.graph.inside(top)
        top = top[self.names]
        for level in self.levels:
            label = top if level is self.levels[-1] else components(self.graph, level.all & self.usable)
            part = Part.of(label)
            for weak in self.weaker:
                if len(weak.have):
                    np.bitwise_or.at(part.have, label[weak.members[weak.spans[:-1]]], weak.have)
            if level.order:
                self._direct(level, part)
            for number, kind in enumerate(KINDS):
                self._kind(level, part, number, kind)
            self._any_cycle(level, part)
            self.weaker.append(part)
        cycles = [self._named(cycle) for name in self.kept for cycle in self.kept[name]]
        return Found(cycles, self.counts, int(top.max()) + 1, self.complete)

    def _keep(self, name: str, cycles: list[Cycle], count: int) -> None:
        self.counts[name] += count
        kept = self.kept.setdefault(name, [])
        kept += cycles
        kept.sort(key=lambda c: len(c.edges))
        del kept[KEPT_MAX:]

    def _named(self, cycle: Cycle) -> Cycle:
        """Map a cycle's node ids from the searched subgraph back to the full graph."""
        edges = [(int(self.names[a]), int(self.names[b]), cls) for a, b, cls in cycle.edges]
        return cycle._replace(edges=edges)

    def _direct(self, level: Level, part: Part) -> None:
        """Report two-transaction cycles, in which one dependency directly contradicts process order or real time."""
        graph = self.graph
        src, dst, of = graph.sources(), graph.to, graph.of
        txns = graph.txns
        ends = np.append(graph.end, np.full(graph.nodes - txns, -1))
        begins = np.append(graph.begin, np.full(graph.nodes - txns, -1))
        slots = np.append(graph.slot, np.full(graph.nodes - txns, -1))
        backward = (slots[src] == slots[dst]) & (slots[src] >= 0) & (dst < src)
        if level is LEVELS[-1]:
            backward = ~backward & (ends[dst] >= 0) & (ends[dst] < begins[src])
        at = np.flatnonzero(backward & (part.label[src] >= 0) & (part.label[src] == part.label[dst]))
        reported = np.zeros(0, np.int64)
        for number, kind in enumerate(KINDS[:3]):
            name = kind.name + level.suffix
            if name not in self.forbidden:
                continue
            some = at[(first_of(kind, level) >> of[at].astype(np.int64) & 1) == 1]
            for weak in self.weaker:
                inside = weak.label[src[some]]
                same = (inside >= 0) & (inside == weak.label[dst[some]])
                explained = same & ((weak.have[inside] >> number & 1) == 1) if len(weak.have) else same
                some = some[~explained]
            # Two transactions can be linked by both a ww edge (G0) and a wr edge (G1c). Report such a pair only once.
            code = src[some].astype(np.int64) * graph.nodes + dst[some]
            if kind.covered:
                some = some[~np.isin(code, reported)]
            reported = np.append(reported, code)
            if not len(some):
                continue
            _, first = np.unique(part.label[src[some]], return_index=True)
            order = level.order.bit_length() - 1
            cycles = [
                Cycle(name, [(int(src[e]), int(dst[e]), int(of[e])), (int(dst[e]), int(src[e]), order)])
                for e in some[first[:KEPT_MAX]]
            ]
            self._keep(name, cycles, len(some))
            part.have[part.label[src[some]]] |= 1 << number

    def _kind(self, level: Level, part: Part, number: int, kind: Kind) -> None:
        name = kind.name + level.suffix
        skip = (part.have & (1 << number | kind.covered)) != 0
        if name not in self.forbidden or skip.all():
            return
        within = part.label
        if kind.first != "rw":
            inside = (part.label >= 0) & ~skip[np.maximum(part.label, 0)]
            within = components(self.graph, rest_of(kind, level) & self.usable, inside)
            if not (within >= 0).any():
                return
        lengths, states, nodes, classes = self._call(level, part, skip, kind, within)
        doubtful = np.flatnonzero((lengths == 0) & (states & 2 != 0))
        self.complete = self.complete and len(doubtful) <= self.detours
        for component in doubtful[: self.detours].tolist():
            self.detours -= 1
            self._search_exhaustively(level, part, kind, component, lengths, nodes, classes)
        found = np.flatnonzero(lengths)
        self.complete = self.complete and not self._unsettled(part, lengths, states)
        if not len(found):
            return
        part.have[found] |= 1 << number
        shortest = found[np.argsort(lengths[found], kind="stable")][:KEPT_MAX]
        cycles = [self._cycle(name, part, c, lengths, nodes, classes) for c in shortest.tolist()]
        self._keep(name, cycles, len(found))

    @staticmethod
    def _unsettled(part: Part, lengths: Int32, states: np.ndarray[tuple[int], np.dtype[np.uint8]]) -> bool:
        """Return whether the search hit its step limit in a component where no anomaly has been found."""
        return bool(((lengths == 0) & (states & 1 != 0) & (part.have == 0)).any())

    def _any_cycle(self, level: Level, part: Part) -> None:
        """As a fallback, find any cycle in each component without an anomaly, and classify it by its edges."""
        skip = part.have != 0
        if skip.all():
            return
        reported = False
        for first in ("ww", "wr", "rw"):
            kind = Kind("", first, wr=True, rw=True)
            lengths, _, nodes, classes = self._call(level, part, skip, kind, part.label, 10, plain=True)
            for c in np.flatnonzero(lengths).tolist():
                cycle = self._cycle("", part, c, lengths, nodes, classes)
                name = classify([edge[2] for edge in cycle.edges])
                skip[c] = True
                if name in self.forbidden:
                    self._keep(name, [cycle._replace(name=name)], 1)
                    base = name.removesuffix(level.suffix) if level.suffix else name
                    part.have[c] |= sum(1 << n for n, k in enumerate(KINDS) if k.name == base)
                    reported = True
            if skip.all():
                break
        self.complete = self.complete or reported

    def _call(
        self,
        level: Level,
        part: Part,
        skip: Bools,
        kind: Kind,
        within: Int32,
        times: int = 1,
        *,
        plain: bool = False,
    ) -> tuple[Int32, np.ndarray[tuple[int], np.dtype[np.uint8]], Int32, Int32]:
        graph = self.graph
        if self._scratch is None:
            self._scratch = _Scratch(graph.nodes)
        arrays = self._scratch
        rest = rest_of(kind, level) & self.usable
        count = len(part.have)
        lengths, states = scratch(count, 0), np.zeros(count, np.uint8)
        nodes, classes = scratch(len(part.members)), np.zeros(len(part.members), np.int8)
        sequential = bool(rest & LEVELS[1].order)
        arrays.reset(sequential=sequential)
        after = _after(graph, part) if sequential else scratch(1)
        search = kernel.Search(
            tuple(map(view, (graph.start, graph.to, graph.of, graph.begin, graph.end))),
            tuple(map(view, (part.label, within, part.members, part.spans, skip.astype(np.uint8), after))),
            (
                first_of(kind, level) & self.usable,
                rest,
                0 if plain else level.needed,
                RWS,
                kind.second,
                kind.apart,
                STEPS_MAX * times,
                STEPS_ALL,
            ),
            arrays.views(),
        )
        search.run(view(lengths), view(states), view(nodes), view(classes))
        return lengths, states, nodes, classes.astype(np.int32)

    def _cycle(
        self, name: str, part: Part, component: int, lengths: Int32, nodes: Int32, classes: Int32
    ) -> Cycle:
        low = int(part.spans[component])
        span = slice(low, low + int(lengths[component]))
        walk, kinds = nodes[span].tolist(), classes[span].tolist()
        return Cycle(name, short(list(zip(walk, [*walk[1:], walk[0]], kinds, strict=True))))

    def _search_exhaustively(
        self,
        level: Level,
        part: Part,
        kind: Kind,
        component: int,
        lengths: Int32,
        nodes: Int32,
        classes: Int32,
    ) -> None:
        """Search a small component for a simple cycle, if breadth-first search found only non-simple ones."""
        low, high = int(part.spans[component]), int(part.spans[component + 1])
        found = simple_cycle(
            self.graph,
            part.members[low:high].tolist(),
            first_of(kind, level) & self.usable,
            rest_of(kind, level) & self.usable,
            level.needed,
            kind,
        )
        if found is None:
            self.complete = False
        elif found:
            lengths[component] = len(found)
            nodes[low : low + len(found)] = [edge[0] for edge in found]
            classes[low : low + len(found)] = [edge[2] for edge in found]


class _Scratch:
    """Reusable scratch arrays for the compiled cycle search."""

    def __init__(self, nodes: int) -> None:
        self.states = nodes * FLAGS
        self.visited = scratch(self.states, 0)
        self.parent = np.empty(self.states, np.int32)
        self.via = np.empty(self.states, np.int8)
        self.expanded = scratch(1, 0)
        self.queue = np.empty(self.states, np.int32)
        self.fans = np.empty(self.states, np.int32)
        self.walked = scratch(nodes, 0)
        self.path = np.empty(nodes + 1, np.int64)
        self.passed = np.empty(FLAGS, np.int64)

    def views(self) -> list[Any]:
        """Return the scratch arrays in the order that ``kernel.Search`` expects."""
        by_state = self.visited, self.parent, self.via, self.expanded, self.queue, self.fans
        return [*map(view, (*by_state, self.walked, self.path, self.passed))]

    def reset(self, *, sequential: bool) -> None:
        self.visited[:] = 0
        self.walked[:] = 0
        if sequential and len(self.expanded) != self.states:
            self.expanded = np.empty(self.states, np.int32)
        self.expanded[:] = 0


def _after(graph: Graph, part: Part) -> Int32:
    """Return each transaction's successor in the same process and strongly connected component, or -1."""
    members = part.members[part.members < graph.txns]
    slot, label = graph.slot[members], part.label[members]
    order = np.lexsort((members, slot, label))
    found = members[order]
    same = (slot[order][:-1] == slot[order][1:]) & (label[order][:-1] == label[order][1:])
    after = scratch(graph.nodes)
    after[found[:-1][same]] = found[1:][same]
    return after
