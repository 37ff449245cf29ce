"""The event and effect types exchanged between a protocol state machine and the runtime that hosts it.

A protocol core is a state machine, ``handle(event, now) -> effects``. It touches nothing but its arguments: no clock,
no randomness of its own, no socket, no file. The host that runs it (the simulator, a process, a container) performs
the effects *in the order given*.

Each ``Persist`` effect has a *token*, a sequence number that counts from 1. An effect with ``after=token`` is held
back until that write and all earlier ones are durable. The host then releases the held effects in order, and only
afterwards delivers ``Stored(token)`` to the core, which confirms all writes up to ``token``. Held effects are lost in
a crash.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import Any, Literal, Protocol, TypeAlias, TypeGuard, runtime_checkable

import msgspec


class Now(msgspec.Struct, frozen=True, gc=False):
    """The node's own clocks, in integer ns: the monotonic one for leases, the wall clock to order writes (LWW)."""

    monotonic_ns: int
    wall_ns: int


class Message(msgspec.Struct, frozen=True, tag_field="type"):
    """The base of messages between members. On the wire they have the struct's fields and ``type``."""


class Record(msgspec.Struct, frozen=True, tag_field="rec", array_like=True):
    """The base of records that a core persists. The write-ahead log encodes them as msgpack."""


# --- events -----------------------------------------------------------------------------------------------


class Choices(Protocol):
    """A source of random numbers for a protocol state machine. Random timeouts use ``SetTimer`` instead."""

    def below(self, n: int) -> int:
        """Draw uniformly from [0, n)."""
        ...


class Start(msgspec.Struct, frozen=True):
    """The first event after every start or restart. ``recovered`` holds the log's records, oldest first."""

    recovered: tuple[Any, ...] = ()
    choices: Choices | None = None
    addresses: Mapping[str, str] = {}
    """name of a node -> its address ``HOST:PORT``, this node included; empty if nodes are reached by their names"""


class Receive(msgspec.Struct, frozen=True, gc=False):
    src: str
    message: Any


class Request(msgspec.Struct, frozen=True, gc=False):
    """A client's request. ``(client, msg_id)`` identifies it: a retry repeats both, at any node.

    ``body`` is the body of Maelstrom's protocol: a dict with ``type`` and that type's fields.
    """

    client: str
    msg_id: int
    body: dict[str, Any]


def is_msg_id(value: object) -> TypeGuard[int]:
    """Return whether ``value`` is a valid ``msg_id``: a signed 64-bit integer."""
    return type(value) is int and -(1 << 63) <= value < 1 << 63


class Timer(msgspec.Struct, frozen=True):
    name: str


class Stored(msgspec.Struct, frozen=True):
    token: int


Event: TypeAlias = Start | Receive | Request | Timer | Stored


class Lie(msgspec.Struct, frozen=True):
    """An instruction to adopt the Byzantine behaviour named ``way``; an empty ``way`` makes the node honest again.

    Hosts pass it to the ``Liar`` that wraps the core (nodes/liar.py); the core never sees it.
    """

    way: str = ""
    victims: tuple[str, ...] = ()
    """members that get other messages than the rest; liars with the same victims tell all of them the same lies"""
    share_ppm: int = 1_000_000
    """the share of lies among the liar's messages, for ways that lie only now and then"""
    span_ms: int = 0
    """for ``delay``: the longest delay of a message; for ``amnesia``: how far back the member's memory is reset"""


# --- effects ----------------------------------------------------------------------------------------------


Compaction: TypeAlias = Literal["", "begins", "goes on", "ends", "whole"]
"""How a write contributes to a *summary* (snapshot): records that replace everything stored before it began.

| value | meaning |
|---|---|
| "" | not at all |
| "begins" | a new summary begins. The records do not belong to it: they are the first ones stored since it began |
| "goes on" | the records belong to the summary |
| "ends" | the summary is complete; the records are stored after it |
| "whole" | the records are a complete summary |

A summary that never ends has no effect. After a restart the core gets the last complete summary, and all records that
were stored since that summary began.

If every summary is damaged, the core gets only the records since the beginning of a summary, and needs the help of
other members. So the first of these records, those written with "begins", must suffice to ask for help. Without
records at "begins" the core cannot start again in this case.
"""


class Persist(msgspec.Struct, frozen=True, gc=False):
    """An effect that appends ``records`` to the log. With ``sync``, completion is reported only after an fsync."""

    token: int
    records: tuple[Any, ...]
    sync: bool = True
    compacts: Compaction = ""


