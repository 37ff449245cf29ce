"""What every step of an honest Tendermint node must satisfy. The simulator checks it (``System.step_invariants``).

The proofs of the paper rest on each vote following its rule. A wrong vote seldom does visible harm, because the other
nodes outvote it, so these checks look at the vote itself. They keep their own account of what a node has heard and
logged, from its events and effects, and share no logic with the rules.

Progress rests on single steps too. A node that omits one is usually rescued by a retry or by another peer, and stalls
only against a persistent adversary. ``CatchUp`` and ``Timeouts`` therefore check those steps.
"""

# ruff: noqa: PT018  each assertion is one rule with one message
from __future__ import annotations

from collections.abc import Sequence
from typing import Any
from zlib import crc32

import msgspec

from nodes import kernel
from nodes.bft.messages import (
    NO_ROUND,
    PRECOMMIT,
    PREVOTE,
    PROPOSAL,
    Batch,
    Certificate,
    Checkpoint,
    Chunk,
    ChunkRequest,
    Decided,
    Locked,
    Offer,
    Proposal,
    Requests,
    Spoke,
    Stamp,
    Statement,
    Status,
    content_of,
    value_of,
)
from nodes.bft.pool import BACKOFF_MAX
from nodes.bft.rules import MS, PROPOSE
from nodes.bft.sessions import data_of
from nodes.bft.transfers import LARGE_BYTES
from nodes.kernel import Effect, Now, Persist, Receive, Reply, Send, SetTimer, Start, Stored, Timer, Trace
from nodes.request_limits import rejection

ORDER = {PROPOSAL: 0, PREVOTE: 1, PRECOMMIT: 2}
UNSYNCED = 1 << 62
"""in place of a token: no sync covers the write yet"""
STATE_BYTES_MAX = 1 << 12
"""states are compared in full until one is larger than this; after that, by the digests of their snapshots"""
REMEMBERED = 1 << 12
"""the number of latest heights and requests whose outcome is kept"""

Claim = tuple[str, int, str | None, int]
"""what a statement says at its height: (kind, round, value, valid round)"""

_encode = msgspec.json.Encoder(order="deterministic").encode


def _claim(said: Statement | Certificate) -> Claim:
    return said.kind, said.round, said.value, said.valid_round


def _name(said: Statement | Certificate) -> str:
    return f"{said.kind} for {(said.value or 'nil')[:8]} in round {said.round} of height {said.height}"


class _Height(msgspec.Struct):
    """What one process has heard and logged at one height."""

    heard: dict[Claim, set[str]] = {}
    """claim -> the nodes that signed it"""
    logged: dict[Claim, int] = {}
    """own statement -> the token of the sync that makes it durable"""
    last: tuple[int, int] = (0, -1)
    """the round and the ``ORDER`` of its latest statement"""
    lock: Certificate | None = None
    """the latest lock in its log"""
    shared: set[tuple[str, int]] = set()
    """(peer, round) of each quorum of prevotes that it has sent"""

    @property
    def locked_round(self) -> int:
        return NO_ROUND if self.lock is None else self.lock.round


