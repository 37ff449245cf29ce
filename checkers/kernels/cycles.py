"""Finds the shortest cycle of one anomaly type in each strongly connected component of a dependency graph.

From each edge that could start such a cycle, a breadth-first search looks for a path back to the edge's source. A
search state is a node plus three flags that describe the path so far:

- SECOND: the path has an rw edge after its first edge. Preset if the anomaly does not require one.
- LEVEL: the path has the edge that the anomaly's variant requires, such as a real-time edge for ``-realtime``
  (checkers/txn/kinds.py).
- LAST: the path ends with an rw edge. Some anomalies forbid two rw edges in a row.

The search succeeds when it reaches the source with SECOND and LEVEL set.

Besides transactions, the graph has hub nodes ("fans", checkers/txn/graph.py) that save edges: if 5 transactions all
precede the same 100, then 5 edges into a hub and 100 out of it replace 500.

Real-time edges are implicit: a transaction precedes all those invoked after it completed. When following real-time or
process order, the search visits each transaction at most once per combination of flags.
"""

from __future__ import annotations

from collections.abc import MutableSequence, Sequence
from typing import TypeAlias

FAN = 5
PROCESS = 3
RT = 4

SECOND = 1
LEVEL = 2
LAST = 4
FLAGS = 8

NEVER = 1 << 40

Edges: TypeAlias = tuple[Sequence[int], Sequence[int], Sequence[int], Sequence[int], Sequence[int]]
Parts: TypeAlias = tuple[
    Sequence[int], Sequence[int], Sequence[int], Sequence[int], Sequence[int], Sequence[int]
]
Kind: TypeAlias = tuple[int, int, int, int, int, int, int, int]


