"""Snapshot download for a member that lags so far that its peers have pruned the decisions it needs.

A peer sends an ``Offer`` with the chunk digests and a quorum certificate. The member then requests the chunks one at
a time and checks each against its digest. After a corrupt chunk or a timeout it asks another peer. A late response
still counts, and the timeout grows each time it expires, so the download ends however slow the links are.
"""

from __future__ import annotations

from nodes.bft.messages import PRECOMMIT, Checkpoint, Chunk, ChunkRequest, Offer, chunk_digest, digest_of
from nodes.kernel import Effect, Send, Trace


class StateSync:
    """Fetches a snapshot of the state from other members (``peers``), one snapshot at a time."""

    __slots__ = ("_asked", "_chunks", "_offer", "_overdue", "_patience", "_peers", "_source", "_waited")

    def __init__(self, peers: tuple[str, ...]) -> None:
        self._peers = peers
        self._offer: Offer | None = None
        self._chunks: list[str] = []
        self._source = ""
        self._asked: set[str] = set()
        """the peers that were asked for the next chunk and have not sent it"""
        self._waited = 0
        """ticks since the last request"""
        self._patience = 1
        """how many full ticks a peer has to respond"""
        self._overdue = False
        """whether a request for the next chunk has timed out"""

    @property
    def fetches(self) -> bool:
        """Whether a snapshot is being fetched."""
        return self._offer is not None

    def is_overtaken(self, height: int) -> bool:
        """Return whether a member that has reached ``height`` by decisions no longer needs the snapshot."""
        return self._offer is not None and self._offer.height < height

    def take_offer(self, src: str, offer: Offer, height: int, quorum: int) -> list[Effect]:
        """Start downloading an offered snapshot if it is certified by a quorum and not older than ``height``.

        A download in progress is abandoned only if it has stalled and the offered snapshot is newer. The source
        then stays the same, or a Byzantine peer could take its turn again with each offer.
        """
        if self._offer is not None and not (self._overdue and offer.height > self._offer.height):
            return []
        if offer.height < height or not self._is_certified(offer, quorum):
            return []
        self._offer, self._chunks, self._source = offer, [], self._source or src
        return self._request_next()

    def take_chunk(self, src: str, chunk: Chunk) -> list[Effect]:
        """Verify and store a snapshot chunk, then request the next one, if any."""
        offer, number = self._offer, len(self._chunks)
        if offer is None or (chunk.height, chunk.number) != (offer.height, number) or src not in self._asked:
            return []
        self._asked.remove(src)
        if not self._is_chunk(offer.chunks[number], chunk.text):
            accusation = Trace("false_state", {"height": offer.height, "from": src})
            return [accusation, *(self._turn() if src == self._source else ())]
        self._chunks.append(chunk.text)
        self._source = src
        return [*self._request_next(), Trace("receiving", {"pieces": len(self._chunks)})]

    def fetched(self) -> Checkpoint | None:
        """Return the whole snapshot once all its chunks have arrived; until then None."""
        offer = self._offer
        if offer is None or len(self._chunks) < len(offer.chunks):
            return None
        return Checkpoint(offer.height, tuple(self._chunks), offer.proof)

    def tick(self) -> list[Effect]:
        """Request the next chunk from another member if the last request has timed out."""
        if self._offer is None:
            return []
        self._waited += 1
        if self._waited <= self._patience:
            return []
        self._patience += 1
        self._overdue = True
        return self._turn()

    def _is_certified(self, offer: Offer, quorum: int) -> bool:
        """Return whether a quorum certified the offered snapshot. ``Member`` has verified the signatures before."""
        proof = offer.proof
        return (
            proof.kind == PRECOMMIT
            and len(proof.signatures) >= quorum
            and proof.state == digest_of(offer.height, offer.chunks)
        )

    def _is_chunk(self, digest: str, text: str) -> bool:
        return chunk_digest(text) == digest

    def _turn(self) -> list[Effect]:
        self._source = self._peers[(self._peers.index(self._source) + 1) % len(self._peers)]
        return self._request()

    def _request_next(self) -> list[Effect]:
        self._asked.clear()
        self._overdue = False
        return self._request()

    def _request(self) -> list[Effect]:
        assert self._offer is not None
        if len(self._chunks) == len(self._offer.chunks):
            return []
        self._asked.add(self._source)
        self._waited = 0
        return [Send(self._source, ChunkRequest(self._offer.height, len(self._chunks)))]
