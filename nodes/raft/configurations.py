"""Cluster membership configurations, as stored in the Raft log (Raft thesis, chapter 4)."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import TYPE_CHECKING, Any

import msgspec

if TYPE_CHECKING:
    from nodes.raft.log import Log
    from nodes.raft.messages import Entry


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

    def listing(self) -> dict[str, dict[str, str]]:
        """Return each member's state and address, for the response to ``members``."""
        return {
            name: {
                "state": "voter" if name in self.voters else "learner",
                **({"address": address} if address else {}),
            }
            for name, address in sorted({**self.voters, **self.learners}.items())
        }


class Configurations:
    """The last committed configuration and all later ones, each with its log index; and the nodes' addresses."""

    __slots__ = ("_founders", "_introduced", "_known", "book")

    def __init__(self, founders: tuple[str, ...]) -> None:
        self._founders = founders
        self._known = [(0, Configuration(dict.fromkeys(founders, "")))]
        self.book: Mapping[str, str] = {}
        """node name -> address, as configured at startup"""
        self._introduced: dict[str, str] = {}

    @property
    def latest(self) -> tuple[int, Configuration]:
        """The last configuration in the log, as (index of its entry, configuration)."""
        return self._known[-1]

    def at(self, index: int) -> tuple[int, Configuration]:
        """Return the configuration in effect at ``index``, as (index of its entry, configuration)."""
        return next((found for found in reversed(self._known) if found[0] <= index), self._known[0])

    def rebuild(self, index: int, members: Configuration | None, log: Log) -> None:
        """Start over from the configuration at ``index`` and the later ones in ``log``.

        None means the founders. So does a configuration without voters, which spares of earlier releases wrote.
        """
        if members is None or not members.voters:
            index, members = 0, Configuration({name: self.book.get(name, "") for name in self._founders})
        self._known = [(index, members)]
        first = max(index, log.start) + 1
        self.overwrite(first, log.slice(first))

    def add(self, index: int, configuration: Configuration) -> None:
        self._known.append((index, configuration))

    def overwrite(self, first: int, entries: Iterable[Entry]) -> bool:
        """Note that the log has ``entries`` from index ``first`` on. Return whether that affects a configuration."""
        known, changed = self._known, False
        while len(known) > 1 and known[-1][0] >= first:
            known.pop()
            changed = True
        for index, entry in enumerate(entries, first):
            if entry.members is not None:
                known.append((index, entry.members))
                changed = True
        return changed

    def committed(self, index: int) -> None:
        """Remove configurations before the last committed one."""
        while len(self._known) > 1 and self._known[1][0] <= index:
            del self._known[0]

    def introduce(self, addresses: Mapping[str, str]) -> None:
        """Note addresses that a leader or a candidate reported, for nodes that the log may not list yet."""
        self._introduced.update((name, address) for name, address in addresses.items() if address)

    def address(self, name: str) -> str:
        """Return a node's address: from the latest configuration that has one, else as introduced, else ""."""
        for _, members in reversed(self._known):
            if address := members.voters.get(name) or members.learners.get(name):
                return address
        return self._introduced.get(name, "")