class _Process:
    """The account of one process of a node, from its start."""

    def __init__(self, core: Any, recovered: Sequence[Any]) -> None:
        self.core = core
        self.members = sorted(core.members)
        self.quorum = 2 * len(self.members) // 3 + 1
        self.heights: dict[int, _Height] = {}
        self.stored = 0
        self.unsynced: list[tuple[_Height, Claim]] = []
        self.state: tuple[int, int, int, int] = (0, 0, NO_ROUND, NO_ROUND)
        """height, round, locked round and valid round after the last step"""
        self.sent: Any = None
        self.snapshots: dict[int, int] = {}
        """height -> the token of the write that first held that snapshot, for the latest one"""
        for record in recovered:
            if type(record) is Spoke:
                said, at = record.statement, self.at(record.statement.height)
                at.logged[_claim(said)], at.last = 0, max(at.last, (said.round, ORDER[said.kind]))
            elif type(record) is Locked:
                lock, at = record.certificate, self.at(record.certificate.height)
                at.lock, at.heard[_claim(lock)] = lock, set(lock.signatures)

    def at(self, height: int) -> _Height:
        return self.heights.get(height) or self.heights.setdefault(height, _Height())

    def write(self, effect: Persist) -> None:
        if effect.compacts:
            self._compact(effect.records)
            height = effect.records[0].height
            self.snapshots = {height: self.snapshots.get(height, effect.token)}
        for record in () if effect.compacts else effect.records:
            if type(record) is Spoke:
                self._speak(record.statement)
            elif type(record) is Locked:
                self._certified(record.certificate, PREVOTE)
                self.at(record.certificate.height).lock = record.certificate
            elif type(record) is Decided:
                self._certified(record.certificate, PRECOMMIT)
        if effect.sync:
            for at, claim in self.unsynced:
                at.logged[claim] = effect.token
            self.unsynced.clear()

    def _compact(self, records: Sequence[Any]) -> None:
        """A new log has no gap, and keeps the votes and locks of the heights that it does not decide."""
        top, kept = 0, set()
        for record in records:
            if type(record) is Checkpoint:
                top = record.height
            elif type(record) is Decided:
                decided, top = record.certificate, top + 1
                assert decided.height == top, (
                    f"the node's compacted log had the decision for height {decided.height}; expected height {top}"
                )
                assert value_of(*content_of(decided)) == decided.value, (
                    f"the node's compacted log had no batch that matches the decision for height {top}"
                )
            elif type(record) in (Spoke, Locked):
                said = record.statement if type(record) is Spoke else record.certificate
                kept.add((type(record), said.height, _claim(said)))
        for height, at in self.heights.items():
            if height > top:
                assert all((Spoke, height, claim) in kept for claim in at.logged) and (
                    at.lock is None or (Locked, height, _claim(at.lock)) in kept
                ), (
                    f"log compaction dropped the node's votes or lock for the undecided height {height} "
                    f"(the last decided height was {top})"
                )

    def _certified(self, proof: Certificate, kind: str) -> None:
        signers = self.at(proof.height).heard.get(_claim(proof), set()).intersection(proof.signatures)
        assert proof.kind == kind, (
            f"the node used a certificate of {proof.kind}s where it needed {kind}s ({_name(proof)})"
        )
        assert len(signers) >= self.quorum, (
            f"the node acted as if it had a quorum of {self.quorum}, but had received that vote from {len(signers)} "
            f"of the {len(proof.signatures)} nodes in its certificate ({_name(proof)}, valid round "
            f"{proof.valid_round})"
        )

    def _speak(self, said: Statement) -> None:
        """A node signs its statements in order, one for each step, and each by its rule in the paper."""
        at, place = self.at(said.height), (said.round, ORDER[said.kind])
        assert place > at.last, (
            f"the node signed a {_name(said)} although it had already signed for that step or a later one"
        )
        at.last, at.logged[_claim(said)] = place, UNSYNCED
        self.unsynced.append((at, _claim(said)))
        if said.round:
            self._reached(said.height, said.round)
        if said.value is None:
            voters = self._voters(at, PREVOTE, said.round) if said.kind == PRECOMMIT else self.quorum
            assert voters >= self.quorum or self._passed(at, said.round), (
                f"the node signed a {_name(said)} after receiving only {voters} prevotes"
            )
        elif said.kind == PRECOMMIT:  # line 36
            assert at.lock is not None and (at.lock.round, at.lock.value) == (said.round, said.value), (
                f"the node signed a {_name(said)} without first logging a lock on that value"
            )
        else:  # lines 14 to 33
            proposer = self.members[(said.height + said.round) % len(self.members)]
            proposed = at.heard.get((PROPOSAL, said.round, said.value, said.valid_round), ())
            assert said.by == proposer if said.kind == PROPOSAL else proposer in proposed, (
                f"the node signed a {_name(said)} with valid round {said.valid_round}, but "
                + ("was not" if said.kind == PROPOSAL else "had no such proposal from")
                + f" that round's proposer, {proposer}"
            )
            assert said.valid_round >= at.locked_round, (
                f"the node signed a {_name(said)} with valid round {said.valid_round}, although it was "
                f"locked in the later round {at.locked_round}"
            )
            assert said.valid_round == NO_ROUND or any(
                claim[:3] == (PREVOTE, said.valid_round, said.value) and len(by) >= self.quorum
                for claim, by in at.heard.items()
            ), (
                f"the node signed a {_name(said)} without a quorum of prevotes in valid round {said.valid_round}"
            )

    @staticmethod
    def _voters(at: _Height, kind: str, round_: int) -> int:
        return len({node for claim, by in at.heard.items() if claim[:2] == (kind, round_) for node in by})

    def _passed(self, at: _Height, round_: int) -> bool:
        """Return whether a round is over: a quorum has ended it, or f+1 nodes are in later ones (lines 47, 55)."""
        later = {node for claim, by in at.heard.items() if claim[1] > round_ for node in by}
        return len(later) > (len(self.members) - 1) // 3 or self._voters(at, PRECOMMIT, round_) >= self.quorum

    def _reached(self, height: int, round_: int) -> None:
        at = self.at(height)
        assert any(claim[1] >= round_ and not token for claim, token in at.logged.items()) or self._passed(
            at, round_ - 1
        ), (
            f"the node entered round {round_} of height {height}, but had received neither a quorum of "
            "precommits of the previous round nor statements of f+1 nodes from beyond it"
        )

    def send(self, effect: Send) -> None:
        """A statement or an offer leaves only once it is durable, and a batch only if it is valid and whole."""
        message = effect.message
        if type(message) is Offer:
            assert self.snapshots.get(message.height, 0) <= max(self.stored, effect.after or 0), (
                f"the node offered its snapshot for height {message.height} before logging it durably"
            )
        elif type(message) is Certificate and message.kind == PREVOTE:
            self.at(message.height).shared.add((effect.to, message.round))
        elif type(message) is Proposal and message.statement.by != self.core.id:
            assert (
                message.statement.height < self.core.height or message.statement.value in self.core.values
            ), f"the node forwarded a {_name(message.statement)}, which it did not hold as valid"
        said = message.statement if type(message) is Proposal else message
        if type(said) is Statement and said.by == self.core.id:
            token = self.at(said.height).logged.get(_claim(said), UNSYNCED)
            assert token <= self.stored or token <= (effect.after or 0), (
                f"the node sent its {_name(said)} before logging it durably"
            )
        elif type(message) is Certificate and message is not self.sent:
            self.sent = message
            assert len(message.signatures) >= self.quorum, (
                f"the node sent a certificate without a quorum of signatures ({_name(message)})"
            )
            assert message.bare or value_of(*content_of(message)) == message.value, (
                f"the node sent the {_name(message)} with a batch that did not match the signed hash"
            )

    def settle(self) -> None:
        """The state agrees with the log, and nothing in it goes back. The valid value is the newest with a quorum."""
        core, before = self.core, self.state
        at, valid = self.at(core.height), core.valid
        state = (core.height, core.round, core.locked_round, NO_ROUND if valid is None else valid.round)
        assert core.locked_round == at.locked_round, (
            f"at height {core.height}, the node's locked round was {core.locked_round}, but its log "
            f"recorded round {at.locked_round}"
        )
        assert (core.round, ORDER.get(core.step, 0)) >= at.last, (
            f"the node was at step {core.step} of round {core.round}, which precedes a statement that it had "
            f"signed in round {at.last[0]}"
        )
        for (round_, kind), said in core.tally.agreed.items():
            assert said.value not in core.values or (kind == PREVOTE and round_ <= state[3]), (
                f"the node's tally showed a quorum ({_name(said)}), but the node was still at that height, "
                f"with valid round {state[3]}"
            )
        if valid is not None and len(ended := core.tally.said(core.round, PRECOMMIT)) >= self.quorum:
            to = self.members[(core.height + core.round + 1) % len(self.members)]  # Lemma 6
            knows = to == core.id or any((said.by, said.value) == (to, valid.value) for said in ended)
            assert knows or (to, valid.round) in at.shared, (
                f"the node counted a quorum of precommits in round {core.round}, but had not sent its "
                f"certificate to the next proposer, {to} "
                f"({_name(valid)})"
            )
        if state == before:
            return
        self.state = state
        if state[0] != before[0]:
            self.heights = {height: kept for height, kept in self.heights.items() if height >= core.height}
        else:
            assert state[1] >= before[1] and state[3] >= before[3], (
                "the node's round or valid round decreased"
            )
        assert state[3] >= state[2], (
            f"the node's valid round ({state[3]}) was earlier than its locked round ({state[2]})"
        )
        if core.round:
            self._reached(core.height, core.round)
        if valid is not None:
            assert valid.height == core.height, (
                f"the node was at height {core.height}, but its valid value was from height {valid.height}"
            )
            self._certified(valid, PREVOTE)


