"""The messages between members, and the records that they persist.

News (claims about members, updates of data) travel on probes and gossip rounds. Probes also carry three checksums, by
which two members find that they differ:

| checksum | of | if it differs |
|---|---|---|
| ``held`` | the updates that a member has stored | they compare version vectors, and send what the other lacks |
| ``standing`` | the updates that still have a value | if ``held`` is equal, each tells the other what was replaced |
| ``seen`` | the beliefs about members | if neither has news of members, they exchange all beliefs |
"""

from __future__ import annotations

from hashlib import blake2b
from typing import Any, Literal, TypeAlias

import msgspec

from nodes.kernel import Message, Record

State: TypeAlias = Literal["alive", "suspect", "dead", "left"]
Dot: TypeAlias = tuple[str, int]
"""the id of an update: (origin, sequence number)"""
Have: TypeAlias = dict[str, int]
"""a version vector: origin -> number of its newest update that a member has; the member has all earlier ones, too"""
Span: TypeAlias = tuple[str, int, int]
"""(origin, first, last): the updates of an origin with these numbers, both included"""


class Claim(Record, frozen=True, tag="claim", gc=False):
    """An assertion by member ``by`` that ``member`` is in ``state`` at ``incarnation``."""

    member: str
    state: State
    incarnation: int
    by: str
    tags: tuple[tuple[str, str], ...] = ()


class Update(Record, frozen=True, tag="update", omit_defaults=True, gc=False):
    """A change of the data, made by ``origin``.

    - ``over`` lists the updates that this one replaces. Earlier updates of the same origins in the same slot are
      replaced, too. If an update lists itself, it is ``gone``: it was replaced and has no value, but the update that
      replaced it may have been dropped, so that some members never get it.
    - ``after`` is the number of the origin's previous update. Numbers in between belong to updates that were dropped:
      every member had them, or the origin itself has replaced them.
    - ``joined``: whether this update must be sent together with the origin's next one. Example: update 5 replaces
      update 2 of the same origin, which is dropped. Then 3 and 4 are joined to 5: a member that got them without 5
      would have neither the old value nor the new one.
    """

    origin: str
    after: int
    seq: int
    stamp: int
    """when the update was made, by the origin's hybrid logical clock"""
    f: str
    key: str | int | None
    value: Any
    over: tuple[Dot, ...] = ()
    joined: bool = False

    @property
    def dot(self) -> Dot:
        return self.origin, self.seq

    @property
    def gone(self) -> bool:
        """Whether this update is flagged as overwritten, which it signals by listing its own id in ``over``."""
        return self.dot in self.over


class Born(Record, frozen=True, tag="born", gc=False):
    """A log record that starts a replica under a new writer id, ``origin``, and invalidates all earlier records.

    ``young``: whether the member still awaits its initial sync. A later ``alive`` claim about itself ends that
    wait.
    """

    origin: str
    young: bool = False


def text(dot: Dot) -> str:
    """Return the name of an update in traces: ``n2:17``."""
    return f"{dot[0]}:{dot[1]}"


def mark(words: str) -> int:
    """Return a 48-bit hash of a string, for use in order-independent checksums."""
    return int.from_bytes(blake2b(words.encode(), digest_size=6).digest(), "big")


class Ping(Message, frozen=True, tag="ping", omit_defaults=True, gc=False):
    """A probe.

    By three checksums the receiver sees whether it differs from the sender:

    - ``held``: of the updates that the sender has stored.
    - ``standing``: of the updates that have a value; -1 while some are not stored.
    - ``seen``: of the sender's beliefs about members; -1 while it still sends news of members.

    ``same``: members with the same updates as the sender. It is sent only while there are tombstones: they can be
    dropped once all members have them.
    """

    seq: int
    held: int
    claims: tuple[Claim, ...] = ()
    updates: tuple[Update, ...] = ()
    seen: int = -1
    standing: int = -1
    same: tuple[str, ...] = ()


class Ack(Message, frozen=True, tag="ack", omit_defaults=True, gc=False):
    """The reply to a ``Ping``. ``wall_ns``: the sender's wall clock, or 0 if it relays an indirect probe's reply.

    ``held`` and ``same`` are as in a ping, and sent only while there are tombstones to drop.
    """

    seq: int
    claims: tuple[Claim, ...] = ()
    updates: tuple[Update, ...] = ()
    wall_ns: int = 0
    held: int = -1
    same: tuple[str, ...] = ()


class PingRequest(Message, frozen=True, tag="ping_request", gc=False):
    """Asks the receiver to probe ``target`` for the sender (SWIM, section 3.1)."""

    seq: int
    target: str


class Nack(Message, frozen=True, tag="nack", gc=False):
    """The reply to a ``PingRequest`` whose target did not answer (Lifeguard, section 3.1)."""

    seq: int


class News(Message, frozen=True, tag="news", omit_defaults=True, gc=False):
    """A gossip message with membership claims and data updates."""

    claims: tuple[Claim, ...] = ()
    updates: tuple[Update, ...] = ()


class PushPull(Message, frozen=True, tag="push_pull", gc=False):
    """The sender's membership view, or part of it. ``answer``: whether the receiver should reply with its own."""

    claims: tuple[Claim, ...]
    answer: bool


class Compare(Message, frozen=True, tag="compare", omit_defaults=True, gc=False):
    """The version vector of the sender, and in ``others`` the version vectors of other members that it knows.

    - ``answer``: whether the receiver should send its own version vector if it lacks something.
    - ``replaced``: some of the updates that have no value any more.
    - ``ask_replaced``: whether the receiver should list all its updates that have no value any more.
    - ``young``: the sender began without data, and may lack updates that it once had.
    """

    have: Have
    answer: bool
    others: tuple[tuple[str, Have], ...] = ()
    replaced: tuple[Span, ...] = ()
    ask_replaced: bool = False
    young: bool = False


class Missing(Message, frozen=True, tag="missing", omit_defaults=True, gc=False):
    """Some of the updates that the receiver lacks, in the order of their origins.

    - ``replaced``: some of the updates that have no value any more. The receiver drops their values, too, but only
      once it has all updates in ``have``: among them are the new values.
    - ``have``: the sender's version vector.
    - ``bulk``: whether the receiver lacks too much for one message. It does not pass such updates on: other members
      that lack them will find that out themselves.
    """

    updates: tuple[Update, ...]
    replaced: tuple[Span, ...] = ()
    have: Have = msgspec.field(default_factory=dict)
    bulk: bool = False


GossipMessage: TypeAlias = Ping | Ack | PingRequest | Nack | News | PushPull | Compare | Missing
GossipRecord: TypeAlias = Update | Claim | Born
