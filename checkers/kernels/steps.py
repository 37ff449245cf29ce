"""Primitive transitions on a single state of the register linearizability search
(checkers/kernels/register_search_loop.py).
"""

from __future__ import annotations

from checkers.kernels.pending import Pending
from checkers.kernels.slots import longer, longer_words

NONE = -1
ONE = 1
LOW = 0xFFFF_FFFF
HALF = 1 << 32
GONE = -2
WRITE, CAS = 1, 2
SCANNED = 192
"""the maximum number of search states that a new one is compared with for dominance"""


class Steps(Pending):
    """The layer of the register search that applies single operations to a search state.

    ``tmp`` is the backtracking stack of search states; methods address a state by its offset ``at``. Each entry also
    counts the unknown-outcome operations linearized while handling the current completion. Finished successor states
    are collected in ``out``.
    """

    def deeper(self, at: int) -> int:
        """Push a copy of the search state at offset ``at`` onto the stack, and return the offset of the copy."""
        wide = self.stride + 1
        to = at + wide
        self.spend()
        if to + wide > len(self.tmp):
            self.tmp = longer_words(self.tmp, 2 * len(self.tmp))
        for k in range(wide):
            self.tmp[to + k] = self.tmp[at + k]
        return to

    def step_path(self, depth: int, value: int) -> int:
        if depth + 2 > len(self.path):
            self.path = longer(self.path, 2 * len(self.path))
            self.path_mark = longer(self.path_mark, len(self.path))
        self.marks += 1
        self.path[depth] = value
        self.path_mark[depth] = self.marks
        return 0

    def hop(self, base: int, depth: int, value: int) -> bool:
        """Return whether a chain of compare-and-sets may go on to the register value ``value`` without repeating
        work.

        Returns False if the chain has already visited ``value`` (in ``path[base:depth]``). In ``endless`` mode, where
        operations can be reused, the route to a value does not matter, so a visit by another chain from the same
        starting point counts too.
        """
        for i in range(base, depth):
            if self.path[i] == value:
                return False
        if self.endless:
            if self.visited[value] == self.path_mark[base]:
                return False
            self.visited[value] = self.path_mark[base]
        return True

    def written(self, at: int, value: int) -> int:
        """Apply a write of ``value`` to the search state at ``tmp[at]``, and linearize the pending reads of that
        value.

        The other pending operations are marked as concurrent with the write, so they can still be placed before it.
        """
        masks = self.masks
        self.tmp[at] = value
        for k in range(masks):
            done = self.tmp[at + 1 + k] | self.reads[value * masks + k]
            self.tmp[at + 1 + k] = done
            self.tmp[at + 1 + masks + k] = self.open[k] & ~done
        place = at + 1 + 2 * masks
        for k in range(self.classes):
            unused = self.tmp[place + k]
            self.tmp[place + k] = (unused & LOW) + (unused >> 32)
        return 0

    def glimpse_now(self, at: int, value: int) -> bool:
        """Linearize all pending reads of ``value``, the register's current value. Return whether there were any."""
        gained = False
        for k in range(self.masks):
            more = self.reads[value * self.masks + k] & ~self.tmp[at + 1 + k]
            if more:
                gained = True
                self.tmp[at + 1 + k] |= more
                self.tmp[at + 1 + self.masks + k] &= ~more
        return gained

    def glimpse(self, at: int, value: int) -> bool:
        """Insert the pending reads of ``value`` into the linearization order, directly before its last write.

        ``at`` is the offset of the search state in ``tmp``.
        Only reads that were invoked before that write took effect qualify. Returns whether there were any.
        """
        gained = False
        for k in range(self.masks):
            more = self.reads[value * self.masks + k] & self.tmp[at + 1 + self.masks + k]
            if more:
                gained = True
                self.tmp[at + 1 + k] |= more
                self.tmp[at + 1 + self.masks + k] &= ~more
        return gained

    def has_write(self, at: int, value: int) -> bool:
        for i in range(self.pending):
            slot = self.queue[i]
            if (
                self.kind[slot] == WRITE
                and self.put[slot] == value
                and not self.tmp[at + 1 + (slot >> 6)] & (ONE << (slot & 63))
            ):
                return True
        for k in range(self.usable):
            if self.class_left[k] > 0 and self.class_need[k] == NONE and self.class_put[k] == value:
                return self.tmp[at + 1 + 2 * self.masks + k] != 0
        return False

    def take_write(self, at: int, value: int, shadow: bool) -> bool:
        """Linearize a write of ``value``: the pending one that completes first, or else one with an unknown outcome.
        Return False if there is none.

        If ``shadow`` is true, the write is inserted just before the most recently linearized write, so only
        candidates that were already invoked at that time qualify.
        """
        for i in range(self.pending):
            slot = self.queue[i]
            if self.kind[slot] == WRITE and self.put[slot] == value:
                word = at + 1 + (slot >> 6)
                bit = ONE << (slot & 63)
                if self.tmp[word] & bit or (shadow and not self.tmp[word + self.masks] & bit):
                    continue
                self.tmp[word] |= bit
                self.tmp[word + self.masks] &= ~bit
                return True
        for k in range(self.usable):
            if self.class_left[k] > 0 and self.class_need[k] == NONE and self.class_put[k] == value:
                return self.take_crashed(at, at + 1 + 2 * self.masks + k, shadow)
        return False

    def take_crashed(self, at: int, place: int, shadow: bool) -> bool:
        """Linearize one of several identical operations with an unknown outcome; ``tmp[place]`` counts the unused
        ones.

        Returns False if none is left, or if this search step has reached its limit of such operations
        (``allowance``). If ``shadow`` is true, the operation is inserted before the most recent write, so it must
        have been invoked before that write took effect.
        """
        unused = self.tmp[place]
        fresh = not shadow and unused >= HALF
        if not fresh and not unused & LOW:
            return False
        spent = at + self.stride
        if self.tmp[spent] == self.allowance:
            self.denied = True
            return False
        self.tmp[spent] += 1
        if not self.endless:
            self.tmp[place] = unused - (HALF if fresh else ONE)
        return True

    def change(self, at: int, which: int, state: int, shadow: bool) -> int:
        """Push a copy of the search state at ``tmp[at]`` in which one more compare-and-set is linearized.

        ``which`` indexes the pending operations, followed by those with an unknown outcome. The operation takes
        effect now or, if ``shadow`` is true, just before the most recent write. ``state`` is the register value that
        it finds.

        Returns the value that it writes, or NONE if it cannot be applied. To avoid redundant work, also returns NONE
        if an identical operation that completes sooner can take its place.
        """
        masks = self.masks
        put = NONE
        place = at + 1 + 2 * masks + which - self.pending
        until = which
        fresh = True  # whether the operation was invoked after the last write took effect
        if which < self.pending:
            slot = self.queue[which]
            if self.kind[slot] != CAS or self.need[slot] != state or slot == self.target:
                return NONE
            word = at + 1 + (slot >> 6)
            bit = ONE << (slot & 63)
            fresh = not self.tmp[word + masks] & bit
            if self.tmp[word] & bit or (shadow and fresh):
                return NONE
            put = self.put[slot]
        else:
            k = which - self.pending
            if self.class_left[k] == 0 or self.class_need[k] != state:
                return NONE
            unused = self.tmp[place]
            fresh = unused >= HALF
            if unused == 0 or (shadow and not unused & LOW):
                return NONE
            put = self.class_put[k]
            until = self.pending
        for i in range(until):
            other = self.queue[i]
            if self.kind[other] == CAS and self.need[other] == state and self.put[other] == put:
                word = at + 1 + (other >> 6)
                bit = ONE << (other & 63)
                if self.tmp[word] & bit:
                    continue
                marked = self.tmp[word + masks] & bit
                if shadow:
                    if marked:
                        return NONE
                elif not marked or not fresh:
                    return NONE
        if which < self.pending:
            slot = self.queue[which]
            bit = ONE << (slot & 63)
            word = self.deeper(at) + 1 + (slot >> 6)
            self.tmp[word] |= bit
            self.tmp[word + masks] &= ~bit
        elif self.tmp[at + self.stride] == self.allowance:
            self.denied = True
            return NONE
        else:
            self.take_crashed(self.deeper(at), place + self.stride + 1, shadow)
        return put

    def may_leave(self, at: int) -> bool:
        """Return whether the register's current value may be overwritten.

        Returns False if some operation must still observe the value and no remaining write can restore it.
        """
        state = self.tmp[at]
        if self.exact or state == self.values:
            return True
        masks = self.masks
        needed = self.duties[state] > 0
        for k in range(masks):
            if self.changes[state * masks + k] & ~self.tmp[at + 1 + k]:
                needed = True
        if not needed or self.sources[state] > 0:
            return True
        for i in range(self.pending):
            slot = self.queue[i]
            if self.put[slot] == state and not self.tmp[at + 1 + (slot >> 6)] & (ONE << (slot & 63)):
                return True
        for k in range(self.classes):
            if self.class_left[k] > 0 and self.class_put[k] == state and self.tmp[at + 1 + 2 * masks + k]:
                return True
        return False

    def promising(self, at: int, value: int) -> bool:
        """Return whether a pending or future operation could observe ``value`` if the register held it now."""
        if self.exact or self.next_need[value] < self.useful_until:
            return True
        masks = self.masks
        for k in range(masks):
            if (self.reads[value * masks + k] | self.changes[value * masks + k]) & ~self.tmp[at + 1 + k]:
                return True
        return self.crashed_need(value)

    def emit(self, at: int) -> int:
        """Add the search state at ``tmp[at]`` to the successors in ``out``, unless one of them dominates it."""
        stride = self.stride
        masks = self.masks
        slot = self.target
        self.spend()
        if (self.found + 1) * stride > len(self.out):
            self.out = longer_words(self.out, 2 * len(self.out))
        if self.found + 1 > len(self.links):
            self.links = longer(self.links, 2 * len(self.links))
        new = self.found * stride
        for k in range(stride):
            self.out[new + k] = self.tmp[at + k]
        state = self.out[new]
        if state != self.values and not self.promising(at, state):
            state = self.values
            self.out[new] = state
        word = new + 1 + (slot >> 6)
        bit = ONE << (slot & 63)
        self.out[word] &= ~bit
        self.out[word + masks] &= ~bit
        for k in range(masks):
            self.out[new + 1 + masks + k] &= ~self.out[new + 1 + k]
        scanned = 0
        before = NONE
        old = self.head[state]
        while old != NONE and scanned < SCANNED:
            scanned += 1
            after = self.links[old]
            if self.dominates(old * stride, new):
                return 0
            if self.dominates(new, old * stride):
                if before == NONE:
                    self.head[state] = after
                else:
                    self.links[before] = after
                self.links[old] = GONE
            else:
                before = old
            old = after
        self.links[self.found] = self.head[state]
        self.head[state] = self.found
        self.found += 1
        return 0

    def dominates(self, a: int, b: int) -> bool:
        """Return whether the search state at ``out[a]`` allows every continuation that the one at ``out[b]`` does.

        Both must have the same register value. State a must have linearized the same compare-and-sets as b, at least
        the same reads, and no extra writes, since an unused write may still be needed to explain a later read.
        """
        masks = self.masks
        for k in range(masks):
            done = self.out[a + 1 + k]
            other = self.out[b + 1 + k]
            marked = self.out[a + 1 + masks + k]
            if done & ~other & ~self.readers[k]:
                return False
            if other & ~done & ~(self.writers[k] & marked):
                return False
            if self.out[b + 1 + masks + k] & ~marked & ~done:
                return False
        place = 1 + 2 * masks
        for k in range(self.classes):
            mine = self.out[a + place + k]
            its = self.out[b + place + k]
            if mine & LOW < its & LOW or (mine & LOW) + (mine >> 32) < (its & LOW) + (its >> 32):
                return False
        return True