class Voting:
    """Each statement follows the paper's rule and is durable before it leaves. Locks and quorums are real."""

    tolerates_byzantine = True

    def __init__(self) -> None:
        self._processes: dict[str, _Process] = {}

    def __call__(self, node: str, member: Any, event: object, effects: Sequence[Effect], _now: Now) -> None:
        if type(event) is Start:
            self._processes[node] = _Process(member.core, event.recovered)
        process, acted = self._processes[node], type(event) is Start
        if type(event) is Stored:
            process.stored = event.token
        for effect in effects:
            if type(effect) is Send:
                process.send(effect)
            elif type(effect) is Trace and effect.kind == "heard":
                data = effect.data
                claim = data["kind"], data["round"], data["value"], data["valid_round"]
                process.at(data["height"]).heard.setdefault(claim, set()).add(data["by"])
            elif type(effect) is Persist:
                process.write(effect)
                acted = True
        core = process.core
        if acted or core.tally.agreed or core.round or core.valid is not None:
            process.settle()


class Execution:
    """Nodes vote for valid values only, execute every height once, have equal states at it and answer alike."""

    tolerates_byzantine = True

    def __init__(self) -> None:
        self._heights: dict[str, int] = {}
        """node -> the last height that it has executed"""
        self._top = 0
        """the last height that any node has executed"""
        self._last: dict[str, int] = {}
        """client -> the number of its last request up to that height"""
        self._snapshot: str | None = ""
        """the digest that awaits certification after that height"""
        self._early = ""
        """the digest of the early snapshot that is due after that height"""
        self._valid: set[str] = set()
        """the values that were found valid for the next height"""
        self._states: dict[int, tuple[int | None, str]] = {}
        """height -> the checksum of the state, and the digest that awaits certification"""
        self._small = True
        self._answers: dict[tuple[str, int], Any] = {}
        """executed request -> its first answer, or None"""

    def __call__(self, node: str, member: Any, event: object, effects: Sequence[Effect], _now: Now) -> None:
        core, loaded = member.core, type(event) is Start
        ledger = core.ledger
        before = height = ledger.height if loaded else self._heights[node]
        for effect in effects:
            if type(effect) is Persist and not effect.compacts:
                for record in effect.records:
                    if type(record) is Decided:
                        height += 1
                        self._decide(core, height, record.certificate)
                    elif type(record) is Spoke and record.statement.height == core.height == self._top + 1:
                        self._vote(core, record.statement)
            elif type(effect) is Reply:
                self._answer(effect)
            elif type(effect) is Trace and effect.kind == "restored":
                assert effect.data["height"] > height, (
                    f"the node restored a stale snapshot after it had already decided height {height}"
                )
                height, loaded = effect.data["height"], True
        assert ledger.height == height, (
            f"the node had decided height {height}, but its ledger was at height {ledger.height}"
        )
        if loaded or height != before:
            self._heights[node] = height
            self._compare(ledger, loaded=loaded)

    def _vote(self, core: Any, said: Statement) -> None:
        if said.kind != PROPOSAL and said.value is not None and said.value not in self._valid:
            assert said.value in core.values, (
                f"the node signed a {_name(said)}, but did not consider that value valid"
            )
            self._validate(core, said, *core.values[said.value])

    def _decide(self, core: Any, height: int, decided: Certificate) -> None:
        assert decided.height == height, f"the node decided height {decided.height}; expected height {height}"
        if height != self._top + 1:
            return  # "bft-agreement" compares it with the first decision
        # The record omits a batch that the log has already.
        batch = next((d.batch for d in reversed(core.ledger.decisions) if d.height == height), decided.batch)
        self._validate(core, decided, batch, decided.state, decided.time)
        self._top, self._valid = height, set()
        # The same step may vote in the next height. If it has decided that one too, the snapshot is not known.
        self._snapshot = core.ledger.uncertified() if core.ledger.height == height else None
        self._early = core.ledger.present().digest if core.ledger.is_overgrown else ""
        for command in batch:
            self._last[command.client] = command.msg_id
            if not command.refused:
                self._answers[command.client, command.msg_id] = None
        while len(self._answers) > REMEMBERED + len(batch):
            del self._answers[next(iter(self._answers))]

    def _validate(
        self, core: Any, said: Statement | Certificate, batch: Batch, state: str, time: Stamp
    ) -> None:
        """valid(v) of the paper, for the height after ``_top``."""
        if said.value in self._valid:
            return
        what, last = f"the node accepted a {_name(said)}", dict[str, int]()
        assert value_of(batch, state, time) == said.value, (
            f"{what}, although the batch did not match the signed hash"
        )
        for command in batch:
            before = last.get(command.client, self._last.get(command.client))
            assert before is None or before < command.msg_id, (
                f"{what}, although request {command.identity} was out of order: the client's previous "
                f"request was {before}"
            )
            assert (
                core.ledger.refuse(command.body) is None
                and rejection(command.client, command.body) is None
                and kernel.is_msg_id(command.msg_id)
                and command.body.keys().isdisjoint(("msg_id", "signature"))
            ), f"{what}, although the batch contained the malformed request {command.identity}"
            last[command.client] = command.msg_id
        executed, most = sum(not command.refused for command in batch), core.config.batch_max
        assert executed <= most, (
            f"{what}, although the batch had {executed} requests and the limit was {most}"
        )
        assert executed in (most, len(batch)), (
            f"{what}, although requests were marked as rejected in a batch that was not full"
        )
        known = self._snapshot is None or state in ("", self._snapshot, self._early)
        assert known, (
            f"{what}, although the value's snapshot digest did not match the snapshot of the honest nodes"
        )
        self._valid.add(str(said.value))

    def _compare(self, ledger: Any, *, loaded: bool) -> None:
        height, checksum = ledger.height, None
        if self._small and (loaded or height not in self._states):
            text = ledger.state()
            checksum, self._small = crc32(text), len(text) <= STATE_BYTES_MAX
        snapshot = ledger.uncertified()
        if height == self._top and height not in self._states:
            self._states[height], self._snapshot = (checksum, snapshot), snapshot
            self._early = ledger.present().digest if ledger.is_overgrown else ""
            self._states.pop(height - REMEMBERED, None)
        theirs, their_snapshot = self._states.get(height, (None, snapshot))
        assert checksum == theirs or None in (checksum, theirs), (
            f"the node's state at height {height} differed from the first one that an honest node had there"
        )
        # A node that has loaded a snapshot knows that it will be certified.
        if not ledger.certified or ledger.certified[-1].proof.height <= height:
            assert snapshot == their_snapshot, (
                f"the node's snapshot at height {height} differed from the first one that an honest node had there"
            )

    def _answer(self, reply: Reply) -> None:
        """Clients wait for f+1 equal answers, which would hide one wrong answer."""
        request, code = (reply.client, reply.msg_id), reply.body.get("code")
        if code in (kernel.TIMEOUT, kernel.MALFORMED_REQUEST, kernel.NOT_SUPPORTED):
            return
        name, passed = f"{reply.client}:{reply.msg_id}", self._last.get(reply.client)
        assert passed is not None and passed >= reply.msg_id, (
            f"the node responded to request {name} before the request was decided"
        )
        if code in (kernel.TEMPORARILY_UNAVAILABLE, kernel.ABORT):
            assert request not in self._answers, (
                f"the node responded to request {name} with error {code}, although a decided batch had accepted it"
            )
        elif request in self._answers:
            data = data_of(reply.body) | {"signature": None}
            first = self._answers[request] = self._answers[request] or data
            assert first == data or _encode(first) == _encode(data), (
                f"the node's response to request {name} differed from an earlier response by an honest node"
            )
        else:
            assert len(self._answers) >= REMEMBERED, (
                f"the node returned a result for request {name}, although no decided batch had accepted it"
            )


