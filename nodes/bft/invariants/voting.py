"""Checks each vote, lock and decision against the rule of the paper that allows it."""

# ruff: noqa: PT018  each assertion is one rule with one message
from __future__ import annotations

from collections.abc import Sequence
from typing import Any

import msgspec

from nodes.bft.invariants.observed import name_of
from nodes.bft.messages import (
    NO_ROUND,
    PRECOMMIT,
    PREVOTE,
    PROPOSAL,
    Certificate,
    Checkpoint,
    Decided,
    Locked,
    Offer,
    Proposal,
    Spoke,
    Statement,
    content_of,
    value_of,
)
from nodes.declarations import never_decreases
from nodes.design_choices import departs
from nodes.invariants.declared import NeverDecreases, Step
from nodes.kernel import Effect, Now, Persist, Send, Start, Stored, Trace

ORDER = {PROPOSAL: 0, PREVOTE: 1, PRECOMMIT: 2}
UNSYNCED = 1 << 62
"""in place of a token: no sync covers the write yet"""
ROUNDS = never_decreases(
    "(height, round)",
    lambda core: {
        "present": (core.height, core.round),
        "valid": (core.height, core.valid.round if core.valid else NO_ROUND),
    },
)

Claim = tuple[str, int, str | None, int]
"""what a statement says at its height: (kind, round, value, valid round)"""


def _valid_round(number: int) -> str:
    return "no valid round" if number == NO_ROUND else f"valid round {number}"


def _claim(said: Statement | Certificate) -> Claim:
    return said.kind, said.round, said.value, said.valid_round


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
        self._rounds = NeverDecreases(ROUNDS)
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
            f"the node used a certificate of {proof.kind}s where it needed {kind}s ({name_of(proof)})"
        )
        assert len(signers) >= self.quorum, (
            f"the node acted as if it had a quorum of {self.quorum}, but had received only {len(signers)} "
            "matching votes from the signers of its certificate "
            f"({name_of(proof)} with {_valid_round(proof.valid_round)})"
        )

    def _speak(self, said: Statement) -> None:
        """A node signs its statements in order, one for each step, and each by its rule in the paper."""
        at, place = self.at(said.height), (said.round, ORDER[said.kind])
        assert place > at.last, (
            f"the node signed a {name_of(said)} although it had already signed for that step or a later one"
        )
        at.last, at.logged[_claim(said)] = place, UNSYNCED
        self.unsynced.append((at, _claim(said)))
        if said.round:
            self._reached(said.height, said.round)
        if said.value is None:
            voters = self._voters(at, PREVOTE, said.round) if said.kind == PRECOMMIT else self.quorum
            if voters < self.quorum and (not self._passed(at, said.round)):
                departs(f"the node signed a {name_of(said)} after receiving only {voters} prevotes")
        elif said.kind == PRECOMMIT:  # line 36
            assert at.lock is not None and (at.lock.round, at.lock.value) == (said.round, said.value), (
                f"the node signed a {name_of(said)} without first logging a lock on that value"
            )
        else:  # lines 14 to 33
            proposer = self.members[(said.height + said.round) % len(self.members)]
            proposed = at.heard.get((PROPOSAL, said.round, said.value, said.valid_round), ())
            assert said.by == proposer if said.kind == PROPOSAL else proposer in proposed, (
                f"the node signed a {name_of(said)} with {_valid_round(said.valid_round)}, but "
                + ("was not" if said.kind == PROPOSAL else "had no such proposal from")
                + f" that round's proposer, {proposer}"
            )
            is_locked_value = at.lock is not None and said.value == at.lock.value
            if is_locked_value and said.valid_round < at.locked_round:  # lines 23 and 29 allow it
                departs(f"the node signed a {name_of(said)} without citing the round in which it was locked")
            assert is_locked_value or said.valid_round >= at.locked_round, (
                f"the node signed a {name_of(said)} with {_valid_round(said.valid_round)}, although it was "
                f"locked in the later round {at.locked_round}"
            )
            assert said.valid_round == NO_ROUND or any(
                claim[:3] == (PREVOTE, said.valid_round, said.value) and len(by) >= self.quorum
                for claim, by in at.heard.items()
            ), (
                f"the node signed a {name_of(said)} without a quorum of prevotes in valid round {said.valid_round}"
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
            if self.snapshots.get(message.height, 0) > max(self.stored, effect.after or 0):
                departs(
                    f"the node offered its snapshot for height {message.height} before logging it durably"
                )
        elif type(message) is Certificate and message.kind == PREVOTE:
            self.at(message.height).shared.add((effect.to, message.round))
        elif type(message) is Proposal and message.statement.by != self.core.id:
            assert (
                message.statement.height < self.core.height or message.statement.value in self.core.values
            ), f"the node forwarded a {name_of(message.statement)}, which it did not hold as valid"
        said = message.statement if type(message) is Proposal else message
        if type(said) is Statement and said.by == self.core.id:
            token = self.at(said.height).logged.get(_claim(said), UNSYNCED)
            assert token <= self.stored or token <= (effect.after or 0), (
                f"the node sent its {name_of(said)} before logging it durably"
            )
        elif type(message) is Certificate and message is not self.sent:
            self.sent = message
            assert len(message.signatures) >= self.quorum, (
                f"the node sent a certificate without a quorum of signatures ({name_of(message)})"
            )
            assert message.bare or value_of(*content_of(message)) == message.value, (
                f"the node sent the {name_of(message)} with a batch that did not match the signed hash"
            )

    def settle(self, event: object, now: Now) -> None:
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
                f"the node's tally showed a quorum ({name_of(said)}), but the node was still at that height, "
                f"with {_valid_round(state[3])}"
            )
        if valid is not None and len(ended := core.tally.said(core.round, PRECOMMIT)) >= self.quorum:
            to = self.members[(core.height + core.round + 1) % len(self.members)]  # Lemma 6
            knows = to == core.id or any((said.by, said.value) == (to, valid.value) for said in ended)
            if not knows and (to, valid.round) not in at.shared:
                departs(
                    f"the node counted a quorum of precommits in round {core.round}, but had not sent its "
                    f"certificate to the next proposer, {to} "
                    f"({name_of(valid)})"
                )
        if state == before:
            return
        self.state = state
        if state[0] != before[0]:
            self.heights = {height: kept for height, kept in self.heights.items() if height >= core.height}
        self._rounds(core, Step(core.id, event, now.monotonic_ns))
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

    def __call__(self, node: str, member: Any, event: object, effects: Sequence[Effect], now: Now) -> None:
        if type(event) is Start:
            self._processes[node] = _Process(member.core, event.recovered)
        process, acted = self._processes[node], type(event) is Start
        if type(event) is Stored:
            process.stored = event.token
        last = None
        for effect in effects:
            if type(effect) is Send:
                if (sent := (effect.message, effect.after)) != last or type(effect.message) is Certificate:
                    process.send(effect)
                last = sent
            elif type(effect) is Trace and effect.kind == "heard":
                data = effect.data
                claim = data["kind"], data["round"], data["value"], data["valid_round"]
                at = process.at(data["height"])
                at.heard.setdefault(claim, set()).add(data["by"])
                if (
                    data["by"] == node
                    and data["kind"] != PROPOSAL
                    and (at.logged.get(claim, 0) > process.stored)
                ):
                    departs(f"the node counted its own {data['kind']} before logging it durably")
            elif type(effect) is Persist:
                process.write(effect)
                acted = True
        core = process.core
        if acted or core.tally.agreed or core.round or core.valid is not None:
            process.settle(event, now)
