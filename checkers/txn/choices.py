"""A solver that orders events so that each of some clauses holds, such as "a precedes b, or c precedes a".

It is conflict-driven clause learning (Marques-Silva and Sakallah, GRASP, 1999), in which a conflict is a cycle. A
clause is given to it only when the current order breaks it. Taking a choice back leaves the order as it is, so the
parts of a history that are in order already are not solved again.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Sequence
from heapq import heapify, heappop, heappush

import msgspec

from checkers.kernels.execution import Execution

Pair = tuple[int, int]
"""the statement that one event precedes another; the reversed pair is its negation"""

CLAUSE_STEPS = 100
"""looking at a clause takes about as long as so many steps of an ``Execution``"""


class Clause(msgspec.Struct, eq=False):
    """At least one of ``pairs`` holds. That follows from a ``path`` of events, from ``premises``, or from a ``fault``
    as ``Execution.replay`` returned it.
    """

    pairs: Sequence[Pair]
    path: Sequence[int] = ()
    premises: Sequence[Clause] = ()
    fault: tuple[int, int, int, int] | None = None


class Solver:
    """Adds edges to an execution, and takes them back if they lead to a cycle."""

    def __init__(self, execution: Execution) -> None:
        self._execution = execution
        self._trail: list[tuple[Pair, int, Clause]] = []
        """each added edge, the number of guesses up to it, and the clause that called for it"""
        self._held: dict[Pair, int] = {}
        """added edge -> its index in the trail"""
        self._against: defaultdict[Pair, list[Clause]] = defaultdict(list)
        """pair -> the learned clauses that have its negation"""
        self._guesses = 0

    def repair(self, broken: Clause) -> Clause | None:
        """Make progress on a clause that the order breaks, trying its pairs in turn.

        Returns an empty clause if that shows that no order exists.
        """
        execution = self._execution
        pending = [broken]
        while pending and execution.steps >= 0:
            clause = pending.pop()
            execution.steps -= CLAUSE_STEPS
            possible = [pair for pair in clause.pairs if pair[::-1] not in self._held]
            if len(possible) > 1 and clause is not broken:
                continue
            if possible and possible[0] in self._held:
                continue
            added, conflict = self._add_one(clause, possible)
            if added:
                pending += self._against.get(added, ())
                continue
            learned = self._learn(conflict)
            if not learned.pairs:
                return learned
            pending = [learned]
        return None

    def _add_one(self, clause: Clause, possible: list[Pair]) -> tuple[Pair | None, Clause]:
        """Add the first of the ``possible`` pairs that closes no cycle.

        Returns it, and the clause in which each pair that did is replaced by the negated choices on its cycle.
        """
        for pair in possible:
            if self._execution.push(*pair):
                self._guesses += pair != possible[-1]
                self._held[pair] = len(self._trail)
                self._trail.append((pair, self._guesses, clause))
                return pair, clause
            path, chosen = self._execution.path(pair[1])
            others = [other for other in clause.pairs if other != pair]
            clause = Clause(others + [edge[::-1] for edge in chosen], path, (clause,))
        return None, clause

    def _learn(self, conflict: Clause) -> Clause:
        """Derive a clause with only one pair that depends on the latest guess. Go back to where it forces that."""
        trail = self._trail
        met = {self._held[pair[::-1]] for pair in conflict.pairs}
        latest = [-index for index in met]
        heapify(latest)
        premises = [conflict]
        while latest:
            edge, guesses, reason = trail[-heappop(latest)]
            earlier = trail[-latest[0]][1] if latest else 0
            if earlier < guesses:
                edges = [edge, *(trail[-index][0] for index in latest)]
                learned = Clause([each[::-1] for each in edges], (), premises)
                for each in edges:
                    self._against[each].append(learned)
                self._go_back(earlier)
                return learned
            self._execution.steps -= CLAUSE_STEPS
            premises.append(reason)
            for index in {self._held[pair[::-1]] for pair in reason.pairs if pair != edge} - met:
                met.add(index)
                heappush(latest, -index)
        return Clause((), (), premises)

    def _go_back(self, guesses: int) -> None:
        self._guesses = guesses
        while self._trail and self._trail[-1][1] > guesses:
            edge = self._trail.pop()[0]
            del self._held[edge]
            self._execution.pop(edge[1])


def proof_of(clause: Clause) -> list[Clause]:
    """Return a clause and all those from which it was derived."""
    proof = [clause]
    met = {clause}
    for each in proof:  # a work list that grows during iteration
        for premise in each.premises:
            if premise not in met:
                met.add(premise)
                proof.append(premise)
    return proof
