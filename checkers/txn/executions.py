"""The search for an execution of register transactions that explains every read.

It starts from the order in which the transactions completed, and replays it (checkers/kernels/execution.py). Each
fault that it meets leaves a choice, which checkers/txn/choices.py makes:

| the model forbids | fault | choice |
|---|---|---|
| G2-item | R read a key from W, but T wrote it in between | T precedes W, or follows R |
| G-nonadjacent | the same, before the snapshot of R | T precedes W, or commits after that snapshot |
| | two writers of a key overlap | one of them commits before the other's snapshot |
| G-single | R read a key from W, but depends on its next writer T | T precedes W, or writes on the path swap |

The result is exact: an execution, or a proof that there is none. The problem is NP-complete, but a real system's
order is close to that of the completions, so faults are repaired locally and the time is about linear. The search
gives up after a number of steps that is at most linear in the size of the history.
"""

from __future__ import annotations

from typing import NamedTuple

import numpy as np

from checkers.columns import Int32
from checkers.kernels import execution as kernel
from checkers.kernels import view
from checkers.txn.choices import Clause, Solver, proof_of
from checkers.txn.events import Events, events_of
from checkers.txn.graph import RWS, Graph
from checkers.txn.kinds import LEVELS, Level
from checkers.txn.micro import scratch
from checkers.txn.registers import Accesses

STEPS_MAX = 100_000_000
"""how many steps the search may take without getting further"""
STEPS_EACH = 5_000
"""how many of these it gets back for each event by which it gets further"""

SINGLE, NONADJACENT, ANY = "G-single", "G-nonadjacent", "G2-item"


class Rule(NamedTuple):
    """An execution must have no cycle of this ``kind``, or of one that implies it, among the edges of ``level``."""

    kind: str
    level: Level

    @property
    def anomaly(self) -> str:
        return self.kind + self.level.suffix


def rules_of(forbidden: frozenset[str]) -> list[Rule]:
    """Return a model's rules, weakest first. The last one implies the others."""
    rules = (Rule(kind, level) for level in LEVELS for kind in (SINGLE, NONADJACENT, ANY))
    return [rule for rule in rules if rule.anomaly in forbidden]


class Choice(NamedTuple):
    """The transactions ``writer`` and ``other`` wrote ``key``, and ``reader`` read the former's value.

    ``writer`` is -1 for the initial state. ``reader`` is -1 if the point is that the two must not overlap.
    """

    key: int
    writer: int
    other: int
    reader: int

    @property
    def txns(self) -> list[int]:
        return [txn for txn in (self.writer, self.other, self.reader) if txn >= 0]


class Refutation(NamedTuple):
    """However the ``choices`` are made, some of the graph's ``nodes`` form a forbidden cycle."""

    choices: list[Choice]
    nodes: list[int]


class ExecutionSearch:
    """A search among the transactions of ``graph``. After ``run``, ``is_found`` says whether it has an execution."""

    def __init__(self, graph: Graph, accesses: Accesses, rule: Rule) -> None:
        self._graph = graph
        self._accesses = accesses
        self._may_fork = rule.kind == SINGLE
        classes = rule.level.all & ~RWS if self._may_fork else rule.level.all
        self._events = events_of(graph, classes, snapshots=rule.kind == NONADJACENT)
        # Memory views yield Python's integers, which are much faster than numpy's.
        self._writer = accesses.writer.data
        self._begin = graph.begin.data
        self._end = graph.end.data
        self.is_found = False

    def run(self) -> Refutation | None:
        """Return the proof that no execution exists, or None if there is one or the search gave up."""
        execution = self._first_execution()
        if execution is None:
            return None
        solver = Solver(execution)
        while (fault := execution.replay())[0] in (kernel.STALE, kernel.OVERLAP):
            contradiction = solver.repair(self._clause(execution, fault))
            if contradiction is not None:
                return self._refutation(proof_of(contradiction))
        self.is_found = fault[0] == kernel.DONE
        return None

    def _first_execution(self) -> kernel.Execution | None:
        accesses, events = self._accesses, self._events
        order = _first_order(self._graph, events, accesses.writer[accesses.writer >= 0])
        if order is None:
            return None
        numbers = np.arange(len(order) + 1, dtype=np.int32)
        reads = np.searchsorted(accesses.reader + events.shift, numbers).astype(np.int32)
        writes = np.searchsorted(accesses.writer, numbers).astype(np.int32)
        arrays = reads, accesses.source, writes, accesses.key, accesses.writer, numbers + events.shift
        return kernel.Execution(
            (view(events.start.astype(np.int32)), view(events.before)),
            [view(array) for array in arrays],
            view(order),
            self._may_fork,
            STEPS_MAX,
            STEPS_EACH,
        )

    def _clause(self, execution: kernel.Execution, fault: tuple[int, int, int, int]) -> Clause:
        """Return the ways to repair a fault, the likeliest first."""
        what, event, write, other_write = fault
        shift = self._events.shift
        writer, other = self._writer[write], self._writer[other_write]
        pairs = [(other, writer + shift)] if writer >= 0 else []
        path: list[int] = []
        if what == kernel.OVERLAP:
            pairs.append((writer, other + shift))
        elif self._may_fork:
            path, chosen = execution.path(other)
            pairs += [pair[::-1] for pair in chosen]
        else:
            pairs.append((event, other))
        pairs.sort(key=lambda pair: self._cost(execution, *pair))
        return Clause(pairs, path, (), fault)

    def _cost(self, execution: kernel.Execution, first: int, second: int) -> tuple[bool, bool, int]:
        """Rank moving ``first`` before ``second``: real time is likely right, for commits most of all."""
        nodes = self._graph.nodes
        is_late = 0 <= self._end[second % nodes] < self._begin[first % nodes]
        return is_late, is_late and first < nodes, execution.distance(second, first)

    def _refutation(self, proof: list[Clause]) -> Refutation:
        shift, nodes = self._events.shift, self._graph.nodes
        choices = set()
        for what, event, write, other in (clause.fault for clause in proof if clause.fault):
            reader = event - shift if what == kernel.STALE else -1
            choices.add(
                Choice(int(self._accesses.key[write]), self._writer[write], self._writer[other], reader)
            )
        members = {event % nodes for clause in proof for event in clause.path if event < nodes + shift}
        members.update(txn for choice in choices for txn in choice.txns)
        return Refutation(sorted(choices), sorted(members))


def _first_order(graph: Graph, events: Events, writers: Int32) -> Int32 | None:
    """Order the events as far as possible by completion; None if they have a cycle.

    A transaction that only reads comes as early as it can, since it may have had an old snapshot.
    """
    count = len(events.start) - 1
    by_completion = np.argsort(np.maximum(graph.begin, graph.end), kind="stable")
    wanted = np.concatenate([by_completion, np.arange(graph.txns, count)], dtype=np.int32)
    is_early = np.ones(count, np.uint8)
    is_early[writers] = 0
    is_early[writers + events.shift] = 0
    order, rank = scratch(count), scratch(count, 0)
    arrays = events.start.astype(np.int32), events.before, wanted, is_early, order, rank
    if not kernel.arrange(*map(view, arrays)):
        return None
    return order[np.argsort(rank[order], kind="stable")]
