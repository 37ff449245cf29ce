"""The record of a run's events and effects, with which the invariants compare what a core believes."""

from __future__ import annotations

from collections import defaultdict, deque
from collections.abc import Sequence
from typing import Any, TypeVar
from zlib import crc32

import msgspec

from nodes.declarations import Declaration, agreed, never_decreases
from nodes.invariants.declared import WATCHES, Step
from nodes.invariants.tables import Tables
from nodes.kernel import Persist, Send
from nodes.raft.config import LONG_AGO, MS
from nodes.raft.configurations import Configuration
from nodes.raft.core import TABLE_LIMITS as CORE_LIMITS
from nodes.raft.core import Raft
from nodes.raft.invariants.violation import ViolationError
from nodes.raft.log import TABLE_LIMITS as LOG_LIMITS
from nodes.raft.messages import HeartbeatReply, InstallSnapshot
from nodes.raft.reads import TABLE_LIMITS as READS_LIMITS
from nodes.raft.service import MEMBERS

M = TypeVar("M")

KEPT_MAX = 2_000
"""how many records and unanswered requests are remembered"""
SAMPLED = 5
"""A trial costs as much as dozens of steps. In a situation that most runs reach, one in this many is made."""

TERM = never_decreases("the term", lambda core: core.term)
VOTE = never_decreases("the vote by term", lambda core: {core.term: {core.vote} - {None}})
LEADERS = agreed("the leader by term", lambda core: {core.term: core.leader})
SUMMARY = agreed("(digest, time, term)", lambda core: {core.commit: summary(core)})
DATA = agreed("the checksum of data and sessions", lambda core: {core.commit: _checksum(core)})
CONFIGURATION = agreed("(voters, learners)", lambda core: {core.commit: _committed_members(core)})
RULES = {
    TERM: "VoteKept",
    VOTE: "VoteKept",
    LEADERS: "LeaderFollowed",
    SUMMARY: "SameState",
    DATA: "SameState",
    CONFIGURATION: "LatestMembers",
}
"""Each declaration is checked only at the steps that can change its value."""


class Peer(msgspec.Struct, gc=False):
    """What a leader has sent to one peer and received from it."""

    acknowledged: int = 0
    hint: int = 0
    """the highest index that it has acknowledged, and the highest after which it has asked for entries"""
    round: int = 0
    """the last heartbeat round that it responded to"""
    active_ns: int = LONG_AGO
    damaged_ns: int = LONG_AGO
    """when it last voted or responded to a heartbeat, and when it last reported that it has no state"""
    was_damaged: bool = False
    excused_ns: int = LONG_AGO
    """until when a large message explains its silence"""
    stalled_ns: int = 0
    """for how long it has lagged without storing anything, not counting the leader's own pauses"""
    report: HeartbeatReply | None = None
    """its first response to a heartbeat"""
    has_replied: bool = False
    """whether any ``HeartbeatReply`` has arrived. One that belongs to no round reports no version"""
    neglected: int = 0
    needy_ns: int = 0
    """at how many ticks it responded and lagged since it last got or stored anything, and the first's time"""
    counted_round: int = 0
    """only a response to a later round counts towards ``neglected``"""
    chunk: InstallSnapshot | None = None
    """the chunk that it was sent last"""
    needs_other_chunk: bool = False
    useless_chunks: int = 0
    """whether it has since reported that it has or cannot use that chunk, and how often it got it again anyway"""
    chunk_ns: int = LONG_AGO
    wants_rest: bool = False
    """when it was first sent ``chunk``, and whether nothing since has been a reason to begin another snapshot"""
    has_transfer: bool = False
    """whether the transfer of ``chunk`` still goes on. The next one may begin with an equal chunk"""
    acknowledged_ns: int = LONG_AGO
    """when it last acknowledged entries or a chunk, even as a repetition"""
    needs_compacted: bool = False
    """whether it has rejected the first entries that the leader had"""
    payload: object = None
    copies: int = 0
    """which entries or chunk it was sent last, and how often since it last confirmed anything"""


