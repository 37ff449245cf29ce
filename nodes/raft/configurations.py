"""Cluster membership configurations, as stored in the Raft log (Raft thesis, chapter 4)."""

from __future__ import annotations

from typing import Any

import msgspec


class Change(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """A requested membership change. It is stored in the log, so that a new leader can complete it."""

    client: str
    msg_id: int
    kind: str
    """the type of the request"""
    joins: str = ""
    """the member that is to become a voter; "": none"""
    leaves: str = ""
    """the member that is to be removed, once the new one votes; "": none"""
    reply: dict[str, Any] | None = None
    """the answer to the client once this configuration is committed; None: the change needs another configuration"""


class Configuration(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """A cluster's voters and learners, each as a map from name to peer address ("" if unknown)."""

    voters: dict[str, str]
    learners: dict[str, str] = {}
    """members that get the log and do not vote yet"""
    change: Change | None = None
    """the change that made this configuration"""

    def __contains__(self, name: str) -> bool:
        return name in self.voters or name in self.learners

    @property
    def under_way(self) -> Change | None:
        """The membership change that produced this configuration, if it is unfinished; else None."""
        return self.change if self.change is not None and self.change.reply is None else None


class Configurations:
    """The last committed membership configuration and all later ones, each with its log index."""

    __slots__ = ("_known",)

    def __init__(self, index: int, first: Configuration) -> None:
        self._known = [(index, first)]

    def add(self, index: int, configuration: Configuration) -> None:
        self._known.append((index, configuration))

    def cut(self, after: int) -> bool:
        """Drop the configurations beyond index ``after`` on log truncation. Return whether any were dropped."""
        had = len(self._known)
        while len(self._known) > 1 and self._known[-1][0] > after:
            self._known.pop()
        return len(self._known) < had

    def at(self, index: int) -> tuple[int, Configuration]:
        """Return the configuration in effect at ``index``, as (index of its log entry, configuration)."""
        return next((found for found in reversed(self._known) if found[0] <= index), self._known[0])

    def address(self, name: str) -> str:
        """Return a node's address from the latest configuration that has one, or ""."""
        for _, members in reversed(self._known):
            if address := members.voters.get(name) or members.learners.get(name):
                return address
        return ""

    def committed(self, index: int) -> None:
        """Remove configurations before the last committed one."""
        while len(self._known) > 1 and self._known[1][0] <= index:
            del self._known[0]
