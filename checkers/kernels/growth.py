"""Linearizability of a string that supports put (replace), append and read.

All strings read between two puts are prefixes of the longest one, which reveals the order of the appends. A *block*
is a put plus the appends and reads that follow it before the next put: put "a", read "a", append "b", read "ab". The
initial state counts as a put. A write that no read observed is a block by itself.

The history is linearizable if both conditions hold (Gibbons and Korach, SIAM J. Comput. 26(4), 1997, section 3):

- The order within each block agrees with real time.
- No two blocks must each precede the other. Block A must precede block B if some operation of A completed before some
  operation of B was invoked. A *forward* block has two operations that do not overlap, so it occupies the string
  throughout the time between them.

If several operations wrote the same text, a read may have observed any of them, so the check backtracks.
"""

from __future__ import annotations

from collections.abc import MutableSequence, Sequence

from checkers.kernels.pieces import FINE, Pieces
from checkers.kernels.slots import numbers

NONE = -1
CRASHED = 1 << 62
READ, APPEND, PUT = 0, 1, 2
VALID, INVALID, DECLINED = 0, 1, 3
CLASH_MAX = 8
"""How many operations a counterexample may have: 2 blocks, in each the operation that ended first and the one that
began last, and for each of these also a read that shows it.
"""
MOVED_MAX = 100
"""if insertion sort would move operations further than this on average, another sort is used"""
ROUNDS = 100
"""how many ways to choose among equal operations are tried"""
REPEATED = 5
"""a reason to decline a key, besides those in pieces.py: several operations are equal, and the result depends on
which of them was read
"""


