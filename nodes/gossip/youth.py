"""The initial sync: decides how long a member that starts empty waits for its peers' data.

A waiting member is called *young*. It waits because it may have lost its disk, and cannot remove or overwrite values
that it has not fetched yet. The wait ends when it has caught up with all live peers that have shown it data, or when
the cluster turns out to be new: no live peer is known to have data, and either

- the whole address book is young, or
- the other nodes, which may hold the data, have had a probe interval to respond, and the young ones are a majority of
  the address book, or of both the founders and the current members.

Young members pass on the names of other young ones, so the count does not depend on the overlay.
"""

from __future__ import annotations

from nodes.gossip.config import GossipConfig
from nodes.gossip.log import Log
from nodes.gossip.members import Members
from nodes.gossip.messages import Compare, Have

ASKED_MAX = 8
"""if this many other members have no data either, they count as a majority, however large the cluster is"""


def _is_majority(some: int, of: int) -> bool:
    return 2 * some > of or some > ASKED_MAX


class Youth:
    """The state of the initial sync. ``lasts`` is true while the member is waiting."""

    __slots__ = ("_aims", "_members", "_rounds", "_young", "lasts")

    def __init__(self, members: Members, config: GossipConfig, *, lasts: bool) -> None:
        self.lasts = lasts
        self._members = members
        self._young = {members.me}
        """the nodes that are known to wait for data"""
        self._aims: dict[str, Have] = {}
        """peer that has data -> the version vector last received from it"""
        self._rounds = 1 + config.probe_interval_ms // config.gossip_interval_ms
        """how many more rounds of asking pass before silent nodes count as not started"""

    def others(self) -> tuple[str, ...]:
        """Return the other young nodes to tell a peer about."""
        return tuple(sorted(self._young - {self._members.me})[:ASKED_MAX]) if self.lasts else ()

    def hear(self, member: str, message: Compare) -> None:
        if not self.lasts:
            return
        if message.young:
            self._young.update(filter(self._members.is_listed, (member, *message.also_young)))
            self._aims.pop(member, None)  # it has lost its data too
        elif member != self._members.me:
            self._young.discard(member)
            self._aims[member] = message.have

    def asked(self) -> None:
        """Count a round in which this member asked its peers for data."""
        self._rounds -= 1

    def is_over(self, log: Log) -> bool:
        """Return whether the initial sync is over: this node has caught up with its peers, or the cluster is new."""
        ahead = [peer for peer, have in self._aims.items() if log.lacks(have)]
        if any(self._members.may_reach(peer, ("alive", "suspect")) for peer in ahead):
            return False
        return len(ahead) < len(self._aims) or self._is_new()

    def _is_new(self) -> bool:
        members, young = self._members, self._young
        if self._rounds > 0:
            return len(young) == len(members.names)
        if _is_majority(len(young), len(members.names)):
            return True
        current = [name for name in members.names if name in young or not members.has_left(name)]
        founders = [name for name in current if members.is_founder(name)]
        return all(
            _is_majority(len(young.intersection(group)), len(group)) for group in (current, founders) if group
        )

    def end(self) -> None:
        self.lasts = False
        self._young, self._aims = set(), {}
