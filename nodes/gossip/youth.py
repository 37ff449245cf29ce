"""The initial sync: decides how long a member that starts empty waits for its peers' data.

A member is *young* while it waits. It may have lost its disk: then clients have seen data here that it does not have
yet, and cannot remove or overwrite. In a new cluster no member has any data, so nobody needs to wait. A member
assumes that the cluster is new if most members are young, as not so many lose their disks at once.
"""

from __future__ import annotations

from nodes.gossip.log import Log
from nodes.gossip.messages import Compare, Have

ASKED_MAX = 8
"""if this many other members have no data either, a new member concludes that the whole cluster is new"""


class Youth:
    """The state of a new member's initial sync. ``neighbours``: how many peers could send it data."""

    __slots__ = ("_aim", "_needed", "_young", "lasts")

    def __init__(self, neighbours: int, *, lasts: bool) -> None:
        self.lasts = lasts
        self._needed = min((neighbours + 1) // 2, ASKED_MAX)
        self._young: set[str] = set()
        """other new members, which wait for data as well"""
        self._aim: Have | None = None
        """the wait ends when this member has all updates in this version vector: that of the member with data which
        answered last
        """

    def hear(self, member: str, message: Compare) -> None:
        if not self.lasts:
            return
        if message.young:
            self._young.add(member)
        else:
            self._aim = message.have

    def is_over(self, log: Log) -> bool:
        """Return whether this member has all updates of another one, or the whole cluster seems to be new."""
        return len(self._young) >= self._needed or (self._aim is not None and not log.lacks(self._aim))

    def end(self) -> None:
        self.lasts = False