class Reign:
    """What the leader of one term has sent and received."""

    def __init__(self, core: Raft) -> None:
        self.term = core.term
        self.peers = defaultdict(Peer, {name: Peer(active_ns=core.now_ns) for name in sorted(core.votes)})
        self.stored = 0
        """the last index of the writes of this term that are durable"""
        self.began: deque[tuple[int, int]] = deque()
        """(heartbeat round, when it was sent), from the confirmed round on"""
        self.round = self.confirmed = 0
        """the last round that was sent, and the last one that a majority responded to"""
        self.unbinding_round = 0
        """the last round at version 0, in which a response does not keep a follower from voting"""
        self.handed_over = False
        self.requests: dict[tuple[str, int], list[tuple[dict[str, Any], int, int]]] = {}
        """(client, msg_id) -> (body, ``round``, the cluster's commit index) at the arrival of each waiting copy"""
        self.routes: dict[tuple[str, int], set[str | None]] = {}
        """(client, msg_id) -> the peers that wait for the response, and None for the client itself"""
        self.served: list[tuple[str, int]] = []
        """the writes that were responded to in this step"""
        self.since_ns = self.reconfigured_ns = self.ticked_ns = core.now_ns
        self.reconfigured_round = 0
        self.successor = ""
        self.asked_ns = self.chosen_ns = self.told_ns = LONG_AGO
        """when it last had a reason for a transfer, chose a successor, and told one to take over"""
        self.trip = (0, core.term_start)
        """the last round and the last index when the present round trip began (obligations.py)"""
        self.owed: dict[tuple[str, int] | None, int] = {}
        """(client, msg_id), or None for the next step of a change -> how many round trips began while it was due"""
        self.stamp = max(core.log[core.term_start - 1].time, core.sessions.now), core.now_ns
        """the time in the last entry, and the leader's clock at that entry"""

    def is_healthy(self, core: Raft, name: str) -> bool:
        recently_ns = core.now_ns - core.config.election_ms_max * MS
        peer = self.peers[name]
        return name == core.id or (
            peer.damaged_ns < recently_ns <= peer.active_ns and core.followers[name].transfer is None
        )

    def keeps_up(self, core: Raft, name: str) -> bool:
        """Return whether a member is beyond doubt: it is healthy, has the whole log, and has never been damaged."""
        if name == core.id:
            return self.stored == core.log.last_index
        peer = self.peers[name]
        is_current = peer.round > self.reconfigured_round and peer.acknowledged == core.log.last_index
        return is_current and not peer.was_damaged and self.is_healthy(core, name)

    def time_ms(self, core: Raft) -> int:
        """Return the cluster's time, if it has run since the last entry. Rounding may add 1 ms."""
        return self.stamp[0] + (core.now_ns - self.stamp[1]) // MS

    def copy_of(self, core: Raft, name: str) -> int:
        """Return the last index that a member is known to have stored in this term."""
        return self.stored if name == core.id else self.peers[name].acknowledged

    def confirm(self, core: Raft, members: Configuration) -> None:
        """Note the last round that a majority of ``members`` has responded to."""
        own, peers = core.id, self.peers
        rounds = [self.round if name == own else peers[name].round for name in members.voters]
        self.confirmed = max(self.confirmed, majority_of(rounds))
        while self.began and self.began[0][0] < self.confirmed:
            self.began.popleft()

    def lease_end_ns(self, core: Raft) -> int:
        """Return the time by the leader's clock from which another leader may exist (6.4.1)."""
        config = core.config
        if config.reads != "lease" or self.handed_over or self.confirmed <= self.unbinding_round:
            return LONG_AGO
        lasts_ns = (
            config.election_ms_min * MS * (1_000_000 - config.drift_ppm) // (1_000_000 + config.drift_ppm)
        )
        return self.began[0][1] + lasts_ns + 2  # rounded up


class Relayed(msgspec.Struct, gc=False):
    """A request that a follower has forwarded and not responded to, with its first and last arrival and last copy."""

    body: dict[str, Any]
    first_ns: int
    arrived_ns: int
    sent_ns: int


class Records(msgspec.Struct):
    """A disk's records (``kernel.Compaction``): those ``before`` its last snapshot began, and those ``since``."""

    before: list[Any] | None = None
    """None if they were too many to remember"""
    since: list[Any] = []
    summary: list[Any] = []
    """the unfinished snapshot"""
    after_damage: list[list[Any]] = []
    """what may be left of ``before`` if snapshots are damaged"""

    def write(self, write: Persist) -> None:
        if write.compacts in ("begins", "whole"):
            self.before = None if self.before is None else self.before + self.since
            self.since, self.summary, self.after_damage = [], [], [[]]
        (self.summary if write.compacts in ("goes on", "whole") else self.since).extend(write.records)
        if write.compacts in ("ends", "whole"):
            self.after_damage, self.before = [self.before or []], self.summary


