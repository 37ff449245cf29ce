"""Tells authentic messages from forged ones, by the specification in nodes/bft/README.md."""

from __future__ import annotations

from collections.abc import Sequence
from hashlib import sha256
from typing import Any

import msgspec

from nodes import kernel
from nodes.bft.invariants.observed import encode, is_board
from nodes.bft.messages import (
    NO_ROUND,
    NUMBER_MAX,
    PROPOSAL,
    REFUSAL,
    VALUE,
    Certificate,
    Command,
    Content,
    Offer,
    Proposal,
    Requests,
    Statement,
    Status,
    content_of,
    value_of,
)

REMEMBERED = 1 << 12
CONTENTS = 32
"""the numbers of statements or requests, and of values, whose verification is remembered"""

_pack = msgspec.msgpack.Encoder().encode


def _remember(known: dict[Any, Any], key: Any, value: Any, most: int) -> None:
    if len(known) >= most:
        known.clear()
    known[key] = value


def _fingerprint(message: Any) -> bytes:
    packed = _pack(message)
    return packed if type(message) is Status else sha256(packed).digest()  # a status is small and frequent


class Signatures:
    """Verifies messages for all nodes of a run, with the public keys that ``member`` traced at its start."""

    def __init__(self, member: Any, started: Sequence[kernel.Effect]) -> None:
        from nodes.bft.ed25519 import is_signed  # noqa: PLC0415  needs a package that not every machine has

        self._is_signed = is_signed
        traced = next((e.data for e in started if type(e) is kernel.Trace and e.kind == "started"), {})
        assert "keys" in traced, (
            "the node did not trace its start with the public keys, without which evidence cannot be verified"
        )
        self._keys, self._clients = traced["keys"], traced["clients"]
        self._key_of = member._key_of if is_board(member.core) else None  # noqa: SLF001
        self._prefix = f"splitbrain-bft/1 {member.core.config.chain}"
        self._batch_max: int = member.core.config.batch_max
        self._statements: dict[Statement, bool] = {}
        self._contents: dict[str | None, Content] = {}
        self.honest: dict[str, Statement] = {}
        """signature -> a recent statement that its author sent while it was honest"""
        self._sent: dict[bytes, None] = {}

    def was_sent(self, message: Any) -> bool:
        """Return whether an honest node has recently sent this very message."""
        if type(message) is Statement:
            return self.honest.get(message.signature) == message
        return _fingerprint(message) in self._sent

    def check_sent(self, node: str, message: Any) -> None:
        """Peers can accept all that the node sends."""
        said = message.statement if type(message) is Proposal else message
        assert self.is_authentic(message), (
            f"the node sent a message of type {type(message).__name__} with a false signature, hash or size"
        )
        if type(said) is Statement and said.by == node:
            _remember(self.honest, said.signature, said, REMEMBERED)
        if type(message) is not Statement:
            _remember(self._sent, _fingerprint(message), None, REMEMBERED)

    def is_authentic(self, m: Any) -> bool:
        kind = type(m)
        if kind is Statement:
            return self.is_statement(m)
        if kind is Proposal:
            said = m.statement
            return (
                said.kind == PROPOSAL
                and self.is_statement(said)
                and self.is_content(said.value, content_of(m))
            )
        if kind is Certificate:
            return self._has_votes(m) and (m.bare or self.is_content(m.value, content_of(m)))
        if kind is Offer:
            return self._has_votes(m.proof) and self.is_content(m.proof.value, content_of(m.proof))
        if kind is Requests:
            return len(m.batch) <= self._batch_max and all(
                not c.refused and self.is_request(c) for c in m.batch
            )
        return True

    def is_statement(self, said: Statement) -> bool:
        verdict = self._statements.get(said)
        if verdict is None:
            line = f"{self._prefix} {said.height} {said.round} {said.kind} {said.value or 'nil'} {said.valid_round}"
            verdict = (
                said.by in self._keys
                and 0 <= said.height <= NUMBER_MAX
                and NO_ROUND <= said.valid_round < said.round <= NUMBER_MAX
                and (said.value is None or VALUE.fullmatch(said.value) is not None)
                and self._is_signed(self._keys[said.by], said.signature, line.encode())
            )
            _remember(self._statements, said, verdict, REMEMBERED)
        return verdict

    def is_request(self, command: Command) -> bool:
        key = self._key_of(command.client, command.body) if self._key_of else self._clients
        line = f"{self._prefix} request ".encode() + encode((command.client, command.msg_id, command.body))
        signature = command.signature.removeprefix(REFUSAL)
        return key is not None and kernel.is_msg_id(command.msg_id) and self._is_signed(key, signature, line)

    def is_content(self, value: str | None, content: Content) -> bool:
        """Return whether the content has this hash, and clients have signed all its requests."""
        known = self._contents.get(value)
        if known is not None and known[0] is content[0] and known == content:
            return True
        if value_of(*content) != value or (known is None and not all(map(self.is_request, content[0]))):
            return False
        _remember(self._contents, value, content, CONTENTS)
        return True

    def _has_votes(self, c: Certificate) -> bool:
        return all(
            self.is_statement(Statement(by, c.kind, c.height, c.round, c.value, c.valid_round, signature))
            for by, signature in c.signatures.items()
        )
