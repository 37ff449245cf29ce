"""Raft's network messages (Figure 2 of the paper) and write-ahead log records."""

from __future__ import annotations

from typing import Any, TypeAlias

import msgspec

from nodes.kernel import Message, Record
from nodes.raft.configurations import Configuration

VERSION = 1
"""the version of the protocol: 1 brought pre-votes, snapshots, changes of members and the time in the log. Members
use new features once all of them have reported that they know them
"""


class Entry(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """A log entry. ``body`` is the client's request; None for a new leader's empty entry or a configuration."""

    term: int
    client: str
    msg_id: int
    body: dict[str, Any] | None
    members: Configuration | None = None
    time: int = 0
    """the cluster's time in ms, counted from its first leader; it never goes back"""

    @property
    def identity(self) -> str:
        """The entry's name in traces."""
        return f"{self.client}:{self.msg_id}" if self.client else ""


class RequestVote(Message, frozen=True, tag="request_vote", gc=False, omit_defaults=True):
    term: int
    last_index: int
    last_term: int
    asked: bool = False
    """whether the present leader has asked the candidate to take over"""
    address: str = ""
    """the candidate's address, for a voter whose log does not have it yet (thesis 4.1)"""


class TakeOver(Message, frozen=True, tag="take_over", gc=False):
    """A leadership transfer: tells an up-to-date follower to start an election at once (Raft thesis 3.10)."""

    term: int


class Vote(Message, frozen=True, tag="vote", gc=False):
    term: int
    granted: bool


class RequestPreVote(Message, frozen=True, tag="request_pre_vote", gc=False, omit_defaults=True):
    """Asks whether the receiver would vote for the sender in ``term``, without changing any term (thesis 9.6)."""

    term: int
    last_index: int
    last_term: int
    address: str = ""
    """as in ``RequestVote``"""


class PreVote(Message, frozen=True, tag="pre_vote", gc=False):
    """The answer to ``RequestPreVote``. ``term`` is the sender's own term, ``asked`` the term in the request."""

    term: int
    asked: int
    granted: bool
    removed: int = 0
    """if the asking member was removed: a committed index at which it is no member; else 0"""


class Append(Message, frozen=True, tag="append_entries", gc=False):
    term: int
    prev_index: int
    prev_term: int
    entries: tuple[Entry, ...]
    commit: int


class Appended(Message, frozen=True, tag="append_entries_ok", gc=False, omit_defaults=True):
    """If ``ok``, the follower durably matches the leader through ``index``. If not, retry from ``index + 1``."""

    term: int
    ok: bool
    index: int
    rejected: int = 0
    """the ``prev_index`` of the message that was rejected"""
    lacks_state: bool = False
    """whether the follower needs a snapshot although it has these entries: its own snapshots are damaged"""


class Snapshot(Record, frozen=True, tag="snapshot", gc=False):
    """One chunk of a snapshot of the state machine and client sessions at log ``index``.

    Chunks are numbered from 1. ``snapshots.upgraded`` converts a stored record whose ``number`` is 0.
    """

    index: int
    term: int
    state: bytes
    members: Configuration | None = None
    """the configuration at the snapshot's last entry, set only in the first chunk; None means the initial one"""
    number: int = 0


class InstallSnapshot(Message, frozen=True, tag="install_snapshot", gc=False, omit_defaults=True):
    """A piece of a snapshot, for a follower that lacks entries which the leader has deleted."""

    term: int
    piece: Snapshot
    last: bool
    cut: bool = False
    """whether the piece ends within an item, which the next piece continues"""


class SnapshotArrived(Message, frozen=True, tag="install_snapshot_ok", gc=False):
    """Acknowledges snapshot ``index`` up to chunk ``number``; 0 requests one that ends at ``index`` or later."""

    term: int
    index: int
    number: int
    joins: bool = False
    """read only by leaders of 0.9.0, which send no ``cut`` pieces without it"""


class Heartbeat(Message, frozen=True, tag="heartbeat", gc=False, omit_defaults=True):
    """Suppresses elections and carries the commit index. Reads wait until a majority acknowledges their ``round``."""

    term: int
    round: int
    commit: int
    version: int = msgspec.field(default=0, name="edition")
    """the version of the Raft messages that every member supports, as far as the leader knows"""
    addresses: dict[str, str] = msgspec.field(default_factory=dict)
    """the members' addresses, for a follower whose log may not have them yet"""
    time: int = 0
    """the cluster's time, at least 1"""
    pause_ms: int = 0
    """how long the large message that follows may take to arrive"""


class HeartbeatReply(Message, frozen=True, tag="heartbeat_ok", gc=False, omit_defaults=True):
    term: int
    round: int
    version: int = msgspec.field(default=0, name="edition")
    """the version of the Raft messages that the sender supports (``VERSION``)"""
    fresh: bool = False
    """as in the sender's ``HardState``"""
    agreed: int = 0
    """the version in use, if it is later than the heartbeat's: the leader has missed an upgrade"""
    pause_ms: int = 0
    """as in ``Heartbeat``. Such a reply is unasked, and has ``round`` 0"""


class Forward(Message, frozen=True, tag="forward", gc=False, omit_defaults=True):
    """A client's request, forwarded to the leader by the member that received it."""

    client: str
    client_msg_id: int
    body: dict[str, Any]
    since: int = 0
    """the cluster's time that the sender knew when the request reached it; 0: unknown"""
    term: int = 0
    """the term to which ``since`` belongs"""


class Forwarded(Message, frozen=True, tag="forward_ok", gc=False):
    client: str
    client_msg_id: int
    reply: dict[str, Any]


RaftMessage: TypeAlias = (
    RequestPreVote
    | PreVote
    | RequestVote
    | TakeOver
    | Vote
    | Append
    | Appended
    | InstallSnapshot
    | SnapshotArrived
    | Heartbeat
    | HeartbeatReply
    | Forward
    | Forwarded
)


class PendingRead(msgspec.Struct, frozen=True, gc=False):
    client: str
    msg_id: int
    body: dict[str, Any]
    origin: str | None
    """the member that forwarded the request; None if the client sent it to this one"""


class HardState(Record, frozen=True, tag="hard", gc=False):
    """Raft's persistent ``currentTerm`` and ``votedFor``, plus the protocol version."""

    term: int
    vote: str | None
    version: int = msgspec.field(default=0, name="edition")
    """the protocol version in use: the members have reported that they support it (``VERSION``)"""
    fresh: bool = False
    """whether ``version`` is still 0 although this node has supported version 1 ever since its disk was empty"""


class Entries(Record, frozen=True, tag="entries", gc=False):
    """A log record with the entries from index ``first`` on. They overwrite any existing entries from that index."""

    first: int
    entries: tuple[Entry, ...]


class Beginning(Record, frozen=True, tag="beginning", gc=False):
    """A record that ``index`` is committed. If recovery finds no entry there, the log starts at ``index + 1``."""

    index: int
    term: int
    members: Configuration | None = None
    """the cluster's members at ``index``; None if earlier records tell them"""


RaftRecord: TypeAlias = HardState | Entries | Snapshot | Beginning
