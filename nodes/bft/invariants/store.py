"""Applies the rules of the key-value store to Tendermint, and executes each node's chain on their model."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from nodes.bft.invariants.authenticity import Signatures
from nodes.bft.member import Member
from nodes.bft.messages import Command
from nodes.invariants.store import StoreRules
from nodes.invariants.store_model import Body, StoreModel, require_reply, validity
from nodes.kernel import Now, Request

HEIGHTS_MAX = 100
"""how far a chain is followed"""


class Store(StoreRules):
    """The store follows its specification, and a session has the response that the chain gives its request."""

    def __init__(self) -> None:
        super().__init__()
        self._signatures: Signatures | None = None
        self._chains: dict[str, tuple[int, StoreModel]] = {}
        """node -> a height, and the data after it"""

    def applies_to(self, core: Any) -> bool:
        return type(core) is Member

    def unwrapped(self, request: Request) -> Body:
        """Remove the signature. Without a true one, nothing is asked."""
        body = dict(request.body)
        signature = str(body.pop("signature", ""))
        command = Command(request.client, request.msg_id, body, signature)
        return (
            body if self._signatures and not command.refused and self._signatures.is_request(command) else {}
        )

    def __call__(self, node: str, member: Any, given: Any, effects: Sequence[Any], now: Now) -> None:
        if not self.applies_to(member):
            return
        self._signatures = self._signatures or Signatures(member, effects)
        super().__call__(node, member, given, effects, now)
        ledger = member.core.ledger
        height, model = self._chains.get(node) or self._chains.setdefault(node, (0, StoreModel()))
        if height < ledger.height <= HEIGHTS_MAX:
            self._chains[node] = ledger.height if _followed(ledger, height, model) else HEIGHTS_MAX, model


def _followed(ledger: Any, height: int, model: StoreModel) -> bool:
    """Check the decisions after ``height``. Return False if one is gone, or has a request that is not specified."""
    batches = [decided.batch for decided in ledger.decisions if decided.height > height]
    commands = [command for batch in batches for command in batch if not command.refused]
    if len(batches) != ledger.height - height or not all(validity(command.body) for command in commands):
        return False
    for command in commands:
        expected, session = model.respond(command.body), ledger.sessions[command.client]
        if session.last == command.msg_id:
            require_reply(command.body, ledger.sessions.answer(command.client, command.msg_id), expected)
    return True
