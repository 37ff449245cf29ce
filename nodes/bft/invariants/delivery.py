"""Checks that each peer gets what it needs, and again if that was lost.

This takes the place of the gossip that the paper assumes.
"""

from __future__ import annotations

from collections.abc import Hashable, Iterator, Sequence
from typing import Any

import msgspec

from nodes.bft.allowance import tick_bytes
from nodes.bft.invariants.observed import Observed, name_of
from nodes.bft.messages import (
    PRECOMMIT,
    PREVOTE,
    Certificate,
    Chunk,
    ChunkRequest,
    Statement,
    Status,
)
from nodes.bft.transfers import LARGE_BYTES
from nodes.design_choices import departs

PATIENCE = 1
"""a small message need not be repeated in the tick in which it was sent, nor in this many further ticks"""
REMEMBERED_TICKS = 256
STATEMENT_BYTES = 400
"""no vote is larger"""

_pack = msgspec.msgpack.Encoder().encode


def _subject(m: Any) -> Any:
    """Name a message by what its receiver learns from it."""
    kind = type(m)
    if kind is Statement or kind is Certificate:
        return kind, m.kind, m.height, m.round
    return (kind, m.height, m.number) if kind is Chunk else kind


def _describe(m: Any) -> str:
    if type(m) is Statement:
        return name_of(m)
    return f"certificate ({name_of(m)})" if type(m) is Certificate else type(m).__name__.lower()


class _Link(msgspec.Struct):
    """What has been sent to one peer."""

    sent: dict[Hashable, int] = {}
    """subject -> the tick in which it was last sent"""
    mark: int = 0
    """the latest mark, until it is echoed. Meanwhile a large message may be on its way"""
    spent: int = 0
    """at least the bytes of the responses since the last tick"""


class Delivery:
    """The duties of one process towards its peers."""

    def __init__(self, seen: Observed) -> None:
        self._seen, self._core = seen, seen.core
        self._links = {peer: _Link() for peer in seen.peers}

    def tick(self) -> None:
        ticks = self._seen.ticks
        for link in self._links.values():
            link.spent = 0
            if ticks % REMEMBERED_TICKS == 0:
                link.sent = {what: at for what, at in link.sent.items() if ticks - at < REMEMBERED_TICKS}

    def receive_status(self, peer: str, m: Status) -> None:
        link = self._links[peer]
        if m.echo >= link.mark or not m.version:  # earlier releases echo nothing
            link.mark = 0

    def send(self, peers: Sequence[str], m: Any) -> None:
        kind, subject, ticks = type(m), _subject(m), self._seen.ticks
        size = 0 if kind is Status else STATEMENT_BYTES if kind is Statement else len(_pack(m))
        for peer in peers:
            link = self._links[peer]
            link.sent[subject] = ticks
            link.spent += size
            if kind is Status and m.mark:
                link.mark = m.mark

    def check_response(self, peer: str, m: Status | ChunkRequest) -> None:
        """Check a step whose only event was this message."""
        ledger = self._core.ledger
        if isinstance(m, ChunkRequest):
            for held in filter(None, (*ledger.certified, ledger.pending)):
                if held.height == m.height and 0 <= m.number < len(held.chunks):
                    self._check_chunk(peer, Chunk(m.height, m.number, held.chunks[m.number]))
            return
        for needed in self._needs(peer, m):
            self._check_sent(peer, needed)

    def _check_chunk(self, peer: str, m: Chunk) -> None:
        """A chunk is sent in each tick in which it is requested, unless a large copy may be on its way."""
        link = self._links[peer]
        tick = link.sent.get(_subject(m))
        may_wait = link.mark and tick is not None and len(_pack(m)) >= self._core.config.large_bytes
        if tick != self._seen.ticks and not may_wait and not self._is_spent(link):
            departs(f"the node did not send a requested chunk of its snapshot for height {m.height}")

    def _is_spent(self, link: _Link) -> bool:
        return link.spent >= tick_bytes(self._core.config.window_bytes)

    def _needs(self, peer: str, m: Status) -> Iterator[Any]:
        """Yield what the node has, and a peer with this status may be unable to go on without."""
        core, seen, ledger = self._core, self._seen, self._core.ledger
        if 0 < m.height < core.height:
            behind = core.height - m.height
            yield ledger.decisions[-behind] if behind <= len(ledger.decisions) else ledger.offer(peer)
        if m.height != core.height:
            return
        if seen.stored >= seen.written:
            for kind in (PREVOTE, PRECOMMIT):
                if said := seen.own(m.round, kind):
                    yield said
        if core.valid is not None and core.valid.round > m.valid_round:
            yield core.valid

    def _check_sent(self, peer: str, m: Any) -> None:
        """A large message may wait for a tick, so only small ones are checked."""
        if m is None:
            departs(f"the node had neither the decisions nor a snapshot for {peer}")
            return
        link, subject = self._links[peer], _subject(m)
        ago = self._seen.ticks - link.sent.get(subject, -REMEMBERED_TICKS)
        if ago <= PATIENCE or (link.mark and type(m) is not Statement) or self._is_spent(link):
            return
        size = len(_pack(m))
        if size < self._core.config.large_bytes and ago > PATIENCE + size // LARGE_BYTES:
            departs(f"the node did not send {peer} the {_describe(m)} that it needed")
