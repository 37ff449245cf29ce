"""Counterexamples for non-linearizable histories of string puts, appends and reads: the first failing completion, a
minimal set of conflicting operations, and the values that were possible just before.
"""

from __future__ import annotations

from collections.abc import Callable

from checkers.kernels.growth import Growth

NONE = -1
CRASHED = 1 << 62
READ, APPEND, PUT = 0, 1, 2
VALID, INVALID = 0, 1
FEW = 8
"""lists up to this length are reduced one by one; longer ones are first reduced in larger steps"""


class Witness(Growth):
    """A search for a minimal non-linearizable subset of the operations on one string.

    The budget callback ``look`` is called before each check, and may raise to abort the search.
    """

    def attend(self, look: Callable[[int, int], None]) -> None:
        self.look = look
        self.kept: list[int] = []
        self.cut(0, len(self.begin))

    def tried(self) -> int:
        self.look(self.count, 0)
        return self.judge()

    def earliest(self, position: int) -> int:
        """Return the history index of the first completion that cannot be linearized, by binary search.

        ``position`` is a guess at an upper bound, used only to speed up the search.
        """
        last = len(self.begin)
        ends = sorted([end for end in self.end if end != CRASHED])
        low = 0
        high = len(ends) - 1
        self.know(0, last, position)
        if self.tried() == INVALID:
            while ends[high] > position:
                high -= 1
        at = high - 1  # the upper bound is usually tight, so probe just below it first
        while low < high:
            self.know(0, last, ends[at])
            if self.tried() == INVALID:
                high = at
            else:
                low = at + 1
            at = (low + high) // 2
        found: int = ends[low]
        return found

    def fewest(self, position: int) -> None:
        """Shrink the violation at ``position`` to a minimal set of conflicting operations, and store it in ``kept``.

        The set is non-linearizable no matter when, or whether, the other operations take effect.

        If the budget callback raises, ``kept`` may not be minimal.
        """
        self.know(0, len(self.begin), position)
        self.tried()
        self.kept = sorted({self.clash[k] for k in range(self.clashes)})
        for i in range(len(self.begin)):
            self.release(i)
        if not self.impossible(self.kept, position):
            self.kept = list(range(len(self.begin)))
        size = 1
        while len(self.kept) > FEW * size:
            size *= 2
        while size > 0:
            at = 0
            while at < len(self.kept):
                for each in self.kept[at : at + size]:
                    self.release(each)
                less = self.kept[:at] + self.kept[at + size :]
                if self.impossible(less, position):
                    self.kept = less
                else:
                    at += size
            size //= 2

    def release(self, i: int) -> None:
        """Drop the constraints of an operation: it may happen at any time, or never."""
        self.since[i] = NONE
        self.until[i] = CRASHED

    def impossible(self, some: list[int], position: int) -> bool:
        """Return whether the operations ``some`` are non-linearizable even if all others may happen at any time or
        never.
        """
        self.count = 0
        for each in some:
            i: int = each
            self.since[i] = self.begin[i]
            self.until[i] = self.end[i] if self.end[i] <= position else CRASHED
            self.members[self.count] = i
            self.count += 1
        return self.tried() == INVALID

    # ---- possible values before the violation

    def held(self, position: int, most: int) -> list[str]:
        """Return up to ``most`` values that a read could legally have returned at history index ``position``.

        The list may be incomplete, because only a few orders of the unobserved appends are tried.
        """
        self.know(0, len(self.begin), position - 1)
        self.tried()
        looker = self.looker
        self.part[looker] = READ
        self.since[looker] = self.until[looker] = position
        latest = NONE
        for k in range(self.count):
            i = self.members[k]
            if self.part[i] == PUT and self.until[i] != CRASHED:
                latest = max(latest, self.since[i])
        bases: list[tuple[int, int]] = []
        loose: list[tuple[int, int]] = []
        if latest == NONE:
            bases.append((NONE, self.deepest(self.start, 0)))
        for k in range(self.count):
            i = self.members[k]
            if self.part[i] == PUT and self.until[i] > latest:
                bases.append((self.until[i], self.deepest(i, self.alone(self.piece[i]))))
            elif self.part[i] == APPEND and self.taken[i] != self.trial:
                loose.append((self.until[i], i))
        loose.sort()
        self.members[self.count] = looker
        self.count += 1
        found: list[int] = []
        for until, base in reversed(bases):
            node = base
            rest = []
            for end, i in loose:
                if end != CRASHED and self.since[i] > until:
                    node = self.grown(node, self.piece[i])
                else:
                    rest.append(i)
            more = node
            for i in rest:
                if self.until[i] != CRASHED:
                    more = self.grown(more, self.piece[i])
            tries = [node, more, *[self.grown(node, self.piece[i]) for i in rest[:most]]]
            for each in tries:
                self.node[looker] = each
                if len(found) < most and each not in found and self.tried() == VALID:
                    found.append(each)
        return [self.text(each) for each in found]

    def deepest(self, block: int, node: int) -> int:
        """Return the trie node of the longest string among the reads that observed a given put.

        ``block`` is the put's operation index. If no read observed the put, returns ``node``.
        """
        return self.node[self.longest[block]] if self.met[block] == self.trial else node
