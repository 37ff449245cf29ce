"""Chunked snapshots of the state machine and client sessions (Raft paper section 7, thesis chapter 5).

Chunks are ``Snapshot`` records numbered from 1. The first holds the scalar fields, the rest hold the tables. The
same format is written to disk and sent to lagging followers, one chunk at a time, so the node keeps serving. Waiting
for each chunk to become durable provides backpressure. A follower gets a fresh snapshot, not the one on disk.

A chunk on disk holds whole items. One that is too large for a message is cut into several for the transfer.

While it sends a snapshot, a leader retains the entries that follow it. It starts over with a new snapshot if the
follower stalls for ten times ``election_ms_max`` and those entries exceed ``log_bytes_max`` plus the snapshot's size.

A node whose snapshots are all damaged may have a log so long that no other node can be elected. It then leads just
long enough to replicate that log and transfer leadership.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

import msgspec
from msgspec.structs import replace

from nodes.kv import KeyValue
from nodes.machine import Machine
from nodes.raft.config import RaftConfig
from nodes.raft.configurations import Configuration
from nodes.raft.messages import InstallSnapshot, Snapshot, SnapshotArrived
from nodes.sessions import Sessions
from nodes.tables import Image, read

_encode = msgspec.msgpack.Encoder().encode
_decode_figures = msgspec.msgpack.Decoder(tuple[int | None, ...]).decode
_decode_text = msgspec.json.Decoder(tuple[list[Any], dict[str, tuple[int, dict[str, Any]]]]).decode
_NO_ITEMS = _encode([])

CUT_BYTES_MAX = 8_000_000
"""the largest size to which a chunk is cut. Twice as much fits into a frame, in either encoding"""


class Outgoing:
    """A point-in-time snapshot that is encoded chunk by chunk while the state machine keeps running."""

    __slots__ = ("_figures", "_image", "_members", "_rest", "bytes", "index", "piece", "term")

    def __init__(
        self, index: int, term: int, members: Configuration | None, machine: Machine, sessions: Sessions
    ) -> None:
        self.index = index
        self.term = term
        self._members = members
        self._figures = _encode((*machine.figures, sessions.now))
        self._image = Image((*machine.tables, sessions))
        self._rest = memoryview(b"")
        """what is left of a chunk that was cut"""
        self.piece: Snapshot | None = None
        """the piece that was made last; None before the first one"""
        self.bytes = 0

    @property
    def done(self) -> bool:
        """Whether the last chunk has been produced."""
        return self.piece is not None and self._image.done and not self._rest

    @property
    def is_cut(self) -> bool:
        """Whether the chunk that was made last ends within an item."""
        return bool(self._rest)

    def take(self, size: int, *, may_cut: bool = False) -> Snapshot:
        """Encode the next chunk, of about ``size`` bytes. Unless ``may_cut``, a large item makes it any size."""
        if self.piece is None:
            self.piece = Snapshot(self.index, self.term, self._figures, self._members, 1)
        else:
            rest, most = self._rest or memoryview(self._image.take(size)), min(size, CUT_BYTES_MAX)
            end = most if may_cut and len(rest) > 2 * most else len(rest)
            state, self._rest = bytes(rest[:end]), rest[end:]
            self.piece = Snapshot(self.index, self.term, state, number=self.piece.number + 1)
        self.bytes += len(self.piece.state)
        return self.piece

    def close(self) -> None:
        self._image.close()


class Incoming:
    """A snapshot loaded in chunks, from disk or the leader, into an empty ``machine``, so far up to ``number``."""

    __slots__ = ("_parts", "bytes", "index", "machine", "members", "number", "sessions", "term")

    def __init__(self, first: Snapshot, machine: Machine, session_ms: int) -> None:
        self.index, self.term, self.number, self.members = (
            first.index,
            first.term,
            first.number,
            first.members,
        )
        self.machine = machine
        self.sessions = Sessions(session_ms)
        self.bytes = len(first.state)
        self._parts: list[bytes] = []
        *figures, now = _decode_figures(first.state)
        machine.figures, self.sessions.now = tuple(figures), now or 0

    def take(self, piece: Snapshot, *, cut: bool = False) -> Snapshot | None:
        """Load a chunk, and return the record to store. None if it is out of sequence or of another snapshot.

        The record of a ``cut`` chunk is empty. Its bytes go into the record of the chunk that completes it.
        """
        if (piece.index, piece.term, piece.number) != (self.index, self.term, self.number + 1):
            return None
        self.number += 1
        self.bytes += len(piece.state)
        self._parts.append(piece.state)
        if cut:
            return replace(piece, state=_NO_ITEMS)
        state, self._parts = b"".join(self._parts), []
        read(state, (*self.machine.tables, self.sessions))
        return replace(piece, state=state)


def upgraded(record: Snapshot, session_ms: int) -> Iterator[Snapshot]:
    """Yield a stored record as chunks. A log in format 2 has a whole key-value store in one record of text."""
    if record.number:
        yield record
        return
    (state, replies), machine, sessions = _decode_text(record.state), KeyValue(), Sessions(session_ms)
    machine.load(state)
    for client, (msg_id, reply) in replies.items():
        sessions.note(client, msg_id, reply)
    snapshot = Outgoing(record.index, record.term, record.members, machine, sessions)
    while not snapshot.done:
        yield snapshot.take(CUT_BYTES_MAX)


class Transfer:
    """A snapshot on its way from a leader to one follower. One chunk is in flight at a time."""

    __slots__ = ("_number", "_outgoing", "_repeated", "_size", "advanced_ns", "index", "sent_ns")

    def __init__(self, outgoing: Outgoing, size: int) -> None:
        self._outgoing, self._size = outgoing, size
        self.index = outgoing.index
        self.advanced_ns = self.sent_ns = self._number = 0
        """when the chunk in flight was first and last sent, and its number"""
        self._repeated = False

    @property
    def bytes(self) -> int:
        return self._outgoing.bytes

    @property
    def chunk_bytes(self) -> int:
        """The size of the chunk in flight."""
        piece = self._outgoing.piece
        return 0 if piece is None else len(piece.state)

    def advance(self, term: int, now_ns: int) -> InstallSnapshot:
        """Return the message with the next chunk."""
        piece = self._outgoing.take(self._size, may_cut=True)
        self.advanced_ns = self.sent_ns = now_ns
        self._number, self._repeated = piece.number, False
        return InstallSnapshot(term, piece, self._outgoing.done, self._outgoing.is_cut)

    def repeat(self, term: int, now_ns: int) -> InstallSnapshot:
        """Return the message with the chunk in flight again."""
        assert self._outgoing.piece is not None
        self.sent_ns, self._repeated = now_ns, True
        return InstallSnapshot(term, self._outgoing.piece, self._outgoing.done, self._outgoing.is_cut)

    def has_arrived(self, m: SnapshotArrived) -> bool:
        """Return whether the follower has the chunk in flight, and waits for another."""
        return m.index == self.index and m.number >= self._number and not self._outgoing.done

    def is_lost(self, m: SnapshotArrived) -> bool:
        """Return whether the follower lacks chunks that it had acknowledged.

        Until the chunk in flight has been repeated, a low number above 0 is more likely a late acknowledgement.
        """
        return m.index == self.index and m.number < self._number - 1 and (self._repeated or not m.number)

    def close(self) -> None:
        self._outgoing.close()


class Snapshots:
    """The snapshots on a node's disk: the last one, and the one being written, its own or a leader's."""

    __slots__ = ("_leader_term", "_log_bytes", "bytes", "incoming", "index", "saving", "token")

    def __init__(self) -> None:
        self.index = self._log_bytes = self.bytes = 0
        """of the last snapshot: its last index, the log's cumulative size at that index, and its own size"""
        self.saving: Outgoing | None = None
        self.token = 0
        """the last write of ``saving``"""
        self.incoming: Incoming | None = None
        self._leader_term = 0
        """the term of the leader that sends ``incoming``. Two leaders may cut the same state into different chunks"""

    def is_due(self, commit: int, log_bytes: int, config: RaftConfig) -> bool:
        """Return whether the log, of cumulative size ``log_bytes`` at ``commit``, justifies a snapshot (5.1.3)."""
        if self.saving is not None or (self.incoming is not None and self.incoming.index > commit):
            return False
        written = log_bytes - self._log_bytes
        many = commit - self.index >= config.log_entries_max
        return (many or written >= config.log_bytes_max) and written >= self.bytes // 2

    def begin(self, outgoing: Outgoing, commit: int, log_bytes: int) -> None:
        """Begin to save this node's own state, and abandon any snapshot from a leader."""
        self.saving, self.incoming = outgoing, None
        self.index, self._log_bytes = commit, log_bytes

    def finish(self, saved: Outgoing) -> None:
        saved.close()
        self.saving, self.bytes = None, saved.bytes

    def restored(self, state: Incoming, log_bytes: int) -> None:
        self.index, self._log_bytes, self.bytes = state.index, log_bytes, state.bytes

    def begins_with(self, piece: Snapshot, term: int) -> bool:
        """Return whether this chunk begins a new snapshot. A late copy of a first chunk does not."""
        held = self._from(term)
        return piece.number == 1 and (held is None or piece.index > held.index)

    def receive(self, incoming: Incoming, term: int) -> None:
        """Begin to receive a snapshot from the leader of ``term``, and abandon any other."""
        if self.saving is not None:
            self.saving.close()
        self.saving, self.incoming, self._leader_term = None, incoming, term

    def add(self, m: InstallSnapshot) -> Snapshot | None:
        """Load a later chunk, and return the record to store. None if the chunk is out of sequence."""
        held = self._from(m.term)
        return None if held is None else held.take(m.piece, cut=m.cut)

    def chunks_of(self, term: int, index: int) -> int:
        """Return how many chunks of the snapshot at ``index`` have arrived from the leader of ``term``."""
        held = self._from(term)
        return held.number if held is not None and held.index == index else 0

    def received(self) -> Incoming:
        """Remove and return the incoming snapshot, whose last chunk has arrived."""
        state, self.incoming = self.incoming, None
        assert state is not None
        return state

    def _from(self, term: int) -> Incoming | None:
        return self.incoming if term == self._leader_term else None
