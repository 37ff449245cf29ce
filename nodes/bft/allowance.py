"""Limits what a peer can make this member send, since a request of a few bytes can ask for megabytes."""

from __future__ import annotations

from collections.abc import Hashable

import msgspec

from nodes.bft.messages import Chunk
from nodes.kernel import Message

TICK_BYTES = 16 << 20
"""a peer gets no more responses in a tick once it has got this many bytes"""
REPEAT_BYTES = 64 << 10
"""a message is not repeated for one more tick for each this many bytes, as it may still be in transit"""

_encode = msgspec.msgpack.Encoder().encode


class Allowance:
    """The responses recently sent to each peer. It is true if there were any."""

    __slots__ = ("_bytes", "_sent")

    def __init__(self) -> None:
        self._sent: dict[tuple[str, Hashable], int] = {}
        """(peer, name) -> the ticks that must pass, after the next one, before it is sent again"""
        self._bytes: dict[str, int] = {}

    def __bool__(self) -> bool:
        return bool(self._sent)

    def spend(self, peer: str, name: Hashable, message: Message) -> bool:
        """Charge ``peer`` for a message and return True, unless it has had the one called ``name``, or too much."""
        spent = self._bytes.get(peer, 0)
        if spent >= TICK_BYTES or (peer, name) in self._sent:
            return False
        size = len(_encode(message))
        # A download backs off by itself, and would give up on a peer that holds a chunk back.
        self._sent[peer, name] = 0 if isinstance(message, Chunk) else size // REPEAT_BYTES
        self._bytes[peer] = spent + size
        return True

    def renew(self) -> None:
        self._sent = {key: ticks - 1 for key, ticks in self._sent.items() if ticks}
        self._bytes.clear()
