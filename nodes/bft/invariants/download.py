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
HASTY_MAX = 5
"""the most retries in a row within two ticks each. Without a backoff, a slow link would fill with copies"""


class Download:
    """The duties of one process in state sync."""

    def __init__(self, seen: Observed) -> None:
        self._seen, self._core = seen, seen.core
        self._offers: dict[int, Offer] = {}
        self._newest: dict[str, int] = {}
        """the certified offers by height, and the greatest height that each peer has offered"""
        self.offer: Offer | None = None
        """the snapshot whose chunks it last requested, until its download ends"""
        self._owing: dict[str, int] = {}
        self._failing: set[str] = set()
        """peer -> the chunk that it was asked for, and the peers that had to be asked for theirs again"""
        self._received: set[int] = set()
        self._liars: set[str] = set()
        """the peers that sent a false chunk. That may have cancelled a request of the same step"""
        self._doubted: set[str] = set()
        """the peers that may have timed out in this download"""
        self._retries: dict[str, tuple[int, int]] = {}
        """peer -> the tick of its latest request, and the number of hasty retries up to it"""
        self._began = self._asked = 0
        """the ticks of the first and the latest request"""
        self._chunk_ticks = 0

    def receive_offer(self, peer: str, m: Offer) -> None:
        if certifies(m.proof, m.height, m.chunks, self._seen.quorum):
            self._newest[peer] = max(m.height, self._newest.get(peer, 0))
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
            self._failing.discard(peer)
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
            elif alone and old.height >= seen.height:
                if self._is_vouched(old.height):
                    departs("the node abandoned a snapshot that f+1 peers offered")
                if len(self._doubted | self._liars) <= seen.f:
                    departs("the node abandoned a snapshot that at most f peers had failed to serve")
            if alone and m.height < self._floor():
                departs("the node chose an older snapshot than f+1 peers offered")
            self._doubted.clear()
            self.offer, self._owing, self._failing, self._received = self._offers[m.height], {}, set(), set()
        is_retry = self._owing.get(peer) == m.number
        if is_retry or not alone:
            self._doubted.add(peer)
        asked, hasty = self._retries.get(peer, (0, 0))
        if hasty > HASTY_MAX:
            departs(f"the node kept repeating a request to {peer} without backing off")
        self._retries[peer] = seen.ticks, hasty + 1 if alone and is_retry and seen.ticks - asked <= 2 else 0
        if alone and is_retry:
            self._failing.add(peer)
        elif alone and m.number in self._received:
            departs(f"the node requested chunk {m.number}, which it had received")
        self._owing[peer], self._asked = m.number, seen.ticks

    def _floor(self) -> int:
        """Return the greatest height that the offers of f+1 peers reach."""
        return max(sorted(self._newest.values(), reverse=True)[self._seen.f :], default=0)

    def _is_vouched(self, height: int) -> bool:
        return [*self._newest.values()].count(height) > self._seen.f

    def check_response(self, m: Offer) -> None:
        """Check a step whose only event was this offer."""
        if self._offers.get(m.height) is not m or m.height < self._core.height:
            return
        if self.offer is None:
            departs(f"the node ignored the offer of a snapshot for height {m.height}")
            return
        usable = {
            height for height in self._newest.values() if height >= max(self._floor(), self._core.height)
        }
        if (
            not usable <= {self.offer.height}
            and len(self._failing) > self._seen.f
            and (not self._is_vouched(self.offer.height))
        ):
            departs(
                f"the node stayed with the snapshot for height {self.offer.height}, which f+1 peers failed to serve"
            )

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
