"""A candidate execution of register transactions: an order of events that is replayed, and changed where it is wrong.

An event is a node of an acyclic graph, and may read and write keys. The graph is given by predecessors: those of
event e are ``before[start[e]:start[e + 1]]``. checkers/txn/executions.py builds it and decides on the changes.
"""

from __future__ import annotations

from collections.abc import MutableSequence, Sequence

from checkers.kernels.slots import longer, numbers

DONE = 0
STALE = 1
"""a read did not return the latest write of its key"""
OVERLAP = 2
"""a key was written between the snapshot and the commit of another of its writers"""
EXHAUSTED = 3
"""the steps are used up"""


def arrange(
    start: Sequence[int],
    before: Sequence[int],
    wanted: Sequence[int],
    is_early: Sequence[int],
    order: MutableSequence[int],
    rank: MutableSequence[int],
) -> bool:
    """Fill ``order`` with the events as in ``wanted``, but each after its predecessors. Return False for a cycle.

    ``rank`` (zeroed) receives each event's 1-based position, or if it ``is_early``, its predecessors' highest rank.
    """
    stack = numbers(len(wanted) + 1)
    taken = numbers(len(wanted) + 1)
    placed = 0
    for nth in range(len(wanted)):
        depth = 0 if rank[wanted[nth]] == 0 else -1
        stack[0] = wanted[nth]
        while depth >= 0:
            event = stack[depth]
            rank[event] = -1
            edge = start[event] + taken[event]
            if edge < start[event + 1]:
                taken[event] += 1
                if rank[before[edge]] < 0:
                    return False
                if rank[before[edge]] == 0:
                    depth += 1
                    stack[depth] = before[edge]
                continue
            order[placed] = event
            placed += 1
            depth -= 1
            rank[event] = 1 if is_early[event] else placed
            for edge in range(start[event], start[event + 1]):
                rank[event] = max(rank[event], rank[before[edge]])
    return True


