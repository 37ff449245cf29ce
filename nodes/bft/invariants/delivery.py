"""Checks that each peer gets what it needs, again if that was lost, but no copy of a large message on its way.

This takes the place of the gossip that the paper assumes.
"""

from __future__ import annotations

from collections.abc import Hashable, Iterator, Sequence
from itertools import islice
from typing import Any

import msgspec

from nodes.bft.allowance import tick_bytes
from nodes.bft.invariants.observed import Observed, is_board, name_of
from nodes.bft.messages import (
    NO_ROUND,
    PRECOMMIT,
    PREVOTE,
    PROPOSAL,
    Certificate,
    Chunk,
    ChunkRequest,
    Offer,
    Proposal,
    Requests,
    Statement,
    Status,
    size_of,
)
from nodes.bft.transfers import BULKY, LARGE_BYTES, TRACKED_MAX
from nodes.design_choices import departs
from nodes.kernel import (
    Effect,
    Send,
)

PATIENCE = 1
"""a small message need not be repeated in the tick in which it was sent, nor in this many further ticks"""
STALLED_TICKS = 3
"""a node that stays at one step for this many ticks must have told every peer"""
REMEMBERED_TICKS = 256
STATEMENT_BYTES = 400
"""no vote is larger"""

_pack = msgspec.msgpack.Encoder().encode


def _subject(m: Any) -> Any:
    """Name a message by what its receiver learns from it."""
    kind = type(m)
    if kind is Proposal:
        return _subject(m.statement)
    if kind is Statement or kind is Certificate:
        return kind, m.kind, m.height, m.round
    return (kind, m.height, m.number) if kind is Chunk else kind


def _describe(m: Any) -> str:
    said = m.statement if type(m) is Proposal else m
    if type(said) is Statement:
        return name_of(said)
    return f"certificate ({name_of(m)})" if type(m) is Certificate else type(m).__name__.lower()


class _Link(msgspec.Struct):
    """What has been sent to one peer."""

    sent: dict[Hashable, int] = {}
    """subject -> the tick in which it was last sent"""
    mark: int = 0
    """the latest mark, until it is echoed"""
    large: dict[Hashable, int] = {}
    """subject of a large message on its way -> the first mark after it, or 0 until there is one"""
    echo: int = 0
    """the peer's mark that has yet to be echoed"""
    deferred: set[Hashable] = set()
    """the subjects of the large messages that its latest status called for, which may wait for the next tick"""
    spent: int = 0
    """at least the bytes of the responses since the last tick"""


