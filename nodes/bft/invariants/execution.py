"""Checks the values that nodes accept, the states that they reach and the responses that they give."""

# ruff: noqa: PT018  each assertion is one rule with one message
from __future__ import annotations

from collections.abc import Sequence
from typing import Any
from zlib import crc32

from nodes import kernel
from nodes.bft.invariants.observed import encode, is_well_formed, name_of
from nodes.bft.messages import (
    PROPOSAL,
    Batch,
    Certificate,
    Decided,
    Spoke,
    Stamp,
    Statement,
    value_of,
)
from nodes.bft.sessions import FORGOTTEN, NUMBERS, data_of
from nodes.declarations import agreed
from nodes.invariants.declared import Agreed, Step
from nodes.kernel import Effect, Now, Persist, Reply, Start, Trace

STATE_BYTES_MAX = 1 << 12
"""states are compared in full until one is larger than this; after that, by the digests of their snapshots"""
RETRIED = (1, 2, 3, NUMBERS - 1, NUMBERS, NUMBERS + 1)
"""the distances from a client's latest request at which its session is checked"""
REMEMBERED = 1 << 12
"""the number of latest requests whose outcome is kept"""
STATES = agreed("the state's checksum at height", lambda state: {state[0]: crc32(state[1])})
SNAPSHOTS = agreed("the uncertified snapshot at height", lambda ledger: {ledger.height: ledger.uncertified()})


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
        self._compared = -1
        """the last height whose state is known"""
        self._states, self._snapshots = Agreed(STATES), Agreed(SNAPSHOTS)
        self._small = True
        self._answers: dict[tuple[str, int], Any] = {}
        """executed request -> its first answer, or None"""

    def __call__(self, node: str, member: Any, event: object, effects: Sequence[Effect], now: Now) -> None:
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
            self._compare(ledger, Step(node, event, now.monotonic_ns), loaded=loaded)

    def _vote(self, core: Any, said: Statement) -> None:
        if said.kind != PROPOSAL and said.value is not None and said.value not in self._valid:
            assert said.value in core.values, (
                f"the node signed a {name_of(said)}, but did not consider that value valid"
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
        for command in batch if core.ledger.height == height else ():
            self._check_session(core.ledger.sessions, command.client)
        while len(self._answers) > REMEMBERED + len(batch):
            del self._answers[next(iter(self._answers))]

    def _check_session(self, sessions: Any, client: str) -> None:
        """A retry of one of a client's latest requests would learn the truth about it."""
        last = self._last[client]
        assert sessions.answer(client, last + 1) is None and sessions.answer(client, last) is not None, (
            f"the node's session of {client} did not end with its last decided request, {last}"
        )
        if (client, last) not in self._answers:
            assert sessions.answer(client, last).get("code") == kernel.TEMPORARILY_UNAVAILABLE, (
                f"the node's session had a result for the rejected request {client}:{last}"
            )
        for msg_id in (last - ago for ago in RETRIED):
            answer = sessions.answer(client, msg_id)
            if (client, msg_id) in self._answers:
                is_true = answer is not None and answer.get("code") != kernel.ABORT
            else:
                is_true = answer is not None and (answer != FORGOTTEN or len(self._answers) >= REMEMBERED)
            assert is_true, (
                f"the node's session was wrong about whether request {client}:{msg_id} was executed"
            )

    def _validate(
        self, core: Any, said: Statement | Certificate, batch: Batch, state: str, time: Stamp
    ) -> None:
        """valid(v) of the paper, for the height after ``_top``."""
        if said.value in self._valid:
            return
        what, last = f"the node accepted a {name_of(said)}", dict[str, int]()
        assert value_of(batch, state, time) == said.value, (
            f"{what}, although the batch did not match the signed hash"
        )
        for command in batch:
            before = last.get(command.client, self._last.get(command.client))
            assert before is None or before < command.msg_id, (
                f"{what}, although request {command.identity} was out of order: the client's previous "
                f"request was {before}"
            )
            assert is_well_formed(core, command), (
                f"{what}, although the batch contained the malformed request {command.identity}"
            )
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

    def _compare(self, ledger: Any, step: Step, *, loaded: bool) -> None:
        height = ledger.height
        is_new = self._compared < height == self._top
        if self._small and (loaded or is_new):
            text = ledger.state()
            self._states((height, text), step)
            self._small = len(text) <= STATE_BYTES_MAX
        if is_new:
            self._compared, self._snapshot = height, ledger.uncertified()
            self._early = ledger.present().digest if ledger.is_overgrown else ""
        # A node that has loaded a snapshot knows that it will be certified.
        if not ledger.certified or ledger.certified[-1].proof.height <= height:
            self._snapshots(ledger, step)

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
            assert first == data or encode(first) == encode(data), (
                f"the node's response to request {name} differed from an earlier response by an honest node"
            )
        else:
            assert len(self._answers) >= REMEMBERED, (
                f"the node returned a result for request {name}, although no decided batch had accepted it"
            )
