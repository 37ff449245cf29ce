"""The linearizability search for registers, by just-in-time linearization (Lowe 2017).

The search walks through the history and maintains a set of possible search states (checkers/kernels/pending.py). When
an operation completes, each state must linearize it or is dropped. If no state is left, the history is not
linearizable. Four techniques keep the set small:

- **Lazy writes.** A write is linearized only when it completes, or when a completing operation needs its value,
  directly or through a chain of compare-and-sets. Reads of the current value are linearized at once.
- **Retroactive insertion.** A pending write may already have taken effect and been overwritten. Instead of guessing
  this in advance, the search inserts the write and its readers just before the most recent write when one of them
  completes. Only operations that had been invoked by that point in the linearization can be inserted.
- **Lookahead.** All values that no operation can still observe are treated as one value. A value is never overwritten
  if it must still be observed and cannot be written again. Lookahead can make the search fail before it reaches the
  violation, so the ``exact`` flag turns it off when the violation must be located.
- **Dominance.** A state is dropped if another state allows every continuation that it does.
"""

from __future__ import annotations

from collections.abc import MutableSequence, Sequence

from checkers.kernels.moves import Moves
from checkers.kernels.slots import EffortError, longer, numbers

NONE = -1
CRASHED = 1 << 62
LOW = 0xFFFF_FFFF
ONE = 1
UNBOUNDED = 1 << 60
VALID, INVALID, UNKNOWN = 0, 1, 2

THRIFTY, FULL, ENDLESS, WIDE, ATTEMPTS, NARROW = 0, 1, 2, 3, 4, 5
"""The attempts at a key, in order; ATTEMPTS is their number.

- THRIFTY: few configurations, and crashed operations only if they are needed.
- FULL: all possibilities.
- ENDLESS: as FULL, but crashed operations are never used up. This can only show that a key is invalid.
- WIDE: as THRIFTY, with more configurations.

NARROW is for keys without crashed operations, and has few configurations.
"""


