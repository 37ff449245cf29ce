"""The rules of how a node with tombstones learns which members have the same updates."""

from __future__ import annotations

from nodes.gossip.invariants.observed import NODES_MAX, Observed
from nodes.gossip.messages import Ack, Ping


class Agreement:
    """Checks that one node asks for agreement and, outside a mesh, passes on both questions and answers."""

    def __init__(self, seen: Observed) -> None:
        self._seen, self._core = seen, seen.core
        self._relays = seen.core.config.overlay != "mesh" and len(seen.core.members.names) <= NODES_MAX
        self.same: set[str] = set()
        """the members that probes have shown to have the node's updates"""
        self._wanted: set[str] = set()
        """the members about which a neighbour has asked in vain since the node's last ping"""

    def received(self, src: str, message: Ping | Ack) -> None:
        seen = self._seen
        if not self._relays:
            return
        if message.held == self._core.replica.log.checksum:
            self.same.update((src, *message.same))
            self._wanted -= self.same
        if (
            type(message) is Ping
            and message.same
            and len(seen.sends) == 1
            and (told := seen.sends[0].message.same)
        ):
            seen.expect(self.same.issubset(told), "tell {} which members had the same updates", src)
            self._wanted = {*self._core.members.names}.difference(told)

    def ping_sent(self, ping: Ping) -> None:
        seen, log = self._seen, self._core.replica.log
        if ping.seq and seen.written == seen.stored:
            if self._wanted and seen.living(self._wanted):
                seen.expect(ping.same, "ask on a neighbour's behalf which members had the same updates")
            if log.size - len(seen.logged.live) > sum(
                dot not in seen.logged.live for dot in log.have.items()
            ):
                seen.expect(ping.same, "ask which members had its tombstones")
        self._wanted.clear()
