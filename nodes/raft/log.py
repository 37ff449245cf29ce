"""The replicated log in memory. Indexes start at 1, as in the paper; index 0 has term 0."""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Callable, Iterable, Sequence

import msgspec

from nodes.machine import Machine
from nodes.raft.configurations import Configuration
from nodes.raft.messages import Beginning, Entries, Entry, HardState, RaftRecord, Snapshot
from nodes.raft.snapshots import Incoming, upgraded

_encode = msgspec.msgpack.Encoder().encode


TABLE_LIMITS = {
    "_entries": lambda log: log.last_index - log.start + 1,
    "_ends": lambda log: len(log._entries),
}


class Log:
    """The entries after index ``start``, up to ``last_index``. Of earlier ones, the term at ``start`` is known."""

    __slots__ = ("_ends", "_entries", "last_index", "start")

    def __init__(self, start: int = 0, term: int = 0) -> None:
        self.start = self.last_index = start
        self._entries: list[Entry] = [Entry(term, "", 0, None)]
        self._ends = [0]
        """for each entry: the size of the log up to and including it, counting entries that were dropped"""

    def __getitem__(self, index: int) -> Entry:
        assert index >= self.start
        return self._entries[index - self.start]

    def term_at(self, index: int) -> int:
        return self[index].term

    def has(self, index: int, term: int) -> bool:
        return self.start <= index <= self.last_index and self.term_at(index) == term

    def bytes_at(self, index: int) -> int:
        """Return the cumulative size in bytes of all entries through ``index``, including compacted ones."""
        return self._ends[index - self.start]

    def bytes_between(self, first: int, last: int) -> int:
        """Return the size of the entries after ``first``, up to and including ``last``."""
        return self._ends[last - self.start] - self._ends[first - self.start]

    def exceeds(self, last: int, entries: int, size: int) -> bool:
        """Return whether the log up to ``last`` has more than so many entries, or more than ``size`` bytes."""
        at = last - self.start
        return at > entries or (at > 0 and self._ends[at] - self._ends[0] > size)

    def first_within(self, size: int, last: int) -> int:
        """Return the lowest index i such that entries i+1 to ``last`` fit into ``size`` bytes."""
        at = last - self.start
        return self.start + bisect_left(self._ends, self._ends[at] - size, hi=at)

    @property
    def last_term(self) -> int:
        return self._entries[-1].term

    @property
    def last_time(self) -> int:
        return self._entries[-1].time

    def slice(self, first: int, limit: int | None = None, size: int | None = None) -> tuple[Entry, ...]:
        """Return entries from ``first`` on: at most ``limit``, with at most ``size`` bytes, but at least one."""
        at = first - self.start
        end = len(self._entries) if limit is None else min(at + limit, len(self._entries))
        if size is not None and end > at + 1:
            end = max(at + 1, bisect_right(self._ends, self._ends[at - 1] + size, at, end))
        return tuple(self._entries[at:end])

    def match_below(self, prev: int, commit: int) -> int:
        """Return where to retry after a mismatch at ``prev``, skipping its term but nothing up to ``commit``."""
        if prev > self.last_index:
            return self.last_index
        conflict = self.term_at(prev)
        while prev > commit and self.term_at(prev) == conflict:
            prev -= 1
        return prev

    def records_before(self, index: int, size: int) -> tuple[RaftRecord, ...]:
        """Return records with the last entries up to ``index`` that fit into ``size`` bytes; () if none does."""
        first = self.first_within(size, index) if self.start < index else index
        if first == index:
            return ()
        return Beginning(first, self.term_at(first)), Entries(first + 1, self.slice(first + 1, index - first))

    def extend(self, entries: Sequence[Entry]) -> None:
        ends, end = self._ends, self._ends[-1]
        for entry in entries:
            end += len(_encode(entry))
            ends.append(end)
        self._entries += entries
        self.last_index += len(entries)

    def truncate(self, after: int) -> None:
        """Remove every entry with an index larger than ``after``."""
        del self._entries[after + 1 - self.start :]
        del self._ends[after + 1 - self.start :]
        self.last_index = after

    def drop(self, upto: int) -> None:
        """Remove the entries up to and including an index, which becomes ``start``."""
        del self._entries[: upto - self.start]
        del self._ends[: upto - self.start]
        self.start = upto


class Recovered(msgspec.Struct):
    """The state that was read from the disk."""

    term: int = 0
    vote: str | None = None
    version: int = 0
    fresh: bool = True
    state: Incoming | None = None
    log: Log = msgspec.field(default_factory=Log)
    members: tuple[int, Configuration | None] = (0, None)
    """(index, configuration at that index, or None for the initial one); later configurations are in ``log``"""


def recover(records: Iterable[RaftRecord], machine: Callable[[], Machine], session_ms: int) -> Recovered:
    """Read the write-ahead log, oldest record first. ``machine`` makes a new state machine."""
    found = Recovered()
    for record in records:
        match record:
            case HardState():
                found.term, found.vote, found.version = record.term, record.vote, record.version
                found.fresh = record.fresh
            case Snapshot():
                for chunk in upgraded(record, session_ms):
                    if found.state is None or chunk.number == 1:
                        found.state = Incoming(chunk, machine(), session_ms)
                        found.members = chunk.index, chunk.members
                    else:
                        assert found.state.take(chunk), "a chunk of the snapshot is missing"
            case Beginning():
                if not found.log.has(record.index, record.term):
                    found.log = Log(record.index, record.term)
                # A snapshot that was not finished leaves the state at an earlier index, with its configuration.
                applied = max(found.log.start, found.state.index if found.state else 0)
                if record.members is not None and record.index <= applied:
                    found.members = record.index, record.members
            case Entries():
                assert record.first <= found.log.last_index + 1, "the write-ahead log has a gap"
                found.log.truncate(record.first - 1)
                found.log.extend(record.entries)
    return found
