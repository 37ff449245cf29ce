"""Applies the rules of the key-value store to Tendermint."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from nodes.bft.invariants.authenticity import Signatures
from nodes.bft.member import Member
from nodes.bft.messages import Command
from nodes.invariants.store import StoreRules
from nodes.invariants.store_model import Body
from nodes.kernel import Now, Request


class Store(StoreRules):
    """The store follows its specification."""

    def __init__(self) -> None:
        super().__init__()
        self._signatures: Signatures | None = None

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