class Responses:
    """A peer gets each decision, snapshot offer and chunk once per tick at most, however often it asks."""

    tolerates_byzantine = True

    def __init__(self) -> None:
        self._sent: dict[str, set[tuple[str, str, int, int]]] = {}

    def __call__(self, node: str, _member: Any, event: object, effects: Sequence[Effect], _now: Now) -> None:
        if type(event) is Start or (type(event) is Timer and event.name == "status"):
            self._sent[node] = set()
        for effect in effects:
            if type(effect) is Send and (
                type(m := effect.message) in (Offer, Chunk)
                or (type(m) is Certificate and m.kind == PRECOMMIT)
            ):
                what = type(m).__name__.lower()
                response = effect.to, what, m.height, getattr(m, "number", 0)
                assert response not in self._sent[node], (
                    f"the node sent the same {what} to {effect.to} twice in one tick (height {m.height})"
                )
                self._sent[node].add(response)


class _Lag(msgspec.Struct):
    """What one process has received and has asked for."""

    height: int
    decided: set[int] = set()
    """the heights within a page of its own whose decisions it has received"""
    values: tuple[str, ...] = ()
    """the values for its height whose content it has"""
    fetching: int = 0
    """the height of the snapshot whose chunks it last requested"""
    owing: dict[str, int] = {}
    """peer -> the chunk of that snapshot that it was last asked for and has not sent"""
    asked: set[str] = set()
    served: set[str] = set()
    """the peers that have got its status, and those that have got a decision or a chunk, since the last tick"""


