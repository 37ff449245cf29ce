"""The record of one process that the checks of its duties share."""

from __future__ import annotations

from typing import Any

import msgspec

from nodes import kernel
from nodes.bft.messages import (
    Certificate,
    Command,
    Statement,
    Status,
)
from nodes.request_limits import rejection

encode = msgspec.json.Encoder(order="deterministic").encode


def name_of(said: Statement | Certificate) -> str:
    return f"{said.kind} for {(said.value or 'nil')[:8]} in round {said.round} of height {said.height}"


def is_board(core: Any) -> bool:
    """Return whether this is a validator of the board, which has block time and its own policy for requests."""
    return hasattr(core.ledger, "is_due")


def is_well_formed(core: Any, command: Command) -> bool:
    """Return whether a host and the state machine would both accept a request."""
    return (
        core.ledger.refuse(command.body) is None
        and rejection(command.client, command.body) is None
        and kernel.is_msg_id(command.msg_id)
        and command.body.keys().isdisjoint(("msg_id", "signature"))
    )


class Observed:
    """One process of a node, from its start. During the checks of a step, ``core`` has the state after that step."""

    def __init__(self, core: Any) -> None:
        self.core = core
        self.members: list[str] = sorted(core.members)
        self.peers = [member for member in self.members if member != core.id]
        self.f = (len(self.members) - 1) // 3
        self.quorum = 2 * len(self.members) // 3 + 1
        self.height: int = core.height
        self.round: int = core.round
        self.valid: Certificate | None = core.valid
        """the core's height, round and valid value before the step"""
        self.now_ns = 0
        self.ticks = 0
        self.written = self.stored = 0
        """the tokens of the latest sync that it has begun, and of the latest that has completed"""
        self.heard_ns: dict[str, int] = {}
        self.statuses: dict[str, Status] = {}
        """peer -> when its latest authentic message arrived, and its latest status"""
        self.upgraded: set[str] = set()
        self.vouchers: set[str] = set()
        """the peers that have ever reported a version, and those that have reported that all have one"""
        self.signed: dict[int, dict[tuple[int, str], Statement]] = {}
        """undecided height -> (round, kind) -> the statement in its log"""

    def note_status(self, peer: str, m: Status) -> None:
        self.statuses[peer] = m
        if m.version >= 1:
            self.upgraded.add(peer)
        if m.all_upgraded:
            self.vouchers.add(peer)

    def may_all_be_upgraded(self) -> bool:
        return len(self.upgraded) == len(self.peers) or len(self.vouchers) > self.f

    def proposer(self, height: int, round_: int) -> str:
        return self.members[(height + round_) % len(self.members)]

    def own(self, round_: int, kind: str) -> Statement | None:
        """Return what the node has signed for a step of its present height."""
        signed = self.signed.get(self.core.height)
        return signed.get((round_, kind)) if signed else None

    def note_signed(self, said: Statement) -> None:
        self.signed.setdefault(said.height, {})[said.round, said.kind] = said
