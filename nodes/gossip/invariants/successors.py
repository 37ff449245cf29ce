"""The rules of how long a node waits for the successors of updates that it has skipped."""

from __future__ import annotations

from nodes.gossip.invariants.observed import SLACK, Observed, by_design, require
from nodes.gossip.invariants.specification import covers
from nodes.gossip.messages import Have, Ping

ROUNDS = 3
"""how often each neighbour shows that it lacks a successor before that is lost; outside a mesh, for each member"""


class Successors:
    """Checks that one node gives up a successor once no member can have it, and no sooner."""

    def __init__(self, seen: Observed) -> None:
        self._seen, self._core = seen, seen.core
        self.unmet: Have = {}
        """the successors that the node was last seen to wait for"""
        self._awaited: Have = {}
        """the same at its last probe. Others may come and go within a period, which leaves the rounds valid"""
        self._lacking: set[str] = set()
        """the peers that have shown in this round that they lack them too"""
        self._lost: Have = {}
        """the successors that the node gave up last. A later update may name them again"""
        self._rounds = 0
        self._agreed = 0
        """how many probes in a row have shown the node's own updates"""

    def pinged(self, src: str, ping: Ping) -> None:
        if ping.held == self._core.replica.log.checksum:
            self._agreed += 1
            self._lacking.add(src)
        else:
            self._agreed = 0

    def shown(self, src: str, have: Have) -> None:
        if covers(self._seen.logged.have, ((origin, have.get(origin, 0)) for origin in self._awaited)):
            self._lacking.add(src)
        else:
            self._lacking, self._rounds = set(), 0

    def log_changed(self) -> None:
        unmet = self._core.replica.log.unmet_needs()
        if unmet != self.unmet:
            is_kept = covers(self._seen.logged.have | unmet, self.unmet.items())
            require(is_kept, "the node forgot a successor that it lacked")
            self.unmet, self._agreed = unmet, 0

    def period(self, *, misses_member: bool) -> bool:
        """Check a step of the ``probe`` timer before its effects. Return whether the node has given up."""
        members, cluster = self._core.members, self._seen.cluster
        if misses_member:
            self._agreed = 0
        if misses_member or members.alone or self.unmet != self._awaited:
            self._awaited, self._lacking, self._rounds = self.unmet, set(), 0
        elif self._lacking.issuperset(self._seen.living(members.near)):
            self._lacking, self._rounds = set(), self._rounds + 1
        wanted = ROUNDS * (1 if self._core.config.overlay == "mesh" else members.size)
        if not self._core.replica.log.complete:
            by_design(
                self._rounds <= SLACK * wanted, "the node kept waiting for a successor that no member had"
            )
            return False
        by_design(not misses_member, "the node gave up a successor that a missing member might have had")
        by_design(
            self.unmet == self._lost
            or SLACK * self._rounds >= wanted
            or SLACK * self._agreed >= ROUNDS * members.size,
            "the node gave up a successor before all members had time to show it",
        )
        cluster.intact &= not cluster.has_losses
        self._lost, self.unmet, self._awaited = self.unmet, {}, {}
        return True