class CatchUp:
    """A lagging node uses what it receives and never depends on f peers alone. Its peers serve what they have."""

    tolerates_byzantine = True

    def __init__(self) -> None:
        self._lags: dict[str, _Lag] = {}

    def __call__(self, node: str, member: Any, event: object, effects: Sequence[Effect], _now: Now) -> None:
        core, ticks = member.core, type(event) is Timer and event.name == "status"
        if type(event) is Start:
            self._lags[node] = _Lag(core.height)
        lag, f = self._lags[node], core.liars_max
        if ticks:
            lag.asked, lag.served = set(), set()
        for one in event if type(event) is list else (event,):
            if type(one) is Receive and type(one.message) in (Certificate, Chunk):
                self._receive(lag, member, one.src, one.message)
        for effect in effects:
            if type(effect) is Send and (kind := type(m := effect.message)) is not Statement:
                if kind is Status:
                    lag.asked.add(effect.to)
                elif kind in (Certificate, Chunk):
                    lag.served.add(effect.to)
                elif kind is ChunkRequest:
                    assert not ticks or m.height >= lag.height, (
                        "the node requested a snapshot for a height that it had already passed"
                    )
                    if m.height != lag.fetching:
                        lag.fetching, lag.owing = m.height, {}
                    lag.owing[effect.to] = m.number
        if type(event) is Receive and type(m := event.message) is Status and m.height > core.height:
            assert event.src in lag.asked or len(lag.asked) > f, (
                f"{event.src} reported a later height, but the node had sent its status neither to it nor to "
                "f+1 peers in this tick"
            )
        elif type(event) is Receive and type(m) is ChunkRequest and event.src not in lag.served:
            held = filter(None, (*core.ledger.certified, core.ledger.pending))
            chunks = [
                s.chunks[m.number] for s in held if s.height == m.height and 0 <= m.number < len(s.chunks)
            ]
            # A large chunk is not repeated while it may be on its way.
            assert not chunks or len(_encode(Chunk(m.height, m.number, chunks[0]))) >= LARGE_BYTES, (
                f"the node did not send a requested chunk of its snapshot for height {m.height}"
            )
        elif ticks and lag.fetching >= core.height:
            assert len(lag.owing) > f, (
                "the node was waiting for snapshot chunks from at most `f` peers, so Byzantine peers could have "
                "stalled the download"
            )
        if lag.decided:
            assert core.height not in lag.decided, (
                f"the node had received the decision for height {core.height}, but was still at that height"
            )
            lag.decided = {height for height in lag.decided if height > core.height}
        lag.height, lag.values = core.height, tuple(core.values)

    @staticmethod
    def _receive(lag: _Lag, member: Any, src: str, m: Certificate | Chunk) -> None:
        if isinstance(m, Chunk):
            # A late chunk for an earlier request leaves the latest request pending.
            if (m.height, m.number) == (lag.fetching, lag.owing.get(src)):
                del lag.owing[src]
        elif (
            m.kind == PRECOMMIT
            # The content of a bare certificate is not used, even if a Byzantine peer has left it in.
            and (not m.bare or (m.height == lag.height and m.value in lag.values))
            and 0 <= m.height - lag.height <= member.core.config.page_heights
            and 3 * len(m.signatures) > 2 * len(member.core.members)
            # The signatures are not what is checked here.
            and (member._verified_votes(m) if m.bare else member._verified(m)) is not None  # noqa: SLF001
        ):
            lag.decided.add(m.height)


