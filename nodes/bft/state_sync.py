"""Snapshot download for a node that lags so far that its peers have pruned the decisions it needs.

A peer sends an ``Offer`` with the chunk digests and a quorum certificate. The node then asks all peers for different
chunks, one at a time each, and checks each chunk against its digest. Once all missing chunks have been requested,
free peers are asked for them too. So the fastest peers set the pace, and a slow or Byzantine one holds up nothing.

A late response still counts, and a peer's timeout grows each time it expires, so the download ends however slow the
links are. Peers keep the snapshot meanwhile (ledger.py). If the node must still change to another one, it keeps
the chunks that are the same in both.

A node keeps the last two snapshots and the decisions since the older one. If a power loss leaves a downloaded
snapshot partly written, the node restarts from its previous state and still honors its logged votes.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable
from itertools import islice

import msgspec

from nodes.bft.messages import PRECOMMIT, Checkpoint, Chunk, ChunkRequest, Offer, chunk_digest, digest_of
from nodes.kernel import Effect, Send, Trace


class _Source(msgspec.Struct, gc=False):
    """A peer's part in a download."""

    number: int | None = None
    """the chunk that it was asked for and has not sent"""
    waited: int = 0
    """ticks since that request"""
    patience: int = 1
    """how many full ticks it has to respond"""
    failing: bool = False
    """whether it has timed out or sent a false chunk since its last true one"""


TABLE_LIMITS = {
    "_chunks": lambda sync: len(sync._offer.chunks) if sync._offer else 0,
    "_missing": lambda sync: len(sync._offer.chunks) if sync._offer else 0,
}


