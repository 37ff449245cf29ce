"""The state and log of each Raft node, reconstructed from the trace."""

from __future__ import annotations

from bisect import bisect_left
from collections import deque
from collections.abc import Mapping, Sequence
from typing import Any

from checkers.requests import named
from checkers.words import seconds

ENTRIES_MAX = 3
"""how many entries an anomaly names"""

INDEX_BITS = 40
"""(index, term) are packed into one integer: term << INDEX_BITS | index"""


class Entries:
    """The entries of all logs. By LogMatching, index and term identify an entry.

    ``committed[index - 1]`` is the term of the committed entry at ``index``.
    """

    __slots__ = ("commits", "committed", "first", "ids", "prevs")

    def __init__(self) -> None:
        self.ids: dict[int, str] = {}  # (index, term) -> the entry's request id, ``client:msg_id``
        self.first: dict[str, int] = {}  # request id -> the first index at which it was committed
        self.prevs: dict[int, int] = {}  # (index, term) -> term of the entry before it
        self.committed: list[int] = []
        self.commits: list[tuple[int, int, int, str]] = []
        """commits in rising order: (last committed index, trace index, time, node)"""

    def commit(self, terms: Sequence[int]) -> None:
        """Add committed entries, given by their terms."""
        for index, term in enumerate(terms, len(self.committed) + 1):
            self.committed.append(term)
            self.first.setdefault(self.ids.get(term << INDEX_BITS | index, ""), index)

    def repeats(self, first: int, last: int) -> bool:
        """Return whether every committed entry from ``first`` to ``last`` is a no-op or a duplicate request."""
        ids, earlier = self.ids, self.first
        for index in range(first, last + 1):
            identity = ids.get(self.committed[index - 1] << INDEX_BITS | index, "")
            if identity and earlier[identity] == index:
                return False
        return True

    def name(self, index: int, term: int) -> str:
        """Return an entry's name, as in ``entry 57 of term 3 (c4:12: process 4's 12th operation)``."""
        return f"entry {index} of term {term} ({named(self.ids.get(term << INDEX_BITS | index, ''))})"

    def identities(self, *entries: tuple[int, int]) -> list[str]:
        """Return the distinct request ids of the given (index, term) entries, skipping entries without a request."""
        found = [self.ids.get(term << INDEX_BITS | index, "") for index, term in entries]
        return [i for i in dict.fromkeys(found) if i]

    def span(self, first: int, last: int) -> tuple[str, list[str]]:
        """Return a description of the committed entries ``first`` to ``last``, and the first few of their request
        ids.
        """
        committed, ids = self.committed, self.ids
        own = [i for i in range(first, last + 1) if ids.get(committed[i - 1] << INDEX_BITS | i)]
        shown = own[0] if own else first
        one = self.name(shown, committed[shown - 1])
        text = one if first == last else f"entries {first} to {last}, among them {one},"
        return text, [ids[committed[i - 1] << INDEX_BITS | i] for i in own[:ENTRIES_MAX]]

    def committed_by(self, index: int) -> tuple[int, str]:
        """Return the event that first committed an index, and its node and time, as in ``n0 at 1.2 s``."""
        _, event, time, node = self.commits[bisect_left(self.commits, (index,))]
        return event, f"{node} at {seconds(time)}"

    def has(self, terms: Sequence[int], index: int) -> bool:
        """Return whether a log, given by the terms of its entries, has the committed entry at an index."""
        return len(terms) >= index and terms[index - 1] == self.committed[index - 1]

    def held(self, terms: Sequence[int], upto: int) -> int:
        """Return how many of the first ``upto`` committed entries a log has."""
        held = min(upto, len(terms))
        while held and terms[held - 1] != self.committed[held - 1]:
            held -= 1
        return held


NO_VOTE = ("", -1)
"""(candidate, trace index) of a node that has not voted"""


class Mirror:
    """The state of one node, as the trace reports it. ``terms`` has the term of each entry of its log."""

    __slots__ = (
        "applied",
        "commit",
        "lead_term",
        "lost_votes",
        "name",
        "owed",
        "owed_at",
        "owed_term",
        "owed_time",
        "stood",
        "synced",
        "term",
        "terms",
        "unsynced",
        "votes",
    )

    def __init__(self, name: str) -> None:
        self.name = name
        self.terms: list[int] = []  # the terms of entries 1, 2, ... of its log
        self.synced = 0  # the log is durable at least up to this index
        self.unsynced: deque[tuple[int, int]] = (
            deque()
        )  # (trace index, resulting log length) of each append that is not yet synced
        self.term = 0
        self.commit = 0
        self.lead_term = 0  # the term it leads now, else 0
        self.votes: dict[int, tuple[str, int]] = {}  # term -> for whom it voted, trace index of the vote
        self.lost_votes: dict[int, tuple[str, int]] = {}  # votes that the node lost in a crash
        self.applied: tuple[int, Any] = (
            0,
            None,
        )  # the last index that it reported as applied, and its state there
        self.stood = (0, (0, 0))  # (term, ``last_entry()``) of its latest candidacy
        self.owed = 0  # committed entries up to this index were removed and not yet appended again
        self.owed_at = self.owed_time = self.owed_term = (
            0  # trace index, time and term of the truncation that set ``owed``
        )

    def term_at(self, index: int) -> int:
        """Return the term of an entry of the log; 0 if it has none at this index."""
        return self.terms[index - 1] if 0 < index <= len(self.terms) else 0

    def last_entry(self) -> tuple[int, int]:
        """Return the term and index of the log's last entry. The greater pair is the more up-to-date log (5.4.1)."""
        return (self.terms[-1], len(self.terms)) if self.terms else (0, 0)

    def sync(self, events: int) -> None:
        """Note that the disk has everything that the node had appended before the trace event ``events``."""
        while self.unsynced and self.unsynced[0][0] < events:
            self.synced = max(self.synced, self.unsynced.popleft()[1])

    def recover(self, last: int, last_term: int, prevs: Mapping[int, int]) -> tuple[int, int] | None:
        """Set the log to the one that ends with this entry, after a restart or a snapshot.

        The entries before it come from the trace. If one of them is missing there, returns its index and term, and
        leaves the entries as they were; otherwise returns None.
        """
        self.synced, self.applied = last, (0, None)
        self.unsynced.clear()
        terms, tail = self.terms, list[int]()
        at, term = last, last_term
        while at and not (at <= len(terms) and terms[at - 1] == term):
            prev = prevs.get(term << INDEX_BITS | at)
            if prev is None:
                return at, term
            tail.append(term)
            term = prev
            at -= 1
        del terms[at:]
        terms.extend(reversed(tail))
        return None
