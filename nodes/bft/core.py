"""The Tendermint state machine: the consensus rules (rules.py) plus clients, persistence and catch-up."""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterable, Iterator
from itertools import chain
from typing import Any

from msgspec.structs import replace

from nodes import kernel
from nodes.bft.allowance import Allowance
from nodes.bft.backlog import statement_of
from nodes.bft.config import BftConfig
from nodes.bft.ledger import recover
from nodes.bft.messages import (
    NO_ROUND,
    PRECOMMIT,
    PREVOTE,
    PROPOSAL,
    VERSION,
    BftRecord,
    Certificate,
    Checkpoint,
    Chunk,
    ChunkRequest,
    Command,
    Decided,
    Locked,
    Offer,
    Proposal,
    Requests,
    Spoke,
    Statement,
    Status,
    content_of,
)
from nodes.bft.pool import Pool, is_admissible
from nodes.bft.rules import MS, PROPOSE, RULES, Rules
from nodes.bft.state_sync import StateSync
from nodes.bft.transfers import LARGE_BYTES
from nodes.bft.vote_log import decision
from nodes.kernel import Effect, Now, Reply, Send, SetTimer

RESTING = 10
"""a member without work waits this many times longer between two ticks"""
SILENT_TICKS = 5 * RESTING
"""a peer counts as unreachable after this many ticks without a message"""
HELD_BYTES = 128 << 20
"""up to this much history, a snapshot by size waits for peers that may run an earlier release"""


TABLE_LIMITS = {
    "early": lambda core: sum(height >= core.height for height in core.early),
    "sizes": lambda core: len(core.values),
    "kept": lambda core: core.round + 1,
    "proofs": lambda core: core.round + 2,
    "expired": lambda core: core.round + 1,
    "backlog._kept": lambda core: 3 * len(core.members),
    "allowance._sent": None,
    "_out": None,
}


