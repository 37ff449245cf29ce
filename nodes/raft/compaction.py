"""Log compaction: saving, sending and installing snapshots (Raft paper section 7, thesis chapter 5).

Snapshots are written and sent one chunk at a time, so the node keeps serving. Waiting for each chunk to become
durable provides backpressure. A peer that needs compacted entries gets a fresh snapshot, not the one on disk.
"""

from __future__ import annotations

from collections.abc import Iterator

from nodes.kernel import Send
from nodes.raft.log import Log
from nodes.raft.member import LEADER, LONG_AGO, MS
from nodes.raft.membership import Membership
from nodes.raft.messages import (
    Appended,
    Beginning,
    Entries,
    HardState,
    InstallSnapshot,
    RaftRecord,
    Snapshot,
    SnapshotArrived,
)
from nodes.raft.snapshots import Incoming, Outgoing

PATIENCE = 10
"""a peer that has answered no heartbeat for this many election time-outs gets no snapshot"""


class Compaction(Membership):
    """A member that takes snapshots of its state, so that it can delete old entries of its log."""

    def _compact(self) -> None:
        """Start a snapshot if one is due, and drop old in-memory log entries that no follower needs."""
        if self.edition < 1:
            return  # some members may run an earlier release, which cannot take snapshots
        arriving = self.incoming is not None and self.incoming.index > self.commit
        if self.saving is None and not arriving and self._is_due():
            self._begin_saving()
        log, config = self.log, self.config
        upto = max(self.commit - config.log_entries_max, log.first_within(config.log_bytes_max, self.commit))
        # ``log.drop`` copies the log, so wait until many entries can be dropped at once.
        least = log.start + config.log_entries_max // 16
        if upto > least and (upto := min([upto, *self._needed()])) > least:
            log.drop(upto)

    def _needed(self) -> Iterator[int]:
        """Yield, for each follower, the index beyond which the leader must retain log entries.

        This is the follower's match index, or the index of the snapshot that it is receiving. Followers are skipped
        if they are unresponsive, or so far behind that a snapshot would be cheaper.
        """
        enough = self.config.log_bytes_max + self.saved_bytes
        first = self.log.first_within(enough, self.commit)
        for peer in self.peers if self.role is LEADER else ():
            if peer in self.sent:
                yield self.sent[peer].index
            elif self.match[peer] >= first and self._answers(peer):
                yield self.match[peer]

    # --- saving and restoring snapshots -------------------------------------------------------------------

    def _is_due(self) -> bool:
        """Return whether the log is big enough relative to the state to justify a snapshot (Raft thesis 5.1.3)."""
        written = self.log.bytes_at(self.commit) - self.saved_at
        many = self.commit - self.saved_index >= self.config.log_entries_max
        return (many or written >= self.config.log_bytes_max) and written >= self.saved_bytes // 2

    def _begin_saving(self) -> None:
        self.incoming = None
        self.saving = self._outgoing()
        self.saved_index, self.saved_at = self.commit, self.log.bytes_at(self.commit)
        self.saving_token = self._persist(self._essentials(), compacts="begins")

    def _outgoing(self) -> Outgoing:
        index = self._snapshot_index()
        return Outgoing(index, self.log.term_at(index), self._members_at(index), self.machine, self.sessions)

    def _essentials(self) -> tuple[RaftRecord, ...]:
        """Return the records needed to recover without a snapshot: term, vote, commit point and uncommitted
        entries.
        """
        hard, at = HardState(self.term, self.vote, self.edition, self.fresh), self.commit
        rest = self.log.slice(at + 1)
        beginning = Beginning(at, self.log.term_at(at), self._members_at(at))
        return (hard, beginning, *((Entries(at + 1, rest),) if rest else ()))

    def _save_next_piece(self) -> None:
        """Write the next snapshot chunk once the previous one is durable, or finish the snapshot after the last
        chunk.
        """
        saving = self.saving
        if saving is None or self.stored < self.saving_token:
            return
        if not saving.done:
            piece = saving.take(self.config.snapshot_piece_bytes)
            self.saving_token = self._persist((piece,), compacts="goes on")
            return
        self._stop_saving()
        self.saved_bytes = saving.bytes
        latest = self._latest(saving.index)
        if latest:
            self._persist(latest, compacts="goes on")
        self._persist((), compacts="ends")

    def _stop_saving(self) -> None:
        if self.saving is not None:
            self.saving.close()
            self.saving = None

    def _latest(self, index: int) -> tuple[RaftRecord, ...]:
        """Return log records for the last few entries covered by the snapshot at ``index``.

        Retaining these entries lets a slightly lagging follower catch up without a snapshot.
        """
        log = self.log
        first = log.first_within(self.config.snapshot_piece_bytes, index) if log.start < index else index
        if first == index:
            return ()
        return Beginning(first, log.term_at(first)), Entries(first + 1, log.slice(first + 1, index - first))

    def _recover(self, state: Incoming | None) -> None:
        """Restore the snapshot read from disk. If it is lost and the log is compacted, set ``lacks_state``, so that
        the node waits for a snapshot from the leader.
        """
        self.lacks_state = self.log.start > (state.index if state is not None else 0)
        if self.lacks_state:
            self.commit = self.log.start
        elif state is not None:
            self._restore(state)

    def _restore(self, state: Incoming) -> None:
        state.machine.loaded(state.sessions.now)
        self.machine, self.sessions, self.commit = state.machine, state.sessions, state.index
        self.saved_index, self.saved_at = state.index, self.log.bytes_at(state.index)
        self.saved_bytes = state.bytes
        self._trace("commit", {"index": state.index, "term": self.term, "entry_term": state.term})
        self._trace("apply", {"index": state.index, "state": self.machine.digest})

    # --- sending snapshots to followers -------------------------------------------------------------------

    def _send_snapshot(self, peer: str) -> None:
        """Start sending a snapshot to a lagging peer, or resend the current chunk if its acknowledgement is
        overdue.
        """
        outgoing = self.sent.get(peer)
        if not self._answers(peer):
            # Abort the transfer to an unresponsive peer: its copy-on-write snapshot would keep growing.
            self._stop_sending(peer)
            return
        if outgoing is not None and self.now_ns - outgoing.since_ns < self.config.election_ms_max * MS:
            return
        if outgoing is None:
            self.sent[peer] = outgoing = self._outgoing()
            outgoing.take(self.config.snapshot_piece_bytes)
        else:
            outgoing.repeated = True
        self._send_piece(peer, outgoing)

    def _answers(self, peer: str) -> bool:
        """Return whether the peer answered a heartbeat within the last ``PATIENCE`` election timeouts."""
        silence_ns = self.now_ns - self.answered_ns.get(peer, LONG_AGO)
        return silence_ns < PATIENCE * self.config.election_ms_max * MS

    def _send_piece(self, peer: str, outgoing: Outgoing) -> None:
        assert outgoing.piece is not None
        outgoing.since_ns = self.now_ns
        self._out.append(Send(peer, InstallSnapshot(self.term, outgoing.piece, outgoing.done)))

    def _on_snapshot_arrived(self, src: str, m: SnapshotArrived) -> None:
        """Handle a snapshot chunk acknowledgement: send the next chunk, or start over if the follower lost some."""
        if self.role is not LEADER or m.term != self.term or src not in self.peers:
            return
        outgoing = self.sent.get(src)
        if outgoing is None or outgoing.piece is None:
            if m.number == 0 and self._may_read():
                self._send_snapshot(src)
        elif m.index != outgoing.index:
            if m.index > outgoing.index:
                self._stop_sending(src)  # it is too old; the follower will ask again
        elif m.number >= outgoing.piece.number and not outgoing.done:
            outgoing.take(self.config.snapshot_piece_bytes)
            self._send_piece(src, outgoing)
        elif m.number < outgoing.piece.number - 1 and (outgoing.repeated or not m.number):
            # Until the chunk has been repeated, a low number is more likely a late acknowledgement than a loss.
            self._stop_sending(src)
            self._send_snapshot(src)

    # --- receiving snapshots from the leader --------------------------------------------------------------

    def _take_piece(self, src: str, m: InstallSnapshot) -> None:
        """Store a chunk of the leader's snapshot, and install the snapshot after the last chunk."""
        piece = m.piece
        if self.lacks_state or not (piece.index <= self.commit or self.log.has(piece.index, piece.term)):
            if piece.index < self.log.start:
                # This snapshot ends before the local log starts, so ask for a later one. A new leader can send it
                # while its commit index is still behind.
                self._out.append(Send(src, SnapshotArrived(m.term, self.log.start, 0)))
                return
            if not self._add_piece(piece):
                held = self.incoming
                have = held.number if held and (held.leader_term, held.index) == (m.term, piece.index) else 0
                arrived = SnapshotArrived(m.term, piece.index, have)
                self._out.append(Send(src, arrived, self._durable(self.token)))
                return
            token = self._persist((piece,), compacts="goes on")
            if not m.last:
                arrived = SnapshotArrived(m.term, piece.index, piece.number)
                self._out.append(Send(src, arrived, self._durable(token)))
                return
            self._install()
        self._acknowledge(src, piece.index)

    def _acknowledge(self, leader: str, index: int) -> None:
        """Tell the leader that the log matches its own up to ``index``, once that is durable."""
        answer = Appended(self.term, ok=True, index=index, lacks_state=self.lacks_state)
        self._out.append(Send(leader, answer, self._durable(self.token)))

    def _add_piece(self, piece: Snapshot) -> bool:
        """Add a chunk to the incoming snapshot. Return False if the chunk is out of sequence."""
        incoming = self.incoming
        if incoming is not None and incoming.leader_term == self.term and piece.index <= incoming.index:
            return incoming.take(
                piece
            )  # a late first chunk, of this snapshot or an earlier one, starts nothing
        if piece.number > 1:
            return False
        self._stop_saving()
        self._persist(self._essentials(), compacts="begins")
        self.incoming = Incoming(piece, self.machine_type(), self.config.session_ms, self.term)
        return True

    def _install(self) -> None:
        """Install a fully received snapshot. Discard the log unless it contains the snapshot's last entry."""
        state, self.incoming = self.incoming, None
        assert state is not None
        if not self.log.has(state.index, state.term):
            self.log = Log(state.index, state.term)
        self._trace("snapshot", {"last_index": self.log.last_index, "last_term": self.log.last_term})
        self.lacks_state = False
        self._read_members(state.index, state.members)
        self._reconfigure()
        self._restore(state)
        self._persist((Beginning(state.index, state.term, state.members),), compacts="ends")

    def _ask_for_state(self) -> None:
        """Ask the leader for a snapshot if all snapshots on this disk were damaged."""
        if self.lacks_state and self.leader is not None:
            self._out.append(Send(self.leader, SnapshotArrived(self.term, 0, 0)))