class Execution:
    """A topological ``order`` of the events, of which the first ``replayed`` have been found to be right.

    Reads and writes are numbered by event: event e has the reads ``reads[e]:reads[e + 1]``, and likewise ``writes``.
    Read r returned the write ``source[r]``. Write w is of ``key[w]``, by the event ``writer[w]``. The first writes
    are the initial states, one for each key. An event that writes took its snapshot at the event ``snapshot[e]``.

    With ``may_fork``, a read may miss the writes on which its event does not depend.

    ``steps`` is the work left. Each place that the replay reaches for the first time adds ``refill``, up to the
    first amount.
    """

    def __init__(
        self,
        graph: Sequence[Sequence[int]],
        accesses: Sequence[Sequence[int]],
        order: MutableSequence[int],
        may_fork: bool,
        steps: int,
        refill: int,
    ) -> None:
        self.start, self.before = graph
        self.reads, self.source, self.writes, self.key, self.writer, self.snapshot = accesses
        self.order = order
        self.may_fork = may_fork
        self.steps = steps
        self.steps_max = steps
        self.refill = refill
        self.furthest = 0
        self.place = numbers(len(order) + 1)
        for at in range(len(order)):
            self.place[self.order[at]] = at
        # The replayed writes of each key form a doubly linked list.
        self.replayed = 0
        self.latest = numbers(self.writes[0] + 1)
        for at in range(self.writes[0]):
            self.latest[at] = at
        self.previous = numbers(len(self.key) + 1)
        self.following = numbers(len(self.key) + 1)
        # Added edges form a stack, numbered from 1, and a linked list for each target.
        self.added = 0
        self.newest = numbers(len(order) + 1)
        self.origin = numbers(64)
        self.older = numbers(64)
        # the state of a breadth-first search
        self.stamp = 0
        self.queued = 0
        self.visited = numbers(len(order) + 1)
        self.queue = numbers(len(order) + 1)
        self.toward = numbers(len(order) + 1)
        self.is_given = numbers(len(order) + 1)

    def replay(self) -> tuple[int, int, int, int]:
        """Replay up to the first wrong event. Return what is wrong, that event, and two writes.

        These are the write that it read (STALE) or made (OVERLAP), and the write that is in the way.
        """
        while self.replayed < len(self.order):
            self.steps -= 1
            if self.steps < 0:
                return EXHAUSTED, 0, 0, 0
            event = self.order[self.replayed]
            for read in range(self.reads[event], self.reads[event + 1]):
                write = self.source[read]
                if self.latest[self.key[write]] == write:
                    continue
                other = self.following[write]
                if not self.may_fork or self.reaches(self.writer[other], event, True):
                    return STALE, event, write, other
            for write in range(self.writes[event], self.writes[event + 1]):
                other = self.latest[self.key[write]]
                if other >= self.writes[0] and self.distance(self.snapshot[event], self.writer[other]) > 0:
                    return OVERLAP, event, write, other
            for write in range(self.writes[event], self.writes[event + 1]):
                other = self.latest[self.key[write]]
                self.previous[write] = other
                self.following[other] = write
                self.latest[self.key[write]] = write
            self.replayed += 1
            if self.replayed > self.furthest:
                self.furthest = self.replayed
                self.steps = min(self.steps + self.refill, self.steps_max)
        return DONE, 0, 0, 0

    def distance(self, first: int, second: int) -> int:
        """Return by how many places ``second`` follows ``first``."""
        return self.place[second] - self.place[first]

    def push(self, first: int, second: int) -> bool:
        """Add the edge ``first -> second``. If it would close a cycle, return False; ``path`` then has the rest."""
        if self.place[first] > self.place[second]:
            if self.reaches(second, first, False):
                return False
            self.move_visited(self.place[second], self.place[first])
        self.added += 1
        if self.added == len(self.origin):
            self.origin = longer(self.origin, 2 * self.added)
            self.older = longer(self.older, 2 * self.added)
        self.origin[self.added] = first
        self.older[self.added] = self.newest[second]
        self.newest[second] = self.added
        return True

    def pop(self, second: int) -> None:
        """Remove the edge that was added last, whose target is ``second``. The order stays as it is."""
        self.newest[second] = self.older[self.added]
        self.added -= 1

    def path(self, first: int) -> tuple[list[int], list[tuple[int, int]]]:
        """Return the events of the path from ``first`` that was just found, and its edges that the graph lacks."""
        events = [first]
        chosen = []
        while self.toward[first] >= 0:
            if not self.is_given[first]:
                chosen.append((first, self.toward[first]))
            first = self.toward[first]
            events.append(first)
        return events, chosen

    def reaches(self, first: int, last: int, by_writes: bool) -> bool:
        """Search backwards from ``last`` for ``first``, visiting only the events between them.

        Besides the graph, it follows the replayed order of each key's writes if ``by_writes``, or else added edges.
        """
        self.stamp += 1
        self.queued = 0
        low = self.place[first]
        self.visit(last, -1, low, True)
        head = 0
        while head < self.queued and self.visited[first] != self.stamp:
            event = self.queue[head]
            head += 1
            for edge in range(self.start[event], self.start[event + 1]):
                self.visit(self.before[edge], event, low, True)
            if by_writes:
                for write in range(self.writes[event], self.writes[event + 1]):
                    other = self.latest[self.key[write]] if event == last else self.previous[write]
                    if other >= self.writes[0]:
                        self.visit(self.writer[other], event, low, False)
                continue
            edge = self.newest[event]
            while edge:
                self.visit(self.origin[edge], event, low, False)
                edge = self.older[edge]
        return self.visited[first] == self.stamp

    def visit(self, event: int, toward: int, low: int, is_given: bool) -> None:
        self.steps -= 1
        if self.place[event] >= low and self.visited[event] != self.stamp:
            self.visited[event] = self.stamp
            self.toward[event] = toward
            self.is_given[event] = is_given
            self.queue[self.queued] = event
            self.queued += 1

    def move_visited(self, low: int, high: int) -> None:
        """Among the places ``low`` to ``high``, move the visited events to the front. Undo the replay from there."""
        while self.replayed > low:
            self.replayed -= 1
            event = self.order[self.replayed]
            for write in range(self.writes[event], self.writes[event + 1]):
                self.latest[self.key[write]] = self.previous[write]
        front = 0
        back = self.queued
        for at in range(low, high + 1):
            event = self.order[at]
            if self.visited[event] == self.stamp:
                self.queue[front] = event
                front += 1
            else:
                self.queue[back] = event
                back += 1
        for at in range(back):
            self.order[low + at] = self.queue[at]
            self.place[self.queue[at]] = low + at
        self.steps -= back
