"""Limits what a peer can make this member send, since a request of a few bytes can ask for megabytes."""

from __future__ import annotations

from collections.abc import Hashable

import msgspec

from nodes.kernel import Message

TICK_BYTES = 16 << 20
"""a peer gets no more responses in a tick once it has got this many bytes"""

_encode = msgspec.msgpack.Encoder().encode


class Allowance:
    """The responses sent to each peer since the last tick. It is true if there were any."""

    __slots__ = ("_bytes", "_sent")

    def __init__(self) -> None:
        self._sent: set[tuple[str, Hashable]] = set()
        self._bytes: dict[str, int] = {}

    def __bool__(self) -> bool:
        return bool(self._sent)

    def spend(self, peer: str, name: Hashable, message: Message) -> bool:
        """Charge ``peer`` for a message and return True, unless it has had the one called ``name``, or too much."""
        spent = self._bytes.get(peer, 0)
        if spent >= TICK_BYTES or (peer, name) in self._sent:
            return False
        self._sent.add((peer, name))
        self._bytes[peer] = spent + len(_encode(message))
        return True

    def renew(self) -> None:
        self._sent.clear()
        self._bytes.clear()
