"""An incrementally maintained topological order, with cycle detection.

Pearce and Kelly, A dynamic topological sort algorithm for directed acyclic graphs (JEA 11, 2006). Adding an edge that
agrees with the current order moves nothing. Any other edge reorders only the nodes between its endpoints.
"""

from __future__ import annotations

from collections.abc import Iterable

from checkers.kernels.slots import longer, numbers

KNOWN = -1
"""returned instead of an edge's id if the edge exists already"""
AGAINST = -2
"""returned if the edge would close a cycle"""
ROOM = 64


class Order:
    """A topological order that is updated as edges are added.

    Nodes are small integers, and a new node starts at the end of the order. Edge ids start at 1; 0 means no edge.
    Each node has two linked lists of edges:

    - outgoing: a circular list whose newest edge is ``out[node]``, linked forward by ``next_out``;
    - incoming: a list whose newest edge is ``into[node]``, linked backward by ``past_into``.
    """

    def __init__(self) -> None:
        self.placed = 0
        # for each node: its 1-based position in the topological order, or 0 if it has none yet
        self.place = numbers(ROOM)
        self.out = numbers(ROOM)
        self.into = numbers(ROOM)
        self.count = 0
        self.first = numbers(ROOM)
        self.second = numbers(ROOM)
        self.next_out = numbers(ROOM)
        self.past_into = numbers(ROOM)
        self.against: list[int] = []

    def put(self, first: int, second: int) -> int:
        """Add the edge ``first -> second`` and return its id, or KNOWN if it already exists.

        If it would close a cycle, return AGAINST instead, and set ``against`` to the edges of a path from ``second``
        to ``first``.
        """
        self.see(first)
        self.see(second)
        if self.known(first, second):
            return KNOWN
        if self.place[first] > self.place[second]:
            came_by = self.forward(second, self.place[first])
            if first in came_by:
                self.against = self.path(came_by, second, first)
                return AGAINST
            self.rearrange(self.backward(first, self.place[second]), came_by)
        return self.link(first, second)

    def ends(self, constraint: int) -> tuple[int, int]:
        """Return the source and the target of the edge with id ``constraint``."""
        return self.first[constraint], self.second[constraint]

    def see(self, member: int) -> int:
        if member >= len(self.place):
            size = member + member // 4
            self.place = longer(self.place, size)
            self.out = longer(self.out, size)
            self.into = longer(self.into, size)
        if self.place[member] == 0:
            self.placed += 1
            self.place[member] = self.placed
        return 0

    def known(self, first: int, second: int) -> bool:
        """Return whether the edge ``first -> second`` exists.

        Both adjacency lists are scanned in lockstep, so the cost is that of the shorter one.
        """
        last = self.out[first]
        out = last
        into = self.into[second]
        while out != 0 and into != 0:
            if self.second[out] == second or self.first[into] == first:
                return True
            out = self.next_out[out]
            into = self.past_into[into]
            if out == last:
                return False
        return False

    def link(self, first: int, second: int) -> int:
        self.count += 1
        new = self.count
        if new == len(self.first):
            size = new + new // 4
            self.first = longer(self.first, size)
            self.second = longer(self.second, size)
            self.next_out = longer(self.next_out, size)
            self.past_into = longer(self.past_into, size)
        self.first[new] = first
        self.second[new] = second
        last = self.out[first]
        if last == 0:
            self.next_out[new] = new
        else:
            self.next_out[new] = self.next_out[last]
            self.next_out[last] = new
        self.out[first] = new
        self.past_into[new] = self.into[second]
        self.into[second] = new
        return new

    def forward(self, start: int, limit: int) -> dict[int, int]:
        """Return the nodes reachable from ``start`` up to topological position ``limit``, each mapped to the edge
        that reached it.
        """
        came_by = {start: 0}
        stack = [start]
        while stack:
            last = self.out[stack.pop()]
            by = last
            while by != 0:
                by = self.next_out[by]
                other = self.second[by]
                if self.place[other] <= limit and other not in came_by:
                    came_by[other] = by
                    stack.append(other)
                if by == last:
                    break
        return came_by

    def backward(self, start: int, limit: int) -> dict[int, int]:
        """Return, as dict keys, the nodes at topological position ``limit`` or later that can reach ``start``."""
        found = {start: 0}
        stack = [start]
        while stack:
            by = self.into[stack.pop()]
            while by != 0:
                other = self.first[by]
                if self.place[other] >= limit and other not in found:
                    found[other] = by
                    stack.append(other)
                by = self.past_into[by]
        return found

    def rearrange(self, early: Iterable[int], late: Iterable[int]) -> None:
        ordered = [*sorted(early, key=self.place.__getitem__), *sorted(late, key=self.place.__getitem__)]
        for member, place in zip(ordered, sorted([self.place[m] for m in ordered]), strict=True):
            self.place[member] = place

    def path(self, came_by: dict[int, int], start: int, end: int) -> list[int]:
        found: list[int] = []
        while end != start:
            by = came_by[end]
            found.append(by)
            end = self.first[by]
        return found[::-1]
