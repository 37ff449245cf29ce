"""The initial sync: decides how long a member that starts empty waits for its peers' data.

A waiting member is called *young*. It waits because it may have lost its disk, and cannot remove or overwrite values
that it has not fetched yet. If half of its neighbours (or ``ASKED_MAX`` of them) are young too, the cluster is
assumed to be new and the wait ends.
"""

from __future__ import annotations

from nodes.gossip.log import Log
from nodes.gossip.messages import Compare, Have

ASKED_MAX = 8
"""if this many other members have no data either, a new member concludes that the whole cluster is new"""


class Youth:
    """The state of the initial sync, in which a member that starts empty waits for its peers' data.

    ``neighbours`` is the number of peers that the member gossips with. ``lasts`` is true while the member is waiting.
    """

    __slots__ = ("_aim", "_needed", "_young", "lasts")

    def __init__(self, neighbours: int, *, lasts: bool) -> None:
        self.lasts = lasts
        self._needed = min((neighbours + 1) // 2, ASKED_MAX)
        self._young: set[str] = set()
        """other new members, which wait for data as well"""
        self._aim: Have | None = None
        """the version vector last received from a peer that has data; the wait ends when this member has caught up to
        it
        """

    def hear(self, member: str, message: Compare) -> None:
        if not self.lasts:
            return
        if message.young:
            self._young.add(member)
        else:
            self._aim = message.have

    def is_over(self, log: Log) -> bool:
        """Return whether the initial sync is over: this member has caught up with a peer, or the cluster is new."""
        return len(self._young) >= self._needed or (self._aim is not None and not log.lacks(self._aim))

    def end(self) -> None:
        self.lasts = False