class Search(Moves):
    """The top layer of the register linearizability search, which runs through each key's history."""

    def load(self, begin: Sequence[int], end: Sequence[int], codes: int, longest: int) -> None:
        """Set the operations' invocation and completion times, and allocate scratch space for ``codes`` distinct
        values and up to ``longest`` operations per key.
        """
        self.begin = begin
        self.end = end
        self.dissecting = False
        room = numbers(3 * codes + 4 * longest + 1)
        self.local = room[0:codes]  # global value id -> id within the current key
        self.codes = room[codes : 2 * codes]  # id within the current key -> global value id
        # ``local[v]`` is valid only if ``stamp[v] == key + 1``, so it need not be cleared between keys
        self.stamp = room[2 * codes : 3 * codes]
        at = 3 * codes
        self.needs = room[at : at + longest]
        at += longest
        self.puts = room[at : at + longest]
        at += longest
        # for each operation: the invocation time of the next one that expects the same value
        self.next_alike = room[at : at + longest]
        at += longest
        # for each operation i: the earliest completion time of any unconditional write with index i or higher
        self.first_end = room[at : at + longest + 1]

    def number(
        self, key: int, first: int, last: int, need: Sequence[int], put: Sequence[int], initial: int
    ) -> int:
        """Assign consecutive ids to the values in operations ``first:last``, and return the number of ids.

        The initial value gets id 0.
        """
        stamp = key + 1
        self.local[initial] = 0
        self.stamp[initial] = stamp
        self.codes[0] = initial
        self.met = 1
        for i in range(first, last):
            self.needs[i - first] = self.numbered(need[i], stamp)
            self.puts[i - first] = self.numbered(put[i], stamp)
        return self.met

    def numbered(self, code: int, stamp: int) -> int:
        """Map the global value id ``code`` to its id within the current key, assigning one on first use."""
        if code == NONE:
            return NONE
        if self.stamp[code] != stamp:
            self.stamp[code] = stamp
            self.local[code] = self.met
            self.codes[self.met] = code
            self.met += 1
        return self.local[code]

    def foresee(self, first: int, last: int) -> None:
        """Build the lookahead tables for operations ``first:last``, which the search uses for pruning.

        For each value, they record how many operations expect it, how many write it, and when it is next expected.
        """
        soonest = CRASHED
        self.first_end[last - first] = CRASHED
        for value in range(self.values + 1):
            self.next_need[value] = CRASHED
            self.head[value] = NONE
        for j in range(last - first - 1, -1, -1):
            need = self.needs[j]
            put = self.puts[j]
            end = self.end[first + j]
            if need != NONE:
                self.next_alike[j] = self.next_need[need]
                self.next_need[need] = self.begin[first + j]
                self.coming[need] += 1
                if end != CRASHED:
                    self.duties[need] += 1
            elif end < soonest:
                soonest = end
            if put != NONE:
                self.sources[put] += 1
            self.first_end[j] = soonest

    def decide(
        self,
        key: int,
        start: Sequence[int],
        need: Sequence[int],
        put: Sequence[int],
        initial: int,
        status: MutableSequence[int],
        position: MutableSequence[int],
    ) -> None:
        """Check registers for linearizability, starting at index ``key`` and skipping those that have a verdict.

        ``status[k]`` changes from UNKNOWN to VALID or INVALID. For INVALID, ``position[k]`` receives a history index
        by which the violation has occurred.

        If the search is aborted for lack of time or memory, ``self.current`` is the unfinished register, and its
        history is linearizable up to index ``self.proved``.
        """
        keys = len(start) - 1
        while key < keys:
            if status[key] == UNKNOWN:
                self.current = key
                self.proved = NONE
                first = start[key]
                last = start[key + 1]
                values = self.number(key, first, last, need, put, initial)
                if self.settle(first, last, values):
                    status[key] = VALID
                else:
                    status[key] = INVALID
                    position[key] = self.first_impossible(first, last, values, 80_000 + 800 * (last - first))
            key += 1

    def settle(self, first: int, last: int, values: int) -> bool:
        """Return whether operations ``first:last`` are linearizable. Cheap bounded searches run before the exhaustive
        one.
        """
        crashed = False
        for i in range(first, last):
            if self.end[i] == CRASHED:
                crashed = True
                break
        some = 20_000 + 200 * (last - first)
        if crashed:
            for attempt in range(ATTEMPTS):
                if self.attempt(first, last, values, attempt, some):
                    return self.verdict == NONE
        elif self.attempt(first, last, values, NARROW, UNBOUNDED):
            return self.verdict == NONE
        self.attempt(first, last, values, FULL, UNBOUNDED)
        return self.verdict == NONE

    def attempt(self, first: int, last: int, values: int, which: int, effort: int) -> bool:
        """Run the search strategy ``which``, exploring at most ``effort`` states. Return whether it reached a
        verdict.

        If so, ``self.verdict`` is NONE for a linearizable history, or else the history index where the search failed.
        """
        width, thrift, endless = UNBOUNDED, False, False
        if which == THRIFTY:
            width, thrift = 16, True
        elif which == ENDLESS:
            endless = True
        elif which == NARROW:
            width = 256
        elif which == WIDE:
            width, thrift = 512, True
        self.limit = UNBOUNDED if effort == UNBOUNDED else self.explored + effort
        try:
            self.verdict = self.key(first, last, values, width, False, thrift, endless)
        except EffortError:
            return False
        finally:
            self.limit = UNBOUNDED
            if not endless and self.at > self.proved:
                self.proved = self.at
        if self.verdict == NONE:
            return not endless
        return endless or not self.narrowed

    def first_impossible(self, first: int, last: int, values: int, effort: int) -> int:
        """Locate the violation in operations ``first:last``, which are known not to be linearizable.

        Returns the history index of the first completion that cannot be linearized. If finding it takes more than
        ``effort`` search states, returns the index of the last completion as an upper bound.
        """
        self.limit = self.explored + effort
        try:
            found = self.key(first, last, values, UNBOUNDED, True, False, False)
        except EffortError:
            found = NONE
            for i in range(first, last):
                if self.end[i] != CRASHED and self.end[i] > found:
                    found = self.end[i]
        finally:
            self.limit = UNBOUNDED
        return found

    def key(
        self, first: int, last: int, values: int, width: int, exact: bool, thrift: bool, endless: bool
    ) -> int:
        """Search for a linearization of operations ``first:last``, keeping at most ``width`` states at a time.

        Returns the position of the completion at which no state survives, or NONE on success.

        - ``exact``: disable lookahead pruning.
        - ``thrift``: use as few operations with an unknown outcome as possible (a heuristic).
        - ``endless``: let operations with an unknown outcome take effect repeatedly (a relaxation).
        """
        self.reset(values, exact)
        self.width = width
        self.thrift = thrift
        self.endless = endless
        self.foresee(first, last)
        i = first
        while True:
            if self.pending and (i == last or self.until[self.queue[0]] < self.begin[i]):
                slot = self.queue[0]
                self.at = self.until[slot]
                if not self.completes(slot) and not self.failed(slot):
                    return self.at
                if self.count > width:
                    self.thin()
                continue
            if i == last:
                return NONE
            j = i - first
            self.at = self.begin[i]
            need = self.needs[j]
            put = self.puts[j]
            if need != NONE:
                self.coming[need] -= 1
                self.next_need[need] = self.next_alike[j]
                if self.end[i] != CRASHED:
                    self.duties[need] -= 1
            if put != NONE:
                self.sources[put] -= 1
            self.useful_until = self.first_end[j + 1]
            if self.end[i] == CRASHED:
                if put != NONE and self.observed(put):
                    self.crashes(need, put)
                elif need != NONE:
                    self.retire(need)
            elif need != NONE or put != NONE:
                self.begins(need, put, self.end[i])
            i += 1

    def dissect(
        self,
        count: int,
        values: int,
        effort: int,
        positions: MutableSequence[int],
        states: MutableSequence[int],
    ) -> int:
        """Search one key for several violations, and return how many were found. Call ``self.number`` first.

        ``positions`` receives the completions that cannot be linearized. The search stops when that array is full or
        after ``effort`` search states. ``states[:self.state_count]`` receives the values that the register could have
        held just before the first violation.
        """
        self.failures = 0
        self.state_count = 0
        self.failed_at = positions
        self.states_then = states
        self.limit = self.explored + effort
        self.dissecting = True
        try:
            self.key(0, count, values, UNBOUNDED, True, False, False)
        except EffortError:
            pass
        finally:
            self.limit = UNBOUNDED
            self.dissecting = False
        return self.failures

    def failed(self, slot: int) -> bool:
        """Record that the operation in ``slot`` cannot be linearized, and return whether to look for more violations.

        So that the search can continue, the offending read is dropped, or the offending cas becomes a plain write.
        """
        if not self.dissecting:
            return False
        if self.failures == 0:
            self.state_count = self.states_before(self.states_then)
        self.failed_at[self.failures] = self.at
        self.failures += 1
        if self.failures == len(self.failed_at):
            return False
        self.now, self.out = self.out, self.now
        self.count = self.earlier
        if self.put[slot] == NONE:
            word = slot >> 6
            bit = ONE << (slot & 63)
            for i in range(self.count):
                at = i * self.stride + 1 + self.masks + word
                self.now[at] &= ~bit
        else:
            self.begins(NONE, self.put[slot], self.at)
            self.completes(self.queue[0])
        return self.count > 0

    def states_before(self, codes: MutableSequence[int]) -> int:
        """Fill ``codes`` with the register's possible values just before the violation, and return their count."""
        count = 0
        self.mark += 1
        for i in range(self.earlier):
            state = self.out[i * self.stride]
            if state != self.values and self.marked[state] != self.mark:
                self.marked[state] = self.mark
                codes[count] = self.codes[state]
                count += 1
        return count

    def thin(self) -> None:
        """Prune to the ``width`` best search states, as in beam search. Prefer states that have linearized many
        reads, and few writes or operations with an unknown outcome.
        """
        self.narrowed = True
        stride = self.stride
        masks = self.masks
        worst = 0
        self.keep = longer(self.keep, self.count)
        for i in range(self.count):
            at = i * stride
            cost = 0
            for k in range(masks):
                done = self.now[at + 1 + k]
                marked = self.now[at + 1 + masks + k]
                cost += 2 * bits(self.writers[k] & done)
                cost += 2 * bits(self.readers[k] & self.open[k] & ~done)
                cost += bits(self.open[k] & ~done & ~marked)
            for k in range(self.classes):
                unused = self.now[at + 1 + 2 * masks + k]
                if self.class_left[k] > 0:
                    cost += 2 * (self.class_left[k] - (unused & LOW) - (unused >> 32))
            if self.now[at] == self.values:
                cost += 2
            self.keep[i] = cost
            worst = max(worst, cost)
        histogram = numbers(worst + 2)
        for i in range(self.count):
            histogram[self.keep[i]] += 1
        total = 0
        limit = 0
        while total + histogram[limit] <= self.width:
            total += histogram[limit]
            limit += 1
        spare = self.width - total
        kept = 0
        for i in range(self.count):
            cost = self.keep[i]
            if cost > limit or (cost == limit and spare == 0):
                continue
            if cost == limit:
                spare -= 1
            if kept != i:
                for k in range(stride):
                    self.now[kept * stride + k] = self.now[i * stride + k]
            kept += 1
        self.count = kept


def bits(word: int) -> int:
    count = 0
    while word:
        word &= word - 1
        count += 1
    return count