class _Wait(msgspec.Struct):
    """What has happened at one process since its oldest waiting request became the oldest."""

    place: tuple[int, int]
    """its height and round after the last step"""
    request: tuple[str, int] | None = None
    expired: set[tuple[int, int]] = set()
    """(height, round) of each timeout that it acted on while f+1 others were active"""
    missed: int = 0
    """the last height at which such a timeout made it vote nil"""
    must_grow: bool = False
    """whether such a height was decided after its first round, and without the request"""
    ticks: int = 0
    """the ticks since it last forwarded that request"""


class Timeouts:
    """While a request waits, it is forwarded regularly, and timeouts grow only with the rounds that time out."""

    tolerates_byzantine = True

    def __init__(self) -> None:
        self._waits: dict[str, _Wait] = {}

    def __call__(self, node: str, member: Any, event: object, effects: Sequence[Effect], _now: Now) -> None:
        core = member.core
        if type(event) is Start:
            self._waits[node] = _Wait((core.height, core.round))
        wait = self._waits[node]
        moved = core.height != wait.place[0]
        if type(event) is Timer and event.name == "status":
            self._tick(wait, core, effects)
        elif (
            type(event) is Timer
            and event.name in (PROPOSE, PREVOTE, PRECOMMIT)
            and (moved or len(core.speakers - {node}) > core.liars_max)
            and any(type(effect) is not Trace for effect in effects)
        ):
            wait.expired.add(wait.place)
            wait.missed = wait.missed if moved or event.name == PRECOMMIT else core.height
        if moved:
            oldest = core.pool.oldest()
            if oldest is None or wait.request not in (None, oldest):
                wait = self._waits[node] = _Wait(wait.place)
            self._enter(wait, core, effects)
        wait.place, wait.request = (core.height, core.round), wait.request or core.pool.oldest()

    @staticmethod
    def _tick(wait: _Wait, core: Any, effects: Sequence[Effect]) -> None:
        forwards = any(type(effect) is Send and type(effect.message) is Requests for effect in effects)
        may_wait = wait.request is None or len(core.members) == 1 or core.pool.bytes >= LARGE_BYTES // 2
        wait.ticks = 0 if forwards or may_wait else wait.ticks + 1
        assert wait.ticks <= BACKOFF_MAX, (
            f"the node did not forward any pending request for {wait.ticks} ticks"
        )

    @staticmethod
    def _enter(wait: _Wait, core: Any, effects: Sequence[Effect]) -> None:
        """Check the timeout with which the node begins a height."""
        config, delay_ns = core.config, None
        for effect in effects:
            if type(effect) is SetTimer and effect.name == PROPOSE:
                delay_ns = effect.delay_ns_min
            elif type(effect) is Trace and effect.kind == "restored":
                wait.must_grow = False
            elif type(effect) is Trace and effect.kind == "decide" and effect.data["height"] == wait.missed:
                wait.must_grow |= wait.request is not None and effect.data["round"] > 0
        # The timeout of a height with a large batch also allows for its transfer.
        sizes = (
            core.pool.bytes,
            *core.sizes.values(),
            *(len(_encode(d.batch)) for d in core.ledger.decisions[-1:]),
        )
        if delay_ns is not None and core.step == PROPOSE and max(sizes) < LARGE_BYTES:
            grown = (delay_ns // MS - config.propose_ms) // config.growth_ms - core.round
            assert wait.must_grow <= grown <= len(wait.expired), (
                f"the node's timeout at height {core.height} amounted to {grown} increases; expected "
                f"{wait.must_grow:d} to {len(wait.expired)} increases (at most one per timed-out round)"
            )
