"""Constraint propagation that infers more of the version order of registers than the history shows directly.

Suppose that transaction R read what transaction W wrote, and that a third transaction T wrote the same key. Then T
came before W or after R, as R would have read T's value otherwise (Papadimitriou, The Serializability of Concurrent
Database Updates, JACM 1979).

- Where the known order excludes one of the two cases, the other one holds. That extends the order, and may exclude
  more.
- If a transaction ends up preceding itself, no valid order exists.
- If neither case is excluded, both would have to be tried, which checkers/txn/executions.py does.

If the model allows write skew, a transaction need not see everything that came before it. Then "T precedes R" means
only that R had seen T, and just one conclusion remains: if R had seen T, T came before W.

That search finds all that this module does, but a single cycle is the better explanation. The order is stored as bit
sets, which scales to a few thousand transactions.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterator
from typing import NamedTuple

import numpy as np

from checkers.txn.cycles import Cycle, search
from checkers.txn.graph import FAN, RT, RW, WW, Graph, mask
from checkers.txn.isolation import VARIANTS
from checkers.txn.kinds import KINDS, LEVELS, Edge, Level, short
from checkers.txn.registers import Accesses

TRANSACTIONS_MAX = 2_000
"""``weigh`` is tried only on at most so many transactions"""
WORK_MAX = 1_000_000
"""the search gives up after so many changes to its sets ``after`` and ``before``"""
MISSED_MAX = 100_000
"""the search gives up once it has added more edges than this"""
NAMES = ("G2-item", "G-single")
"""The anomaly gets the first of these names that the model forbids. Every order of the versions has a cycle of that
kind, or of one that implies it.
"""


class Read(NamedTuple):
    """A reads-from dependency: transaction ``reader`` read the value that transaction ``writer`` wrote to ``key``."""

    writer: int
    reader: int
    key: int


class Step(NamedTuple):
    """The justification of an inferred dependency edge.

    Transaction ``other`` also wrote ``read.key``, so it must precede ``read.writer`` or follow ``read.reader``.
    ``path`` is a chain of dependencies that rules out one of these two cases.
    """

    read: Read
    other: int
    path: list[Edge]


class InferredCycle(NamedTuple):
    """A dependency cycle, with the justification of each edge that was inferred by constraint propagation."""

    cycle: Cycle
    steps: dict[Edge, Step]

    def renumbered(self, txns: list[int]) -> InferredCycle:
        """Return a copy in which each transaction t has the number ``txns[t]``."""

        def edge(old: Edge) -> Edge:
            return txns[old[0]], txns[old[1]], old[2]

        steps = {
            edge(old): Step(Read(txns[writer], txns[reader], key), txns[other], [*map(edge, path)])
            for old, ((writer, reader, key), other, path) in self.steps.items()
        }
        return InferredCycle(self.cycle._replace(edges=[*map(edge, self.cycle.edges)]), steps)


def weigh(graph: Graph, accesses: Accesses, forbidden: frozenset[str]) -> InferredCycle | None:
    """Infer more dependency edges from the reads until a forbidden cycle appears; return None if none is found.

    ``graph`` must have no forbidden cycle yet.
    """
    reads, writers = _reads_and_writers(accesses)
    name = next((name for name in NAMES if any(name + level.suffix in forbidden for level in LEVELS)), "")
    levels = [level for level in LEVELS if name + level.suffix in forbidden]
    # The last level allows the most edges. If it yields no cycle, no level will, so one attempt is enough for a valid
    # history.
    if not name or _Order(graph, levels[-1], name).weigh(reads, writers, forbidden) is None:
        return None
    found = (_Order(graph, level, name).weigh(reads, writers, forbidden) for level in levels)
    return next(each for each in found if each is not None)


def _reads_and_writers(accesses: Accesses) -> tuple[list[Read], dict[int, list[int]]]:
    """Return the reads of values that transactions wrote, and the writers of each key."""
    writers: dict[int, list[int]] = {}
    for key, txn in zip(accesses.key.tolist(), accesses.writer.tolist(), strict=True):
        if txn >= 0:
            writers.setdefault(key, []).append(txn)
    rows = np.column_stack((accesses.writer[accesses.source], accesses.reader, accesses.key[accesses.source]))
    rows = rows[np.argsort(accesses.source, kind="stable")]
    return [Read(*row) for row in rows.tolist() if row[0] >= 0], writers


class _Order:
    """The transitive closure of the known order, as bit sets of the transactions ``after`` and ``before`` each."""

    def __init__(self, graph: Graph, level: Level, name: str) -> None:
        self.graph = graph
        self.name = name + level.suffix
        self.skewed = name == "G-single"
        """whether the model allows write skew: a transaction may miss the write of one that precedes it"""
        self.level = level._replace(rw=0) if self.skewed else level
        self.timed = bool(level.order >> RT & 1)
        self.after = [0] * graph.txns
        self.before = [0] * graph.txns
        self.added: list[tuple[Edge, Read, int]] = []
        self._close()

    def weigh(
        self, reads: list[Read], writers: dict[int, list[int]], forbidden: frozenset[str]
    ) -> InferredCycle | None:
        sets = {key: sum(1 << txn for txn in set(txns)) for key, txns in writers.items()}
        found = self._settle(reads, sets)
        return self._missed(reads, sets, forbidden) if found is None and self.skewed else found

    def _settle(self, reads: list[Read], sets: dict[int, int]) -> InferredCycle | None:
        work = [WORK_MAX]
        known = -1
        while known != len(self.added):
            known = len(self.added)
            for read in reads:
                others = sets.get(read.key, 0) & ~(1 << read.writer | 1 << read.reader)
                while not self.skewed and (
                    late := self.after[read.writer] & others & ~self.after[read.reader]
                ):
                    other = _first(late)
                    if not self._add((read.reader, other, RW), read, other, work):
                        return self._explain_cycle()
                while early := self.before[read.reader] & others & ~self.before[read.writer]:
                    other = _first(early)
                    if not self._add((other, read.writer, WW), read, other, work):
                        return self._explain_cycle()
                if work[0] <= 0:
                    return None
        return None

    def _missed(
        self, reads: list[Read], sets: dict[int, int], forbidden: frozenset[str]
    ) -> InferredCycle | None:
        """Add rw edges from each reader to the overwriters of its value. Return a forbidden cycle, or None."""
        settled = len(self.added)
        for read in reads:
            if len(self.added) > MISSED_MAX:
                return None
            late = self.after[read.writer] & sets.get(read.key, 0) & ~(1 << read.reader)
            while late:
                other = _first(late)
                while earlier := self.before[other] & late:
                    other = _first(earlier)
                late &= ~(self.after[other] | 1 << other)
                self.added.append(((read.reader, other, RW), read, other))
        further = VARIANTS[VARIANTS.index(self.level.suffix) + 1 :]
        counted = frozenset(kind for kind in forbidden if not kind.endswith(further))
        found = search(self.graph.plus([edge for edge, _, _ in self.added]), counted)
        if not found.cycles:
            return None
        cycle = found.cycles[0]
        name = next(kind.name for kind in KINDS if cycle.name.startswith(kind.name)) + self.level.suffix
        return InferredCycle(cycle._replace(name=name), self._steps(cycle.edges, settled))

    def _add(self, edge: Edge, read: Read, other: int, work: list[int]) -> bool:
        """Add an edge. Returns False if it closes a cycle."""
        source, target, _ = edge
        self.added.append((edge, read, other))
        if self.after[target] >> source & 1:
            return False
        down, up = self.after[target] | 1 << target, self.before[source] | 1 << source
        for txn in _bits(up):
            self.after[txn] |= down
        for txn in _bits(down):
            self.before[txn] |= up
        work[0] -= up.bit_count() + down.bit_count()
        return True

    # --- transitive closure of the original graph

    def _next(self, node: int) -> list[int]:
        """Return the successors of ``node``. Real-time order uses time nodes, with ids from ``graph.nodes`` on."""
        graph = self.graph
        barrier = node - graph.nodes
        if barrier >= 0:
            low, high = int(graph.spans[barrier]), int(graph.spans[barrier + 1])
            return [*range(low, high), *([node + 1] if barrier + 2 < len(graph.spans) else [])]
        classes = self.level.all | mask(FAN)
        found = [t for t, cls in graph.out(node) if classes >> cls & 1]
        if self.timed and node < graph.txns and graph.barrier[node] >= 0:
            found.append(graph.nodes + int(graph.barrier[node]))
        return found

    def _close(self) -> None:
        graph = self.graph
        total = graph.nodes + len(graph.spans) - 1
        follows = [self._next(node) for node in range(total)]
        count = [0] * total
        for found in follows:
            for each in found:
                count[each] += 1
        open_ = [node for node in range(total) if not count[node]]
        for node in open_:  # topological sort: the list is a queue that grows during iteration
            for each in follows[node]:
                count[each] -= 1
                if not count[each]:
                    open_.append(each)
        after, before = [0] * total, [0] * total
        own = [1 << node if node < graph.txns else 0 for node in range(total)]
        for node in open_:
            for each in follows[node]:
                before[each] |= before[node] | own[node]
        for node in reversed(open_):
            for each in follows[node]:
                after[node] |= after[each] | own[each]
        self.after, self.before = after[: graph.txns], before[: graph.txns]

    # --- explaining -----------------------------------------------------------------------------------------

    def _explain_cycle(self) -> InferredCycle:
        (source, target, cls), _, _ = self.added[-1]
        cycle = short([(source, target, cls), *self._path(target, source, len(self.added) - 1)])
        return InferredCycle(Cycle(self.name, cycle), self._steps(cycle, len(self.added)))

    def _steps(self, cycle: list[Edge], settled: int) -> dict[Edge, Step]:
        """Justify each inferred edge in ``cycle`` by the path of dependencies that forced it. Inferred edges on such
        a path are justified in turn.

        The paths use only the original graph and the first ``settled`` inferred edges.
        """
        steps: dict[Edge, Step] = {}
        known = {edge: number for number, (edge, _, _) in enumerate(self.added)}
        open_ = list(cycle)
        for edge in open_:  # a work list that grows during iteration
            if edge in known and edge not in steps:
                _, read, other = self.added[known[edge]]
                ends = (read.writer, other) if edge[0] == read.reader else (other, read.reader)
                path = short(self._path(*ends, min(known[edge], settled)))
                steps[edge] = Step(read, other, path)
                open_ += path
        return steps

    def _path(self, start: int, goal: int, known: int) -> list[Edge]:
        """Find the shortest path through the edges of the graph and the first ``known`` of the inferred edges."""
        graph = self.graph
        added: dict[int, list[Edge]] = {}
        for edge, _, _ in self.added[:known]:
            added.setdefault(edge[0], []).append(edge)
        came: dict[int, Edge] = {}
        open_ = deque([start])
        reached = graph.txns
        while open_ and goal not in came:
            txn = open_.popleft()
            edges = [*self._edges(txn), *added.get(txn, ())]
            if self.timed and graph.end[txn] >= 0:
                later = int(np.searchsorted(graph.begin, graph.end[txn]))
                edges += [(txn, other, RT) for other in range(later, reached)]
                reached = min(reached, later)
            for edge in edges:
                if edge[1] not in came and edge[1] != start:
                    came[edge[1]] = edge
                    open_.append(edge[1])
        path: list[Edge] = []
        while goal != start:
            path.append(came[goal])
            goal = came[goal][0]
        return path[::-1]

    def _edges(self, txn: int) -> Iterator[Edge]:
        """Yield the edges from ``txn`` to its direct dependents, of the types in ``self.level`` only."""
        for target, cls in self.graph.out(txn):
            open_ = [target] if self.level.all >> cls & 1 else []
            while open_:
                node = open_.pop()
                if node < self.graph.txns:
                    yield txn, node, cls
                else:
                    open_ += [t for t, c in self.graph.out(node) if c == FAN]


def _first(bits: int) -> int:
    return (bits & -bits).bit_length() - 1


def _bits(bits: int) -> Iterator[int]:
    while bits:
        low = bits & -bits
        yield low.bit_length() - 1
        bits ^= low
