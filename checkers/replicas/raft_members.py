"""Reconstructs a Raft cluster's changing set of voters from the trace."""

from __future__ import annotations

from bisect import insort
from collections.abc import Sequence

from splitbrain_io.english import listing

Voters = tuple[str, ...]


class Electorate:
    """The Raft configurations (sets of voters) that nodes reported, keyed by the log entry that introduced each.

    Methods take a log as the list of its entries' terms. ``liars`` holds the Byzantine nodes, whose events are
    ignored.
    """

    __slots__ = ("_entries", "_first", "_indexes", "_reported", "liars")

    def __init__(self, first: Sequence[str]) -> None:
        self._first: Voters = tuple(first)
        self._entries: dict[int, dict[int, Voters]] = {}  # log index -> term -> the voters set by that entry
        self._indexes: list[int] = []
        self._reported: dict[str, Voters] = {}  # node -> the voter set that it last reported using
        self.liars: set[str] = set()

    def tell(self, node: str, index: int, voters: Voters, terms: Sequence[int]) -> None:
        """Record that ``node`` uses the configuration at log index ``index``; 0 means the initial configuration."""
        if not index:
            self._first = voters or self._first
        elif voters and index <= len(terms) and self.of(terms, index) != voters:
            if index not in self._entries:
                insort(self._indexes, index)
            self._entries.setdefault(index, {})[terms[index - 1]] = voters
        self._reported[node] = voters

    def of(self, terms: Sequence[int], upto: int | None = None) -> Voters:
        """Return the voters of the latest configuration in a log (given as its entries' terms), up to index
        ``upto``.
        """
        last = len(terms) if upto is None else upto
        for index in reversed(self._indexes):
            if index <= last:
                found = self._entries[index].get(terms[index - 1])
                if found is not None:
                    return found
        return self._first

    def majority(self, voters: Voters) -> int:
        """Return the minimum number of honest nodes in any majority of ``voters``."""
        return len(voters) // 2 + 1 - len(self.liars.intersection(voters))

    def outdated(self, node: str, terms: Sequence[int]) -> str:
        """Describe how the voter set that ``node`` uses differs from the one in its log; "" if they match."""
        reported, logged = self._reported.get(node), self.of(terms)
        # Only a spare may know no voters.
        if reported is None or set(reported) == set(logged) or (not reported and node not in logged):
            return ""
        counted = listing(reported) or "nobody"
        return f"counted votes from {counted}, although the voters in its log were {listing(logged)}"
