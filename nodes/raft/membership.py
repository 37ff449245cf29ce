"""Tracks cluster membership from the configuration entries in the log (Raft thesis, chapter 4)."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any

from nodes import kernel
from nodes.raft.configurations import Configuration, Configurations
from nodes.raft.member import LEADER
from nodes.raft.messages import Entry
from nodes.raft.service import Service


class Membership(Service):
    """The layer of a Raft node that applies the membership configurations in its log."""

    def _read_members(self, index: int, members: Configuration | None) -> None:
        """Rebuild the configuration history from a base configuration and the log entries after ``index``.

        ``members`` is the configuration at ``index``; None means the cluster's initial one.
        """
        if members is None:
            index, members = 0, self.founders
        self.configurations = Configurations(index, members)
        first = max(index, self.log.start) + 1
        self._find_members(first, self.log.slice(first, self.log.last_index))

    def _find_members(self, first: int, entries: Iterable[Entry]) -> bool:
        """Note the configurations among new log entries, from index ``first`` on. Returns whether there are any."""
        found = False
        for index, entry in enumerate(entries, first):
            if entry.members is not None:
                self.configurations.add(index, entry.members)
                found = True
        return found

    def _reconfigure(self) -> None:
        """Switch to the latest configuration in the log if it has changed."""
        index, members = self._configuration()
        if members != self.members:
            self._adopt(index, members)

    def _configuration(self) -> tuple[int, Configuration]:
        return self.configurations.at(self._configured_at())

    def _adopt(self, index: int, members: Configuration) -> None:
        before = self.peers
        self._set_members(members)
        data = {"index": index, "voters": sorted(members.voters), "learners": sorted(members.learners)}
        self._trace("members", data)
        if self.role is LEADER:
            self._update_followers(before)

    def _update_followers(self, before: tuple[str, ...]) -> None:
        """Update the leader's replication and heartbeat state after a membership change.

        ``before``: the other members of the previous configuration.
        """
        for peer in self.peers:
            if peer not in before:
                self.next[peer] = self.log.last_index + 1
                self.match[peer] = self.match_at_tick[peer] = 0
        self._stop_sending(*(peer for peer in before if peer not in self.peers))
        self.rounds.change(self.members.voters, self.quorum - self.own_vote)
        # Invalidate the lease: it was granted by a majority of the old configuration.
        self.lease_after = self.rounds.number
        self._finish_reads()  # if the leader is now the only voter, pending reads can complete

    def _settle_members(self, index: int, members: Configuration) -> None:
        """Note that a configuration is committed, and answer the client that requested it."""
        self.configurations.committed(index)
        self._reconfigure()
        change = members.change
        if change is None or change.reply is None:
            return
        if not self._is_duplicate(change.client, change.msg_id):
            self.sessions.note(change.client, change.msg_id, change.reply)
        if (change.client, change.msg_id) in self.pending:
            origin = self.pending.pop((change.client, change.msg_id))
            self._answer(change.client, change.msg_id, change.reply, origin)

    # --- removed members (thesis 4.2.3) -------------------------------------------------------------------

    def _removal_of(self, name: str) -> int:
        """Return evidence that ``name`` was removed: the log index of the last committed configuration.

        Return 0 if that configuration still includes ``name``.
        """
        index, members = self.configurations.at(self.commit)
        return 0 if name in members else index

    def _heard_of_removal(self, index: int) -> bool:
        """Return whether to believe a peer's report that the configuration at log ``index`` excludes this node.

        The report is ignored if the local log has a newer configuration. An ``index`` of 0 means no report.
        """
        return 0 < index >= self.configurations.at(self.log.last_index)[0]

    def _no_leader(self) -> dict[str, Any]:
        """Return an "unavailable" error that says why: this node is a spare, was removed, or knows no leader."""
        if not self.members.voters:
            why = f"{self.id} is a spare: it belongs to no cluster yet"
        elif not self._may_stand():
            why = f"{self.id} was removed from the cluster"
        else:
            why = "no leader is known"
        return kernel.error(kernel.TEMPORARILY_UNAVAILABLE, why)
