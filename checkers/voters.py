"""Cluster membership over time, reconstructed from the nodes' ``members`` trace events (docs/formats.md)."""

from __future__ import annotations

import msgspec

from checkers.record import TraceEvent
from checkers.stepwise import integer


class Configuration(msgspec.Struct, frozen=True):
    """A cluster membership that takes effect at the log entry ``index``."""

    index: int
    voters: frozenset[str]
    learners: frozenset[str]


class Voters:
    """A timeline of the cluster configurations (sets of voters and learners) that took effect.

    A configuration took effect if a majority of its own voters used it. One that only a minority uses might never be
    committed.
    """

    def __init__(self) -> None:
        self._held: dict[str, Configuration] = {}
        """node -> the configuration that it uses now"""
        self._agreed: list[tuple[int, Configuration]] = []
        """configurations that a majority of their voters used, each with the time from which on it did"""

    def observe(self, event: TraceEvent) -> None:
        """Process a ``members`` trace event, in which a node reports its current configuration."""
        voters, learners = (frozenset(event.data.get(way) or ()) for way in ("voters", "learners"))
        new = Configuration(integer(event, "index"), voters, learners)
        self._held[event.node] = new
        if self._agreed and self._agreed[-1][1].index >= new.index:
            return
        if 2 * sum(self._held.get(name) == new for name in voters) > len(voters):
            self._agreed.append((event.time, new))

    def at(self, time: int) -> frozenset[str]:
        """Return the voting members at ``time``, or an empty set if they are unknown."""
        return next((c.voters for since, c in reversed(self._agreed) if since <= time), frozenset())

    def is_outside(self, node: str) -> bool:
        """Return whether ``node`` is outside the latest configuration: it was removed or never joined."""
        if self._agreed:
            last = self._agreed[-1][1]
            return node not in last.voters | last.learners
        return node in self._held and not self._held[node].voters
