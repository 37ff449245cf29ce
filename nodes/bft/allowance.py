"""Limits what a peer can make this member send, since a request of a few bytes can ask for megabytes.

A tick is ``status_ms``. This module limits responses; the table lists all limits that hold for each peer by default.

| resource | limit |
|---|---|
| responses (decisions, snapshot offers, chunks, repeated votes and proposals) | each once per tick; 16 MiB per tick |
| repeats of a large response | none while it is on its way; except for chunks, a tick of delay for each 64 KiB |
| requests for missing decisions | one per tick or decision; f+1 peers are asked, so at least one is honest |
| hashing | the message itself; the node's snapshot for its first offer only; a chunk only if it was requested |
| encoding a response that is not sent | once, unless it is below 4 KiB; the latest 4,096 sizes are remembered |
| signature checks per message | one per node and one per request |
| requests per message | ``batch_max`` if forwarded; ``batch_max`` + 10,000 in a proposal or certificate |
| messages for later rounds and heights | the latest proposal, prevote and precommit that the peer signed |
| early decisions | one certified decision for each of the next ``page_heights`` heights, from all peers together |
| the current height | one vote of each kind per round, and one proposal in each of the peer's own rounds |
| rounds | a round starts only after f+1 nodes have reached it, or a quorum has ended the previous one |
| a batch | 4 MiB plus one request, including client names and signatures; an invalid batch is not kept |
| forwarded requests | only those that a client signed; from all sources together 10,000, and 64 MiB of large ones |
| evidence | 64 statements for each of 1,024 heights |
| snapshot downloads | one certified snapshot at a time, and never an older one than f+1 peers have offered |
| a snapshot that the peer downloads | one, until the decisions after it have twice the size that makes one due |
| the log | only what a quorum signed, and the node's own votes and proposals |
"""

from __future__ import annotations

from collections.abc import Hashable

import msgspec

from nodes.bft.messages import Chunk
from nodes.bft.transfers import LARGE_BYTES, WINDOW_BYTES
from nodes.kernel import Message

TICK_WINDOWS = 4
"""a peer gets no more responses in a tick once it has got this many windows"""

_encode = msgspec.msgpack.Encoder().encode


def tick_bytes(window_bytes: int) -> int:
    """Return the bytes of responses that a peer may get in a tick. A window below the default does not lower them.

    Responses go out in the order of the requests, so those that are repeated in vain must never use up the limit:
    an offer would keep out the chunks, and a prevote the precommit. Each averages under ``LARGE_BYTES`` in a tick.
    """
    return TICK_WINDOWS * max(window_bytes, WINDOW_BYTES)


class Allowance:
    """The responses recently sent to each peer. It is true if there were any."""

    __slots__ = ("_bytes", "_sent", "_tick_bytes")

    def __init__(self, window_bytes: int) -> None:
        self._tick_bytes = tick_bytes(window_bytes)
        self._sent: dict[tuple[str, Hashable], int] = {}
        """(peer, name) -> the ticks that must pass, after the next one, before it is sent again"""
        self._bytes: dict[str, int] = {}

    def __bool__(self) -> bool:
        return bool(self._sent)

    def spend(self, peer: str, name: Hashable, message: Message) -> bool:
        """Charge ``peer`` for a message and return True, unless it has had the one called ``name``, or too much."""
        spent = self._bytes.get(peer, 0)
        if spent >= self._tick_bytes or (peer, name) in self._sent:
            return False
        size = len(_encode(message))
        # A download backs off by itself, and would give up on a peer that holds a chunk back.
        self._sent[peer, name] = 0 if isinstance(message, Chunk) else size // LARGE_BYTES
        self._bytes[peer] = spent + size
        return True

    def renew(self) -> None:
        self._sent = {key: ticks - 1 for key, ticks in self._sent.items() if ticks}
        self._bytes.clear()