class Disk:
    """What one process has written."""

    def __init__(self, core: Raft) -> None:
        self.hard = self.durable_hard = core.term, core.vote
        """the term and vote that were written last, and those that are durable"""
        self.version = core.version
        self.last_index = core.log.last_index
        self.acknowledged = 0, 0
        """the last term in which it acknowledged entries, and up to which index no crash can have lost them"""
        self.hard_token = self.stored = 0
        self.hard_writes: deque[tuple[int, tuple[int, str | None]]] = deque()
        self.log_writes: deque[tuple[int, int, int, int]] = deque()
        """(token, first index, last index, the node's term) of the writes that are not yet durable"""
        self.is_compacting = False
        self.records: Records | None = None
        """None while they are too many to remember"""
        self.chunk_tokens: deque[int] = deque((0, 0), maxlen=2)
        """the writes of the last two chunks"""
        self.compacted = core.commit, core.log.bytes_at(max(core.commit, core.log.start))
        """the commit index at the last snapshot, and the log's cumulative size there"""


class Node:
    """One process of a node: its state before the step, and what it has asked its host to do."""

    # Python reads the attributes of an object slowly if its dictionary has more than 30.
    __slots__ = (
        "announced",
        "arrivals",
        "beat",
        "bound_ns",
        "busy_ns",
        "chunk",
        "chunks",
        "cluster",
        "commit",
        "core",
        "disk",
        "download",
        "figures",
        "founders",
        "heard_ns",
        "last_index",
        "leader",
        "log",
        "longest_pause_ns",
        "machine",
        "members",
        "needs_deliveries",
        "needs_restart",
        "reign",
        "relayed",
        "removed_at",
        "role",
        "started",
        "supporters",
        "term",
        "timers",
        "version",
        "vote",
    )

    def __init__(self, cluster: Cluster, core: Raft) -> None:
        self.cluster, self.core = cluster, core
        self.founders = core.configurations._founders
        cluster.founders.update(self.founders)
        cluster.is_upgraded |= core.version > 0
        self.term, self.vote, self.role = core.term, core.vote, core.role
        self.commit, self.last_index, self.members = core.commit, core.log.last_index, core.members
        self.machine, self.log, self.leader = core.machine, core.log, core.leader
        self.figures = core.machine.figures
        self.disk = Disk(core)
        self.timers: set[str] = set()
        self.heard_ns = core.now_ns
        """when it started, or last got a message from a leader"""
        self.bound_ns = LONG_AGO
        """until when it has promised a leader to support no other"""
        self.reign: Reign | None = None
        self.version = core.version
        self.beat = (0, 0)
        """the term and the cluster's time in the last heartbeat"""
        self.arrivals: dict[tuple[str, int], set[tuple[int, int]]] = {}
        """(client, msg_id) -> ``beat`` at the arrival of each copy"""
        self.started: set[tuple[str, int]] = set()
        """the writes and transfers that it has appended or forwarded, and not responded to"""
        self.chunk = (0, 0, 0)
        """(term, index, number) of the last chunk of a snapshot that it acknowledged"""
        self.chunks: dict[tuple[int, int], int] = {}
        """(term, index) of a snapshot -> up to which number its chunks have arrived in order"""
        self.download: list[InstallSnapshot] = []
        """the first and the latest chunk of a snapshot that it has taken"""
        self.relayed: dict[tuple[str, int], Relayed] = {}
        self.supporters: tuple[type, int, set[str]] | None = None
        """``Vote`` or ``PreVote``, the term that it last asked for, and whose consent has arrived since"""
        self.removed_at = 0
        """the highest index in a notice of its removal, since it last heard a leader"""
        self.busy_ns = LONG_AGO
        """until when the large messages that were announced by it or to it may take"""
        self.longest_pause_ns = 0
        """the longest time that one of them may take"""
        self.announced: dict[str, int] = {}
        """peer -> the ms that it has announced for a large message that it has not sent yet"""
        self.needs_restart = self.needs_deliveries = False
        """whether a trial follows this step (restarts.py, other_terms.py)"""

    def sample_restart(self, *circumstances: object) -> None:
        """Ask for a trial restart the 1st, 8th, 64th... time that the run is in these circumstances."""
        count = self.cluster.count(circumstances)
        self.needs_restart |= count.bit_count() == 1 and count.bit_length() % 3 == 1