class Send(msgspec.Struct, frozen=True, gc=False):
    to: str
    message: Any
    after: int | None = None


class Reply(msgspec.Struct, frozen=True, gc=False):
    """The answer to a client. ``body`` lacks ``in_reply_to``: the host adds it from ``msg_id``."""

    client: str
    msg_id: int
    body: dict[str, Any]
    after: int | None = None


class SetTimer(msgspec.Struct, frozen=True, gc=False):
    """(Re)arm timer ``name`` to fire once, after a delay the host draws uniformly from [min, max].

    Like ``CancelTimer``, it discards any ``Timer`` event of that name which the core has yet to handle.
    """

    name: str
    delay_ns_min: int
    delay_ns_max: int


class CancelTimer(msgspec.Struct, frozen=True, gc=False):
    name: str


class Trace(msgspec.Struct, frozen=True, gc=False):
    """A state transition of the protocol, for monitors, metrics and diagrams. See docs/formats.md."""

    kind: str
    data: dict[str, Any]


Effect: TypeAlias = Persist | Send | Reply | SetTimer | CancelTimer | Trace


class Core(Protocol):
    """A protocol's state machine. One instance lives from ``Start`` to the next crash."""

    def handle(self, event: Event, now: Now) -> list[Effect]: ...


@runtime_checkable
class BatchingCore(Core, Protocol):
    """A protocol state machine that can handle a batch of events, to share writes, syncs and messages among them.

    The outcome must be one that handling the events one at a time could also produce.
    """

    def handle_all(self, events: Iterable[Event], now: Now) -> list[Effect]: ...


@runtime_checkable
class RetiringCore(Core, Protocol):
    """A core that hands over duties, such as leadership, for a graceful shutdown. It runs on until stopped."""

    def retire(self, now: Now) -> list[Effect]: ...

    @property
    def retired(self) -> bool:
        """Whether the core has handed over its duties, so that its host can stop."""
        ...


@runtime_checkable
class IntroducingCore(Core, Protocol):
    """A protocol state machine with dynamic membership, which learns new members' addresses from its peers."""

    def address(self, name: str) -> str:
        """Return the address ``HOST:PORT`` of the member ``name``, or "" if the core has not learned it yet."""
        ...


@runtime_checkable
class ServingCore(Core, Protocol):
    """A core that knows whether it can serve requests."""

    @property
    def unavailable(self) -> str:
        """Why it cannot serve now; "" if it can."""
        ...


class OutdatedError(Exception):
    """A core found that its disk lacks writes that it had acknowledged, as after a restore from a backup."""


@runtime_checkable
class CountingCore(Core, Protocol):
    """A core that exposes protocol-specific metrics."""

    @property
    def counts(self) -> dict[str, int]: ...


Series: TypeAlias = Mapping[str, Iterable[tuple[Mapping[str, str], int]]]
"""name of a gauge -> its samples, each with its labels"""


@runtime_checkable
class LabellingCore(Core, Protocol):
    """A core that exposes metrics with labels, such as one sample for each machine."""

    def series(self) -> Series: ...


@runtime_checkable
class SigningCore(Core, Protocol):
    """A protocol state machine that signs its messages. Any configured keys are loaded before it starts."""

    def read_keys(self, folder: Path) -> None:
        """Read the keys. Raises ValueError with a one-line message."""
        ...


@runtime_checkable
class Identity(Protocol):
    """A core with a key of its own. Hosts use it to prove the node's name on its links, and to check its peers'."""

    def sign_link(self, handshake: bytes) -> bytes: ...
    def is_link_of(self, peer: str, signature: bytes, handshake: bytes) -> bool: ...


# Error codes of Maelstrom's protocol. All but TIMEOUT and CRASH guarantee that the operation had no effect.
TIMEOUT = 0
NODE_NOT_FOUND = 1
NOT_SUPPORTED = 10
TEMPORARILY_UNAVAILABLE = 11
MALFORMED_REQUEST = 12
CRASH = 13
ABORT = 14
KEY_DOES_NOT_EXIST = 20
KEY_ALREADY_EXISTS = 21
PRECONDITION_FAILED = 22
TXN_CONFLICT = 30


def error(code: int, text: str) -> dict[str, Any]:
    """Make the body of a Maelstrom error reply."""
    return {"type": "error", "code": code, "text": text}
