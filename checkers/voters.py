"""Cluster membership over time, reconstructed from the nodes' ``members`` trace events (nodes/README.md)."""

from __future__ import annotations

from collections.abc import Iterable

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
        self._reports: dict[str, list[tuple[int, Configuration]]] = {}
        """node -> each configuration that it used, with the time from which on it did"""
        self._committed: list[tuple[int, Configuration]] = []
        """configurations that a node committed, each with the time at which the first one did"""

    @property
    def known(self) -> bool:
        """Whether any node has reported a configuration."""
        return bool(self._held)

    def observe(self, event: TraceEvent) -> None:
        """Process a ``members`` trace event, in which a node reports its current configuration."""
        voters, learners = (frozenset(event.data.get(way) or ()) for way in ("voters", "learners"))
        new = Configuration(integer(event, "index"), voters, learners)
        if self._held.get(event.node) != new:
            self._reports.setdefault(event.node, []).append((event.time, new))
        self._held[event.node] = new
        if self._agreed and new.index < self._agreed[-1][1].index:
            self._reconsider(event.time)
        if self._agreed and self._agreed[-1][1].index >= new.index:
            return
        if 2 * sum(self._held.get(name) == new for name in voters) > len(voters):
            self._agreed.append((event.time, new))

    def commit(self, event: TraceEvent) -> bool:
        """Process a ``commit`` trace event. Return whether it is the first to cover its node's configuration."""
        held, index = self._held.get(event.node), event.data.get("index")
        if held is None or (self._committed and held.index <= self._committed[-1][1].index):
            return False
        if is_covered := type(index) is int and held.index <= index and bool(held.voters):
            self._committed.append((event.time, held))
        return is_covered

    def committed(self, first: int, last: int) -> list[frozenset[str]]:
        """Return the committed sets of voters between the two times, without repeats. This needs ``commit``."""
        before = [c for time, c in self._committed if time <= first][-1:]
        later = (c for time, c in self._committed if first < time < last)
        return list(dict.fromkeys(c.voters for c in (*before, *later))) if before else []

    def first_used(self, configuration: Configuration) -> int:
        """Return when the first node used a configuration that was reported."""
        return min(since for reports in self._reports.values() for since, c in reports if c == configuration)

    def _reconsider(self, time: int) -> None:
        """Go back to the configuration before, if a majority has lost the latest one before it was durable."""
        latest = self._agreed[-1][1]
        holding = sum(name in self._held and self._held[name].index >= latest.index for name in latest.voters)
        earlier = [c for _, c in self._agreed if c.index < latest.index]
        if earlier and 2 * holding <= len(latest.voters):
            self._agreed.append((time, earlier[-1]))

    def at(self, time: int) -> frozenset[str]:
        """Return the voting members at ``time``, or an empty set if they are unknown."""
        return next((c.voters for since, c in reversed(self._agreed) if since <= time), frozenset())

    def in_force(self, first: int, last: int, nodes: Iterable[str]) -> list[Configuration]:
        """Return the configurations whose quorums ``nodes`` may need between the two times: the one in effect, and
        later ones that some of these nodes use. The list is empty if the one in effect is unknown or changed.
        """
        since, current = next(
            (agreed for agreed in reversed(self._agreed) if agreed[0] <= last), (last, None)
        )
        if current is None or since > first:
            return []
        used = (c for node in sorted(nodes) for c in self._used(node, first, last))
        return list(dict.fromkeys([current, *(c for c in used if c.index > current.index)]))

    def includes(self, observer: str, node: str, first: int, last: int) -> bool:
        """Return whether ``node`` was a voter or learner in the cluster, and as far as ``observer`` knew
        meanwhile.
        """
        agreed = [c for since, c in self._agreed if since <= last][-1:]  # the observer may be out of date
        return all(
            node in c.voters or node in c.learners for c in (*agreed, *self._used(observer, first, last))
        )

    def _used(self, node: str, first: int, last: int) -> list[Configuration]:
        reports = self._reports.get(node, [])
        before = [c for since, c in reports if since <= first]
        return before[-1:] + [c for since, c in reports if first < since <= last]

    def is_outside(self, node: str) -> bool:
        """Return whether ``node`` is outside the latest configuration: it was removed or never joined."""
        if self._agreed:
            last = self._agreed[-1][1]
            return node not in last.voters | last.learners
        return node in self._held and not self._held[node].voters
