"""Sub-histories of a register that can be checked alone: if one is not linearizable, neither is the full history.

A sub-history contains some chosen operations and every write that they could have observed. An operation could have
observed a write of its expected value unless the write began too late or had certainly been overwritten. In the
latter case, the overwriting write is included as proof.

A compare-and-set that is included only for the value it wrote is treated as a plain write.
"""

from __future__ import annotations

from collections.abc import MutableSequence, Sequence

NONE = -1
CRASHED = 1 << 62


class Parts:
    """A prefix of one register's history, from which self-contained sub-histories can be extracted."""

    def load(
        self,
        begin: Sequence[int],
        end: Sequence[int],
        need: Sequence[int],
        put: Sequence[int],
        size: int,
        initial: int,
        position: int,
        latest: MutableSequence[int],
        room: MutableSequence[int],
    ) -> None:
        """Load a register's operations as if the history ended at ``position``; pending ones get an unknown outcome.

        Operation i expects the value ``need[i]`` and writes ``put[i]``; value ids are below ``size``. Two scratch
        arrays are needed: ``latest`` with ``position + 1`` zeros, and ``room`` with five entries per operation plus
        four per value.
        """
        count = 0
        while count < len(begin) and begin[count] < position:
            count += 1
        self.count = count
        self.initial = initial
        self.begin = begin
        self.end = room[0:count]
        self.need = room[count : 2 * count]
        self.put = room[2 * count : 3 * count]
        # for each operation: the latest-invoked write that completed before it began, or NONE
        self.replacer = room[3 * count : 4 * count]
        # each operation's role in the sub-history: 0 = omitted, 1 = only its write is kept, 2 = kept in full
        self.kept = room[4 * count : 5 * count]
        at = 5 * count
        # for each value: a write of it is included in the sub-history if it overlaps the interval [since, until]
        self.until = room[at : at + size]
        self.since = room[at + size : at + 2 * size]
        # for each value: whether a selected operation could have observed a write of that value
        self.seen = room[at + 2 * size : at + 3 * size]
        # for each value: its last write that was overwritten too early for the sub-history's reads to observe it
        self.lost = room[at + 3 * size : at + 4 * size]
        for i in range(count):
            self.end[i] = end[i] if end[i] <= position else CRASHED
            self.put[i] = put[i] if put[i] != need[i] else NONE  # a cas that changes nothing is a read
            self.need[i] = need[i] if self.put[i] != NONE or self.end[i] != CRASHED else NONE
            if self.put[i] != NONE and self.end[i] != CRASHED:
                latest[end[i]] = i + 1
        last = 0
        moment = 0
        for i in range(count):
            while moment < begin[i]:
                last = max(last, latest[moment])
                moment += 1
            self.replacer[i] = last - 1
        for value in range(size):
            self.until[value] = NONE

    def part(
        self,
        some: Sequence[int],
        which: MutableSequence[int],
        ends: MutableSequence[int],
        needs: MutableSequence[int],
        puts: MutableSequence[int],
    ) -> int:
        """Extract a sub-history: the operations listed in ``some``, plus the writes that they could have observed.

        Writes its columns to the four output arrays, and returns its length.
        """
        for i in range(self.count):
            self.kept[i] = 0
        for k in range(len(some)):
            i = some[k]
            self.kept[i] = 2
            value = self.need[i]
            if value == NONE:
                continue
            by = self.replacer[i]
            moment = self.begin[by] if by != NONE else NONE
            if self.until[value] == NONE:
                self.since[value] = moment
                self.seen[value] = 0
                self.lost[value] = NONE
            self.until[value] = max(self.until[value], self.end[i])
            self.since[value] = min(self.since[value], moment)
        for i in range(self.count):
            value = self.put[i]
            if value == NONE or self.begin[i] >= self.until[value]:
                continue
            if self.end[i] > self.since[value]:
                self.kept[i] = max(self.kept[i], 1)
                self.seen[value] = 1
            elif self.lost[value] == NONE or self.end[i] > self.end[self.lost[value]]:
                self.lost[value] = i
        for k in range(len(some)):
            i = some[k]
            value = self.need[i]
            if value == NONE:
                continue
            self.until[value] = NONE
            lost = self.lost[value]
            by = self.replacer[i]
            if by != NONE and (lost != NONE or value == self.initial):
                self.kept[by] = max(self.kept[by], 1)
            if lost != NONE and not self.seen[value]:
                # The read is stale. Include the overwritten write so that the report can show where the value came
                # from; the verdict is the same without it.
                self.kept[lost] = max(self.kept[lost], 1)
        count = 0
        for i in range(self.count):
            if self.kept[i]:
                which[count] = i
                ends[count] = self.end[i]
                needs[count] = self.need[i] if self.kept[i] == 2 else NONE
                puts[count] = self.put[i]
                count += 1
        return count
