"""Message authentication around the Tendermint state machine (the *core*).

Incoming votes and proposals reach the core only if their claimed author signed them. The member's own are signed on
the way out. Messages that the core sends to itself are queued here until the writes they depend on are durable.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterable, Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Any

from nodes import kernel
from nodes.bft.config import BftConfig
from nodes.bft.core import Tendermint
from nodes.bft.messages import (
    NO_ROUND,
    NUMBER_MAX,
    PROPOSAL,
    REFUSAL,
    Batch,
    Certificate,
    Offer,
    Proposal,
    Requests,
    Statement,
    command_bytes,
    content_of,
    is_value,
    signed_bytes,
    value_of,
)
from nodes.bft.pool import POOL_MAX
from nodes.bft.vote_log import VoteLog
from nodes.kernel import Core, Effect, Event, Now, Receive, Reply, Request, Send, Stored, Timer, Trace

if TYPE_CHECKING:
    from nodes.bft.keys import Public

UNWRITABLE = (TypeError, ValueError, OverflowError, RecursionError)
"""raised for a message that cannot be written as JSON. As signatures cover the JSON, it has no valid signature"""


class Member:
    """A wrapper around ``core`` that verifies incoming signatures and signs outgoing messages. To make the member
    Byzantine, the harness wraps ``core`` in a ``Liar``.
    """

    protocol: Callable[[str, tuple[str, ...], Any], Core] = Tendermint
    vote_log = VoteLog

    def __init__(self, node_id: str, node_ids: tuple[str, ...], config: BftConfig) -> None:
        # Imported lazily, so that the other protocols run without the ``cryptography`` package.
        from nodes.bft import ed25519, keys  # noqa: PLC0415

        self._ed25519 = ed25519
        self._keys = keys
        self.core: Core = self.protocol(node_id, node_ids, config)
        self._id = node_id
        self._members = node_ids
        self._batch_max = config.batch_max
        self._public: Public = keys.derived(config.chain, node_ids)
        self._private = keys.derived_key(config.chain, node_id)
        self._heard = self.vote_log()
        self._own: deque[tuple[int, Any]] = deque()
        """this member's messages to itself: (token of the write that must be stored before, message)"""
        self._stored = 0
        self._refused: dict[str, int] = {}
        self._refused_reported = 0
        self._signed: tuple[Any, Any] = (None, None)
        """(the message that was signed last, the same message with its signature)"""

    def read_keys(self, folder: Path) -> None:
        """Use a folder's keys instead of those derived from the chain's name. Raises a one-line ValueError."""
        public, private = self._keys.read(folder)
        if public.chain != self._public.chain or sorted(public.members) != sorted(self._members):
            text = (
                f"found keys for {', '.join(public.members)} in chain {public.chain}; expected keys for "
                f"{', '.join(self._members)} in chain "
            )
            raise ValueError(f"{folder}: {text}{self._public.chain}")
        if self._ed25519.public_key(private) != public.members[self._id]:
            raise ValueError(f"{folder}: the private key does not belong to {self._id}")
        self._public, self._private = public, private

    def sign_link(self, handshake: bytes) -> bytes:
        message = self._keys.link_bytes(self._public.chain, handshake)
        return bytes.fromhex(self._ed25519.sign(self._private, message))

    def is_link_of(self, peer: str, signature: bytes, handshake: bytes) -> bool:
        key, message = self._public.members.get(peer), self._keys.link_bytes(self._public.chain, handshake)
        return key is not None and self._ed25519.is_signed(key, signature.hex(), message)

    def handle(self, event: Event, now: Now) -> list[Effect]:
        return self.handle_all((event,), now)

    def handle_all(self, events: Iterable[Event], now: Now) -> list[Effect]:
        out: list[Effect] = []
        taken = [event for event in events if self._takes(event, out)]
        while taken or (self._own and self._own[0][0] <= self._stored):
            if taken:
                self._perform(self._run_core(taken, now), out)
            taken = []
            while self._own and self._own[0][0] <= self._stored:
                message = self._own.popleft()[1]
                taken.append(Receive(self._id, message))
                out += self._heard.hear(message.statement if type(message) is Proposal else message)
        return out

    def _run_core(self, events: Sequence[Event], now: Now) -> list[Effect]:
        together = getattr(self.core, "handle_all", None)
        if together is not None:
            return together(events, now)  # type: ignore[no-any-return]
        return [effect for event in events for effect in self.core.handle(event, now)]

    # --- verifying incoming messages ----------------------------------------------------------------------

    def _takes(self, event: Event, out: list[Effect]) -> bool:
        """Verify the signatures in an event. Returns whether the core should get the event."""
        match event:
            case Receive():
                if event.src == self._id or event.src not in self._public.members:
                    return False
                try:
                    message = event.message
                    is_bare = type(message) is Certificate and message.bare
                    heard = self._verified_votes(message) if is_bare else self._verified(message)
                except UNWRITABLE:
                    heard = None
                if heard is None:
                    self._refused[event.src] = self._refused.get(event.src, 0) + 1
                    return False
                for said in heard:
                    out += self._heard.hear(said)
            case Request():
                body = {name: value for name, value in event.body.items() if name != "signature"}
                if not self._signed_by_client(event.client, event.msg_id, body, event.body.get("signature")):
                    text = f"the request is not signed by a client of {self._public.chain}"
                    out.append(
                        Reply(event.client, event.msg_id, kernel.error(kernel.MALFORMED_REQUEST, text))
                    )
                    return False
            case Stored():
                self._stored = event.token
                return False  # only this wrapper tracks durable writes; the core does not need the event
            case Timer():
                self._tell_refused(out)
        return True

    def _verified_votes(self, certificate: Certificate) -> Sequence[Statement] | None:
        """Verify only the votes of a bare certificate, whose content the core ignores."""
        said = statements(certificate)
        return said if all(map(self._signed_by_member, said)) else None

    def _verified(self, message: Any) -> Sequence[Statement] | None:
        """Verify a message and return its signed statements; None if a signature or the batch's hash is invalid."""
        said: Sequence[Statement] = ()
        batch: Batch = ()
        match message:
            case Statement():
                said = (message,)
            case Proposal():
                said, batch = (message.statement,), message.batch
                if message.statement.kind != PROPOSAL or message.statement.value != value_of(
                    *content_of(message)
                ):
                    return None
            case Offer():
                return self._verified(message.proof)
            case Certificate():
                said, batch = statements(message), message.batch
                if message.value != value_of(*content_of(message)):
                    return None
            case Requests():
                batch = message.batch
                if any(command.refused for command in batch):
                    return None  # invalid: only a proposer may mark requests as refused
        # No honest member sends more requests at once, and each would cost a signature check.
        if len(batch) > self._batch_max + (0 if isinstance(message, Requests) else POOL_MAX):
            return None
        signed = all(map(self._signed_by_member, said)) and all(
            self._signed_by_client(c.client, c.msg_id, c.body, c.signature.removeprefix(REFUSAL))
            for c in batch
        )
        return said if signed else None

    def _signed_by_member(self, said: Statement) -> bool:
        """Return whether the statement's fields are in range, and its claimed sender has signed it."""
        key = self._public.members.get(said.by)
        return (
            key is not None
            and 0 <= said.height <= NUMBER_MAX
            and NO_ROUND <= said.valid_round < said.round <= NUMBER_MAX
            and is_value(said.value)
            and self._is_signature(key, said.signature, signed_bytes(self._public.chain, said))
        )

    def _signed_by_client(self, client: str, msg_id: int, body: dict[str, Any], signature: object) -> bool:
        try:
            message = command_bytes(self._public.chain, client, msg_id, body)
        except UNWRITABLE:
            return False
        key = self._key_of(client, body)
        return (
            kernel.is_msg_id(msg_id)
            and isinstance(signature, str)
            and key is not None
            and self._is_signature(key, signature, message)
        )

    def _key_of(self, client: str, body: dict[str, Any]) -> str | None:
        """Return the public key that must have signed a request; None if no key may."""
        del client, body
        return self._public.clients

    def _is_signature(self, key: str, signature: str, message: bytes) -> bool:
        return self._ed25519.is_signed(key, signature, message)

    def _tell_refused(self, out: list[Effect]) -> None:
        count = sum(self._refused.values())
        if count > self._refused_reported:
            self._refused_reported = count
            out.append(Trace("refused", {"from": dict(sorted(self._refused.items()))}))

    # --- signing outgoing messages ------------------------------------------------------------------------

    def _perform(self, effects: Sequence[Effect], out: list[Effect]) -> None:
        for effect in effects:
            if type(effect) is Trace and effect.kind == "started":
                public = self._public
                whom = {"chain": public.chain, "keys": public.members, "clients": public.clients}
                out.append(Trace("started", {**effect.data, **whom}))
                continue
            if type(effect) is not Send:
                out.append(effect)
                continue
            message = self._sign(effect.message)
            if effect.to != self._id:
                out.append(Send(effect.to, message, effect.after))
            else:
                self._own.append((effect.after or 0, message))

    def _sign(self, message: Any) -> Any:
        """Return the message with this member's signature, if it needs one. The same message is signed only once."""
        if message is self._signed[0]:
            return self._signed[1]
        signed = message
        if type(message) is Statement:
            signed = self._sign_statement(message)
        elif type(message) is Proposal:
            signed = Proposal(self._sign_statement(message.statement), *content_of(message))
        self._signed = (message, signed)
        return signed

    def _sign_statement(self, said: Statement) -> Statement:
        if said.signature or said.by != self._id:
            return said
        signature = self._ed25519.sign(self._private, signed_bytes(self._public.chain, said))
        return Statement(said.by, said.kind, said.height, said.round, said.value, said.valid_round, signature)


def statements(c: Certificate) -> list[Statement]:
    """Expand a quorum certificate into its individual signed votes."""
    return [
        Statement(by, c.kind, c.height, c.round, c.value, c.valid_round, signature)
        for by, signature in sorted(c.signatures.items())
    ]