class Cluster:
    """What is known of the whole run."""

    def __init__(self) -> None:
        self.nodes: dict[str, Node] = {}
        self.leaders: dict[int, Raft] = {}
        self.votes: dict[tuple[type, str, int], set[str]] = {}
        """(``Vote`` or ``PreVote``, candidate, term) -> the nodes that gave it"""
        self.matched: dict[tuple[str, int], int] = {}
        """(follower, term) -> the last index that it acknowledged, even if a crash kept the message from leaving"""
        self.commit = 0
        self.founders: set[str] = set()
        self.left: set[str] = set()
        """the nodes that have seen their own removal"""
        self.is_upgraded = False
        """whether any node has left protocol version 0"""
        self.executed: dict[str, tuple[int, int]] = {}
        """client -> its last msg_id that was executed, and the log's time then; least recent first"""
        self._counts: dict[object, int] = {}
        self.event: Any = None
        """that of the present step"""
        self.tables = Tables({"": CORE_LIMITS, "log": LOG_LIMITS, "rounds": READS_LIMITS})
        self._watches = {one.name: WATCHES[one.kind](one) for one in RULES}

    def check(self, declaration: Declaration, core: Raft) -> None:
        """Check one of ``RULES``."""
        try:
            self._watches[declaration.name](core, Step(core.id, self.event, core.now_ns))
        except AssertionError as e:
            __tracebackhide__ = True
            raise ViolationError(RULES[declaration], str(e)) from None

    def count(self, circumstances: object) -> int:
        """Note that the run is in these circumstances, and return how often it has been."""
        count = self._counts[circumstances] = self._counts.get(circumstances, 0) + 1
        return count


def sent(effects: Sequence[Any], to: str, kind: type[M]) -> M | None:
    """Return a step's first message of a kind to the node ``to``."""
    for effect in effects:
        if type(effect) is Send and type(effect.message) is kind and effect.to == to:
            return effect.message
    return None


def is_sampled(core: Raft) -> bool:
    """Choose one step in ``SAMPLED``, by the microseconds of its time, so that a run stays reproducible."""
    return core.now_ns // 1000 % SAMPLED == 0


def timeouts_since(core: Raft, then_ns: int) -> float:
    """Return the time since ``then_ns``, in units of ``election_ms_max``."""
    return (core.now_ns - then_ns) / (core.config.election_ms_max * MS)


def majority_of(values: list[int]) -> int:
    """Return the highest number that a majority of ``values`` reach."""
    return sorted(values)[(len(values) - 1) // 2]


def is_alone(core: Raft, members: Configuration) -> bool:
    return len(members.voters) == 1 and core.id in members.voters


def _overridden(core: Raft, name: str) -> Any:
    """Return a subclass's own version of a method; None if it has none. Raft's must not judge itself."""
    return None if getattr(type(core), name, None) is getattr(Raft, name, None) else getattr(core, name)


def is_read(core: Raft, body: dict[str, Any]) -> bool:
    if own := _overridden(core, "_is_read"):
        return bool(own(body))
    return body["type"] == MEMBERS or core.machine.is_read(body)


def held_ms(core: Raft, body: dict[str, Any]) -> int:
    """Return how long a leader may hold a long poll before it responds."""
    wait_ms, own = body.get("wait_ms"), _overridden(core, "_held_ms")
    if isinstance(wait_ms, int):
        return max(0, wait_ms)
    return int(own(body)) if own else 0


def names(members: Configuration) -> tuple[list[str], list[str]]:
    return sorted(members.voters), sorted(members.learners)


def summary(core: Raft) -> object:
    return core.machine.figures, core.sessions.now, core.log[core.commit].term


def _checksum(core: Raft) -> int:
    machine, sessions = core.machine, core.sessions
    oldest = sessions.now - core.config.session_ms
    live = [item for item in sessions.items() if item[1][2] >= oldest]
    return crc32(msgspec.msgpack.encode((machine.figures, machine.tables, sessions.now, live)))


def _committed_members(core: Raft) -> object:
    members = core.configurations.at(core.commit)[1]
    return names(members) if members.voters else None


def remember(known: dict[Any, Any], key: object, value: Any) -> Any:
    """``setdefault`` that forgets the older half of ``known`` when it is full."""
    if len(known) > KEPT_MAX:
        for old in list(known)[: KEPT_MAX // 2]:
            del known[old]
    return known.setdefault(key, value)
