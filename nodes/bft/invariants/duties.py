"""Follows each step of a run, and passes its authentic messages and its effects to the checks that they concern."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from nodes.bft import ledger, pace, pool, state_sync, transfers
from nodes.bft.core import TABLE_LIMITS as CORE_LIMITS
from nodes.bft.invariants import holdings
from nodes.bft.invariants.authenticity import Signatures
from nodes.bft.invariants.clients import Clients
from nodes.bft.invariants.delivery import Delivery
from nodes.bft.invariants.download import Download
from nodes.bft.invariants.evidence import Evidence
from nodes.bft.invariants.history import History
from nodes.bft.invariants.observed import Observed
from nodes.bft.invariants.progress import Progress
from nodes.bft.messages import (
    NO_ROUND,
    PREVOTE,
    PROPOSAL,
    Certificate,
    Chunk,
    ChunkRequest,
    Offer,
    Proposal,
    Requests,
    Spoke,
    Statement,
    Status,
)
from nodes.description import WatchesHosts
from nodes.design_choices import departs
from nodes.invariants.declared import Step
from nodes.invariants.tables import Tables
from nodes.kernel import (
    CancelTimer,
    Effect,
    Now,
    Persist,
    Receive,
    Reply,
    Request,
    Send,
    SetTimer,
    Start,
    Stored,
    Timer,
    Trace,
)

LIMITS: dict[str, Any] = {
    "": CORE_LIMITS,
    "ledger": ledger.TABLE_LIMITS,
    "pace": pace.TABLE_LIMITS,
    "pool": pool.TABLE_LIMITS,
    "sync": state_sync.TABLE_LIMITS,
    "transfers": transfers.TABLE_LIMITS,
}


class Duties(WatchesHosts):
    """A node holds nothing forged, and does all that its authentic messages, requests and timers oblige it to."""

    tolerates_byzantine = True

    def __init__(self) -> None:
        self._signatures: Signatures | None = None
        self._processes: dict[str, _Process] = {}
        self._tables = Tables(LIMITS)

    def __call__(self, node: str, member: Any, event: object, effects: Sequence[Effect], now: Now) -> None:
        if type(event) is Start:
            self._signatures = self._signatures or Signatures(member, effects)
            self._processes[node] = _Process(member.core, self._signatures, event.recovered)
        self._processes[node].step(event if type(event) is list else (event,), effects, now)
        if type(event) is Timer and event.name == "status":
            self._tables.tick(member.core, Step(node, event, now.monotonic_ns), len(member.core.members))


class _Process:
    """The checks of one process of a node."""

    def __init__(self, core: Any, signatures: Signatures, recovered: Sequence[Any]) -> None:
        self._core, self._signatures = core, signatures
        self._seen = seen = Observed(core)
        self._history = History(seen)
        for record in recovered:
            if type(record) is Spoke:
                seen.note_signed(record.statement)
            else:
                self._history.log(record, is_new=False)
        self._history.settle()
        self._progress = Progress(seen, signatures)
        self._evidence = Evidence(seen, signatures)
        self._clients = Clients(seen, signatures)
        self._delivery = Delivery(seen)
        self._download = Download(seen)
        self._proposed: tuple[int, int] | None = None
        """the height and round of the proposal that it has signed in this step"""

    def step(self, events: Sequence[Any], effects: Sequence[Effect], now: Now) -> None:
        seen, alone = self._seen, len(events) == 1
        seen.now_ns, ticks, received = now.monotonic_ns, seen.ticks, None
        for event in events:
            if type(event) is not Receive:
                self._take(event)
            elif self._is_authentic(event.src, event.message):
                self._receive(event.src, event.message)
                received = event
        if effects:
            self._perform(effects, alone=alone)
        if seen.ticks != ticks:
            self._delivery.tick(alone=alone)
        if alone and received is not None and (kind := type(received.message)) is not Statement:
            if kind is Status or kind is ChunkRequest:
                self._delivery.check_response(received.src, received.message, effects)
            elif kind is Offer:
                self._download.check_response(received.message)
        self._settle()

    def _is_authentic(self, peer: str, m: Any) -> bool:
        is_peer = peer in self._seen.peers
        if is_peer and self._signatures.was_sent(m):
            return True
        self._evidence.suspects.add(peer)
        if self._signatures.is_authentic(m):
            return is_peer
        holdings.check_discarded(self._core, m)
        return False

    def _settle(self) -> None:
        core, clients = self._core, self._clients
        seen = self._seen
        has_moved = core.height != seen.height
        if has_moved or core.round != seen.round or self._progress.has_news or clients.arrived:
            self._progress.settle()
        if self._delivery.unsent or self._delivery.unmarked:
            self._delivery.settle()
        if has_moved:
            holdings.check_relevance(seen)
            self._history.settle()
            clients.settle()
        elif clients.arrived or len(clients.queued) != len(core.pool):
            clients.settle()
        if self._download.offer is not None:
            self._download.settle(self._download.offer)
        if self._evidence.unreported:
            departs("the node received two conflicting statements, and did not report them")
        if has_moved:
            seen.signed = {height: own for height, own in seen.signed.items() if height >= core.height}
        seen.height, seen.round, seen.valid = core.height, core.round, core.valid

    def _take(self, event: Any) -> None:
        if type(event) is Stored:
            self._seen.stored = event.token
            self._progress.has_news = True
        elif type(event) is Timer:
            if event.name == "status":
                self._seen.ticks += 1
                self._delivery.begin_tick()
                holdings.check_relevance(self._seen)
            self._progress.end_timer(event.name, fired=True)
        elif type(event) is Request:
            self._clients.request(event)

    def _receive(self, peer: str, m: Any) -> None:
        seen, kind = self._seen, type(m)
        seen.heard_ns[peer] = seen.now_ns
        if kind is Statement:
            self._delivery.receive_vote(peer)
            self._history.receive_height(peer, m.height)
            if m.height >= seen.height:
                self._hear(m, counts=m.kind != PROPOSAL)
        elif kind is Status:
            seen.note_status(peer, m)
            self._delivery.receive_status(peer, m)
            self._history.receive_height(peer, m.height)
        elif kind is Proposal:
            said = m.statement
            self._hear(said, counts=said.by == seen.proposer(said.height, said.round))
        elif kind is Certificate and m.kind == PREVOTE:
            self._progress.receive_prevotes(m)
        elif kind is Requests:
            self._clients.arrived += m.batch
        elif kind is Offer:
            self._download.receive_offer(peer, m)
        elif kind is Chunk:
            self._download.receive_chunk(peer, m)
        elif kind is ChunkRequest:
            self._history.receive_request(peer, m)

    def _hear(self, said: Statement, *, counts: bool) -> None:
        if counts:
            self._progress.receive(said)
        if said.signature not in self._signatures.honest:
            self._evidence.receive(said)

    def _perform(self, effects: Sequence[Effect], *, alone: bool) -> None:
        sent: list[tuple[Any, list[str]]] = []
        self._proposed = None
        for effect in effects:
            if type(effect) is Send:
                if sent and sent[-1][0] is effect.message:
                    sent[-1][1].append(effect.to)
                else:
                    sent.append((effect.message, [effect.to]))
            elif type(effect) is Trace:
                self._evidence.trace(effect)
                if effect.kind == "decide":
                    self._clients.decide(len(effect.data["batch"]))
            elif type(effect) is Persist:
                self._write(effect)
            elif type(effect) is SetTimer:
                self._progress.set_timer(effect)
            elif type(effect) is Reply:
                self._clients.reply(effect)
            elif type(effect) is CancelTimer:
                self._progress.end_timer(effect.name, fired=False)
        for message, peers in sent:
            self._send(peers, message, alone=alone)

    def _write(self, effect: Persist) -> None:
        if effect.sync:
            self._seen.written = effect.token
        for record in effect.records:
            if type(record) is not Spoke:
                self._history.log(record, is_new=True)
            elif not effect.compacts:
                said = record.statement
                self._seen.note_signed(said)
                self._progress.sign(said)
                self._delivery.sign(said)
                if (said.kind, said.height, said.valid_round) == (PROPOSAL, self._core.height, NO_ROUND):
                    self._proposed = said.height, said.round

    def _send(self, peers: Sequence[str], m: Any, *, alone: bool) -> None:
        self._delivery.send(peers, m)
        self._signatures.check_sent(self._core.id, m)
        if type(m) is ChunkRequest:
            for peer in peers:
                self._download.request(peer, m, alone=alone)
        elif type(m) is Offer:
            self._history.offer(peers, m, alone=alone)
        elif type(m) is Chunk:
            self._history.serve(m)
        elif type(m) is Status and m.fetching and alone:
            if not self._download.offer and (not self._core.sync.fetches):
                departs("the node reported a download without one")
        elif type(m) is Proposal and (m.statement.height, m.statement.round) == self._proposed:
            self._clients.propose(m)
            self._history.propose(m)