class Tendermint(Rules):
    """An honest Tendermint node. ``node_ids`` lists all members, and must be identical on every node."""

    state_sync = StateSync

    def __init__(self, node_id: str, node_ids: tuple[str, ...], config: BftConfig) -> None:
        super().__init__(node_id, node_ids, config)
        self.asked: set[str] = set()
        """the peers that this member has asked for missing decisions, since its last tick or decision"""
        self.allowance = Allowance(config.window_bytes)
        self.compacted: int | None = None
        """the token of the write that holds the latest certified snapshot, unless that was recovered from the log"""
        self._now = Now(0, 0)
        self.at_tick: tuple[int, int, str] | None = None
        self.resting = False
        """whether the next tick is far off, because there was nothing to do at the last one"""
        self.peers = tuple(peer for peer in self.members if peer != self.id)
        self.sync = self.state_sync(self.peers, self.liars_max, config.chunk_chars // LARGE_BYTES)
        self.marks_after: int | None = None
        """the write that the latest large message had to wait for. No mark may overtake that message"""
        self.deferred: dict[str, Status] = {}
        """peer -> its latest status, if that calls for a large response at the next tick"""
        self.heard_ns: dict[str, int] = {}
        self.reached: dict[str, int] = {}
        self.versions: dict[str, int] = {}
        """peer -> when its latest message arrived, the height of its latest vote or status, and its version"""
        self.vouchers: set[str] = set()
        """the peers that have reported that all members are upgraded"""
        self.recovered: dict[int, list[Spoke | Locked]] = {}
        """height -> the votes and locks that the log had for it at the start, until this member gets there"""
        self.early: dict[int, tuple[Certificate, dict[str, None]]] = {}
        """height -> its decision, which overtook an earlier one of the same page, and the peers that sent it"""

    # --- events -------------------------------------------------------------------------------------------

    def handle(self, event: kernel.Event, now: Now) -> list[Effect]:
        return self.handle_all((event,), now)

    def handle_all(self, events: Iterable[kernel.Event], now: Now) -> list[Effect]:
        """Handle a batch of events, so that all client requests in it can share one proposal."""
        out: list[Effect] = []
        self._now = now
        self._out = out
        unsettled = False
        for event in events:
            unsettled |= self._take(event)
        while unsettled:
            unsettled = False
            while self.height in self.early:
                decided, senders = self.early.pop(self.height)
                for src in senders:
                    self._on_certificate(src, decided)
            for rule in RULES:
                if rule(self):
                    unsettled = True
                    break
        if self.resting and self._is_busy():
            self._set_tick()
        self._mark_large_messages()
        return out

    def _mark_large_messages(self) -> None:
        """Follow the large messages of this step with a mark, by which their receivers confirm them."""
        for effect in self._out:
            if type(effect) is Send and effect.to != self.id and self.transfers.is_large(effect.message):
                self.transfers.sent(effect.to, effect.message, self._now.monotonic_ns)
                self.marks_after = effect.after or self.marks_after
        for peer in self.transfers.unmarked:
            self._out.append(Send(peer, self._status(mark=self.transfers.next_mark(peer)), self.marks_after))
        self.transfers.unmarked.clear()

    def _take(self, event: kernel.Event) -> bool:
        """Dispatch one event. Return whether the consensus rules need to be re-evaluated."""
        match event:
            case kernel.Receive():
                unsettled = RECEIVERS[type(event.message)](self, event.src, event.message)
                # Noted last, because a late proposal is judged by the silence before it.
                self.heard_ns[event.src] = self._now.monotonic_ns
                return unsettled
            case kernel.Request():
                self._on_request(event)
            case kernel.Timer():
                if event.name == "status":
                    self._tick()
                else:
                    self._time_out(event.name)
            case kernel.Start():
                self._on_start(event.recovered)
        return True

    def _on_start(self, recovered: tuple[Any, ...]) -> None:
        """Recover from the write-ahead log, including this member's votes and lock at the undecided height."""
        self.ledger, self.recovered = recover(recovered, self.config, self._new_ledger())
        self.pool = Pool(self.ledger.sessions, self.config.pool_max, self.config.large_bytes)
        self._reset()
        self._resume()
        self._trace("started", {"height": self.height, "round": self.round})
        self._take_role()
        self._send_to_peers(self._status())
        self._tick()

    def _resume(self) -> None:
        """Restore the round, step and lock that this member had at the current height before it restarted."""
        records = self.recovered.pop(self.height, [])
        own = [record.statement for record in records if isinstance(record, Spoke)]
        locks = {
            record.certificate.value: record.certificate for record in records if isinstance(record, Locked)
        }
        self.round = max((said.round for said in own), default=0)
        votes = [said for said in own if said.kind != PROPOSAL]
        self.step = votes[-1].kind if votes and votes[-1].round == self.round else PROPOSE
        self.proposed = max((said.round for said in own if said.kind == PROPOSAL), default=NO_ROUND)
        self.kept.update(locks)
        for proof in locks.values():
            self._keep(proof.value, content_of(proof))
            self._hold(proof)
        self.locked_round = self._valid_round()
        for said in votes:
            self._broadcast(said)

    def _on_request(self, event: kernel.Request) -> None:
        """Queue a client request, or answer it at once. ``Member`` has already verified its signature."""
        body = dict(event.body)
        signature = body.pop("signature", "")
        answer = self.ledger.refuse(body)
        if answer is None:
            command = Command(event.client, event.msg_id, body, signature)
            answer = self.pool.ask(command, self._objection(command))
        if answer is not None:
            self._out.append(Reply(event.client, event.msg_id, answer))

    def _on_requests(self, src: str, m: Requests) -> bool:
        del src
        for command in m.batch:
            is_well_formed = self.ledger.refuse(command.body) is None and is_admissible(command)
            if is_well_formed and self._objection(command) is None:
                self.pool.add(command)
        return True

    def _objection(self, command: Command) -> dict[str, Any] | None:  # noqa: ARG002
        """Return the error for a well-formed request that must stay out of the mempool; None for any other."""
        return None

    def _on_statement(self, src: str, m: Statement) -> bool:
        self._note_height(src, m.height)
        if m.kind == PROPOSAL:
            return (
                False  # without its batch it is useless, and would take the proposal's place in the backlog
            )
        if m.height != self.height or m.round > self.round:
            return self._keep_for_later(src, m)
        return self._take_in(m)

    def _on_proposal(self, src: str, m: Proposal) -> bool:
        said = m.statement
        if said.by != self._proposer(said.height, said.round):
            return False
        if said.height != self.height or said.round > self.round:
            return self._keep_for_later(src, m)
        is_late = said.round in self.expired and said.round not in self.proposals
        unsettled = self._take_in(m)
        if is_late and said.value in self.sizes and src != self.id:
            silence_ns = self._now.monotonic_ns - self.heard_ns.get(src, self._now.monotonic_ns)
            self.transfers.estimate(src, self.sizes[said.value], silence_ns)
        return unsettled

    def _keep_for_later(self, src: str, m: Statement | Proposal) -> bool:
        """Buffer a vote or proposal for a future round or height. Return whether it is for the current height."""
        said = statement_of(m)
        if said.height < self.height:
            return False
        self.backlog.keep(m)
        if said.height > self.height + 1:
            self._ask(src)
        return said.height == self.height

    def _on_certificate(self, src: str, m: Certificate) -> bool:
        """Handle a quorum certificate of prevotes or precommits. ``Member`` has already verified its signatures."""
        if m.bare:
            if m.height != self.height or m.value not in self.values:
                return False
            batch, state, time = self.values[m.value]
            m = replace(m, batch=batch, state=state, time=time, bare=False)
        # At the end of a page ask for the next one, even if another peer, maybe a Byzantine one, was faster.
        page = self.config.page_heights
        ends_page = m.kind == PRECOMMIT and m.height % page == 0
        if m.height > self.height or (ends_page and self.height - page <= m.height < self.height):
            self._ask(src)
        if len(m.signatures) < self._quorum():
            return False
        if m.kind == PRECOMMIT and self.height < m.height <= self.height + page:
            self.early.setdefault(m.height, (m, {}))[1][src] = None
        if m.height != self.height or not self._learn_certified(m):
            return False
        if m.kind == PRECOMMIT:
            self._decide(m)
            if ends_page:
                self._ask(src)
        elif m.kind == PREVOTE:
            if m.round > self.round:
                self._start_round(m.round)
            self._hold(m)
        return True

    # --- catch-up of lagging members ----------------------------------------------------------------------

    def _on_status(self, src: str, m: Status) -> bool:
        """Reply to a peer's status with the messages that the peer may have missed.

        Large ones wait for the next tick. The status may have queued behind a transfer, and a newer one may follow.
        """
        self._note_height(src, m.height)
        self._note_version(src, m)
        self.transfers.confirm(src, m.echo, self._now.monotonic_ns)
        if m.mark:
            self._out.append(Send(src, self._status(echo=m.mark)))
        self.deferred.pop(src, None)
        if m.height > self.height:
            self._ask(src)
        elif m.height < self.height and not self.ledger.since(m.height):
            offer = self.ledger.offer(src)
            if offer is not None and not (m.fetching and self.transfers.is_large(offer)):
                self._offer(src)
        for name, message in self._missed(src, m):
            if self.transfers.is_large(message):
                self.deferred[src] = m
            else:
                self._respond(src, name, message)
        return False

    def _missed(self, peer: str, m: Status) -> Iterator[tuple[Hashable, kernel.Message]]:
        """Yield the messages that a peer with this status needs, each with its name for the allowance.

        A peer at an earlier height needs decisions. One at the same height needs the proposal, this member's votes,
        the latest prevote quorum and, if it is idle, a request.
        """
        if m.height < self.height:
            for decided in self.ledger.since(m.height):
                yield (
                    ("decision", decided.height),
                    self._bare(peer, decided) if decided.value in m.has else decided,
                )
        if m.height != self.height:
            return
        if not m.proposed and (proposal := self._proposal_to_repeat(m.round)) is not None:
            yield proposal.statement, proposal
        for round_ in sorted({m.round, self.round}):
            for kind in (PREVOTE, PRECOMMIT):
                yield from ((said, said) for said in self.tally.said(round_, kind) if said.by == self.id)
        if (valid := self.valid) is not None and valid.round > m.valid_round and self._shares_locks():
            yield (
                ("valid", self.height, valid.round),
                self._bare(peer, valid) if valid.value in m.has else valid,
            )
        if not m.busy and (oldest := self.pool.for_idle_peer(self.config.batch_max)):
            yield ("request", oldest[0].identity), Requests(oldest)

    def _proposal_to_repeat(self, round_: int) -> Proposal | None:
        """Return a round's valid proposal. Only its proposer repeats a large one, which may still be on its way."""
        proposal = self.proposals.get(round_)
        if proposal is None or (value := proposal.statement.value) not in self.values:
            return None
        if proposal.statement.by != self.id and self.sizes[value] >= self.config.large_bytes:
            return None
        # A proposal that seemed invalid was kept without its content, which a certificate has brought since.
        return Proposal(proposal.statement, *self.values[value])

    def _bare(self, peer: str, proof: Certificate) -> Certificate:
        is_worth_it = self.versions.get(peer, 0) >= 1 and self.transfers.is_large(proof)
        return replace(proof, batch=(), bare=True) if is_worth_it else proof

    def _note_height(self, peer: str, height: int) -> None:
        self.reached[peer] = height
        self.ledger.end_loan(peer, height)

    def _note_version(self, peer: str, m: Status) -> None:
        self.versions[peer] = m.version
        if m.all_upgraded:
            self.vouchers.add(peer)

    def _count_upgraded(self) -> int:
        """Return how many members have version 1.

        For a peer that has sent no status since this member's start, the word of f+1 others counts.
        """
        presumed = 1 if len(self.vouchers) > self.liars_max else 0
        return 1 + sum(self.versions.get(peer, presumed) >= 1 for peer in self.peers)

    def _is_silent(self, peer: str, transfer_ticks: int = 0) -> bool:
        since_ns = self._now.monotonic_ns - (SILENT_TICKS + transfer_ticks) * self.config.status_ms * MS
        return peer != self.id and self.heard_ns.get(peer, since_ns) <= since_ns

    def _certifies_early(self) -> bool:
        """A member of an earlier release cannot follow a decision that certifies a snapshot by size.

        So all peers must be upgraded. But a dead or Byzantine one must not prevent snapshots, so from ``HELD_BYTES``
        on a quorum suffices.
        """
        if not self.ledger.is_overgrown:
            return False
        upgraded = self._count_upgraded()
        return upgraded >= (len(self.members) if self.ledger.history_bytes < HELD_BYTES else self._quorum())

    def _respond(self, peer: str, name: Hashable, message: kernel.Message, after: int | None = None) -> None:
        """Send a message that a peer asked for, at most once per tick and within the peer's allowance.

        Otherwise duplicate requests, from a slow link or a Byzantine peer, would each repeat a large transfer.
        """
        if not self.transfers.must_wait(peer, message) and self.allowance.spend(peer, name, message):
            self._out.append(Send(peer, message, after))
            is_far_behind = (
                type(message) is Certificate and self.height - message.height > self.config.page_heights
            )
            if is_far_behind or self.transfers.is_large(message):
                self.transfers.sent(peer, message, self._now.monotonic_ns)

    def _send_deferred(self) -> None:
        """Send the large responses that peers still need."""
        for peer, status in self.deferred.items():
            for name, message in self._missed(peer, status) if self.reached[peer] == status.height else ():
                if self.transfers.is_large(message):
                    self._respond(peer, name, message)
        self.deferred.clear()

    def _offer(self, src: str) -> None:
        offer = self.ledger.offer(src)
        if offer is not None:
            self._respond(src, ("offer", offer.height), offer, self.compacted)

    def _on_offer(self, src: str, m: Offer) -> bool:
        self._out += self.sync.take_offer(src, m, self.height, self._quorum())
        return False

    def _on_chunk_request(self, src: str, m: ChunkRequest) -> bool:
        self.ledger.lend(src, m.height)
        text = self.ledger.chunk(m.height, m.number)
        if text is None:
            self._offer(src)
        else:
            self._respond(src, m, Chunk(m.height, m.number, text))
        return False

    def _on_chunk(self, src: str, m: Chunk) -> bool:
        self._out += self.sync.take_chunk(src, m)
        fetched = self.sync.fetched()
        if fetched is None:
            return False
        if fetched.height >= self.height:
            self._restore(fetched)
            self._ask(src)
        return True

    def _restore(self, state: Checkpoint) -> None:
        """Install a certified snapshot fetched from peers, skipping the decisions that it covers."""
        self.ledger.load(state)
        self.carried = 0
        # Write the checkpoint twice to replace the log's fallback checkpoint as well. The old fallback is useless,
        # because the decisions between it and this snapshot are missing.
        self._compact(self.ledger.summary())
        self._compact(self.ledger.summary())
        self._trace("restored", {"height": state.height, "certified": state.proof.height})
        self._go_on(self.pool.move(self.ledger.sessions))

    def _compact(self, summary: tuple[BftRecord, ...]) -> None:
        """Replace the log with ``summary``, keeping this member's votes at heights that it has yet to reach again."""
        self.recovered = {
            height: own for height, own in self.recovered.items() if height > self.ledger.height
        }
        self.compacted = self._persist(
            (*summary, *chain.from_iterable(self.recovered.values())), compacts="whole"
        )

    def _tick(self) -> None:
        """Broadcast this member's status if it has stalled since the last tick, and forward long-pending requests."""
        busy = self._is_busy()
        self.asked.clear()
        self.allowance.renew()
        self._send_deferred()
        at = (self.height, self.round, self.step)
        # While a snapshot by size is due, the peers need to know this member's version.
        tells_all = at == self.at_tick or self.ledger.is_overgrown
        self.at_tick = at
        for peer in self.peers:
            if (mark := self.transfers.next_mark(peer)) or tells_all:
                self._out.append(Send(peer, self._status(mark=mark), self.marks_after if mark else None))
        self._out += self.sync.tick(self.height)
        if late := self.pool.late(self.config.batch_max):
            self._send_to_peers(Requests(late))
        if not self._has_work():  # unlike resting, no peer's statuses can prevent this
            self.pace.idled(RESTING if self.resting else 1)
        self._set_tick(resting=not busy)

    def _is_busy(self) -> bool:
        """Return whether this member has pending consensus work, is lagging, or is helping a peer that is."""
        return self._has_work() or bool(self.asked or self.allowance or self.deferred) or self.sync.fetches

    def _set_tick(self, *, resting: bool = False) -> None:
        self.resting = resting
        delay_ns = self.config.status_ms * MS * (RESTING if resting else 1)
        self._out.append(SetTimer("status", delay_ns, delay_ns))

    def _ask(self, src: str) -> None:
        """Ask ``src`` for missing decisions. Up to f+1 peers are asked at once, so that liars cannot block this."""
        if len(self.asked) <= self.liars_max and src not in self.asked and src != self.id:
            self.asked.add(src)
            self._out.append(Send(src, self._status()))

    def _status(self, *, mark: int = 0, echo: int = 0) -> Status:
        return Status(
            self.height,
            self.round,
            self._valid_round(),
            proposed=self.round in self.proposals,
            version=VERSION,
            mark=mark,
            echo=echo,
            busy=self._has_work(),
            fetching=self.sync.fetches,
            has=tuple(value for value, size in self.sizes.items() if size >= self.config.large_bytes),
            all_upgraded=self._count_upgraded() == len(self.members),
        )

    # --- decisions ------------------------------------------------------------------------------------------

    def _decide(self, decided: Certificate) -> None:
        kept = decided.value in self.kept
        self._persist((Decided(replace(decided, batch=()) if kept else decided),), sync=False)
        self._trace("decide", decision(decided, self._proposer(decided.height, decided.round)))
        latest_snapshot = self.ledger.certified[-1:]
        executed = self.ledger.add(decided)
        if self.ledger.certified[-1:] != latest_snapshot:
            self._compact(self.ledger.summary())
        oldest = self.pool.oldest()
        replies = self.pool.settle(executed)
        is_full = len(decided.batch) >= self.config.batch_max and len(self.pool) > 0
        peers_ahead = sum(height > decided.height + 1 for height in self.reached.values())
        self.pace.decided(self._now.monotonic_ns, full=is_full, lagging=peers_ahead > self.liars_max)
        passed_over = oldest is not None and oldest == self.pool.oldest()
        self.carried = self.carried + min(len(self.expired), decided.round) if passed_over else 0
        self._go_on(replies)

    def _go_on(self, replies: list[Reply]) -> None:
        """Send ``replies`` to clients and start the next height."""
        self._out += replies
        self._trace("apply", {"index": self.ledger.height, "state": self.ledger.digest})
        self.asked.clear()
        self._reset()
        if self.early:
            self.early = {height: kept for height, kept in self.early.items() if height >= self.height}
        if self.height in self.recovered:
            self._resume()
        self._digest_to_certify()  # all members take a snapshot that is due now, not one after the other
        self._start_round(self.round)


RECEIVERS: dict[type, Callable[[Tendermint, str, Any], bool]] = {
    Statement: Tendermint._on_statement,  # noqa: SLF001  a table of the class's own methods
    Proposal: Tendermint._on_proposal,  # noqa: SLF001
    Certificate: Tendermint._on_certificate,  # noqa: SLF001
    Status: Tendermint._on_status,  # noqa: SLF001
    Requests: Tendermint._on_requests,  # noqa: SLF001
    Offer: Tendermint._on_offer,  # noqa: SLF001
    ChunkRequest: Tendermint._on_chunk_request,  # noqa: SLF001
    Chunk: Tendermint._on_chunk,  # noqa: SLF001
}
