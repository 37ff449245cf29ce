"""Chunked snapshots of the state machine and client sessions (Raft paper section 7, thesis chapter 5).

Chunks are ``Snapshot`` records numbered from 1. The first holds the scalar fields, the rest hold the tables. The
same format is written to disk and sent to lagging followers.
"""

from __future__ import annotations

from typing import Any

import msgspec

from nodes.kv import KeyValue
from nodes.machine import Machine
from nodes.raft.configurations import Configuration
from nodes.raft.messages import Snapshot
from nodes.sessions import Sessions
from nodes.tables import Image, read

_encode = msgspec.msgpack.Encoder().encode
_decode_figures = msgspec.msgpack.Decoder(tuple[int | None, ...]).decode
_decode_text = msgspec.json.Decoder(tuple[list[Any], dict[str, tuple[int, dict[str, Any]]]]).decode


class Outgoing:
    """A point-in-time snapshot that is encoded chunk by chunk while the state machine keeps running."""

    __slots__ = ("_figures", "_image", "_members", "bytes", "index", "piece", "repeated", "since_ns", "term")

    def __init__(
        self, index: int, term: int, members: Configuration | None, machine: Machine, sessions: Sessions
    ) -> None:
        self.index = index
        self.term = term
        self._members = members
        self._figures = _encode((*machine.figures, sessions.now))
        self._image = Image((*machine.tables, sessions))
        self.piece: Snapshot | None = None
        """the piece that was made last; None before the first one"""
        self.bytes = 0
        self.since_ns = 0
        """when the latest piece was sent to the follower"""
        self.repeated = False
        """whether that piece was sent again, as its acknowledgement was overdue"""

    @property
    def done(self) -> bool:
        """Whether the last chunk has been produced."""
        return self.piece is not None and self._image.done

    def take(self, size: int) -> Snapshot:
        """Encode the next snapshot chunk, of about ``size`` bytes."""
        if self.piece is None:
            self.piece = Snapshot(self.index, self.term, self._figures, self._members, 1)
        else:
            state = self._image.take(size)
            self.piece = Snapshot(self.index, self.term, state, number=self.piece.number + 1)
        self.bytes += len(self.piece.state)
        self.repeated = False
        return self.piece

    def close(self) -> None:
        self._image.close()


class Incoming:
    """A snapshot being reassembled from chunks, read from disk or received from the leader.

    The chunks are loaded into ``machine``, which must be empty. ``number`` identifies the last chunk loaded.
    """

    __slots__ = ("bytes", "index", "leader_term", "machine", "members", "number", "sessions", "term")

    def __init__(self, first: Snapshot, machine: Machine, session_ms: int, leader_term: int = 0) -> None:
        self.leader_term = leader_term
        """the term of the leader that sends it. Two leaders may cut the same state into different chunks"""
        self.index, self.term, self.number, self.members = (
            first.index,
            first.term,
            first.number,
            first.members,
        )
        self.machine = machine
        self.sessions = Sessions(session_ms)
        self.bytes = len(first.state)
        if first.number:
            *figures, now = _decode_figures(first.state)
            machine.figures, self.sessions.now = tuple(figures), now or 0
        else:
            assert isinstance(machine, KeyValue), "only the first releases of Raft wrote text"
            state, sessions = _decode_text(first.state)
            machine.load(state)
            for client, (msg_id, reply) in sessions.items():
                self.sessions.note(client, msg_id, reply)

    def take(self, piece: Snapshot) -> bool:
        """Load a snapshot chunk. Return False if it is out of sequence or belongs to another snapshot."""
        if (piece.index, piece.term, piece.number) != (self.index, self.term, self.number + 1):
            return False
        read(piece.state, (*self.machine.tables, self.sessions))
        self.number += 1
        self.bytes += len(piece.state)
        return True
