"""The replicated log: sends entries, commits and applies them (section 5.3)."""

from __future__ import annotations

from typing import Any

from nodes.kernel import Send
from nodes.raft.compaction import Compaction
from nodes.raft.configurations import Configuration
from nodes.raft.messages import Append, Appended, Entries, Entry

STAMP_MS = 1000
"""the longest time between two entries while the state machine waits for a point in time, such as a lease's end"""


class Replication(Compaction):
    """The layer of a Raft node that replicates, commits and applies log entries."""

    def _append_own(
        self,
        client: str = "",
        msg_id: int = 0,
        body: dict[str, Any] | None = None,
        members: Configuration | None = None,
    ) -> None:
        time = self._cluster_ms() if self.edition >= 1 else 0
        self.log.extend((Entry(self.term, client, msg_id, body, members, time),))
        if not self.unsaved:
            self.unsaved = self.log.last_index

    def _keep_time(self) -> None:
        """Append a no-op entry to advance the state machine's clock while a deadline, such as a lease expiry, is
        pending.

        That clock advances only with log entries. One is appended at the deadline, and one every ``STAMP_MS``
        before it, so that a new leader resumes from a recent timestamp.
        """
        due, last, now = self.machine.due, self.log.last_time, self._cluster_ms()
        if due is not None and last < due and (now >= due or now - last >= STAMP_MS) and not self.successor:
            self._append_own()

    def _save_own(self) -> None:
        """Persist the leader's new entries and send them to every follower that has no backlog."""
        first, last = self.unsaved, self.log.last_index
        self.unsaved = 0
        entries = self.log.slice(first, last - first + 1)
        self._trace("append", {"index": first, "entries": [(e.term, e.identity) for e in entries]})
        self.unstored.append((self._persist((Entries(first, entries),)), last))
        for peer in self.peers:
            if self.next[peer] == first:
                while self.next[peer] <= last and self._may_send(peer):
                    self._replicate(peer)

    def _replicate(self, peer: str) -> None:
        """Send ``peer`` its next entries and advance its next index optimistically; a rejection or stall resets
        it.
        """
        first = self.next[peer]
        if first <= self.log.start:
            self._send_snapshot(peer)
            return
        entries = self.log.slice(first, self.config.append_entries_max, self.config.append_bytes_max)
        prev = first - 1
        self._out.append(Send(peer, Append(self.term, prev, self.log.term_at(prev), entries, self.commit)))
        self.next[peer] = first + len(entries)

    def _take_entries(self, src: str, m: Append) -> None:
        """Handle AppendEntries on a follower: check consistency, overwrite conflicts, append and reply."""
        log, prev = self.log, m.prev_index
        # Entries up to ``log.start`` are compacted, hence committed, so they must match the leader's.
        if prev < log.start:
            self._acknowledge(src, log.start)
            return
        if prev > log.last_index or log.term_at(prev) != m.prev_term:
            self._out.append(
                Send(src, Appended(m.term, ok=False, index=self._match_below(prev), rejected=prev))
            )
            return
        known = self._first_new(prev, m.entries)
        if known < len(m.entries):
            first = prev + known + 1
            fresh = m.entries[known:] if known else m.entries
            if first <= log.last_index:
                log.truncate(first - 1)
                self._trace("truncate", {"after": first - 1})
            log.extend(fresh)
            self._trace("append", {"index": first, "entries": [(e.term, e.identity) for e in fresh]})
            if self.configurations.cut(first - 1) | self._find_members(first, fresh):
                self._reconfigure()
            self._persist((Entries(first, fresh),))
        matched = prev + len(m.entries)
        if m.commit > self.commit:
            self._commit_to(self._known_committed(m.commit, matched))
        self._acknowledge(src, matched)

    def _match_below(self, prev: int) -> int:
        """Return the index from which the leader should retry after a mismatch at ``prev``, skipping the whole
        conflicting term (5.3).
        """
        if prev > self.log.last_index:
            return self.log.last_index
        conflict = self.log.term_at(prev)
        while prev > self.commit and self.log.term_at(prev) == conflict:
            prev -= 1
        return prev

    def _acknowledged(self, src: str, m: Appended) -> None:
        """Note how much of the leader's log the follower ``src`` has, and send it the next entries."""
        match = self.match[src]
        if m.ok:
            if src in self.sent and m.index >= self.sent[src].index and not m.lacks_state:
                self._stop_sending(src)
            if m.index > match:
                self.match[src] = m.index
                self._advance_commit()
            self.next[src] = max(self.next[src], self.match[src] + 1)
            # Send up to two batches per acknowledgement, so that the window grows as in TCP slow start.
            for _ in range(2):
                if self.next[src] <= self.log.last_index and self._may_send(src):
                    self._replicate(src)
        elif (m.rejected > match or m.index >= match) and max(m.index, match) < self.next[src] - 1:
            # A rejection is stale if the follower has acknowledged that entry since. Its hint skips a whole term, and
            # so can be below the match index even if it is not stale (etcd's ``MaybeDecrTo``).
            self.next[src] = max(m.index, match) + 1
            self._replicate(src)

    def _count_stored(self, token: int) -> None:
        while self.unstored and self.unstored[0][0] <= token:
            self.match[self.id] = max(self.match[self.id], self.unstored.popleft()[1])
        self._advance_commit()

    def _advance_commit(self) -> None:
        match = self.match
        matches = [self._own_match() if voter == self.id else match[voter] for voter in self._counted()]
        matches.sort(reverse=True)
        index = matches[self.quorum - 1]
        if index > self.commit and self._may_commit(index):
            self._commit_to(index)

    # --- applying (5.3) -------------------------------------------------------------------------------------

    def _commit_to(self, index: int) -> None:
        if index <= self.commit or self.lacks_state:
            return
        first, self.commit, time_ms = self.commit + 1, index, -1
        self._trace("commit", {"index": index, "term": self.term, "entry_term": self.log.term_at(index)})
        for i, entry in enumerate(self.log.slice(first, index + 1 - first), first):
            if entry.time != time_ms:
                time_ms = entry.time
                self.machine.pass_time(self._time_of(entry))
                self.sessions.now = max(self.sessions.now, time_ms)
            if entry.body is not None:
                self._apply(entry.client, entry.msg_id, entry.body)
            elif entry.members is not None:
                self._settle_members(i, entry.members)
        self._trace("apply", {"index": index, "state": self.machine.digest})
        self.sessions.sweep()
        self._compact()

    def _apply(self, client: str, msg_id: int, body: dict[str, Any]) -> None:
        if not self._is_duplicate(client, msg_id):
            self.sessions.note(client, msg_id, self.machine.apply(body))
        if (client, msg_id) in self.pending:
            origin = self.pending.pop((client, msg_id))
            self._answer(client, msg_id, self.sessions.reply(client, msg_id), origin)