class Delivery:
    """The duties of one process towards its peers."""

    def __init__(self, seen: Observed) -> None:
        self._seen, self._core = seen, seen.core
        self._links = {peer: _Link() for peer in seen.peers}
        self.unsent: list[Statement] = []
        self.unmarked: set[str] = set()
        """its statements that are not durable yet, and the peers that need a mark in this step"""
        self._stall: tuple[Any, int] = (None, 0)
        self._oldest: tuple[Any, int] = (None, 0)
        """its step and its oldest request at the latest tick, each with the first tick that saw it"""
        self._large_bytes: int = seen.core.config.large_bytes

    def begin_tick(self) -> None:
        for link in self._links.values():
            link.spent = 0

    def receive_status(self, peer: str, m: Status) -> None:
        link = self._links[peer]
        link.echo = m.mark or link.echo
        link.deferred.clear()
        if m.echo >= link.mark:
            link.mark = 0
        if link.large:
            link.large = {what: mark for what, mark in link.large.items() if mark > m.echo}

    def receive_vote(self, peer: str) -> None:
        """A vote may show that the peer's status is outdated."""
        self._links[peer].deferred.clear()

    def sign(self, said: Statement) -> None:
        self.unsent.append(said)

    def send(self, peers: Sequence[str], m: Any) -> None:
        kind, subject, ticks = type(m), _subject(m), self._seen.ticks
        size = 0 if kind is Status else STATEMENT_BYTES if kind is Statement else len(_pack(m))
        # A node measures its own proposal before signing it.
        margin = len(m.statement.signature) + 1 if kind is Proposal and m.statement.by == self._core.id else 0
        is_large = kind in BULKY and size - margin >= self._large_bytes
        is_bare = kind is Certificate and m.bare
        for peer in peers:
            link = self._links[peer]
            link.sent[subject] = ticks
            link.spent += size
            assert not is_bare or peer in self._seen.upgraded, (
                f"the node sent a bare certificate to {peer}, which had reported no version that knows them"
            )
            if kind is Status:
                self._send_status(peer, link, m)
            elif is_large:
                is_response = kind is Chunk or (kind is Certificate and m.kind == PRECOMMIT and not is_bare)
                if is_response and subject in link.large and (len(link.large) < TRACKED_MAX // 2):
                    departs(f"the node sent {peer} a large {_describe(m)} while a copy was on its way")
                link.large[subject] = 0
                self.unmarked.add(peer)

    def _send_status(self, peer: str, link: _Link, m: Status) -> None:
        """A status claims nothing that the node lacks, or its peers would not send that."""
        core = self._core
        assert self._seen.height <= m.height <= core.height, f"the node reported the false height {m.height}"
        if m.height >= core.height and (
            m.round > core.round
            or m.valid_round > (NO_ROUND if core.valid is None else core.valid.round)
            or (m.proposed and m.round not in core.proposals)
            or (m.has and (not core.values.keys() >= set(m.has)))
        ):
            departs("the node's status claimed a round, a quorum, a proposal or a value that it did not have")
        if m.all_upgraded and (not self._seen.may_all_be_upgraded()):
            departs(
                "the node reported that all members were upgraded, without their word or that of f+1 peers"
            )
        has_work = core.pool or len(core.speakers) > self._seen.f or is_board(core)
        if m.busy and m.height >= core.height and (not has_work):
            departs("the node reported work that it did not have")
        if m.echo == link.echo:
            link.echo = 0
        if m.mark:
            link.mark, link.sent["mark"] = m.mark, self._seen.ticks
            link.large = {what: mark or m.mark for what, mark in link.large.items()}
            self.unmarked.discard(peer)

    def settle(self) -> None:
        """Each durable statement has gone to all peers, a proposal with the quorum that it cites."""
        if self.unmarked:
            departs("the node sent a large message without a mark after it")
        seen = self._seen
        while self.unsent and seen.stored >= seen.written:
            said = self.unsent.pop()
            subject, cites = _subject(said), said.kind == PROPOSAL and said.valid_round != NO_ROUND
            for peer, link in self._links.items() if said.height == self._core.height else ():
                if subject not in link.sent:
                    departs(f"the node did not send its {name_of(said)} to {peer}")
                if cites and (not self._has_prevotes(peer, said.valid_round)):
                    departs(f"the node sent {peer} its {name_of(said)} without the quorum of its valid round")

    def _has_prevotes(self, peer: str, round_: int) -> bool:
        core, status = self._core, self._seen.statuses.get(peer)
        return (
            (Certificate, PREVOTE, core.height, round_) in self._links[peer].sent
            or (status is not None and (status.height, status.valid_round) >= (core.height, round_))
            or any(said.by == peer and said.value for said in core.tally.said(round_, PRECOMMIT))
        )

    def check_response(self, peer: str, m: Status | ChunkRequest, effects: Sequence[Effect]) -> None:
        """Check a step whose only event was this message."""
        ledger = self._core.ledger
        if isinstance(m, ChunkRequest):
            if ledger.certified and m.height < ledger.height - len(ledger.decisions):
                self._check_sent(peer, ledger.offer(peer))
            for held in filter(None, (*ledger.certified, ledger.pending)):
                if held.height == m.height and 0 <= m.number < len(held.chunks):
                    self._check_chunk(peer, Chunk(m.height, m.number, held.chunks[m.number]))
            return
        for needed in self._needs(peer, m):
            self._check_sent(peer, needed)
        for effect in effects:
            if (
                type(effect) is Send
                and type(proof := effect.message) is Certificate
                and proof.bare
                and proof.value not in m.has
            ):
                departs(f"the node left out a batch that {peer} lacked ({name_of(proof)})")

    def _check_chunk(self, peer: str, m: Chunk) -> None:
        """A chunk is sent in each tick in which it is requested, unless a large copy is on its way."""
        link = self._links[peer]
        is_sent = link.sent.get(_subject(m)) == self._seen.ticks or _subject(m) in link.large
        if not is_sent and (not self._is_spent(link)):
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
        proposal = None if m.proposed else core.proposals.get(m.round)
        if (
            proposal is not None
            and proposal.statement.by == core.id
            and proposal.statement.value in core.values
        ):
            yield Proposal(proposal.statement, *core.values[proposal.statement.value])
        if seen.stored >= seen.written:
            for kind in (PREVOTE, PRECOMMIT):
                if said := seen.own(m.round, kind):
                    yield said
        if core.valid is not None and core.valid.round > m.valid_round:
            yield core.valid
        if not m.busy and core.pool.bytes >= self._large_bytes and self._oldest[0] == core.pool.oldest():
            first = tuple(islice(core.pool, core.config.batch_max))
            batch = {command.client: command for command in reversed(first)}.values()
            if seen.ticks > self._oldest[1] + PATIENCE and sum(map(size_of, batch)) >= self._large_bytes:
                yield Requests(first[:1])

    def _check_sent(self, peer: str, m: Any, *, may_defer: bool = True) -> None:
        if m is None:
            departs(f"the node had neither the decisions nor a snapshot for {peer}")
            return
        link, subject = self._links[peer], _subject(m)
        ago = self._seen.ticks - link.sent.get(subject, -REMEMBERED_TICKS)
        if ago <= PATIENCE or (link.mark and type(m) is not Statement) or self._is_spent(link):
            return
        size = len(_pack(m))
        if size >= self._large_bytes and may_defer:
            link.deferred.add(subject)
        elif ago > PATIENCE + size // LARGE_BYTES:
            departs(f"the node did not send {peer} the {_describe(m)} that it needed")

    def tick(self, *, alone: bool) -> None:
        """Check a step with a tick, which was its only event if ``alone``."""
        core, seen = self._core, self._seen
        if self._stall[0] != (step := (core.height, core.round, core.step)):
            self._stall = step, seen.ticks
        if self._oldest[0] != (oldest := core.pool.oldest()):
            self._oldest = oldest, seen.ticks
        for peer, link in self._links.items():
            if seen.ticks - max(self._stall[1], link.sent.get(Status, 0)) >= STALLED_TICKS:
                departs(f"the node made no progress for {STALLED_TICKS} ticks, and sent {peer} no status")
            if link.echo:
                departs(f"the node did not echo a mark of {peer}")
            if any(link.large.values()) and seen.ticks - link.sent["mark"] >= STALLED_TICKS:
                departs(f"the node stopped asking {peer} to confirm a large message")
            if link.deferred and alone and peer in seen.statuses:
                for needed in self._needs(peer, seen.statuses[peer]):
                    if _subject(needed) in link.deferred - {Offer}:
                        self._check_sent(peer, needed, may_defer=False)
            link.deferred.clear()
            if seen.ticks % REMEMBERED_TICKS == 0 and not self.unsent:
                link.sent = {what: at for what, at in link.sent.items() if seen.ticks - at < REMEMBERED_TICKS}