class Search:
    """A breadth-first search for the shortest cycle of one anomaly type in each strongly connected component.

    The constructor takes four tuples.

    ``edges`` is the graph in compressed sparse row form (offsets ``start``, targets ``to``, edge types ``of``), plus
    each transaction's invocation and completion time.

    ``parts`` describes the components:

    - ``label``: each node's component. Component c has the sorted nodes ``members[spans[c]:spans[c + 1]]``.
    - ``within``: a filter on a cycle's first edge, whose two nodes must have the same non-negative entry here.
    - ``skip``: 1 for each component to skip.
    - ``after``: for each transaction, the next one with the same process and component, or -1.

    ``kind`` describes the cycles to find. Sets of edge types are bit masks.

    - ``first``, ``rest``: the types allowed for the first edge and for the remaining edges.
    - ``level``: if not empty, the cycle must use one of these types.
    - ``rws``: the types that count as rw edges.
    - ``second``: 1 if the cycle needs an rw edge besides its first edge.
    - ``apart``: 1 if rw edges must not be adjacent.
    - ``steps_max``, ``steps_all``: the maximum number of edges to follow, per component and in total.

    ``room`` holds scratch arrays, indexed by search state except for ``walked`` and ``path`` (by node) and ``passed``
    (by path flags). ``visited``, ``expanded`` and ``walked`` must be zeroed.
    """

    def __init__(self, edges: Edges, parts: Parts, kind: Kind, room: Sequence[MutableSequence[int]]) -> None:
        self.start, self.to, self.of, self.begin, self.end = edges
        self.label, self.within, self.members, self.spans, self.skip, self.after = parts
        (
            self.first,
            self.rest,
            self.level,
            self.rws,
            self.second,
            self.apart,
            self.steps_max,
            self.steps_all,
        ) = kind
        self.visited, self.parent, self.via, self.expanded, self.queue, self.fans = room[:6]
        self.walked, self.path, self.passed = room[6:]
        self.txns = len(self.begin)
        self.timed = (self.rest >> RT) & 1
        self.sequential = (self.rest >> PROCESS) & 1
        if self.sequential:
            # Ignore the stored process-order edges: ``follow_process`` jumps to any later transaction of the same
            # process in one step, which gives shorter cycles.
            self.rest -= 1 << PROCESS
        self.timed_level = LEVEL if (self.level >> RT) & 1 else 0
        self.sequential_level = LEVEL if (self.level >> PROCESS) & 1 else 0
        self.stamp = 0

    def run(
        self,
        lengths: MutableSequence[int],
        states: MutableSequence[int],
        nodes: MutableSequence[int],
        classes: MutableSequence[int],
    ) -> None:
        """Search every component, and set ``lengths[c]`` to the length of the cycle found in component c, or 0.

        The cycle's transactions and edge types are written to ``nodes`` and ``classes``, from ``spans[c]`` on.
        ``states[c]`` gets the flag 1 if the step limit was hit, and the flag 2 if a non-simple cycle was discarded.
        """
        self.lengths, self.states, self.nodes, self.classes = lengths, states, nodes, classes
        total = 0
        for component in range(len(lengths)):
            if self.skip[component]:
                continue
            self.component = component
            self.low = self.spans[component]
            self.own = self.spans[component + 1]
            while self.own > self.low and self.members[self.own - 1] >= self.txns:
                self.own -= 1
            self.best = NEVER
            self.steps = 0
            self.allowed = self.steps_max
            self.explore(total)
            total += self.steps

    def explore(self, total: int) -> None:
        """Search the current component for its shortest cycle, trying each eligible edge as the cycle's first edge.

        ``total`` is the number of steps spent on earlier components, which counts against the overall step limit.
        """
        for number in range(self.low, self.own):
            self.source = self.members[number]
            for edge in range(self.start[self.source], self.start[self.source + 1]):
                to = self.to[edge]
                if not (self.first >> self.of[edge]) & 1 or self.label[to] != self.component:
                    continue
                if self.within[to] < 0 or self.within[to] != self.within[self.source]:
                    continue
                if self.steps >= self.allowed or total >= self.steps_all:
                    if self.best == NEVER:
                        self.states[self.component] |= 1
                    break
                goal = self.reach(edge)
                if goal >= 0:
                    self.walk_back(goal)
                if self.best == 2:
                    break
            if self.best == 2 or (self.steps >= self.allowed and self.best < NEVER):
                break

    def reach(self, edge: int) -> int:
        """Search breadth first for a cycle that starts with ``edge``, and return the search state that closes it.

        Returns -1 if there is no such cycle, if it cannot beat the shortest one so far, or if the step limit is
        reached.
        """
        self.stamp += 1
        flags = 0 if self.second else SECOND
        if self.level == 0 or (self.level >> self.of[edge]) & 1:
            flags |= LEVEL
        if self.apart:
            flags |= LAST
        head = 0
        self.tail = 0
        self.held = 0
        self.visit(self.to[edge] * FLAGS + flags, -1, self.of[edge])
        depth = 1
        ends = self.tail or -1
        for flags in range(FLAGS):
            self.passed[flags] = self.own
        while True:
            goal = self.leave_fans()
            if goal >= 0 or head == self.tail:
                return goal
            if ends < 0:
                ends = self.tail
            if head == ends:
                depth += 1
                ends = self.tail
                if depth + 1 >= self.best:
                    return -1
            if self.steps >= self.allowed:
                if self.best == NEVER:
                    self.states[self.component] |= 1
                return -1
            state = self.queue[head]
            head += 1
            goal = self.follow_edges(state)
            if goal < 0 and self.timed and self.end[state // FLAGS] >= 0:
                goal = self.follow_time(state)
            if goal < 0 and self.sequential:
                goal = self.follow_process(state)
            if goal >= 0:
                return goal

    def visit(self, state: int, parent: int, via: int) -> None:
        """Mark a search state as reached from ``parent`` by an edge of type ``via``, and enqueue it.

        Hub nodes, which only bundle edges between transactions, go on a separate stack that is drained first, so that
        they do not add to the path length.
        """
        self.visited[state] = self.stamp
        self.parent[state] = parent
        self.via[state] = via
        if state >= self.txns * FLAGS:
            self.fans[self.held] = state
            self.held += 1
        else:
            self.queue[self.tail] = state
            self.tail += 1

    def leave_fans(self) -> int:
        """Follow the outgoing edges of all queued hub nodes ("fans"), which bundle edges between transactions.

        Returns the search state that closes the cycle, or -1.
        """
        goal = -1
        while self.held > 0:
            self.held -= 1
            state = self.fans[self.held]
            node = state // FLAGS
            flags = state % FLAGS
            for at in range(self.start[node], self.start[node + 1]):
                to = self.to[at]
                if self.label[to] != self.component:
                    continue
                self.steps += 1
                reached = to * FLAGS + flags
                if self.visited[reached] == self.stamp:
                    continue
                if to != self.source:
                    self.visit(reached, state, FAN)
                    continue
                self.visited[reached] = self.stamp
                self.parent[reached] = state
                self.via[reached] = FAN
                if flags == SECOND | LEVEL:
                    goal = reached
        return goal

    def follow_edges(self, state: int) -> int:
        """Expand a search state along its dependency edges. Return the state that closes the cycle, or -1."""
        node = state // FLAGS
        flags = state % FLAGS
        for at in range(self.start[node], self.start[node + 1]):
            kind = self.of[at]
            to = self.to[at]
            if not (self.rest >> kind) & 1 or self.label[to] != self.component:
                continue
            self.steps += 1
            reached = flags & (SECOND | LEVEL)
            if (self.rws >> kind) & 1:
                if flags & LAST:
                    continue
                reached |= SECOND
                if self.apart:
                    reached |= LAST
            if (self.level >> kind) & 1:
                reached |= LEVEL
            if to == self.source:
                if reached == SECOND | LEVEL:
                    return self.arrive(reached, state, kind)
            elif self.visited[to * FLAGS + reached] != self.stamp:
                self.visit(to * FLAGS + reached, state, kind)
        return -1

    def arrive(self, flags: int, state: int, via: int) -> int:
        """Close the cycle with an edge of type ``via`` from ``state``, and return the final search state."""
        goal = self.source * FLAGS + flags
        self.parent[goal] = state
        self.via[goal] = via
        return goal

    def follow_time(self, state: int) -> int:
        """Expand a search state along real-time order, to all transactions invoked after its transaction completed.

        Returns the state that closes the cycle, or -1.
        """
        end = self.end[state // FLAGS]
        reached = (state % FLAGS & (SECOND | LEVEL)) | self.timed_level
        if end < self.begin[self.source] and reached == SECOND | LEVEL:
            return self.arrive(reached, state, RT)
        floor = self.low
        ceiling = self.passed[reached]
        while floor < ceiling:
            middle = (floor + ceiling) // 2
            if self.begin[self.members[middle]] > end:
                ceiling = middle
            else:
                floor = middle + 1
        ceiling = self.passed[reached]
        if floor < ceiling:
            self.passed[reached] = floor
        for at in range(floor, ceiling):
            self.steps += 1
            target = self.members[at] * FLAGS + reached
            if self.visited[target] != self.stamp and self.members[at] != self.source:
                self.visit(target, state, RT)
        return -1

    def follow_process(self, state: int) -> int:
        """Expand a search state to the later transactions of its process. Return the state that closes the cycle, or
        -1.
        """
        reached = (state % FLAGS & (SECOND | LEVEL)) | self.sequential_level
        node = self.after[state // FLAGS]
        while node >= 0 and self.expanded[node * FLAGS + reached] != self.stamp:
            self.steps += 1
            target = node * FLAGS + reached
            self.expanded[target] = self.stamp
            if self.visited[target] != self.stamp:
                if node != self.source:
                    self.visit(target, state, PROCESS)
                else:
                    self.visited[target] = self.stamp
                    self.arrive(reached, state, PROCESS)
                    if reached == SECOND | LEVEL:
                        return target
            node = self.after[node]
        return -1

    def walk_back(self, goal: int) -> None:
        """Collect a cycle's transactions by following parent links from the final search state ``goal``.

        The cycle is kept if it is the shortest so far and visits no transaction twice.
        """
        length = 0
        simple = 1
        state = goal
        while state >= 0:
            kind = self.via[state]
            state = self.parent[state]
            if kind == FAN:
                continue
            node = state // FLAGS if state >= 0 else self.source
            if self.walked[node] == self.stamp:
                simple = 0
            self.walked[node] = self.stamp
            if simple:
                self.path[length] = node * FLAGS * 2 + kind
            length += 1
        if not simple:
            self.states[self.component] |= 2
            return
        if length >= self.best:
            return
        self.best = length
        self.lengths[self.component] = length
        for at in range(length):
            self.nodes[self.low + at] = self.path[length - 1 - at] // (FLAGS * 2)
            self.classes[self.low + at] = self.path[length - 1 - at] % (FLAGS * 2)
        self.allowed = min(self.allowed, self.steps + self.steps_max // 8)
