"""The linearizability search for arbitrary models, by just-in-time linearization (Lowe 2017).

Model states are integer ids. Identical operations share an integer id, their *kind*. The memoized
``step(state, kind)`` returns the next model state, or NONE if the operation is illegal.

A search state holds a model state, a bit set of the pending operations already linearized, and a count per kind of
the unused operations with an unknown outcome. When an operation completes, each search state that has not yet
linearized it must do so now. Every sequence of other operations that could come first is tried.

These rules prune the search:

- A read that matches the model state is linearized at once.
- Pending operations of the same kind are linearized in completion order.
- If two search states are otherwise equal, the one that has used fewer operations with an unknown outcome is kept.
- An operation with an unknown outcome is not used if it would leave the model state unchanged.

No rule depends on future invocations, so the search fails exactly at the earliest violation.
"""

from __future__ import annotations

from collections.abc import Callable, MutableSequence, Sequence

from checkers.kernels.configurations import Configurations
from checkers.kernels.memo import Memo
from checkers.kernels.slots import EffortError, Slots, longer, numbers, words

NONE = -1
CRASHED = 1 << 62
UNBOUNDED = 1 << 60
ONE = 1
VALID, INVALID, UNKNOWN = 0, 1, 2
THRIFTY, FULL = 0, 1
ALLOWANCE = 3
"""in a limited search one completion may use at most this many operations with an unknown outcome"""
WIDTH = 32
"""how many search states a limited search keeps"""


