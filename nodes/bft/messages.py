"""Tendermint's network messages and log records, and their encoding for signing.

The state machine emits unsigned votes and proposals, which ``Member`` (member.py) signs. Received messages keep their
signatures, so they can serve as evidence or be relayed to lagging peers.

nodes/bft/README.md specifies the encoding for external verifiers.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from hashlib import sha256
from typing import Any, Literal, TypeAlias

import msgspec

from nodes.kernel import Message, Record

Kind = Literal["proposal", "prevote", "precommit"]
PROPOSAL: Kind = "proposal"
PREVOTE: Kind = "prevote"
PRECOMMIT: Kind = "precommit"

VALUE = re.compile("[0-9a-f]{64}")
NO_ROUND = -1
"""``valid_round`` of a value that no quorum has prevoted in an earlier round (the paper's -1)"""
NUMBER_MAX = 10**18 - 1
"""the greatest height or round that a valid statement may have"""
REFUSAL = "refused:"
VERSION = 1
"""the version of the protocol: 1 brought the marks after large messages, bare certificates and early snapshots"""

_canonical = msgspec.json.Encoder(order="deterministic").encode
_write = msgspec.json.Encoder().encode
_read = msgspec.json.Decoder().decode


class Command(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """A signed client request. ``body`` excludes ``msg_id`` and ``signature``.

    ``body`` is normalised by a round trip through canonical JSON, the form that is signed. Otherwise a Byzantine node
    could make replicas diverge by reordering fields or turning strings into bytes, without breaking the signature.

    A proposer marks a request as rejected by prefixing its signature with ``REFUSAL``.
    """

    client: str
    msg_id: int
    body: dict[str, Any]
    signature: str

    def __post_init__(self) -> None:
        msgspec.structs.force_setattr(self, "body", _read(_canonical(self.body)))

    @property
    def identity(self) -> str:
        """The request's name in traces."""
        return f"{self.client}:{self.msg_id}"

    @property
    def refused(self) -> bool:
        """Whether the proposer marked this request as rejected because of overload."""
        return self.signature.startswith(REFUSAL)

    def refuse(self) -> Command:
        """Return a copy of this request, marked as rejected because of overload."""
        return Command(self.client, self.msg_id, self.body, REFUSAL + self.signature)


Batch: TypeAlias = tuple[Command, ...]
Stamp: TypeAlias = tuple[int, int] | None
"""a block's earliest and latest time, as Unix time in ms; None on a chain without time"""
Content: TypeAlias = tuple[Batch, str, Stamp]
"""a value: its batch, the snapshot digest that it certifies or "", and its time"""


def value_of(batch: Batch, state: str = "", time: Stamp = None) -> str:
    """Return the paper's id(v): the hex SHA-256 of the canonical JSON of the arguments, less trailing empty ones."""
    content = (batch, state, time) if time else (batch, state) if state else batch
    return sha256(_canonical(content)).hexdigest()


def size_of(requests: Command | Batch) -> int:
    """Return the size of a request or a batch in bytes of JSON, with the clients' names and signatures."""
    return len(_write(requests))


def content_of(m: Proposal | Certificate) -> Content:
    return m.batch, m.state, m.time


def digest_of(height: int, chunks: Sequence[str]) -> str:
    """Compute a snapshot's digest: the SHA-256 of its height and its chunks' digests, as canonical JSON."""
    return sha256(_canonical((height, chunks))).hexdigest()


def chunk_digest(chunk: str) -> str:
    return sha256(chunk.encode()).hexdigest()


def identities(batch: Batch) -> list[str] | str:
    """Return the ids of a batch's requests for use in trace events, or "" for an empty batch."""
    return [command.identity for command in batch] or ""


class Statement(Message, frozen=True, tag="statement", gc=False):
    """A signed proposal, prevote or precommit of member ``by``. ``value`` is a batch's hash, or None for nil.

    In proposals and their prevotes, ``valid_round`` is the earlier round in which a quorum prevoted the value, if
    any. Precommits and nil votes have ``NO_ROUND``.
    """

    by: str
    kind: Kind
    height: int
    round: int
    value: str | None
    valid_round: int = NO_ROUND
    signature: str = ""


class Proposal(Message, frozen=True, tag="proposal", gc=False, omit_defaults=True):
    """A proposed batch. ``statement`` is the signed part, and carries the hash of the other fields."""

    statement: Statement
    batch: Batch
    state: str = ""
    """the digest of a snapshot that the value certifies; empty if it certifies none"""
    time: Stamp = None


class Certificate(Message, frozen=True, tag="certificate", gc=False, omit_defaults=True):
    """A quorum of matching votes, with ``signatures`` by voter. Prevotes justify a lock, precommits a decision."""

    kind: Kind
    height: int
    round: int
    value: str
    valid_round: int
    signatures: dict[str, str]
    batch: Batch
    state: str = ""
    """the digest of the snapshot that the value certifies, as in ``Proposal``"""
    time: Stamp = None
    bare: bool = False
    """whether a large batch is left out, for a receiver that has the value. It uses its own copy, or nothing"""


class Status(Message, frozen=True, tag="status", gc=False, omit_defaults=True):
    """A height and round, which prompt peers to resend missed messages. Unsigned: forging it is harmless."""

    height: int
    round: int
    valid_round: int
    proposed: bool = False
    """whether the member has the proposal of its present round"""
    version: int = 0
    """the sender's ``VERSION``; 0 from earlier releases"""
    mark: int = 0
    echo: int = 0
    """a number that the receiver should send back, and the one that is sent back (transfers.py); 0: none"""
    busy: bool = False
    fetching: bool = False
    """whether the member has something to decide, and whether it is downloading a snapshot"""
    has: tuple[str, ...] = ()
    """the ids of the large values that it knows at this height"""
    all_upgraded: bool = False
    """whether the sender knows that every member has at least version 1"""


class Requests(Message, frozen=True, tag="requests", gc=False):
    """Long-pending client requests, forwarded to peers that may not have received them."""

    batch: Batch


class Offer(Message, frozen=True, tag="offer", gc=False):
    """An offer of the snapshot at ``height``, sent to a lagging peer that needs already pruned decisions."""

    height: int
    chunks: tuple[str, ...]
    """the digests of the snapshot's chunks, in order"""
    proof: Certificate
    """the decision that certifies the snapshot: its ``state`` is the digest of ``height`` and ``chunks``"""


class ChunkRequest(Message, frozen=True, tag="chunk_request", gc=False):
    """Asks for a chunk of the snapshot of ``height``; ``number`` counts from 0."""

    height: int
    number: int


class Chunk(Message, frozen=True, tag="chunk", gc=False):
    height: int
    number: int
    text: str


BftMessage: TypeAlias = Statement | Proposal | Certificate | Status | Requests | Offer | ChunkRequest | Chunk


class Spoke(Record, frozen=True, tag="spoke", gc=False):
    """A log record of this member's vote or proposal, written before sending to avoid equivocating after a crash."""

    statement: Statement


class Locked(Record, frozen=True, tag="locked", gc=False):
    """A log record of the prevote quorum on which this member locked before precommitting."""

    certificate: Certificate


class Decided(Record, frozen=True, tag="decided", gc=False):
    """The precommits that decided a height. The batch is omitted if the log has it in a ``Locked`` record."""

    certificate: Certificate


class Checkpoint(Record, frozen=True, tag="checkpoint", gc=False, omit_defaults=True):
    """A log record with the snapshot at ``height`` and its quorum certificate. It supersedes all earlier records."""

    height: int
    chunks: tuple[str, ...]
    proof: Certificate
    evicted: dict[str, tuple[int, int]] | None = None
    """what this member remembers of sessions that the snapshot lacks (fleet/bft/ledger.py); not certified"""


BftRecord: TypeAlias = Spoke | Locked | Decided | Checkpoint


def is_value(value: object) -> bool:
    """Return whether ``value`` is None (nil) or 64 hex digits. Spaces would make the signed encoding ambiguous."""
    return value is None or (isinstance(value, str) and VALUE.fullmatch(value) is not None)


def signed_bytes(chain: str, said: Statement) -> bytes:
    """Return the bytes that the signature of a statement covers: one line of ASCII, without a line feed."""
    value = said.value or "nil"
    return (
        f"splitbrain-bft/1 {chain} {said.height} {said.round} {said.kind} {value} {said.valid_round}".encode()
    )


def command_bytes(chain: str, client: str, msg_id: int, body: dict[str, Any]) -> bytes:
    """Return the bytes that a client's signature covers: a line that ends with the request as canonical JSON."""
    return f"splitbrain-bft/1 {chain} request ".encode() + _canonical((client, msg_id, body))


def reply_bytes(chain: str, client: str, msg_id: int, body: dict[str, Any]) -> bytes:
    """Return the bytes that the signature of a reply covers, on chains whose members sign their replies."""
    return f"splitbrain-bft/1 {chain} reply ".encode() + _canonical((client, msg_id, body))