class StateSync:
    """Fetches one snapshot at a time from ``peers``, of which ``liars_max`` may be Byzantine.

    ``chunk_ticks`` is how long a chunk of the full size is expected to take.
    """

    __slots__ = (
        "_abandoned",
        "_chunk_ticks",
        "_chunks",
        "_liars_max",
        "_missing",
        "_offer",
        "_offerer",
        "_offers",
        "_peers",
        "_sources",
    )

    def __init__(self, peers: tuple[str, ...], liars_max: int, chunk_ticks: int = 0) -> None:
        self._chunk_ticks = chunk_ticks
        self._peers = peers
        self._liars_max = liars_max
        self._offers: dict[str, Offer] = {}
        """each peer's newest certified offer"""
        self._abandoned = Counter[str]()
        """how many downloads that began with each peer's offer were abandoned"""
        self._offerer = ""
        self._offer: Offer | None = None
        """the offer of the snapshot that is being fetched"""
        self._chunks: dict[int, str] = {}
        self._missing: dict[int, None] = {}
        self._sources: dict[str, _Source] = {}

    @property
    def fetches(self) -> bool:
        """Whether a snapshot is being fetched."""
        return self._offer is not None

    def take_offer(self, src: str, offer: Offer, height: int, quorum: int) -> list[Effect]:
        """Start downloading the newest certified snapshot on offer, unless it is older than ``height``.

        A download in progress is abandoned for another snapshot once more peers fail to serve it than can be
        Byzantine. Honest peers keep two snapshots, so a newer one alone is no reason to start again. The other
        one may be older: a Byzantine peer can hold the only certificate of the newest, and honest peers do not serve
        that yet. Peers whose offers were abandoned less often come first, so an honest peer gets its turn.

        The node stays with a snapshot that f+1 peers offer, and chooses none that is older than the offers of
        f+1 peers.
        """
        known = self._offers.get(src)
        if (known is None or offer.height > known.height) and self._is_certified(offer, quorum):
            self._offers[src] = offer
        if not self.fetches and offer.height < height:
            return []  # it answers an earlier status, so its sender may well have the decisions that follow
        if self.fetches and sum(source.failing for source in self._sources.values()) <= self._liars_max:
            return []
        current = self._offer.height if self._offer else -1
        heights = sorted((made.height for made in self._offers.values()), reverse=True)
        if heights.count(current) > self._liars_max:
            return []  # an honest peer has it
        floor = max([height, *heights[self._liars_max : self._liars_max + 1]])
        peers = [peer for peer, made in self._offers.items() if floor <= made.height != current]
        if not peers:
            return []
        if self.fetches:
            self._abandoned[self._offerer] += 1
        self._offerer = min(peers, key=lambda peer: (self._abandoned[peer], -self._offers[peer].height))
        self._begin(self._offers[self._offerer])
        return self._request(
            sorted(self._peers, key=lambda peer: peer != self._offerer)[: len(self._missing)]
        )

    def _begin(self, offer: Offer) -> None:
        """Change to another snapshot. Its last chunk is always fetched, since only a chunk ends a download."""
        known = {self._offer.chunks[n]: text for n, text in self._chunks.items()} if self._offer else {}
        self._offer = offer
        self._chunks = {n: known[digest] for n, digest in enumerate(offer.chunks[:-1]) if digest in known}
        self._missing = dict.fromkeys(n for n in range(len(offer.chunks)) if n not in self._chunks)
        self._sources = {
            peer: _Source(patience=max(self._step(), self._sources.get(peer, _Source()).patience))
            for peer in self._peers
        }

    def _step(self) -> int:
        """Return the first timeout in ticks, by which it also grows. A snapshot's only chunk may be of any size."""
        has_full_chunks = self._offer is not None and len(self._offer.chunks) > 1
        return max(1, self._chunk_ticks) if has_full_chunks else 1

    def take_chunk(self, src: str, chunk: Chunk) -> list[Effect]:
        """Verify and store a snapshot chunk, then ask its sender for another one, if any is missing."""
        offer, source = self._offer, self._sources.get(src)
        if offer is None or source is None or (chunk.height, chunk.number) != (offer.height, source.number):
            return []
        source.number = None
        source.failing = not self._is_chunk(offer.chunks[chunk.number], chunk.text)
        if source.failing:
            free = [peer for peer, s in self._sources.items() if s.number is None and not s.failing]
            return [Trace("false_state", {"height": offer.height, "from": src}), *self._request(free)]
        if chunk.number not in self._missing:
            return self._request((src,))
        del self._missing[chunk.number]
        self._chunks[chunk.number] = chunk.text
        count = len(self._chunks)
        traces = Trace("receiving", {"pieces": count}), Trace("ready", {"progress": count})
        return [*self._request((src,)), *traces]

    def fetched(self) -> Checkpoint | None:
        """End the download and return the snapshot once all its chunks have arrived; until then return None."""
        offer, chunks = self._offer, self._chunks
        if offer is None or self._missing:
            return None
        self._stop()
        return Checkpoint(offer.height, tuple(chunks[number] for number in sorted(chunks)), offer.proof)

    def tick(self, height: int) -> list[Effect]:
        """Ask the peers that are free or have timed out. Stop if this node's ``height`` is past the snapshot."""
        if self._offer is None:
            return []
        if self._offer.height < height:
            self._stop()
        for source in self._sources.values():
            source.waited += 1
            if source.number is not None and source.waited > source.patience:
                source.patience += self._step()
                source.failing = True
                source.waited = 0
        return self._request(
            [peer for peer, source in self._sources.items() if source.number is None or not source.waited]
        )

    def _stop(self) -> None:
        self._offer, self._chunks, self._missing, self._sources = None, {}, {}, {}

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

    def _request(self, peers: Iterable[str]) -> list[Effect]:
        """Ask each of ``peers`` for the chunk that it owes, or else for a missing one that the fewest others owe."""
        if self._offer is None or not self._missing:
            return []
        out: list[Effect] = []
        for peer in peers:
            source = self._sources[peer]
            if source.number is None:
                owed = [other.number for other in self._sources.values()]
                source.number = min(islice(self._missing, len(owed)), key=owed.count)
            source.waited = 0
            out.append(Send(peer, ChunkRequest(self._offer.height, source.number)))
        return out