class Table(Slots):
    """A linearizability search for any model, given as a memoized transition function ``step(state, operation)``.

    When more than ``steps_max`` transitions are cached, the cache is cleared and ``sweep`` is called with the model
    states still in use, so that the caller can free the others.
    """

    def __init__(
        self,
        look: Callable[[int, int], int],
        step: Callable[[int, int], int],
        sweep: Callable[[list[int]], None],
        steps_max: int,
    ) -> None:
        super().__init__(look)
        self.memo = Memo(step)
        self.step = step
        self.sweep = sweep
        self.steps_max = steps_max
        self.stride = 2
        self.pure = numbers(64)  # for each pending operation: whether it is read-only
        self.crashed = 0
        self.crashed_kind = numbers(4)
        self.now = Configurations()
        self.seen = Configurations()
        self.out = Configurations()
        # for each search state in ``seen``: how many unknown-outcome operations were linearized to reach it
        self.spent = numbers(64)
        self.tmp = words(64)
        self.reads: Sequence[int] = bytes(1)

    def tidy(self) -> None:
        """Clear the transition cache, and free the model states that the search no longer refers to."""
        self.sweep(self.states())
        self.memo.forget()

    # ---- handling invocations and completions

    def reset(self, initial: int) -> None:
        self.vacate()
        self.stride = 2
        self.crashed = 0
        self.now.shape(2, 2)
        self.seen.shape(2, 2)
        self.out.shape(2, 2)
        self.tmp[0] = initial
        self.tmp[1] = 0
        self.now.add(self.tmp, 0)

    def reshape(self, masks: int, room: int) -> None:
        """Resize every search state to hold a bit for each of ``64 * masks`` pending operations, and ``room``
        counters.

        Each counter tracks one group of identical operations with an unknown outcome.
        """
        stride = 1 + masks + room
        old = self.stride
        if len(self.tmp) < stride:
            self.tmp = words(2 * stride)
        self.out.shape(stride, 1 + masks)
        for i in range(self.now.count):
            if self.now.gone[i]:
                continue
            at = i * old
            for k in range(stride):
                self.tmp[k] = 0
            for k in range(1 + self.masks):
                self.tmp[k] = self.now.rows[at + k]
            for k in range(self.room):
                self.tmp[1 + masks + k] = self.now.rows[at + 1 + self.masks + k]
            self.out.add(self.tmp, 0)
        self.now, self.out = self.out, self.now
        self.out.shape(stride, 1 + masks)
        self.seen.shape(stride, 1 + masks)
        if masks != self.masks:
            self.more_slots(masks)
            self.pure = longer(self.pure, self.slots)
        self.masks = masks
        self.room = room
        self.stride = stride

    def begins(self, kind: int, pure: bool, end: int) -> int:
        """Add a pending operation that completes at time ``end``, and return the index (slot) allocated to it.

        ``kind`` is an id shared by all identical operations. ``pure`` says whether the operation is read-only.
        """
        if self.pending == self.slots:
            self.reshape(self.masks + 1, self.room)
        slot = self.take_slot(end)
        self.kind[slot] = kind
        self.pure[slot] = pure
        return slot

    def crashes(self, kind: int) -> None:
        """Register an operation with an unknown outcome, which may take effect at any later time or never."""
        which = 0
        while which < self.crashed and self.crashed_kind[which] != kind:
            which += 1
        if which == self.crashed:
            if which == len(self.crashed_kind):
                self.crashed_kind = longer(self.crashed_kind, 2 * which)
            self.crashed_kind[which] = kind
            self.crashed += 1
            if self.crashed > self.room:
                self.reshape(self.masks, self.crashed + self.crashed // 2)
        for i in range(self.now.count):
            self.now.rows[i * self.stride + 1 + self.masks + which] += 1

    def completes(self, slot: int) -> bool:
        """Handle the completion of the operation in ``slot``, by linearizing it in every search state.

        Returns False if no state allows that; the states in ``now`` are then left unchanged.
        """
        word = 1 + (slot >> 6)
        bit = ONE << (slot & 63)
        stride = self.stride
        self.denied = False
        self.allowance = 0 if self.thrift else UNBOUNDED
        while True:
            self.out.clear()
            self.linearize(word, bit)
            if self.out.count or not self.denied or self.allowance == ALLOWANCE:
                break
            self.allowance += 1
        if self.denied:
            self.narrowed = True
        self.leave_slot(slot)
        if self.out.count == 0:
            return False
        if self.out.alive < self.out.count or (self.thrift and self.out.count > WIDTH):
            self.now.clear()
            for i in range(self.out.count):
                if self.thrift and self.now.count == WIDTH:
                    self.narrowed = True
                    break
                if not self.out.gone[i]:
                    self.now.add(self.out.rows, i * stride)
        else:
            self.now, self.out = self.out, self.now
        if self.memo.known > self.steps_max:
            self.tidy()
        return True

    def linearize(self, word: int, bit: int) -> int:
        stride = self.stride
        self.seen.clear()
        for i in range(self.now.count):
            for k in range(stride):
                self.tmp[k] = self.now.rows[i * stride + k]
            self.arrive(word, bit, 0)
        at = 0
        while at < self.seen.count:
            if not self.seen.gone[at]:
                self.expand(at, word, bit)
                if self.thrift and self.out.count >= 2 * WIDTH:
                    self.narrowed = True
                    break
            at += 1
        return 0

    def arrive(self, word: int, bit: int, spent: int) -> int:
        """Store the new search state ``tmp``, after linearizing the pending reads that it satisfies.

        The goal is to linearize the operation whose flag is ``tmp[word] & bit``. If that flag is set, the state goes
        to the results (``out``). Otherwise it goes to the work list (``seen``) to be expanded further.
        """
        self.allow_reads()
        if self.tmp[word] & bit:
            self.tmp[word] ^= bit
            self.spend()
            self.out.add(self.tmp, 0)
            return 0
        number = self.seen.add(self.tmp, 0)
        if number != NONE:
            self.spend()
            if number >= len(self.spent):
                self.spent = longer(self.spent, 2 * len(self.spent))
            self.spent[number] = spent
        return 0

    def expand(self, row: int, word: int, bit: int) -> int:
        """Generate the successors of search state ``row``, by linearizing each eligible operation next."""
        stride = self.stride
        spent = self.spent[row]
        for i in range(self.pending):
            slot = self.queue[i]
            kind = self.kind[slot]
            if self.pure[slot] or not self.first_of_class(row * stride, i):
                continue
            state = self.memo.after(self.seen.rows[row * stride], kind)
            if state != NONE:
                self.follow(row, state, 1 + (slot >> 6), ONE << (slot & 63), NONE, word, bit, spent)
        for k in range(self.crashed):
            if self.seen.rows[row * stride + 1 + self.masks + k] == 0:
                continue
            state = self.memo.after(self.seen.rows[row * stride], self.crashed_kind[k])
            if state == NONE or state == self.seen.rows[row * stride]:
                continue
            if spent == self.allowance:
                self.denied = True
                continue
            self.follow(row, state, 0, 0, 1 + self.masks + k, word, bit, spent + 1)
        return 0

    def follow(
        self, row: int, state: int, place: int, done: int, crashed: int, word: int, bit: int, spent: int
    ) -> int:
        """Add a successor of search state ``row`` in which one more operation has led to the model state ``state``.

        The successor is built in ``tmp``. A pending operation is marked as linearized by ``tmp[place] |= done``. For
        an operation with an unknown outcome, ``tmp[crashed]`` counts the unused ones and is decremented instead.
        """
        stride = self.stride
        for k in range(stride):
            self.tmp[k] = self.seen.rows[row * stride + k]
        self.tmp[0] = state
        if crashed == NONE:
            self.tmp[place] |= done
        else:
            self.tmp[crashed] -= 1
        self.arrive(word, bit, spent)
        return 0

    def first_of_class(self, row: int, place: int) -> bool:
        """Return whether the pending operation ``queue[place]`` may be linearized next in the search state ``row``.

        Each operation is linearized only once, and identical operations go in completion order.
        """
        slot = self.queue[place]
        if self.seen.rows[row + 1 + (slot >> 6)] & (ONE << (slot & 63)):
            return False
        first = True
        for i in range(place):
            other = self.queue[i]
            if self.kind[other] == self.kind[slot] and not self.seen.rows[row + 1 + (other >> 6)] & (
                ONE << (other & 63)
            ):
                first = False
        return first

    def allow_reads(self) -> int:
        """Linearize every pending read whose result matches the model state in ``tmp``."""
        for i in range(self.pending):
            slot = self.queue[i]
            if self.pure[slot]:
                word = 1 + (slot >> 6)
                bit = ONE << (slot & 63)
                if not self.tmp[word] & bit and self.memo.after(self.tmp[0], self.kind[slot]) != NONE:
                    self.tmp[word] |= bit
        return 0

    def held(self) -> int:
        """Return the memory used by the search states and the transition cache, in bytes."""
        return self.now.held() + self.seen.held() + self.out.held() + self.memo.held()

    # ---- checking all keys

    def decide(
        self,
        key: int,
        start: Sequence[int],
        begin: Sequence[int],
        end: Sequence[int],
        kinds: Sequence[int],
        reads: Sequence[int],
        status: MutableSequence[int],
        position: MutableSequence[int],
    ) -> None:
        """Check each key's history for linearizability, starting with key number ``key``.

        Identical operations share one id in ``kinds``, and ``reads[id]`` says whether they are read-only.
        ``status[k]`` receives VALID or INVALID. For INVALID, ``position[k]`` receives the history index of the first
        completion that cannot be linearized.

        If the search is aborted for lack of time or memory, ``self.current`` is the unfinished key, and its history
        is linearizable up to index ``self.proved``.
        """
        self.reads = reads
        keys = len(start) - 1
        while key < keys:
            self.current = key
            self.proved = NONE
            first = start[key]
            last = start[key + 1]
            some = 1000 + 10 * WIDTH * (last - first)
            if not self.attempt(begin, end, kinds, first, last, True, some):
                self.attempt(begin, end, kinds, first, last, False, UNBOUNDED)
            found = self.verdict
            if found == NONE:
                status[key] = VALID
            else:
                status[key] = INVALID
                position[key] = found
            key += 1

    def attempt(
        self,
        begin: Sequence[int],
        end: Sequence[int],
        kinds: Sequence[int],
        first: int,
        last: int,
        thrift: bool,
        effort: int,
    ) -> bool:
        """Check operations ``first:last``, exploring at most ``effort`` search states. Return whether that was
        enough.

        If so, ``self.verdict`` is the history index of the violation, or NONE if there is none. ``thrift`` selects a
        faster search that may be inconclusive: it keeps few states and uses few operations with an unknown outcome.
        """
        self.limit = UNBOUNDED if effort == UNBOUNDED else self.explored + effort
        self.thrift = thrift
        try:
            self.verdict = self.key(begin, end, kinds, first, last)
        except EffortError:
            return False
        finally:
            self.limit = UNBOUNDED
            self.proved = max(self.proved, self.at)
        return self.verdict == NONE or not self.narrowed

    def key(
        self, begin: Sequence[int], end: Sequence[int], kinds: Sequence[int], first: int, last: int
    ) -> int:
        """Search for a linearization of the operations ``first:last``, starting from model state 0.

        Returns NONE on success, or else the history index of the first completion that it could not linearize.
        """
        self.reset(0)
        i = first
        while True:
            if self.pending and (i == last or self.until[self.queue[0]] < begin[i]):
                slot = self.queue[0]
                self.at = self.until[slot]
                if not self.completes(slot):
                    return self.at
                continue
            if i == last:
                return NONE
            self.at = begin[i]
            if end[i] == CRASHED:
                self.crashes(kinds[i])
            else:
                self.begins(kinds[i], self.reads[kinds[i]] != 0, end[i])
            i += 1

    def states(self) -> list[int]:
        """Return the distinct model states that are currently possible."""
        return list({self.now.rows[i * self.stride]: None for i in range(self.now.count)})
