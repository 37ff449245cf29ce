"""The data structures of the register linearizability search (checkers/kernels/register_search_loop.py): its
search states, and its bookkeeping of pending and future operations.
"""

from __future__ import annotations

from collections.abc import Callable

from checkers.kernels.slots import Slots, longer, longer_words, numbers, words

NONE = -1
ONE = 1
HALF = 1 << 32
UNBOUNDED = 1 << 60
READ, WRITE, CAS = 0, 1, 2
SLOTS, CLASSES, VALUES = 64, 4, 16
"""the initial room for pending operations, for classes of crashed ones, and for values"""


class Pending(Slots):
    """The set of search states ("configurations") of one register, and its pending operations.

    A search state is a row of ``stride`` 64-bit integers:

    - the register's value;
    - a bit set (``masks`` integers) of the pending operations that are already linearized;
    - a bit set of the remaining operations that could still be placed before the most recent write;
    - for each group of identical operations with an unknown outcome, how many are not yet linearized. The low 32 bits
      count those invoked before the most recent write, and the high 32 bits count the rest.
    """

    def __init__(self, look: Callable[[int, int], int]) -> None:
        super().__init__(look)
        room = numbers(6 * SLOTS + 3 * CLASSES + 8 * VALUES)
        at = 0
        self.need = room[at : at + SLOTS]
        at += SLOTS
        self.put = room[at : at + SLOTS]
        at += SLOTS
        self.links = room[at : at + SLOTS]
        at += SLOTS
        self.path = room[at : at + SLOTS]
        at += SLOTS
        self.path_mark = room[at : at + SLOTS]
        at += SLOTS
        self.keep = room[at : at + SLOTS]
        at += SLOTS
        self.class_need = room[at : at + CLASSES]
        at += CLASSES
        self.class_put = room[at : at + CLASSES]
        at += CLASSES
        self.class_left = room[at : at + CLASSES]
        at += CLASSES
        self.coming = room[at : at + VALUES]  # for each value: how many future operations expect it
        at += VALUES
        # for each value: how many successful reads and compare-and-sets later in the history observe it
        self.duties = room[at : at + VALUES]
        at += VALUES
        self.sources = room[at : at + VALUES]  # for each value: how many operations yet to begin write it
        at += VALUES
        # for each value: the invocation time of the next read or cas that expects it
        self.next_need = room[at : at + VALUES]
        at += VALUES
        # the search states in ``out``, bucketed by register value: the head of each bucket's linked list
        self.head = room[at : at + VALUES]
        at += VALUES
        self.reach = room[at : at + VALUES]
        at += VALUES
        self.marked = room[at : at + VALUES]
        at += VALUES
        self.visited = room[at : at + VALUES]
        masks = words(3 + 2 * VALUES + 2 * 64 * 3 + 64 * 4)
        self.open = masks[0:1]
        self.readers = masks[1:2]
        self.writers = masks[2:3]
        at = 3
        # for each value: the bit set of pending reads that return it
        self.reads = masks[at : at + VALUES]
        at += VALUES
        # for each value: the bit set of pending compare-and-sets that expect it
        self.changes = masks[at : at + VALUES]
        at += VALUES
        self.now = masks[at : at + 64 * 3]
        at += 64 * 3
        self.out = masks[at : at + 64 * 3]
        at += 64 * 3
        self.tmp = masks[at : at + 64 * 4]
        self.classes = 0
        self.values = 0
        self.mark = 0
        self.reached = 0
        self.stride = 3
        self.count = 0
        # the previous value of ``count``, kept so that the search can undo a step that ends in a violation
        self.earlier = 0
        self.found = 0
        self.marks = 0
        self.target = 0
        self.exact = False
        self.endless = False  # relaxation: an operation with an unknown outcome may take effect repeatedly
        # how many groups of identical unknown-outcome operations the search may use right now: all of them, or 0
        self.usable = 0
        self.width = UNBOUNDED
        # the time by which a future write will certainly have overwritten the register's current value
        self.useful_until = 0

    def reset(self, values: int, exact: bool) -> None:
        """Reset the search for a new register with ``values`` distinct values, of which value 0 is the initial one.

        ``exact`` disables pruning based on future operations.
        """
        self.values = values
        self.exact = exact
        self.vacate()
        self.classes = 0
        self.stride = 3
        self.mark = 0
        size = values + 1
        if len(self.coming) < size:
            grown = size + size // 2
            self.coming = numbers(grown)
            self.duties = numbers(grown)
            self.sources = numbers(grown)
            self.next_need = numbers(grown)
            self.head = numbers(grown)
            self.reach = numbers(grown)
            self.marked = numbers(grown)
            self.visited = numbers(grown)
        if len(self.reads) < size:
            self.reads = words(size + size // 2)
            self.changes = words(size + size // 2)
        for value in range(size):
            self.coming[value] = 0
            self.duties[value] = 0
            self.sources[value] = 0
            self.next_need[value] = NONE
            self.head[value] = NONE
            self.marked[value] = 0
            self.visited[value] = 0
            self.reads[value] = 0
            self.changes[value] = 0
        self.open[0] = 0
        self.readers[0] = 0
        self.writers[0] = 0
        self.now[0] = 0
        self.now[1] = 0
        self.now[2] = 0
        self.count = 1

    def again(self, look: Callable[[int, int], int]) -> None:
        """Reset the work counters and install the budget callback ``look``, so that the search can be reused."""
        self.look = look
        self.fuel = look(0, 0)
        self.explored = 0
        self.limit = UNBOUNDED

    def reshape(self, masks: int, room: int) -> None:
        """Resize every search state to hold a bit for each of ``64 * masks`` pending operations, and ``room``
        counters.

        Each counter tracks one group of identical operations with an unknown outcome.
        """
        stride = 1 + 2 * masks + room
        size = max(64, 2 * self.count)
        if len(self.out) < size * stride:
            self.out = words(size * stride)
        wider = self.out
        for i in range(self.count):
            a = i * self.stride
            b = i * stride
            for k in range(stride):
                wider[b + k] = 0
            wider[b] = self.now[a]
            for k in range(self.masks):
                wider[b + 1 + k] = self.now[a + 1 + k]
                wider[b + 1 + masks + k] = self.now[a + 1 + self.masks + k]
            for k in range(self.room):
                wider[b + 1 + 2 * masks + k] = self.now[a + 1 + 2 * self.masks + k]
        self.now, self.out = wider, self.now
        if len(self.out) < size * stride:
            self.out = words(size * stride)
        if len(self.links) < size:
            self.links = numbers(size)
        if len(self.tmp) < 64 * (stride + 1):
            self.tmp = words(64 * (stride + 1))
        if masks != self.masks:
            self.widen(masks)
        self.masks = masks
        self.room = room
        self.stride = stride

    def widen(self, masks: int) -> None:
        """Grow the bit sets and per-operation arrays to hold ``64 * masks`` pending operations."""
        old = self.masks
        size = self.values + 1
        reads = words(size * masks)
        changes = words(size * masks)
        for value in range(size):
            for k in range(old):
                reads[value * masks + k] = self.reads[value * old + k]
                changes[value * masks + k] = self.changes[value * old + k]
        self.reads = reads
        self.changes = changes
        self.more_slots(masks)
        self.need = longer(self.need, self.slots)
        self.put = longer(self.put, self.slots)
        self.open = longer_words(self.open, masks)
        self.readers = longer_words(self.readers, masks)
        self.writers = longer_words(self.writers, masks)

    def begins(self, need: int, put: int, end: int) -> int:
        """Register the invocation of an operation that expects ``need``, writes ``put`` and completes at ``end``.

        Returns its slot, the index that identifies it while it is pending.
        """
        if self.pending == self.slots:
            self.reshape(self.masks + 1, self.room)
        slot = self.take_slot(end)
        self.need[slot] = need
        self.put[slot] = put
        word = slot >> 6
        bit = ONE << (slot & 63)
        self.open[word] |= bit
        masks = self.masks
        if put == NONE:
            self.kind[slot] = READ
            self.readers[word] |= bit
            self.reads[need * masks + word] |= bit
            stride = self.stride
            for i in range(self.count):
                if self.now[i * stride] == need:
                    self.now[i * stride + 1 + word] |= bit
        elif need == NONE:
            self.kind[slot] = WRITE
            self.writers[word] |= bit
        else:
            self.kind[slot] = CAS
            self.changes[need * masks + word] |= bit
        return slot

    def crashes(self, need: int, put: int) -> None:
        """Register an operation with an unknown outcome, which expects the value ``need`` and writes ``put``."""
        which = NONE
        for k in range(self.classes):
            if self.class_left[k] > 0 and self.class_need[k] == need and self.class_put[k] == put:
                which = k
                break
        if which == NONE:
            for k in range(self.classes):
                if self.class_left[k] == 0:
                    which = k
                    break
        if which == NONE:
            which = self.classes
            if which == len(self.class_need):
                self.class_need = longer(self.class_need, 2 * which)
                self.class_put = longer(self.class_put, 2 * which)
                self.class_left = longer(self.class_left, 2 * which)
            self.class_left[which] = 0
            self.classes += 1
            if self.classes > self.room:
                self.reshape(self.masks, self.classes + self.classes // 2)
        stride = self.stride
        place = 1 + 2 * self.masks + which
        if self.class_left[which] == 0:
            self.class_need[which] = need
            self.class_put[which] = put
            for i in range(self.count):
                self.now[i * stride + place] = 0
        self.class_left[which] += 1
        for i in range(self.count):
            self.now[i * stride + place] += HALF

    def observed(self, value: int) -> bool:
        """Return whether a read or compare-and-set may still observe ``value``, so that writing it can matter.

        Always returns True in ``exact`` mode, which disables pruning based on future operations.
        """
        if self.exact or self.coming[value] > 0:
            return True
        at = value * self.masks
        for k in range(self.masks):
            if self.reads[at + k] | self.changes[at + k]:
                return True
        return self.crashed_need(value)

    def crashed_need(self, value: int) -> bool:
        """Return whether a compare-and-set with an unknown outcome expects ``value``."""
        found = False
        for k in range(self.classes):
            if self.class_left[k] > 0 and self.class_need[k] == value:
                found = True
        return found

    def retire(self, value: int) -> None:
        """Discard the unknown-outcome operations that write ``value``, if no operation expects that value any
        more.
        """
        if self.classes == 0 or self.observed(value):
            return
        for k in range(self.classes):
            if self.class_left[k] > 0 and self.class_put[k] == value:
                self.class_left[k] = 0
                place = 1 + 2 * self.masks + k
                for i in range(self.count):
                    self.now[i * self.stride + place] = 0
                if self.class_need[k] != NONE:
                    self.retire(self.class_need[k])

    def held(self) -> int:
        """Return the memory used by the search states, in bytes."""
        return 8 * (len(self.now) + len(self.out) + len(self.links) + len(self.tmp))
