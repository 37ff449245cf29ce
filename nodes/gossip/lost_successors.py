"""Decides that no member has the successors that a log lacks (log.py), even while other updates keep arriving.

A round is over when every neighbour has shown that it lacks them too. The count of rounds starts again when a member
is missing, a neighbour has more from one of their writers, or the log comes to lack other successors. A node that is
alone counts no rounds: it disagrees with nobody, and a removed member may yet return.

Until this is decided, a node that has neither the old value nor its successor repairs no removals.
"""

from __future__ import annotations

from nodes.gossip.config import GossipConfig
from nodes.gossip.log import Log
from nodes.gossip.members import Members
from nodes.gossip.messages import Have

ROUNDS = 3
"""the rounds that it takes in a mesh. In other overlays it takes this many for each member, as updates need time to
travel from a distant holder to a neighbour
"""


class LostSuccessors:
    """The evidence that the successors which a log lacks are lost."""

    __slots__ = ("_is_mesh", "_lacking", "_members", "_rounds", "_wanted")

    def __init__(self, members: Members, config: GossipConfig) -> None:
        self._members = members
        self._is_mesh = config.overlay == "mesh"
        self._wanted: Have = {}
        self._lacking: set[str] = set()
        """the peers that have shown in this round that they lack all of ``_wanted``"""
        self._rounds = 0

    def shown(self, peer: str, have: Have, log: Log) -> None:
        """Note that ``peer`` has the version vector ``have``."""
        if any(have.get(origin, 0) > log.have.get(origin, 0) for origin in self._wanted):
            self._restart()
        elif self._wanted:
            self._lacking.add(peer)

    def are_lost(self, log: Log) -> bool:
        """Return whether the log should give up its needs. Call this once in each probe interval."""
        members, wanted = self._members, log.unmet_needs()
        if not wanted or wanted != self._wanted or members.missing() or members.alone:
            self._wanted = wanted
            self._restart()
            return False
        if all(peer in self._lacking for peer in members.near if members.may_reach(peer, ("alive",))):
            self._lacking.clear()
            self._rounds += 1
        return self._rounds >= ROUNDS * (1 if self._is_mesh else members.size)

    def _restart(self) -> None:
        self._lacking.clear()
        self._rounds = 0
