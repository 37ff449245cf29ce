"""Checks that a lagging node begins, retries, changes and completes the download of a certified snapshot."""

from __future__ import annotations

from nodes.bft.invariants.history import certifies
from nodes.bft.invariants.observed import Observed
from nodes.bft.messages import (
    Chunk,
    ChunkRequest,
    Offer,
    chunk_digest,
)
from nodes.bft.transfers import LARGE_BYTES
from nodes.design_choices import departs

RETRY_TICKS = 4
"""the most ticks before the first retry for a small chunk. Later ones may back off exponentially"""


class Download:
    """The duties of one process in state sync."""

    def __init__(self, seen: Observed) -> None:
        self._seen, self._core = seen, seen.core
        self._offers: dict[int, Offer] = {}
        """the certified offers by height"""
        self.offer: Offer | None = None
        """the snapshot whose chunks it last requested, until its download ends"""
        self._owing: dict[str, int] = {}
        """peer -> the chunk that it was asked for"""
        self._received: set[int] = set()
        self._liars: set[str] = set()
        """the peers that sent a false chunk. That may have cancelled a request of the same step"""
        self._doubted: set[str] = set()
        """the peers that may have timed out in this download"""
        self._began = self._asked = 0
        """the ticks of the first and the latest request"""
        self._chunk_ticks = 0

    def receive_offer(self, m: Offer) -> None:
        if certifies(m.proof, m.height, m.chunks, self._seen.quorum):
            self._offers = {h: kept for h, kept in self._offers.items() if h >= self._seen.height}
            self._offers[m.height] = m
            if len(m.chunks) > 1:
                self._chunk_ticks = self._core.config.chunk_chars // LARGE_BYTES

    def receive_chunk(self, peer: str, m: Chunk) -> None:
        offer = self._offers.get(m.height)
        if offer is not None and chunk_digest(m.text) not in offer.chunks[m.number : m.number + 1]:
            self._liars.add(peer)
        if self.offer is not None and (m.height, m.number) == (self.offer.height, self._owing.get(peer)):
            del self._owing[peer]
            if peer not in self._liars and chunk_digest(m.text) == self.offer.chunks[m.number]:
                self._received.add(m.number)

    def request(self, peer: str, m: ChunkRequest, *, alone: bool) -> None:
        """Note a request. Unless the step had one event ``alone``, it may precede any of them."""
        seen, old = self._seen, self.offer
        if old is None or old.height != m.height:
            assert m.height in self._offers, (
                f"the node requested a snapshot for height {m.height}, which was uncertified or of no use to it"
            )
            if old is None:
                self._began = seen.ticks
            elif alone and old.height >= seen.height and len(self._doubted | self._liars) <= seen.f:
                departs("the node abandoned a snapshot that at most f peers had failed to serve")
            self._doubted.clear()
            self.offer, self._owing, self._received = self._offers[m.height], {}, set()
        if self._owing.get(peer) == m.number or not alone:
            self._doubted.add(peer)
        self._owing[peer], self._asked = m.number, seen.ticks

    def check_response(self, m: Offer) -> None:
        """Check a step whose only event was this offer."""
        if self.offer is None and self._offers.get(m.height) is m and m.height >= self._core.height:
            departs(f"the node ignored the offer of a snapshot for height {m.height}")

    def settle(self, offer: Offer) -> None:
        """Check a step during the download of ``offer``."""
        core = self._core
        if core.height > offer.height:
            self.offer = offer if core.sync.fetches else None
            return
        if not core.sync.fetches or len(self._received) >= len(offer.chunks):
            departs(
                f"the node's download ended, but it did not install the snapshot for height {offer.height}"
            )
        waited = self._seen.ticks - self._asked
        if waited > RETRY_TICKS + 2 * self._chunk_ticks + self._asked - self._began:
            departs(f"the node did not repeat its requests for chunks for {waited} ticks")
        if not self._received:
            kept = core.sync._chunks.items()  # noqa: SLF001
            assert all(chunk_digest(text) == offer.chunks[number] for number, text in kept), (
                f"the node held a chunk that was no part of the snapshot for height {offer.height}"
            )
