"""The shared base of the linearizability searches: tracking of pending operations and of the work done."""

from __future__ import annotations

from array import array
from collections.abc import Callable, MutableSequence

NONE = -1
UNBOUNDED = 1 << 60
SLOTS = 64
"""initial capacity for pending operations: the bits of a word"""


def words(count: int) -> MutableSequence[int]:
    return array("Q", bytes(8 * count))


def numbers(count: int) -> MutableSequence[int]:
    return array("q", bytes(8 * count))


def longer(old: MutableSequence[int], count: int) -> MutableSequence[int]:
    new = numbers(count)
    for i in range(min(len(old), count)):
        new[i] = old[i]
    return new


def longer_words(old: MutableSequence[int], count: int) -> MutableSequence[int]:
    new = words(count)
    for i in range(min(len(old), count)):
        new[i] = old[i]
    return new


class EffortError(Exception):
    """A search attempt exceeded its limit on explored states."""


class Slots:
    """The base class of the linearizability searches, which tracks pending operations and limits the work done.

    Each pending operation has a *slot*: a small, reusable index that serves as its bit number in bit sets.

    The budget callback ``look(states explored, bytes used)`` is called periodically. It returns how many states to
    explore before the next call, or raises to abort the search.
    """

    def __init__(self, look: Callable[[int, int], int]) -> None:
        self.look = look
        self.fuel = look(0, 0)
        self.explored = 0
        self.limit = UNBOUNDED
        self.current = 0  # index of the key being checked
        self.proved = NONE
        self.verdict = NONE
        self.at = NONE  # the position in the history that the search has reached
        self.narrowed = False
        self.denied = False
        self.thrift = False  # heuristic mode: use operations with an unknown outcome only when needed
        # the maximum number of unknown-outcome operations that may be linearized to explain one operation's result
        self.allowance = 0
        room = numbers(4 * SLOTS)
        self.kind = room[0:SLOTS]
        self.until = room[SLOTS : 2 * SLOTS]  # completion time of each pending operation
        self.free = room[2 * SLOTS : 3 * SLOTS]
        self.queue = room[3 * SLOTS : 4 * SLOTS]  # pending operations, sorted by completion time
        self.vacate()

    def vacate(self) -> None:
        """Forget all pending operations."""
        self.masks = 1
        self.room = 0
        self.slots = SLOTS
        self.pending = 0
        self.narrowed = False
        for slot in range(SLOTS):
            self.free[slot] = SLOTS - 1 - slot

    def more_slots(self, masks: int) -> None:
        slots = SLOTS * masks
        self.kind = longer(self.kind, slots)
        self.until = longer(self.until, slots)
        self.free = longer(self.free, slots)
        self.queue = longer(self.queue, slots)
        for i in range(slots - self.slots):
            self.free[i] = slots - 1 - i
        self.slots = slots

    def take_slot(self, end: int) -> int:
        """Add a pending operation that completes at ``end``, and return the index (slot) allocated to it."""
        slot = self.free[self.slots - self.pending - 1]
        self.until[slot] = end
        at = self.pending
        while at > 0 and self.until[self.queue[at - 1]] > end:
            self.queue[at] = self.queue[at - 1]
            at -= 1
        self.queue[at] = slot
        self.pending += 1
        return slot

    def leave_slot(self, slot: int) -> None:
        at = 0
        while self.queue[at] != slot:
            at += 1
        self.pending -= 1
        for i in range(at, self.pending):
            self.queue[i] = self.queue[i + 1]
        self.free[self.slots - self.pending - 1] = slot

    def spend(self) -> int:
        """Count one explored search state, and periodically call ``look`` to check the time and memory budget.

        Raises EffortError once more than ``limit`` states have been explored.
        """
        self.explored += 1
        if self.explored > self.limit:
            raise EffortError
        self.fuel -= 1
        if self.fuel <= 0:
            self.fuel = self.look(self.explored, self.held())
        return 0

    def held(self) -> int:
        """Return the memory used by the search states, in bytes. Subclasses override this."""
        return 0
