"""The gossip protocol's network messages and log records.

Membership changes and data updates are gossiped, and also piggybacked on probes. Probes carry three checksums to
detect divergence:

| checksum | covers | action on a mismatch |
|---|---|---|
| ``held`` | all stored updates | compare version vectors and send the missing updates |
| ``standing`` | live (not overwritten) updates | if ``held`` matches, exchange the ids of overwritten updates |
| ``seen`` | the membership view | exchange full views, unless membership changes are still being gossiped |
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
UNDATED = 1
"""the ``left_ms`` of a removal by an operator, until a member that knows the time dates it"""


class Claim(Record, frozen=True, tag="claim", gc=False):
    """An assertion by member ``by`` that ``member`` is in ``state`` at ``incarnation``.

    ``left_ms``: the date of a departure, from which it expires (membership.py); 0 if it has none.
    """

    member: str
    state: State
    incarnation: int
    by: str
    tags: tuple[tuple[str, str], ...] = ()
    left_ms: int = 0


class Update(Record, frozen=True, tag="update", omit_defaults=True, gc=False):
    """A CRDT update by the writer ``origin``.

    - ``over``: the ids of the updates that this one overwrites. Each id also covers its writer's earlier updates to
      the same element or register. An update that lists its own id is a tombstone (see ``gone``).
    - ``after``: the sequence number of the writer's previous update, skipping garbage-collected ones.
    - ``joined``: whether this update must be delivered atomically with the writer's next one (see ``Log.supersede``).
    - ``needs``: the ids of what replaced the updates that ``after`` skips, and this one if it is ``gone`` (log.py).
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
    needs: tuple[Dot, ...] = ()

    @property
    def dot(self) -> Dot:
        return self.origin, self.seq

    @property
    def gone(self) -> bool:
        """Whether this update is flagged as overwritten, which it signals by listing its own id in ``over``."""
        return self.dot in self.over


class Born(Record, frozen=True, tag="born", gc=False):
    """A log record that starts a replica under a new writer id, ``origin``, and invalidates all earlier records.

    ``syncing``: whether the member still awaits its initial sync. When the sync completes, the member logs an
    ``alive`` record for itself.
    """

    origin: str
    syncing: bool = msgspec.field(default=False, name="young")


def text(dot: Dot) -> str:
    """Return the name of an update in traces: ``n2:17``."""
    return f"{dot[0]}:{dot[1]}"


def mark(words: str) -> int:
    """Return a 48-bit hash of a string, for use in order-independent checksums."""
    return int.from_bytes(blake2b(words.encode(), digest_size=6).digest(), "big")


class Ping(Message, frozen=True, tag="ping", omit_defaults=True, gc=False):
    """A failure-detector probe, with three checksums that let the receiver detect divergence from the sender.

    - ``held`` covers all stored updates.
    - ``standing`` covers the live (not overwritten) updates; it is -1 while some updates are not durable.
    - ``seen`` covers the membership view; it is -1 while membership changes are still being gossiped.

    ``same`` lists the members known to have the same updates as the sender, which tells the receiver when a tombstone
    can be dropped. It is empty unless the sender, or a neighbour that asked it, has tombstones to drop.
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

    If either side has tombstones to drop, ``held`` is a checksum of the sender's updates, and ``same`` lists the
    members known to have the same updates. A tombstone can be dropped once all members have it.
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
    """An anti-entropy request with the sender's version vector.

    - ``others``: the version vectors of other members, as far as the sender knows them.
    - ``answer``: if true, a receiver that lacks some of the sender's updates replies with its own version vector.
    - ``replaced``: a partial list of overwritten or removed updates, as id ranges.
    - ``ask_replaced``: whether the receiver should reply with its full list of such updates.
    - ``syncing``: whether the sender started empty and still awaits its initial sync.
    - ``also_syncing``: some other nodes that a syncing sender knows to be syncing.
    - ``ages_ms``: for each of those, how long ago it said so.
    """

    have: Have
    answer: bool
    others: tuple[tuple[str, Have], ...] = ()
    replaced: tuple[Span, ...] = ()
    ask_replaced: bool = False
    syncing: bool = msgspec.field(default=False, name="young")
    also_syncing: tuple[str, ...] = msgspec.field(default=(), name="also_young")
    ages_ms: tuple[int, ...] = ()


class Missing(Message, frozen=True, tag="missing", omit_defaults=True, gc=False):
    """An anti-entropy reply with updates that the receiver is missing, in sequence order for each writer.

    - ``have``: the sender's version vector. A member that has left adds the successors that it lacks.
    - ``replaced``: id ranges of overwritten updates. The receiver deletes them only after catching up to ``have``, so
      that it has the new values first.
    - ``bulk``: whether this is part of a multi-message transfer. The receiver does not gossip bulk updates, since
      other members fetch them through their own anti-entropy.
    - ``more``: set on the last message of a response to a syncing member if ``repair_messages_max`` cut it short.
    """

    updates: tuple[Update, ...]
    replaced: tuple[Span, ...] = ()
    have: Have = msgspec.field(default_factory=dict)
    bulk: bool = False
    more: bool = False


GossipMessage: TypeAlias = Ping | Ack | PingRequest | Nack | News | PushPull | Compare | Missing
GossipRecord: TypeAlias = Update | Claim | Born