class Growth(Pieces):
    """A linearizability check of the puts, appends and reads on one string.

    ``members`` lists the operations to check, in invocation order. Operation i ran from ``since[i]`` to ``until[i]``.
    """

    def __init__(
        self,
        begin: Sequence[int],
        end: Sequence[int],
        f: Sequence[int],
        parts: Sequence[int],
        kind: Sequence[int],
        word: Sequence[int],
        strings: list[str],
        nil: bool,
        empty: bool,
    ) -> None:
        super().__init__(begin, end, f, parts, kind, word, strings, nil, empty)
        count = len(begin) + 2
        self.looker = len(begin)  # index of a synthetic read that tests whether a given value was possible
        self.start = len(begin) + 1  # index of a virtual put that stands for the initial state
        room = numbers(16 * count + CLASH_MAX)
        self.since = room[0:count]
        self.until = room[count : 2 * count]
        self.members = room[2 * count : 3 * count]
        self.ended = room[3 * count : 4 * count]  # operations sorted by completion time
        self.block_of = room[4 * count : 5 * count]
        # for each append that a read saw: its 1-based position among the writes that built the string
        self.level = room[5 * count : 6 * count]
        # for each append: equals ``trial`` (the number of the backtracking attempt) once matched to a read
        self.taken = room[6 * count : 7 * count]
        # "next" pointers for the linked lists ``readers`` and ``writers``; NONE ends a list
        self.beside = room[7 * count : 8 * count]
        # for each put: equals ``trial`` (the number of the backtracking attempt) once matched to a read
        self.met = room[8 * count : 9 * count]
        self.longest = room[9 * count : 10 * count]  # for each put: the longest read that observed it
        # for each put: linked lists of the reads that observed it, and of the appends that those reads saw
        self.readers = room[10 * count : 11 * count]
        self.writers = room[11 * count : 12 * count]
        # for each block of operations: the one that completed first, and the one that was invoked last
        self.low = room[12 * count : 13 * count]
        self.high = room[13 * count : 14 * count]
        self.blocks = room[14 * count : 15 * count]  # the puts that some read observed
        self.clash = room[15 * count : 16 * count + CLASH_MAX]  # the operations of the counterexample
        # for each trie node: equal to ``mark`` if its string is a prefix of the longest read being checked
        self.marked = room[0:0]
        self.soonest = self.latest = room[0:0]
        # (put, trie node) of each observed fragment that several appends could have written
        self.places: list[tuple[int, int]] = []
        self.count = 0
        self.block_count = 0
        self.clashes = 0
        self.trial = 0
        self.mark = 0
        # backtracking stack for duplicate writes: the n-th choice takes option ``ways[n]`` out of ``of[n]``
        self.ways: list[int] = []
        self.of: list[int] = []
        self.met_choices = 0

    # ---- checking all keys

    def decide(
        self,
        start: Sequence[int],
        status: MutableSequence[int],
        position: MutableSequence[int],
        why: MutableSequence[int],
    ) -> None:
        """Check each key for linearizability, and set ``status[key]`` to VALID, INVALID or DECLINED (cannot decide).

        For INVALID, ``position[key]`` estimates the violation's history index. For DECLINED, ``why[key]`` says why.
        """
        for key in range(len(start) - 1):
            first = start[key]
            last = start[key + 1]
            why[key] = self.cut(first, last)
            status[key] = DECLINED
            if why[key] == FINE:
                self.know(first, last, CRASHED - 1)
                status[key] = self.judge()
                if status[key] == DECLINED:
                    why[key] = REPEATED
                elif status[key] == INVALID:
                    position[key] = self.latest_end()

    def latest_end(self) -> int:
        """Return when the counterexample's last operation completed. Without a counterexample, use all operations."""
        found = NONE
        for k in range(self.clashes or self.count):
            until = self.until[self.clash[k] if self.clashes else self.members[k]]
            if until != CRASHED and until > found:
                found = until
        return found

    def know(self, first: int, last: int, position: int) -> None:
        """Load operations ``first:last`` as if the history ended at ``position``.

        Later invocations are dropped, and operations that are still pending get an unknown outcome.
        """
        self.count = 0
        for i in range(first, last):
            self.since[i] = self.begin[i]
            self.until[i] = self.end[i] if self.end[i] <= position else CRASHED
            if self.begin[i] <= position:
                self.members[self.count] = i
                self.count += 1

    # ---- checking one set of operations

    def judge(self) -> int:
        """Check ``members`` for linearizability. Return VALID, INVALID, or DECLINED after too much backtracking.

        For INVALID, ``clash`` receives the operations of a counterexample, if one is known.
        """
        if len(self.marked) < self.nodes:
            self.marked = numbers(2 * self.nodes)
            self.soonest = numbers(4 * self.nodes + 4)
            self.latest = numbers(4 * self.nodes + 4)
        self.ways = []
        self.of = []
        for _ in range(ROUNDS):
            self.trial += 1
            self.clashes = 0
            self.block_count = 0
            self.met_choices = 0
            if len(self.places) > 0:
                self.places = []
            if self.possible():
                return VALID
            if self.met_choices == 0:
                return INVALID
            self.clashes = 0
            while len(self.ways) > 0 and self.ways[len(self.ways) - 1] + 1 == self.of[len(self.ways) - 1]:
                self.ways.pop()
                self.of.pop()
            if len(self.ways) == 0:
                return INVALID
            self.ways[len(self.ways) - 1] += 1
        return DECLINED

    def choice(self, options: list[tuple[int, int]]) -> int:
        """Choose a write from (completion time, index) pairs: the first to complete, or the next on backtracking."""
        if len(options) == 1:
            return options[0][1]
        options.sort()
        if self.met_choices == len(self.ways):
            self.ways.append(0)
            self.of.append(len(options))
        way = self.ways[self.met_choices]
        self.met_choices += 1
        return options[way][1]

    def possible(self) -> bool:
        for k in range(self.count):
            i = self.members[k]
            if self.part[i] == READ and self.until[i] != CRASHED:
                block = self.source(i)
                if block == NONE:
                    return False
                self.joins(i, block)
        for k in range(self.block_count):
            if not self.chained(self.blocks[k]):
                return False
        if len(self.places) > 0 and not self.chosen():
            return False
        for k in range(self.block_count):
            if not self.staged(self.blocks[k]):
                return False
        for k in range(self.count):
            i = self.members[k]
            known = self.until[i] != CRASHED
            seen = known if self.part[i] == READ else self.met[i] == self.trial or self.taken[i] == self.trial
            if not seen:
                self.block_of[i] = i
                self.low[i] = self.high[i] = i if known else NONE
        return self.apart()

    def source(self, reader: int) -> int:
        """Return the put that wrote the beginning of the string returned by the read ``reader``.

        Returns ``self.start`` if no put is involved (only appends, if any), or NONE if the read is impossible.
        """
        node = self.node[reader]
        if node == NONE:
            self.against(reader, NONE)
            return NONE
        if node == 0:
            return self.start
        piece = self.first[node]
        put = self.put[piece]
        if put == NONE:
            return self.start
        if self.same[put] == NONE and self.appended[piece] == NONE:
            if self.until[reader] < self.since[put]:
                self.against(reader, put)
                return NONE
            return put
        options = []
        while put != NONE:
            if self.since[put] < self.until[reader] and not self.put_over(put, reader):
                options.append((self.until[put], put))
            put = self.same[put]
        if self.from_start(piece, reader):
            options.append((NONE, self.start))
        return self.choice(options) if len(options) > 0 else NONE

    def put_over(self, put: int, reader: int) -> bool:
        """Return whether another put of the same value ran entirely between ``put`` and ``reader``."""
        other = self.put[self.piece[put]]
        while other != NONE:
            if self.until[put] < self.since[other] and self.until[other] < self.since[reader]:
                return True
            other = self.same[other]
        return False

    def from_start(self, piece: int, reader: int) -> bool:
        """Return whether ``reader`` could have read a string built by appends alone, starting with ``piece``."""
        for k in range(self.count):
            i = self.members[k]
            if self.part[i] == PUT and self.until[i] < self.since[reader]:
                return False
        i = self.appended[piece]
        while i != NONE:
            if self.since[i] < self.until[reader]:
                return True
            i = self.same[i]
        return False

    def joins(self, reader: int, block: int) -> None:
        if self.met[block] != self.trial:
            self.met[block] = self.trial
            self.blocks[self.block_count] = block
            self.block_count += 1
            self.longest[block] = reader
            self.readers[block] = NONE
            self.writers[block] = NONE
        elif self.depth[self.node[reader]] > self.depth[self.node[self.longest[block]]]:
            self.longest[block] = reader
        self.block_of[reader] = block
        self.beside[reader] = self.readers[block]
        self.readers[block] = reader

    def chained(self, block: int) -> bool:
        """Check the reads that observed one put, whose operation index is ``block``. Return False on a violation.

        Each must return a prefix of the longest result, and each fragment after the put's value needs its own append.
        """
        longest = self.longest[block]
        node = self.node[longest]
        least = 0 if block == self.start else 1
        self.mark += 1
        while self.depth[node] > least:
            self.marked[node] = self.mark
            writer = self.appended[self.last[node]]
            if writer == NONE:
                self.against(longest, NONE)
                return False
            if self.same[writer] != NONE:
                self.places.append((block, node))
            elif self.taken[writer] == self.trial:
                self.against(longest, self.longest[self.block_of[writer]])
                return False
            else:
                self.take(writer, block, node)
            node = self.parent[node]
        self.marked[node] = self.mark
        reader = self.readers[block]
        while reader != NONE:
            if self.marked[self.node[reader]] != self.mark:
                self.against(longest, reader)
                return False
            reader = self.beside[reader]
        return True

    def take(self, writer: int, block: int, node: int) -> None:
        """Record that append ``writer`` extended the string begun by put number ``block`` to trie node ``node``."""
        self.taken[writer] = self.trial
        self.block_of[writer] = block
        self.level[writer] = self.depth[node]
        self.beside[writer] = self.writers[block]
        self.writers[block] = writer

    def chosen(self) -> bool:
        """Choose a writer for each observed fragment that several appends could have written.

        Fragments with the fewest candidates go first. Returns False if a fragment has no candidate left.
        """
        count = len(self.places)
        after = numbers(count)
        before = numbers(count)
        for at in range(count):
            block, node = self.places[at]
            if at == 0 or self.places[at - 1][0] != block:
                self.line_up(block)
            after[at], before[at] = self.window(block, 2 * self.depth[node])
        for _ in range(count):
            place = NONE
            fewest: list[tuple[int, int]] = []
            for at in range(count):
                if before[at] == NONE:
                    continue
                fits = []
                writer = self.appended[self.last[self.places[at][1]]]
                while writer != NONE:
                    free = self.taken[writer] != self.trial
                    if free and self.since[writer] < before[at] and self.until[writer] > after[at]:
                        fits.append((self.until[writer], writer))
                    writer = self.same[writer]
                if place == NONE or len(fits) < len(fewest):
                    place = at
                    fewest = fits
                    if len(fits) < 2:
                        break
            if len(fewest) == 0:
                return False
            self.take(self.choice(fewest), self.places[place][0], self.places[place][1])
            before[place] = NONE
        return True

    def window(self, block: int, stage: int) -> tuple[int, int]:
        """Return the earliest and latest time at which an append can take effect, given its rank ``stage`` in a
        sequence of operations: after all earlier ones were invoked, and before any later one completed.
        """
        after = NONE
        before = CRASHED
        for other in range(2 * self.depth[self.node[self.longest[block]]] + 2):
            if self.soonest[other] == NONE or other == stage:
                continue
            if other < stage:
                after = max(after, self.since[self.latest[other]])
            else:
                before = min(before, self.until[self.soonest[other]])
        return after, before

    def line_up(self, block: int) -> None:
        """Find the first operation to complete (``soonest``) and the last to be invoked (``latest``) in each stage.

        ``block`` identifies a string built by successive writes. Stage 2n is its n-th write, and stage 2n + 1
        consists of the reads that saw exactly n writes.
        """
        for stage in range(2 * self.depth[self.node[self.longest[block]]] + 2):
            self.soonest[stage] = NONE
        if block != self.start:
            self.stands(block, 2)
        i = self.writers[block]
        while i != NONE:
            self.stands(i, 2 * self.level[i])
            i = self.beside[i]
        i = self.readers[block]
        while i != NONE:
            self.stands(i, 2 * self.depth[self.node[i]] + 1)
            i = self.beside[i]

    def stands(self, i: int, stage: int) -> None:
        if self.soonest[stage] == NONE:
            self.soonest[stage] = i
            self.latest[stage] = i
            return
        if self.until[i] < self.until[self.soonest[stage]]:
            self.soonest[stage] = i
        if self.since[i] > self.since[self.latest[stage]]:
            self.latest[stage] = i

    def staged(self, block: int) -> bool:
        """Return whether real time allows the order of operations that the reads imply within one block.

        A block is a put plus the appends and reads that follow it before the next put.
        """
        self.line_up(block)
        low = NONE
        high = NONE
        for stage in range(2 * self.depth[self.node[self.longest[block]]] + 2):
            soonest = self.soonest[stage]
            if soonest == NONE:
                continue
            if high != NONE and self.until[soonest] < self.since[high]:
                self.shown(soonest)
                self.shown(high)
                return False
            if low == NONE or self.until[soonest] < self.until[low]:
                low = soonest
            if high == NONE or self.since[self.latest[stage]] > self.since[high]:
                high = self.latest[stage]
        self.low[block] = low
        self.high[block] = high
        if block != self.start:
            self.block_of[block] = block
        return True

    def apart(self) -> bool:
        """Return whether real time allows the blocks to be linearized one after another.

        A block is a put plus the appends and reads that follow it before the next put.
        """
        done = self.line_of_ends()
        forward = self.start if self.met[self.start] == self.trial else NONE
        begun = 0
        for k in range(done):
            i = self.ended[k]
            while begun < self.count and self.since[self.members[begun]] < self.until[i]:
                other = self.members[begun]
                begun += 1
                block = self.block_of[other]
                if self.high[block] == other and self.within(block, forward):
                    return self.cross(block, forward)
            block = self.block_of[i]
            if self.low[block] == i and block != self.start and self.until[i] < self.since[self.high[block]]:
                if forward != NONE and self.until[i] < self.since[self.high[forward]]:
                    return self.cross(block, forward)
                forward = block
        return True

    def line_of_ends(self) -> int:
        """Fill ``ended`` with the completed operations in completion order, and return their count."""
        done = 0
        moved = 0
        for k in range(self.count):
            i = self.members[k]
            until = self.until[i]
            if until != CRASHED:
                at = done
                while at > 0 and self.until[self.ended[at - 1]] > until:
                    self.ended[at] = self.ended[at - 1]
                    at -= 1
                self.ended[at] = i
                moved += done - at
                done += 1
                if moved > MOVED_MAX * self.count:
                    break
        if moved <= MOVED_MAX * self.count:
            return done
        done = 0
        for each in sorted([(self.until[self.members[k]], self.members[k]) for k in range(self.count)]):
            if each[0] != CRASHED:
                self.ended[done] = each[1]
                done += 1
        return done

    def within(self, block: int, forward: int) -> bool:
        """Return whether ``block`` would have to take effect in the middle of ``forward``, which is a violation.

        Both arguments identify blocks: sequences of operations that must be linearized without interruption.
        """
        if forward == NONE or block == forward:  # noqa: PLR1714 (the inner loop)
            return False
        until = self.until[self.low[block]]
        return self.since[self.high[block]] < until < self.since[self.high[forward]]

    # ---- recording counterexamples

    def against(self, one: int, other: int) -> None:
        self.clash[0] = one
        self.clash[1] = other
        self.clashes = 1 if other == NONE else 2

    def cross(self, one: int, other: int) -> bool:
        if one != self.start:
            self.shown(self.low[one])
        if other != self.start:
            self.shown(self.low[other])
        self.shown(self.high[one])
        self.shown(self.high[other])
        return False

    def shown(self, i: int) -> None:
        """Add operation ``i`` to the counterexample. For an append, also add the shortest read that observed it."""
        self.clash[self.clashes] = i
        self.clashes += 1
        if self.taken[i] == self.trial and self.part[i] == APPEND:
            best = NONE
            reader = self.readers[self.block_of[i]]
            while reader != NONE:
                depth = self.depth[self.node[reader]]
                if depth >= self.level[i] and (best == NONE or depth < self.depth[self.node[best]]):
                    best = reader
                reader = self.beside[reader]
            self.clash[self.clashes] = best
            self.clashes += 1
