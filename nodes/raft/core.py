"""The rules of Raft, in the order of Ongaro's thesis ("Consensus: Bridging Theory and Practice", 2014).

Section numbers refer to the thesis.

Messages are held back until the writes they depend on are durable. A node persists its term and vote before voting or
campaigning, and entries before acknowledging them (3.8). A leader replicates entries in parallel with its own disk
write, but counts itself towards the majority only after that write (10.2.1).

Each guard is a small method, so that nodes/raft/bugs.py can weaken one at a time to test the harness.

Heartbeats queue behind a large message, so a node announces each, and both ends of the link wait longer. That only
postpones elections and the leader's stepping down. Leases do not depend on either.

In a new cluster, the leader enables the current protocol version after ``election_ms_max``, provided that a majority
started with empty disks and no node reports an older version.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Any, ClassVar

from nodes import kernel
from nodes.kernel import CancelTimer, Compaction, Effect, Now, Persist, Reply, Send, SetTimer, Trace
from nodes.kv import KeyValue
from nodes.machine import Machine
from nodes.raft import changes, service
from nodes.raft.changes import CatchUp
from nodes.raft.config import LONG_AGO, MS, RaftConfig
from nodes.raft.configurations import Change, Configuration, Configurations
from nodes.raft.log import Log, recover
from nodes.raft.messages import (
    VERSION,
    Append,
    Appended,
    Beginning,
    Entries,
    Entry,
    Forward,
    Forwarded,
    HardState,
    Heartbeat,
    HeartbeatReply,
    InstallSnapshot,
    PendingRead,
    PreVote,
    RaftRecord,
    RequestPreVote,
    RequestVote,
    SnapshotArrived,
    TakeOver,
    Vote,
)
from nodes.raft.progress import Followers, HandOver, OwnWrites
from nodes.raft.reads import Reads, Rounds
from nodes.raft.service import MEMBERS, TRANSFER, Forwarding, Forwards
from nodes.raft.snapshots import Incoming, Outgoing, Snapshots, Transfer
from nodes.sessions import Sessions

__all__ = ["CANDIDATE", "FOLLOWER", "LEADER", "MS", "Raft", "RaftConfig"]

FOLLOWER, CANDIDATE, LEADER = "follower", "candidate", "leader"
PATIENCE = 10
"""a peer that has responded to no heartbeat for this many election time-outs gets no snapshot"""
STAMP_MS = 1000
"""the longest time between two entries while the state machine waits for a point in time, such as a lease's end"""
SHARING_TIMEOUTS = 3
"""for how many election timeouts a leader without a state tries to transfer leadership"""


def _is_request(event: kernel.Event) -> bool:
    kind = type(event)
    return kind is kernel.Request or (kind is kernel.Receive and type(event.message) is Forward)  # type: ignore[union-attr]


TABLE_LIMITS = {
    "pending": lambda core: core.log.last_index - core.commit + 1 if core.role is LEADER else 0,
    "own._unstored": lambda core: core.log.last_index - core.own.match if core.role is LEADER else core.token,
    "configurations._known": lambda core: 2 + core.log.last_index - core.commit,
    "forwarded": None,
    "sessions": None,
    "reads.queued": None,
    "reads.confirming": None,
    "snapshots.incoming.sessions": None,
    "snapshots.incoming._parts": None,
    "_out": None,
}


class Raft:
    """A Raft node. One outside the initial ``node_ids`` is a spare, and joins when a leader sends it the log."""

    machine_type: ClassVar[type[Machine]] = KeyValue
    first_version: ClassVar[int] = 0
    """the protocol version that every release of this system supports"""
    last_version: ClassVar[int] = VERSION
    """the version that this release supports. A state machine raises it when it gets new request types"""

    def __init__(self, node_id: str, node_ids: tuple[str, ...], config: RaftConfig) -> None:
        self.id = node_id
        self.config = config
        # Persistent state (3.8).
        self.term = 0
        self.vote: str | None = None
        self.version = 0
        self.fresh = False
        """``version`` and ``fresh``: see ``HardState``"""
        self.log = Log()
        self.snapshots = Snapshots()
        self.token = self.stored = self.term_token = 0
        """the last write, the last durable write, and the last write of term and vote"""
        # The replicated state.
        self.commit = 0
        self.machine = self.machine_type()
        self.sessions = Sessions(config.session_ms)
        self.lacks_state = False
        """whether all snapshots on this disk were damaged: the node applies nothing until a leader sends it one"""
        # Membership.
        self.configurations = Configurations(node_ids if node_id in node_ids else ())
        self._set_members(self.configurations.latest[1])
        self.removed = False
        """whether another member has reported that this one was removed from the cluster"""
        # Follower and candidate.
        self.role = FOLLOWER
        self.leader: str | None = None
        self.heard_ns = LONG_AGO
        """when this node last heard from a leader"""
        self.leader_ms: int | None = None
        """the cluster's time in the leader's last heartbeat; None before the first"""
        self.forwarded = Forwards()
        self.busy_ns = LONG_AGO
        """until when large messages to or from the leader may delay the responses to forwarded requests"""
        self.pre_votes: set[str] | None = None
        """nodes that granted this one a pre-vote; None if no pre-vote is in progress"""
        self.votes: set[str] = set()
        # Leader.
        self.followers = Followers()
        self.own = OwnWrites()
        self.hand_over = HandOver()
        self.catch_up: CatchUp | None = None
        self.rounds = Rounds()
        self.reads = Reads()
        self.pending: dict[tuple[str, int], tuple[str | None, ...]] = {}
        """(client, msg_id) of a request that waits for its commit -> the ``origin`` of each of its copies"""
        self.term_start = 0
        """the index of this leader's first entry"""
        self.ahead_ns = 0
        """how far the cluster's time is ahead of this leader's clock (6.3)"""
        # The batch of events that is being handled.
        self.now_ns = 0
        self._out: list[Effect] = []
        self._timeout_ns = config.election_ms_max * MS
        self._election_timer = SetTimer("election", config.election_ms_min * MS, self._timeout_ns)
        self._heartbeat_timer = SetTimer("heartbeat", config.heartbeat_ms * MS, config.heartbeat_ms * MS)
        self._receivers: dict[type, Any] = {
            RequestPreVote: self._on_request_pre_vote,
            PreVote: self._on_pre_vote,
            RequestVote: self._on_request_vote,
            Vote: self._on_vote,
            Heartbeat: self._on_heartbeat,
            HeartbeatReply: self._on_heartbeat_reply,
            Append: self._on_append,
            Appended: self._on_appended,
            TakeOver: self._on_take_over,
            InstallSnapshot: self._on_install_snapshot,
            SnapshotArrived: self._on_snapshot_arrived,
            Forward: self._on_forward,
            Forwarded: self._on_forwarded,
        }

    # --- the host's interface (nodes/kernel.py) -------------------------------------------------------------

    def handle(self, event: kernel.Event, now: Now) -> list[Effect]:
        return self.handle_all((event,), now)

    def handle_all(self, events: Iterable[kernel.Event], now: Now) -> list[Effect]:
        """Handle a batch of events, so that their requests share disk writes and messages (10.2.2)."""
        out: list[Effect] = []
        self._out = out
        self.now_ns = now.monotonic_ns
        own = self.own
        for event in events:
            if own.unsaved and not _is_request(event):
                self._save_own()
            self._handle(event)
        if self.unsettled and self.role is LEADER:
            self._advance_membership_change()
        if own.unsaved:
            self._save_own()
        if self.reads.queued and self._may_read():
            self._serve_reads()
        return out

    def retire(self, now: Now) -> list[Effect]:
        """Start a leadership transfer if this node is the leader."""
        return self.handle(kernel.Request("", 0, {"type": TRANSFER}), now) if self.role is LEADER else []

    @property
    def retired(self) -> bool:
        return self.role is not LEADER or not self.successor

    def address(self, name: str) -> str:
        """Return the address of the node ``name``, or "" if this node has not learned it."""
        return self.configurations.address(name)

    @property
    def counts(self) -> dict[str, int]:
        return self.machine.counts

    def _handle(self, event: kernel.Event) -> None:
        if type(event) is kernel.Receive:
            self._receivers[type(event.message)](event.src, event.message)
        elif type(event) is kernel.Request:
            self._on_request(event.client, event.msg_id, event.body, None)
        elif type(event) is kernel.Stored:
            self._on_stored(event.token)
        elif type(event) is kernel.Timer:
            self._on_timer(event.name)
        elif type(event) is kernel.Start:
            self._on_start(event)

    def _on_timer(self, name: str) -> None:
        # Check the role, because a cancelled timer can still fire after the process was paused.
        if name == "heartbeat":
            if self.role is LEADER:
                self._tick()
        elif self.role is not LEADER:
            self._on_election_timeout()

    def _trace(self, kind: str, data: dict[str, Any]) -> None:
        self._out.append(Trace(kind, data))

    # --- 3.3 terms and roles --------------------------------------------------------------------------------

    def _follow(self, term: int, leader: str | None) -> None:
        """Become a follower in ``term``, which must be at least the current term. ``leader`` is None if unknown."""
        assert term >= self.term
        led = self.role is LEADER
        if led:
            self._out.append(CancelTimer("heartbeat"))
            self.followers.stop_transfers()
            self._set_members(self.members)
        if leader != self.leader or term > self.term:
            self._forget_leader()
        changed = self.role is not FOLLOWER or term > self.term
        self.role = FOLLOWER
        self.leader = leader
        self.pre_votes = None
        if term > self.term:
            self.term = term
            self.vote = None
            self._save_hard_state()
        if changed:
            self._trace("role", {"role": FOLLOWER, "term": term})
        # A later term alone must not reset the timer: a candidate that cannot win would keep this node from standing.
        if led or leader is not None:
            self._reset_election_timer()

    def _accept_leader(self, leader: str, term: int) -> None:
        """Accept ``leader`` as the leader of ``term`` (the current or a later one), and reset the election timer."""
        if term > self.term or self.role is not FOLLOWER or self.leader != leader:
            assert self.role is not LEADER or term > self.term, "two leaders in one term"
            self._follow(term, leader)
        else:
            self.pre_votes = None
            self._reset_election_timer()
        self.heard_ns = self.now_ns
        self.removed = False
        self.forwarded.resume(self.now_ns)

    def _forget_leader(self) -> None:
        self._fail_clients()
        self.leader, self.leader_ms = None, None
        self.busy_ns = LONG_AGO

    def _lead(self) -> None:
        self.role = LEADER
        self.leader = self.id
        self.pre_votes = None
        self._trace("role", {"role": LEADER, "term": self.term})
        self._out.append(CancelTimer("election"))
        self.term_start = self.log.last_index + 1
        if self.lacks_state:
            self.peers += self._leaving()
        self.followers = Followers(self.peers, self.term_start, self.now_ns)
        self.hand_over = HandOver()
        self.catch_up = None
        self._forget_writes()
        self.rounds.reset(self.quorum - self.own_vote, self.now_ns)
        self._resume_time()
        if self.lacks_state:
            for peer in self.peers:
                self._replicate(peer)
        else:
            self._append_own()
            self._save_own()
        self._tick()

    # --- 3.4 leader election, with pre-vote (9.6) -----------------------------------------------------------

    def _reset_election_timer(self) -> None:
        self._out.append(self._election_timer)

    def _on_election_timeout(self) -> None:
        if self._hears_a_leader():
            # The timer fell due before the last heartbeat was handled. The leader's lease counts on this node not to
            # vote for a whole time-out after that, not even for itself (6.4.1).
            self._reset_election_timer()
        elif self.lacks_state or not self._may_stand():
            self._forget_leader()
        elif self._uses_pre_vote():
            self._ask_for_pre_votes()
        else:
            self._campaign()

    def _uses_pre_vote(self) -> bool:
        # Members change only once all of them know pre-votes, so such an entry proves it as well as a heartbeat.
        return self.version >= 1 or self.configurations.latest[0] > 0

    def _ask_for_pre_votes(self) -> None:
        self._forget_leader()
        self.pre_votes = {self.id}
        self._reset_election_timer()
        log = self.log
        request = RequestPreVote(self.term + 1, log.last_index, log.last_term, self.address(self.id))
        for peer in self.peers:
            self._out.append(Send(peer, request))
        self._count_pre_votes()

    def _on_request_pre_vote(self, src: str, m: RequestPreVote) -> None:
        self.configurations.introduce({src: m.address})
        granted = (
            m.term > self.term
            and self._is_up_to_date(m.last_index, m.last_term)
            and not self._hears_a_leader()
        )
        answer = PreVote(self.term, m.term, granted, self._removal_of(src))
        self._out.append(Send(src, answer, self._durable(self.term_token)))
        if self.lacks_state and self.role is not LEADER and self._must_share_log(src, m):
            self._ask_for_pre_votes()

    def _on_pre_vote(self, src: str, m: PreVote) -> None:
        if self._heard_of_removal(m.removed):
            self.removed = True
            self._follow(max(m.term, self.term), None)
        elif m.term > self.term:
            asking = self.pre_votes is not None
            self._follow(m.term, None)
            if asking:
                # Ask again at once. A peer that campaigns without pre-votes, and does not know this node, would be
                # another term ahead after the next time-out.
                self._ask_for_pre_votes()
        elif m.granted and m.asked == self.term + 1 and self.pre_votes is not None:
            self.pre_votes.add(src)
            self._count_pre_votes()

    def _count_pre_votes(self) -> None:
        if self.pre_votes is not None and self._is_majority(self.pre_votes):
            self._campaign()

    def _campaign(self, *, asked: bool = False) -> None:
        """Campaign for the next term. ``asked``: whether the present leader has asked this node to take over."""
        self._forget_leader()
        self.term += 1
        self.vote = self.id
        self.role = CANDIDATE
        self.pre_votes = None
        self.votes = {self.id}
        self._save_hard_state()
        self._trace("role", {"role": CANDIDATE, "term": self.term})
        self._trace("vote", {"term": self.term, "for": self.id})
        self._reset_election_timer()
        log = self.log
        request = RequestVote(self.term, log.last_index, log.last_term, asked, self.address(self.id))
        for peer in self.peers:
            self._out.append(Send(peer, request, self._durable(self.term_token)))
        self._count_votes()

    def _on_request_vote(self, src: str, m: RequestVote) -> None:
        self.configurations.introduce({src: m.address})
        if removal := self._removal_of(src):
            # Tell the candidate that it was removed. Only a pre-vote reply can carry that notice, so send one
            # unsolicited: nodes on the old protocol version never request a pre-vote.
            self._out.append(Send(src, PreVote(self.term, m.term, granted=False, removed=removal)))
        if self._hears_a_leader() and not m.asked:
            return
        idle = self.role is FOLLOWER and self.pre_votes is None
        if m.term > self.term:
            self._follow(m.term, None)
        granted = (
            m.term == self.term
            and self.vote in (None, src)
            and self._is_up_to_date(m.last_index, m.last_term)
        )
        if granted and self.vote is None:
            self.vote = src
            self._save_hard_state()
            self._trace("vote", {"term": self.term, "for": src})
        if granted:
            self._reset_election_timer()
        self._out.append(Send(src, Vote(self.term, granted), self._durable(self.term_token)))
        if self.lacks_state and idle and self._must_share_log(src, m):
            self._ask_for_pre_votes()  # a candidate that has missed the protocol upgrade asks for no pre-votes

    def _on_vote(self, src: str, m: Vote) -> None:
        if m.term > self.term:
            self._follow(m.term, None)
        elif m.term == self.term and m.granted and self.role is CANDIDATE:
            self.votes.add(src)
            self._count_votes()

    def _count_votes(self) -> None:
        """Become the leader if a majority has voted for this node, and its own vote is stored."""
        if self._is_majority(self.votes) and self.term_token <= self.stored:
            self._lead()

    def _is_majority(self, names: Iterable[str]) -> bool:
        return sum(name in self.members.voters for name in names) >= self.quorum

    # --- 3.4 heartbeats -------------------------------------------------------------------------------------

    def _tick(self) -> None:
        """Send heartbeats, and resend to stalled followers. Step down if no majority responds any more."""
        if self._lost_majority() or (self.lacks_state and self._gives_up_sharing()):
            self._follow(self.term, None)
            return
        if not self.peers or (self.version < self.last_version and self._is_new_cluster()):
            self._upgrade_protocol(self.last_version)
        self.hand_over.expire(self.now_ns)
        followers = self.followers
        for peer in self.peers:
            if followers[peer].tick(followers.last_at_tick) and not self._is_silent(peer):
                self._resend(peer)
            if followers[peer].transfer is not None:
                self._send_snapshot(peer)
        self._keep_time()
        self._begin_round()
        followers.tick(self.log.last_index, self.now_ns, self._timeout_ns)
        self._out.append(self._heartbeat_timer)

    def _begin_round(self) -> None:
        self.rounds.begin(self.now_ns)
        self._send_heartbeats(self.peers)

    def _send_heartbeats(self, peers: Iterable[str], pause_ms: int = 0) -> None:
        configured = self.configurations.latest[0] or 1
        time = max(1, self._cluster_ms())  # 0 would exempt forwarded requests from expiry
        for peer in peers:
            match = self.followers[peer].match
            addresses = {} if match >= configured and self.own_vote else self._addresses()
            commit = min(match, self.commit)
            beat = Heartbeat(self.term, self.rounds.number, commit, self.version, addresses, time, pause_ms)
            self._out.append(Send(peer, beat))

    def _announce(self, peer: str, size: int) -> None:
        """If the next message to a follower is large, tell it how long that may take, and allow as much for it."""
        if (pause_ms := self.config.transfer_ms(size)) and self.role is LEADER and peer in self.peers:
            self._send_heartbeats((peer,), pause_ms)
            if self._is_active(peer) or self._is_busy(peer):
                self.followers[peer].expect_pause(self.now_ns, pause_ms * MS, self.rounds.number)

    def _is_silent(self, peer: str) -> bool:
        """Return whether a follower has let an election timeout pass. It is resent nothing until it responds."""
        heard_ns = max(self.followers[peer].answered_ns, self.followers.since_ns)
        return self.now_ns - heard_ns > self._timeout_ns

    def _is_busy(self, peer: str) -> bool:
        """Return whether a large message may be holding up a follower's responses."""
        return self.followers[peer].is_busy(self.now_ns, self._timeout_ns)

    def _on_heartbeat(self, src: str, m: Heartbeat) -> None:
        if m.term < self.term:
            self.configurations.introduce({src: m.addresses.get(src, "")})  # the log may not list this leader
            self._out.append(Send(src, HeartbeatReply(self.term, 0)))
            return
        self._accept_leader(src, m.term)
        self.leader_ms = m.time
        if m.pause_ms:
            self.forwarded.pause(self.now_ns)
            pause_ns = m.pause_ms * MS
            self.busy_ns = max(self.busy_ns, self.now_ns + pause_ns)
            least_ns = self.config.election_ms_min * MS + pause_ns
            self._out.append(SetTimer("election", least_ns, self._timeout_ns + pause_ns))
        if m.addresses:
            self.configurations.introduce(m.addresses)
        if m.commit > self.log.last_index and not self.lacks_state:
            # Catching up would hide the loss. Until then this node could elect a leader that lacks committed entries.
            raise kernel.OutdatedError(
                f"{self.id} has acknowledged entry {m.commit}, but its log ends at {self.log.last_index}"
            )
        if m.commit > self.commit:
            self._commit_to(m.commit)
        if m.version > self.version:
            self._upgrade_protocol(m.version)
        if self.forwarded:
            self._ask_again()
        if self.lacks_state:
            self._out.append(Send(src, SnapshotArrived(self.term, 0, 0)))
        agreed = self.version if self.version > m.version else 0
        answer = HeartbeatReply(m.term, m.round, self.last_version, self.fresh, agreed)
        self._out.append(Send(src, answer, self._durable(self.term_token)))

    def _on_heartbeat_reply(self, src: str, m: HeartbeatReply) -> None:
        if m.term > self.term:
            self._follow(m.term, None)
        elif self.role is LEADER and m.term == self.term and src in self.peers:
            progress = self.followers[src]
            has_returned = self._is_silent(src)
            progress.responded(self.now_ns, m.round, self._timeout_ns)
            if has_returned and progress.transfer is None and progress.match < self.followers.last_at_tick:
                self._resend(src)
            if m.pause_ms:
                progress.expect_pause(self.now_ns, m.pause_ms * MS, self.rounds.number)
            if src in self.members.voters:
                self.rounds.answer(src, m.round)
                self._finish_reads()
            if m.version > self.version:
                self._note_version(src, m)
            if self.lacks_state:
                self._pass_on_to(src)

    # --- 3.5 log replication: the leader --------------------------------------------------------------------

    def _append_own(
        self,
        client: str = "",
        msg_id: int = 0,
        body: dict[str, Any] | None = None,
        members: Configuration | None = None,
    ) -> None:
        self.log.extend((Entry(self.term, client, msg_id, body, members, self._cluster_ms()),))
        if not self.own.unsaved:
            self.own.unsaved = self.log.last_index

    def _save_own(self) -> None:
        """Persist the leader's new entries and send them to every follower that has no backlog."""
        first, last = self.own.unsaved, self.log.last_index
        entries = self.log.slice(first, last - first + 1)
        self._trace("append", {"index": first, "entries": [(e.term, e.identity) for e in entries]})
        self.own.saving(self._persist((Entries(first, entries),)), last)
        for peer in self.peers:
            progress = self.followers[peer]
            if progress.next == first:
                while progress.next <= last and self._may_send(peer):
                    self._replicate(peer)

    def _may_send(self, peer: str) -> bool:
        """Return whether the unacknowledged bytes sent to ``peer`` are below ``inflight_bytes_max``."""
        log, progress = self.log, self.followers[peer]
        last = progress.next - 1
        if last < log.start:
            return True  # the follower needs a snapshot, which is exempt from the in-flight limit
        arrived = progress.first_unacknowledged(self.term_start) - 1
        return log.bytes_between(max(arrived, log.start), last) < self.config.inflight_bytes_max

    def _replicate(self, peer: str) -> None:
        """Send ``peer`` its next entries, or a snapshot if the log no longer has them."""
        log, progress = self.log, self.followers[peer]
        prev = progress.next - 1
        if prev < log.start:
            self._send_snapshot(peer)
            return
        entries = log.slice(prev + 1, self.config.append_entries_max, self.config.append_bytes_max)
        size = log.bytes_between(prev, prev + len(entries))
        if self.config.transfer_ms(size) and not progress.match and 0 < prev < self.term_start - 1:
            entries = ()  # first find where the logs match: each wrong guess would cost a transfer
        else:
            self._announce(peer, size)
        self._out.append(Send(peer, Append(self.term, prev, log.term_at(prev), entries, self.commit)))
        progress.next += len(entries)

    def _resend(self, peer: str) -> None:
        """Send a stalled follower its unacknowledged entries again or, if they are large, ask what it lacks.

        Large entries may still be on their way, and copies would hold up the heartbeats on a slow link. An empty
        ``Append`` after them is acknowledged if they arrive, and rejected if they were lost.
        """
        log, progress = self.log, self.followers[peer]
        first, last = progress.first_unacknowledged(self.term_start), progress.next - 1
        size = log.bytes_between(first - 1, last) if first > log.start else 0
        if size > self.config.append_bytes_max // 16 or self.config.transfer_ms(size):
            progress.probed = True
            self._out.append(Send(peer, Append(self.term, last, log.term_at(last), (), self.commit)))
        else:
            progress.next = first
            self._replicate(peer)

    def _on_appended(self, src: str, m: Appended) -> None:
        if m.term > self.term:
            self._follow(m.term, None)
        if self.role is not LEADER or m.term < self.term or src not in self.peers:
            return
        if self.lacks_state and m.lacks_state:
            return  # this follower cannot take over
        progress = self.followers[src]
        if m.ok:
            if progress.transfer is not None and m.index >= progress.transfer.index and not m.lacks_state:
                progress.stop_transfer()
            if progress.acknowledge(m.index):
                progress.acknowledged_ns = self.now_ns
                self._advance_commit()
            if m.lacks_state and progress.transfer is None and self._may_read():
                self._send_snapshot(src)
            # Send up to two batches per acknowledgement, so that the window grows as in TCP slow start.
            for _ in range(2):
                if progress.next <= self.log.last_index and self._may_send(src):
                    self._replicate(src)
        elif progress.reject(m.rejected, self._retry_after(m)):
            self._repair(src)
        if self.lacks_state:
            self._pass_on_to(src)
        else:
            self._send_take_over()

    def _repair(self, peer: str) -> None:
        """Send the entries that a follower lacks. If they are large, further rejections must not repeat them."""
        log, progress = self.log, self.followers[peer]
        prev = progress.repair_prev = progress.next - 1
        self._replicate(peer)
        if prev >= log.start and self.config.transfer_ms(log.bytes_between(prev, progress.next - 1)):
            progress.repair_round = self.rounds.number

    def _retry_after(self, m: Appended) -> int:
        """Return the index after which to resend. A hint skips a whole term, which may begin before the log does."""
        if self.lacks_state and m.rejected > self.log.start:
            return max(m.index, self.log.start)  # this leader has no snapshot to send
        return m.index

    def _count_stored(self, token: int) -> None:
        self.own.stored(token)
        self._advance_commit()

    def _own_match(self) -> int:
        """Return the leader's own match index: the last entry that is durable on its disk."""
        return self.own.match

    def _forget_writes(self) -> None:
        """Reset the leader's own match index: entries from its earlier terms may have been overwritten since."""
        self.own.forget()

    def _advance_commit(self) -> None:
        followers, own = self.followers, self._own_match()
        matches = [own if voter == self.id else followers[voter].match for voter in self._counted()]
        matches.sort(reverse=True)
        index = matches[self.quorum - 1]
        if index > self.commit and self._may_commit(index):
            followers.committed_ns = self.now_ns
            self._commit_to(index)

    # --- 3.5 log replication: the follower ------------------------------------------------------------------

    def _on_append(self, src: str, m: Append) -> None:
        """Handle AppendEntries: check consistency, overwrite conflicts, append and respond."""
        if m.term < self.term:
            self._out.append(Send(src, Appended(self.term, ok=False, index=0)))
            return
        self._accept_leader(src, m.term)
        log, prev = self.log, m.prev_index
        if prev < log.start:
            self._acknowledge(src, log.start)  # compacted entries are committed, so they match the leader's
            return
        if not log.has(prev, m.prev_term):
            hint = log.match_below(prev, self.commit)
            self._out.append(Send(src, Appended(m.term, ok=False, index=hint, rejected=prev)))
            return
        known = self._first_new(prev, m.entries)
        if known < len(m.entries):
            self._overwrite(prev + known + 1, m.entries[known:])
        matched = prev + len(m.entries)
        if m.commit > self.commit:
            self._commit_to(self._known_committed(m.commit, matched))
        self._acknowledge(src, matched)

    def _first_new(self, prev_index: int, entries: tuple[Entry, ...]) -> int:
        """Return the position of the first of ``entries`` that the log lacks. Only a term conflict truncates it."""
        index, last = prev_index, self.log.last_index
        for n, entry in enumerate(entries):
            index += 1
            if index > last or self.log.term_at(index) != entry.term:
                return n
        return len(entries)

    def _overwrite(self, first: int, entries: tuple[Entry, ...]) -> None:
        """Replace the log from index ``first`` on with ``entries``, and persist them."""
        if first <= self.log.last_index:
            self.log.truncate(first - 1)
            self._trace("truncate", {"after": first - 1})
        self.log.extend(entries)
        self._trace("append", {"index": first, "entries": [(e.term, e.identity) for e in entries]})
        if self.configurations.overwrite(first, entries):
            self._reconfigure()
        self._persist((Entries(first, entries),))

    def _known_committed(self, commit: int, matched: int) -> int:
        """Return a follower's commit index: the leader's ``commit``, capped at the last ``matched`` index."""
        return min(commit, matched)

    def _acknowledge(self, leader: str, index: int) -> None:
        """Tell the leader that the log matches its own up to ``index``, once that is durable."""
        answer = Appended(self.term, ok=True, index=index, lacks_state=self.lacks_state)
        self._out.append(Send(leader, answer, self._durable(self.token)))

    # --- 3.5 applying committed entries ---------------------------------------------------------------------

    def _commit_to(self, index: int) -> None:
        if index <= self.commit or self.lacks_state:
            return
        first, self.commit, time_ms = self.commit + 1, index, -1
        self._trace("commit", {"index": index, "term": self.term, "entry_term": self.log.term_at(index)})
        for i, entry in enumerate(self.log.slice(first, index + 1 - first), first):
            if entry.time != time_ms:
                time_ms = entry.time
                self.machine.pass_time(self._time_of(entry))
                self.sessions.now = max(self.sessions.now, time_ms)
            if entry.body is not None:
                self._apply(entry.client, entry.msg_id, entry.body)
            elif entry.members is not None:
                self._settle_members(i, entry.members)
        self._trace("apply", {"index": index, "state": self.machine.digest})
        self.sessions.sweep()
        self._compact()

    def _apply(self, client: str, msg_id: int, body: dict[str, Any]) -> None:
        if not self._is_duplicate(client, msg_id):
            self.sessions.note(client, msg_id, self.machine.apply(body))
        for origin in self.pending.pop((client, msg_id), ()):
            self._answer(client, msg_id, self.sessions.reply(client, msg_id), origin)

    # --- 3.6 safety -----------------------------------------------------------------------------------------

    def _is_up_to_date(self, last_index: int, last_term: int) -> bool:
        """Return whether a candidate's log is at least as up-to-date as this one; terms decide first (3.6.1)."""
        return (last_term, last_index) >= (self.log.last_term, self.log.last_index)

    def _may_commit(self, index: int) -> bool:
        """Return whether counting replicas may commit this entry, which requires the current term (3.6.2)."""
        return self.log.term_at(index) == self.term

    # --- 3.8 persisted state and restarts -------------------------------------------------------------------

    def _persist(self, records: tuple[Any, ...], *, compacts: Compaction = "") -> int:
        self.token += 1
        self._out.append(Persist(self.token, records, compacts=compacts))
        return self.token

    def _hard_state(self) -> HardState:
        return HardState(self.term, self.vote, self.version, self.fresh)

    def _save_hard_state(self) -> None:
        self.term_token = self._persist((self._hard_state(),))

    def _durable(self, token: int) -> int | None:
        """Return the write token that a message must wait for, or None if write ``token`` is already durable."""
        return token if token > self.stored else None

    def _on_stored(self, token: int) -> None:
        self.stored = token
        if self.snapshots.saving is not None and token >= self.snapshots.token:
            self._save_next_piece(self.snapshots.saving)
        if self.role is LEADER:
            self._count_stored(token)
            self._send_take_over()
        elif self.role is CANDIDATE:
            self._count_votes()

    def _on_start(self, event: kernel.Start) -> None:
        found = recover(event.recovered, self.machine_type, self.config.session_ms)
        self.term, self.vote, self.log = found.term, found.vote, found.log
        self.version = max(found.version, self.first_version)
        self.fresh = found.fresh and self.version < self.last_version
        self.lacks_state = self.log.start > (found.state.index if found.state is not None else 0)
        last = {"last_index": self.log.last_index, "last_term": self.log.last_term}
        needs = [self.log.start, self.log.term_at(self.log.start)]
        damaged = {"damaged": True, "log_after": needs} if self.lacks_state else {}
        self._trace("started", {"term": self.term, "vote": self.vote, **last, **damaged})
        self.configurations.book = event.addresses
        self.configurations.rebuild(*found.members, self.log)
        self._adopt(*self.configurations.at(self._configured_at()))
        if self.lacks_state:
            self.commit = self.log.start
            self._trace("ready", {"ready": False, "part": "state", "needs": self.log.start})
        elif found.state is not None:
            self._restore(found.state)
        if self.config.reads == "lease" and self.term:
            # Withhold votes for one election timeout, as if a leader had just been heard. A leader's lease may rely
            # on a heartbeat that this node acknowledged just before it crashed.
            self.heard_ns = self.now_ns
        self._reset_election_timer()

    # --- 3.10 leadership transfer ---------------------------------------------------------------------------

    @property
    def successor(self) -> str:
        """The target of the leadership transfer in progress; "" if there is none."""
        return self.hand_over.successor

    def _transfer(self, client: str, msg_id: int, origin: str | None) -> None:
        """Serve a request for a transfer. The reply goes first, as the successor may have forwarded the request."""
        if self._hand_over():
            self._answer(client, msg_id, {"type": "transfer_leadership_ok", "to": self.successor}, origin)
            self._send_take_over()
        else:
            self._decline(client, msg_id, "there is no other member to transfer leadership to", origin)

    def _hand_over(self) -> bool:
        """Choose the most up-to-date voter that can take over as the successor. Return False if there is none."""
        voters = {name: self.followers[name] for name in self.members.voters if name != self.id}
        able = {
            name: (progress.match, progress.answered_ns)
            for name, progress in voters.items()
            if self._can_take_over(name) and self._answers(name)  # only its response shows a damaged state
        }
        if self.version < 1 or not able:
            return False
        self.hand_over.begin(max(able, key=able.__getitem__), self.now_ns + self._timeout_ns)
        return True

    def _can_take_over(self, peer: str) -> bool:
        """Return whether the peer has responded within an election timeout, and is not waiting for a snapshot."""
        progress = self.followers[peer]
        damaged = self.now_ns - progress.lacked_ns <= self._timeout_ns
        return self._is_active(peer) and progress.transfer is None and not damaged

    def _send_take_over(self) -> None:
        successor = self.hand_over.successor
        if not successor or self.followers[successor].transfer is not None:
            return
        last = self.log.last_index
        if self.followers[successor].match == last and (self.commit == last or self.lacks_state):
            self.hand_over.asked = True
            self._out.append(Send(successor, TakeOver(self.term)))

    def _on_take_over(self, src: str, m: TakeOver) -> None:
        if m.term == self.term and src == self.leader and not self.lacks_state:
            self._campaign(asked=True)

    # --- 4.1 membership: the configuration in use -----------------------------------------------------------

    def _configured_at(self) -> int:
        """Return the index of the configuration to use: it applies once it is in the log, committed or not."""
        return self.log.last_index

    def _reconfigure(self) -> None:
        index, members = self.configurations.at(self._configured_at())
        if members != self.members:
            self._adopt(index, members)

    def _adopt(self, index: int, members: Configuration) -> None:
        before = self.peers
        self._set_members(members)
        data = {"index": index, "voters": sorted(members.voters), "learners": sorted(members.learners)}
        self._trace("members", data)
        if self.role is LEADER:
            self.followers.change(before, self.peers, self.log.last_index + 1)
            self.rounds.change(members.voters, self.quorum - self.own_vote)
            self._finish_reads()  # if the leader is now the only voter, pending reads can complete

    def _set_members(self, members: Configuration) -> None:
        self.members = members
        self.peers: tuple[str, ...] = tuple(n for n in (*members.voters, *members.learners) if n != self.id)
        self.quorum = len(members.voters) // 2 + 1
        self.own_vote = int(self.id in members.voters)
        self.unsettled = members.under_way is not None or not self.own_vote
        """whether a leader has work to do: finish a membership change, or hand over because it has no vote"""

    def _addresses(self) -> dict[str, str]:
        """Return the addresses of this leader and the members, for a follower whose log may lack them."""
        known = {self.id: self.address(self.id), **self.members.voters, **self.members.learners}
        return {name: address for name, address in known.items() if address}

    # --- 4.1 membership: changes, in the steps of nodes/raft/changes.py -------------------------------------

    def _change_members(self, client: str, msg_id: int, body: dict[str, Any], origin: str | None) -> None:
        """Start the membership change that a client requested, or reply with an error."""
        at, members = self.configurations.latest
        last = members.change if members.under_way or at > self.commit else None
        change = changes.requested(client, msg_id, body)
        if self._is_duplicate(client, msg_id):
            self._answer(client, msg_id, self.sessions.reply(client, msg_id), origin)
        elif last is not None and (last.client, last.msg_id) == (client, msg_id):
            self._await_commit(client, msg_id, origin)
        elif why := self._why_change_must_wait(at, members) or self._endangers_quorum(members, change):
            self._decline(client, msg_id, why, origin)
        else:
            self.pending[client, msg_id] = (origin,)
            self._propose(self._first_step(members, change, body.get("address")))

    def _first_step(self, members: Configuration, change: Change, address: str | None) -> Configuration:
        """Return the configuration that begins a change, or rejects it."""
        book = self.configurations.book
        address = address or book.get(change.joins, "")
        if why := changes.impossible(change, members):
            return changes.reject(members, change, why)
        if not change.joins:
            return changes.remove(members, change)
        if book and not address:
            why = f"{self.id} does not know the address of {change.joins}; expected an address in the request"
            return changes.reject(members, change, why)
        return changes.add_learner(members, change, address)

    def _why_change_must_wait(self, at: int, members: Configuration) -> str:
        """Return why a membership change cannot start right now, or "" if it can."""
        if self.version < 1:
            return "some members may still run an earlier release"
        if self.successor:
            return f"{self.id} is transferring leadership to {self.successor}"
        if members.under_way or at > self.commit:
            return "another membership change is in progress"
        if not self.own_vote:
            return f"{self.id} was removed from the cluster and is waiting for a successor"
        return (
            ""
            if self._may_change_members()
            else (f"{self.id} is a new leader and has not yet committed an entry in its term")
        )

    def _may_change_members(self) -> bool:
        """Return whether this leader may change the membership, which requires a commit in its own term.

        Otherwise its change could compete with an uncommitted one from an earlier leader. The two configurations
        could have disjoint majorities and elect two leaders (Ongaro on raft-dev, 2015).
        """
        return self.commit >= self.term_start

    def _propose(self, members: Configuration) -> None:
        """Append a configuration, send it, and only then switch to it, so that a removed member learns of it."""
        self._append_own(members=members)
        self._save_own()
        self.configurations.add(self.log.last_index, members)
        self._reconfigure()

    def _advance_membership_change(self) -> None:
        """Take the next step of a change, which an earlier leader may have begun, once the last one is committed."""
        at, members = self.configurations.latest
        if at > self.commit or not self._may_change_members():
            return
        change = members.under_way
        if change is None:
            if self.id not in members.voters:
                self._leave_as_leader()
        elif self.successor:
            return
        elif change.joins not in members.learners:
            if self._has_quorum_without(members, change.leaves, at):
                self._propose(changes.remove(members, change))
        elif (caught_up := self._has_caught_up(at, change.joins)) is not None:
            self._propose((changes.promote if caught_up else changes.drop_learner)(members, change))

    def _settle_members(self, index: int, members: Configuration) -> None:
        """Note that a configuration is committed, and respond to the client if its change is complete."""
        self.configurations.committed(index)
        self._reconfigure()
        change = members.change
        if change is None or change.reply is None:
            return
        if not self._is_duplicate(change.client, change.msg_id):
            self.sessions.note(change.client, change.msg_id, change.reply)
        for origin in self.pending.pop((change.client, change.msg_id), ()):
            self._answer(change.client, change.msg_id, change.reply, origin)

    # --- 4.2 membership: availability -----------------------------------------------------------------------

    def _counted(self) -> Iterable[str]:
        """Return the members that count towards a commit: voters, but not learners (4.2.1)."""
        return self.members.voters

    def _has_caught_up(self, at: int, name: str) -> bool | None:
        """Return whether the learner that was added at index ``at`` can be promoted; None if undecided (4.2.1)."""
        if self.catch_up is None or self.catch_up.at != at:
            self.catch_up = CatchUp(at, self.log.last_index, self.now_ns)
        transfer_ns = 0
        if name == self.id:
            has = self.own.match, 0
        else:
            progress = self.followers[name]
            has = progress.match, 0 if progress.transfer is None else progress.transfer.bytes
            if self._answers(name):
                transfer_ns = self.config.transfer_ms(self._awaited_bytes(name)) * MS
        return self.catch_up.judge(has, self.log.last_index, self.now_ns, self._timeout_ns, transfer_ns)

    def _awaited_bytes(self, peer: str) -> int:
        """Return the size of the chunk or the batch of entries that a follower must receive to make progress."""
        log, progress = self.log, self.followers[peer]
        if progress.transfer is not None:
            return progress.transfer.chunk_bytes
        prev = max(progress.match or progress.repair_prev, log.start)
        entries = log.slice(prev + 1, self.config.append_entries_max, self.config.append_bytes_max)
        return log.bytes_between(prev, prev + len(entries))

    def _endangers_quorum(self, members: Configuration, change: Change) -> str:
        """Return why a removal would stop the cluster, or "" (etcd's strict reconfiguration check)."""
        if (
            change.joins
            or changes.impossible(change, members)
            or self._has_quorum_without(members, change.leaves)
        ):
            return ""
        return f"without {change.leaves}, too few voters are responsive and up to date to form a majority"

    def _has_quorum_without(self, members: Configuration, leaves: str, index: int = 0) -> bool:
        """Return whether a majority of the voters other than ``leaves`` responds, needs no snapshot, does not lag,
        and has stored the entry ``index``.

        While commits go on, a voter that has every committed entry does not lag, however slow its disk is.
        """
        due = self.followers.due
        if self.now_ns - self.followers.committed_ns <= self._timeout_ns:
            due = min(due, self.commit)
        rest = [name for name in members.voters if name != leaves]
        able = [name for name in rest if name == self.id or self._can_take_over(name)]
        return 2 * sum(self._has_stored(name, max(index, due)) for name in able) > len(rest)

    def _has_stored(self, voter: str, index: int) -> bool:
        """Return whether a voter has the log up to ``index`` on disk. Heartbeats do not show a disk that hangs."""
        return (self.own.match if voter == self.id else self.followers[voter].match) >= index

    def _is_active(self, peer: str) -> bool:
        """Return whether the peer responded to a heartbeat, or voted for this leader, within an election timeout."""
        voted_ns = self.followers.since_ns if peer in self.votes else LONG_AGO
        return self.now_ns - max(self.followers[peer].answered_ns, voted_ns) <= self._timeout_ns

    def _leave_as_leader(self) -> None:
        """Transfer leadership and step down, now that this leader's own removal is committed (4.2.2)."""
        if not self.successor and self._hand_over():
            self._send_take_over()
        if self.hand_over.asked:
            self._follow(self.term, None)

    def _may_stand(self) -> bool:
        """Return whether this node may campaign: it is a member, or its removal is uncommitted (4.2.2).

        Only the last configuration can be uncommitted, whatever the commit index says after a restart.

        A learner campaigns too, without a vote of its own. Another node's log may have promoted it already. That
        node needs the learner's vote, but does not get it if the learner's log is more up to date.

        A node that has committed its own removal campaigns until another node reports that commit. The
        remaining voters may be unable to lead until it has sent them a snapshot.
        """
        change = self.members.change
        retiring = change is not None and change.leaves == self.id
        return self._belongs() or (retiring and not self.removed)

    def _belongs(self) -> bool:
        """Return whether this node is a member, as far as it knows, or its removal may be uncommitted."""
        committed = self.configurations.at(max(self.commit, self.configurations.latest[0] - 1))[1]
        return not self.removed and (self.id in self.members or self.id in committed)

    def _hears_a_leader(self) -> bool:
        """Return whether to ignore candidates: this node leads, or heard a leader within a time-out (4.2.3)."""
        recently = self.now_ns - self.heard_ns < self.config.election_ms_min * MS
        return self.version >= 1 and (recently or self.role is LEADER)

    def _removal_of(self, name: str) -> int:
        """Return the commit index if a change has left ``name`` outside the configuration there, else 0.

        The index of the change would not do: a snapshot dates its configuration to its own last index. A node without
        a state reports nothing, because it may need the removed node's snapshot.
        """
        index, members = self.configurations.at(self.commit)
        return 0 if name in members or not index or self.lacks_state else self.commit

    def _heard_of_removal(self, index: int) -> bool:
        """Return whether to believe a peer's ``_removal_of`` this node: not if the log has a later configuration."""
        return 0 < index >= self.configurations.latest[0]

    # --- 5.1 log compaction: saving snapshots ---------------------------------------------------------------

    def _compact(self) -> None:
        """Start a snapshot if one is due, and drop old in-memory log entries that no follower needs."""
        if self.version < 1:
            return  # some members may run an earlier release, which cannot take snapshots
        log, config = self.log, self.config
        if self.snapshots.is_due(self.commit, log.bytes_at(self.commit), config):
            self._begin_saving()
        entries_max, bytes_max = config.log_entries_max, config.log_bytes_max
        # ``log.drop`` copies the log, so wait until a sixteenth of either limit can be dropped at once.
        entries, size = entries_max // 16, bytes_max // 16
        if log.exceeds(self.commit, entries_max + entries, bytes_max + size):
            upto = min(
                [max(self.commit - entries_max, log.first_within(bytes_max, self.commit)), *self._needed()]
            )
            if log.exceeds(upto, entries, size):
                log.drop(upto)

    def _needed(self) -> Iterator[int]:
        """Yield, for each follower, the index beyond which the leader must retain log entries.

        This is the follower's match index, or the index of the snapshot that it is receiving. Followers are skipped
        if they are unresponsive, or so far behind that a snapshot would be cheaper.
        """
        first = self._worth_keeping()
        for peer in self.peers if self.role is LEADER else ():
            progress = self.followers[peer]
            if progress.transfer is not None:
                yield progress.transfer.index
            elif progress.match >= first and self._answers(peer):
                yield progress.match

    def _worth_keeping(self) -> int:
        """Return the index after which entries are worth keeping for a follower, rather than sending a snapshot."""
        return self.log.first_within(self.config.log_bytes_max + self.snapshots.bytes, self.commit)

    def _snapshot_index(self) -> int:
        """Return the last log index that a snapshot taken now includes."""
        return self.commit

    def _members_at(self, index: int) -> Configuration | None:
        """Return a snapshot's configuration at ``index``; None for the initial one, if this node joined later."""
        members = self.configurations.at(index)[1]
        return members if members.voters else None

    def _outgoing(self) -> Outgoing:
        index = self._snapshot_index()
        return Outgoing(index, self.log.term_at(index), self._members_at(index), self.machine, self.sessions)

    def _essentials(self) -> tuple[RaftRecord, ...]:
        """Return the records needed to recover without a snapshot: term, vote, commit point and later entries."""
        at = self.commit
        rest = self.log.slice(at + 1)
        beginning = Beginning(at, self.log.term_at(at), self._members_at(at))
        return (self._hard_state(), beginning, *((Entries(at + 1, rest),) if rest else ()))

    def _begin_saving(self) -> None:
        self.snapshots.begin(self._outgoing(), self.commit, self.log.bytes_at(self.commit))
        self.snapshots.token = self._persist(self._essentials(), compacts="begins")

    def _save_next_piece(self, saving: Outgoing) -> None:
        """Write the next chunk, now that the previous one is durable, or finish the snapshot after the last."""
        size = self.config.snapshot_piece_bytes
        if not saving.done:
            self.snapshots.token = self._persist((saving.take(size),), compacts="goes on")
            return
        self.snapshots.finish(saving)
        # Retain the last few entries that the snapshot covers, so that a follower that lags slightly needs none.
        if latest := self.log.records_before(saving.index, size):
            self._persist(latest, compacts="goes on")
        self._persist((), compacts="ends")

    def _restore(self, state: Incoming) -> None:
        state.machine.loaded(state.sessions.now)
        self.machine, self.sessions, self.commit = state.machine, state.sessions, state.index
        self.snapshots.restored(state, self.log.bytes_at(state.index))
        self._trace("commit", {"index": state.index, "term": self.term, "entry_term": state.term})
        self._trace("apply", {"index": state.index, "state": self.machine.digest})

    # --- 5.1 log compaction: InstallSnapshot ----------------------------------------------------------------

    def _answers(self, peer: str) -> bool:
        """Return whether the peer responded to a heartbeat within ``PATIENCE`` election timeouts, or is busy."""
        progress = self.followers[peer]
        return self.now_ns - progress.answered_ns < PATIENCE * self._timeout_ns or self._is_busy(peer)

    def _send_snapshot(self, peer: str) -> None:
        """Start sending a fresh snapshot to a peer, or resend the current chunk if its acknowledgement is overdue."""
        progress = self.followers[peer]
        if self.lacks_state:
            return
        if not self._answers(peer):
            progress.stop_transfer()  # its copy-on-write snapshot would keep growing
        elif progress.transfer is None or self._pins_log(progress.transfer):
            progress.stop_transfer()
            progress.transfer = Transfer(self._outgoing(), self.config.snapshot_piece_bytes)
            self._send_piece(peer, progress.transfer.advance(self.term, self.now_ns))
        elif progress.is_chunk_overdue(self.now_ns, self._timeout_ns):
            self._send_piece(peer, progress.transfer.repeat(self.term, self.now_ns))

    def _send_piece(self, peer: str, m: InstallSnapshot) -> None:
        self._announce(peer, len(m.piece.state))
        self.followers[peer].sent_chunk(self.rounds.number)
        self._out.append(Send(peer, m))

    def _pins_log(self, transfer: Transfer) -> bool:
        """Return whether a transfer has stalled, as on a hung disk, and holds back more log than it is worth."""
        patience_ns = PATIENCE * self._timeout_ns + self.config.transfer_ms(transfer.chunk_bytes) * MS
        stalled = self.now_ns - transfer.advanced_ns >= patience_ns
        return stalled and transfer.index < self._worth_keeping()

    def _on_snapshot_arrived(self, src: str, m: SnapshotArrived) -> None:
        """Handle a chunk's acknowledgement: send the next chunk, or start over if the follower lost some."""
        if self.role is not LEADER or m.term != self.term or src not in self.peers:
            return
        progress = self.followers[src]
        transfer = progress.transfer
        if not m.index:
            progress.lacked_ns = self.now_ns
        if transfer is None:
            if m.number == 0 and self._may_read():
                self._send_snapshot(src)
        elif m.index > transfer.index:
            progress.stop_transfer()  # the snapshot is too old for the follower, which will ask again
        elif transfer.has_arrived(m):
            self._send_piece(src, transfer.advance(self.term, self.now_ns))
        elif transfer.is_lost(m):
            progress.stop_transfer()
            self._send_snapshot(src)

    def _on_install_snapshot(self, src: str, m: InstallSnapshot) -> None:
        """Store a chunk of the leader's snapshot, and install the snapshot after the last chunk."""
        if m.term < self.term:
            self._out.append(Send(src, Appended(self.term, ok=False, index=0)))
            return
        self._accept_leader(src, m.term)
        piece = m.piece
        if not self.lacks_state and (piece.index <= self.commit or self.log.has(piece.index, piece.term)):
            self._acknowledge(src, piece.index)
        elif piece.index < self.log.start:
            # Ask for a later snapshot. A new leader can send this one while its commit index is still behind.
            self._out.append(Send(src, SnapshotArrived(m.term, self.log.start, 0)))
        elif self._add_piece(m) and m.last:
            self._install(self.snapshots.received())
            self._acknowledge(src, piece.index)
        else:
            arrived = SnapshotArrived(
                m.term, piece.index, self.snapshots.chunks_of(m.term, piece.index), joins=True
            )
            self._out.append(Send(src, arrived, self._durable(self.token)))

    def _add_piece(self, m: InstallSnapshot) -> bool:
        """Add a chunk to the incoming snapshot and persist it. Return False if the chunk is out of sequence."""
        piece = m.piece
        if self.snapshots.begins_with(piece, self.term):
            self._persist(self._essentials(), compacts="begins")
            self.snapshots.receive(Incoming(piece, self.machine_type(), self.config.session_ms), self.term)
        elif (record := self.snapshots.add(m)) is not None:
            piece = record
        else:
            return False
        self._persist((piece,), compacts="goes on")
        self._trace("receiving", {"pieces": piece.number})
        self._trace("ready", {"progress": piece.number})
        return True

    def _install(self, state: Incoming) -> None:
        """Install a fully received snapshot. Discard the log unless it contains the snapshot's last entry."""
        if not self.log.has(state.index, state.term):
            self.log = Log(state.index, state.term)
        self._trace("snapshot", {"last_index": self.log.last_index, "last_term": self.log.last_term})
        if self.lacks_state:
            self._trace("ready", {"ready": True, "part": "state"})
        self.lacks_state = False
        self.configurations.rebuild(state.index, state.members, self.log)
        self._reconfigure()
        self._restore(state)
        self._persist((Beginning(state.index, state.term, self._members_at(state.index)),), compacts="ends")

    # --- a node whose snapshots are damaged (not in the thesis) ---------------------------------------------

    def _must_share_log(self, candidate: str, m: RequestPreVote | RequestVote) -> bool:
        """Return whether to campaign without a state, because this node's longer log may block every election.

        As leader it appends, commits and serves nothing. It replicates its log and transfers leadership.
        """
        behind = m.last_index >= self.log.start and not self._is_up_to_date(m.last_index, m.last_term)
        votes = candidate in self.members.voters or candidate in self._leaving()
        return behind and votes and self._may_stand() and not self._hears_a_leader()

    def _leaving(self) -> tuple[str, ...]:
        """Return the other voter whose removal may be uncommitted, if any. It may have the only state."""
        before = self.configurations.at(max(self.commit, self.configurations.latest[0] - 1))[1]
        return tuple(name for name in before.voters if name != self.id and name not in self.members)

    def _pass_on_to(self, peer: str) -> None:
        """Transfer leadership, or repeat the order, if this voter has the whole log."""
        has_log = peer in self.members.voters and self.followers[peer].match == self.log.last_index
        if has_log and self._answers(peer) and self._can_take_over(peer):
            if not self.successor:
                self._hand_over()
            self._send_take_over()

    def _gives_up_sharing(self) -> bool:
        """Return whether to step down because nobody took over. The others may have a majority of their own."""
        return self.now_ns - self.followers.since_ns > SHARING_TIMEOUTS * self._timeout_ns

    # --- 6.2 clients: routing requests to the leader --------------------------------------------------------

    def _on_request(self, client: str, msg_id: int, body: dict[str, Any], origin: str | None) -> None:
        """Handle a request. ``origin`` is the member that forwarded it; None if the client sent it to this one."""
        refusal = self._refuse(body)
        if refusal is not None:
            self._answer(client, msg_id, refusal, origin)
        elif self.role is LEADER and self.lacks_state:
            self._decline(client, msg_id, self._no_leader(), origin)
        elif self.role is LEADER:
            self._serve(client, msg_id, body, origin)
        elif origin is None and self.leader is not None:
            self._forward(client, msg_id, body)
        else:
            self._decline(
                client, msg_id, f"{self.id} is not the leader" if origin else self._no_leader(), origin
            )

    def _refuse(self, body: dict[str, Any]) -> dict[str, Any] | None:
        """Return an error reply for an invalid request, else None."""
        return service.refuse(body) if body.get("type") in service.OWN else self.machine.refuse(body)

    def _no_leader(self) -> str:
        """Return why this node has no leader to forward a request to."""
        if not self.members.voters:
            return f"{self.id} is a spare and has not joined a cluster yet"
        if self.lacks_state:
            return f"no leader is known, and {self.id} cannot become leader because its snapshots are damaged"
        return "no leader is known" if self._belongs() else f"{self.id} was removed from the cluster"

    def _serve(self, client: str, msg_id: int, body: dict[str, Any], origin: str | None) -> None:
        if body["type"] == TRANSFER:
            self._transfer(client, msg_id, origin)
        elif self._is_read(body):
            self.reads.queued.append(PendingRead(client, msg_id, body, origin))
        elif body["type"] in changes.FIELDS:
            self._change_members(client, msg_id, body, origin)
        elif self._is_duplicate(client, msg_id):
            self._answer(client, msg_id, self.sessions.reply(client, msg_id), origin)
        elif (client, msg_id) in self.pending:
            self._await_commit(client, msg_id, origin)
        elif self.hand_over.successor:
            self._decline(client, msg_id, f"{self.id} is transferring leadership to {self.successor}", origin)
        elif not self._has_capacity():
            why = f"{self.id} has too many uncommitted entries waiting to be stored by a majority"
            self._decline(client, msg_id, why, origin)
        else:
            self.pending[client, msg_id] = (origin,)
            self._append_own(client, msg_id, body)

    def _await_commit(self, client: str, msg_id: int, origin: str | None) -> None:
        """Let a copy of a request that is in the log wait for the response too.

        The client need not be where the last copy came from: a follower that it has left keeps repeating its own.
        """
        origins = self.pending.get((client, msg_id), ())
        if origin not in origins:
            self.pending[client, msg_id] = (*origins, origin)

    def _has_capacity(self) -> bool:
        """Return whether the leader's uncommitted bytes are below ``waiting_bytes_max``."""
        return self.log.bytes_between(self.commit, self.log.last_index) < self.config.waiting_bytes_max

    def _answer(self, client: str, msg_id: int, reply: dict[str, Any], origin: str | None) -> None:
        if origin is None:
            self._out.append(Reply(client, msg_id, reply))
        else:
            reply = service.fitting(client, reply, kernel.TIMEOUT)
            self._announce(origin, service.size_of(reply))
            self._out.append(Send(origin, Forwarded(client, msg_id, reply)))

    def _decline(self, client: str, msg_id: int, why: str, origin: str | None) -> None:
        """Reject a request that cannot be appended to the log right now.

        The outcome of a forwarded request is unknown: the follower or the network may have repeated it, and another
        copy can commit, before or after this one.
        """
        code = kernel.TEMPORARILY_UNAVAILABLE if origin is None else kernel.TIMEOUT
        self._answer(client, msg_id, kernel.error(code, why), origin)

    def _forward(self, client: str, msg_id: int, body: dict[str, Any]) -> None:
        assert self.leader is not None
        if self.leader_ms is None:  # without the leader's time the request could not expire
            self._decline(
                client, msg_id, f"{self.id} has not received a heartbeat from {self.leader} yet", None
            )
            return
        self.forwarded.pop((client, msg_id), None)
        since = self.leader_ms
        self.forwarded[client, msg_id] = Forwarding(body, self.now_ns, self.now_ns, since)
        self._send_forward(self.leader, Forward(client, msg_id, body, since, self.term))

    def _send_forward(self, leader: str, m: Forward) -> None:
        """Send a request to the leader. Announce a large one, which holds up the responses to heartbeats."""
        request = self.forwarded[m.client, m.client_msg_id]
        if pause_ms := self.config.transfer_ms(service.size_of(m.body)):
            request.transfer_ns = pause_ms * MS
            self.busy_ns = max(self.busy_ns, self.now_ns + pause_ms * MS)
            self._out.append(Send(leader, HeartbeatReply(self.term, 0, pause_ms=pause_ms)))
        self.forwarded.expect(request, self.now_ns + self._timeout_ns)
        self._out.append(Send(leader, m))

    def _on_forward(self, src: str, m: Forward) -> None:
        # A new leader resumes from the time of its last entry, so times of earlier terms may lie in its future.
        outdated = m.term < self.term or self._is_outdated(m.since)
        if self.role is LEADER and outdated and not self._knows(m.client, m.client_msg_id):
            self._decline(m.client, m.client_msg_id, f"the request took too long to reach {self.id}", src)
        else:
            self._on_request(m.client, m.client_msg_id, m.body, src)

    def _is_outdated(self, since: int) -> bool:
        """Return whether a forwarded request is so old that the session of an executed copy may have expired.

        The follower stops repeating it in time, but its clock can stand still, and a link can deliver it late.
        """
        return since > 0 and self._cluster_ms() - since > self.config.forward_ms

    def _knows(self, client: str, msg_id: int) -> bool:
        """Return whether this leader is serving a request or has executed it, so that a copy starts nothing new."""
        return (client, msg_id) in self.pending or self._is_duplicate(client, msg_id)

    def _on_forwarded(self, src: str, m: Forwarded) -> None:
        if src == self.leader:
            self.forwarded.resume(self.now_ns)
        if request := self.forwarded.pop((m.client, m.client_msg_id), None):
            if request.transfer_ns:  # the others may have queued behind it
                self.forwarded.postpone(self.now_ns - request.first_ns, self.now_ns + self._timeout_ns)
            reply = m.reply
            # A former leader's rejection says nothing about the copy that went to the present one.
            rejected = reply.get("code") == kernel.TEMPORARILY_UNAVAILABLE
            if rejected and src != self.leader and not self._is_read(request.body):
                reply = {**reply, "code": kernel.TIMEOUT}
            self._out.append(Reply(m.client, m.client_msg_id, reply))

    def _ask_again(self) -> None:
        """Resend forwarded requests that the leader has not responded to within an election timeout.

        After ``forward_ms`` a request is not sent again, and fails once the leader cannot be holding it any more.
        Nor is it sent while a large message may be in the way.
        """
        assert self.leader is not None
        unblocked_ns = self.forwarded.unblocked_until(self.now_ns)
        while overdue := self.forwarded.pop_older(self.now_ns - self._timeout_ns):
            client, msg_id, request = overdue
            late_ms = (self.now_ns - request.first_ns) // MS - self.config.forward_ms
            if late_ms > self._held_ms(request.body):
                why = f"{self.leader} is not responding; the outcome is unknown"
                self._answer(client, msg_id, kernel.error(kernel.TIMEOUT, why), None)
                continue
            request.sent_ns, request.since = self.now_ns, request.since or self.leader_ms or 0
            self.forwarded[client, msg_id] = request
            may_be_queued = self.now_ns < self.busy_ns and unblocked_ns < request.due_ns
            if late_ms <= 0 and not may_be_queued:
                self._send_forward(
                    self.leader, Forward(client, msg_id, request.body, request.since, self.term)
                )

    def _held_ms(self, body: dict[str, Any]) -> int:  # noqa: ARG002  for subclasses with long polls
        """Return how long a leader may hold a request on purpose before it serves it."""
        return 0

    def _lost_majority(self) -> bool:
        """Return whether to step down, so that clients try elsewhere: no majority has responded for a time-out.

        A follower is excused while a large message may be holding up its responses. The only voter needs none.
        """
        if self.now_ns - self.rounds.contact_ns <= self._timeout_ns or self._is_majority((self.id,)):
            return False
        busy = set(filter(self._is_busy, self.peers))
        return not (busy and self._is_majority({self.id, *busy, *filter(self._is_active, self.peers)}))

    def _fail_clients(self) -> None:
        """Fail all pending client requests after a leader change.

        Reads get a definite error. All others get an "outcome unknown" error, since they may take effect.
        """
        unknown = kernel.error(
            kernel.TIMEOUT, f"{self.leader} is no longer the leader; the outcome is unknown"
        )
        for (client, msg_id), origins in self.pending.items():
            for origin in origins:
                self._answer(client, msg_id, unknown, origin)
        self.pending = {}
        undone = kernel.error(kernel.TEMPORARILY_UNAVAILABLE, f"{self.leader} is no longer the leader")
        for read in self.reads.take_confirming() + self.reads.take_queued():
            self._answer(read.client, read.msg_id, undone, read.origin)
        for (client, msg_id), request in self.forwarded.items():
            known = request.body["type"] != TRANSFER and self._is_read(request.body)
            self._answer(client, msg_id, undone if known else unknown, None)
        self.forwarded.clear()

    # --- 6.3 clients: sessions, and the time by which they expire -------------------------------------------

    def _is_duplicate(self, client: str, msg_id: int) -> bool:
        """Return whether this request was already executed, and so must not be executed again."""
        return self.sessions.has_seen(client, msg_id)

    def _resume_time(self) -> None:
        """Let the cluster's time go on from the latest that this node knows."""
        self.ahead_ns = max(self.log.last_time, self.sessions.now) * MS - self.now_ns

    def _cluster_ms(self) -> int:
        """Return the timestamp for a new entry.

        It continues from the last entry's timestamp at the rate of the leader's clock, so clocks need not agree.
        Before the protocol upgrade entries have no timestamps, so the time stands still.
        """
        if self.version < 1:
            return max(self.log.last_time, self.sessions.now)  # 0, unless this node has missed the upgrade
        return max(self.log.last_time, (self.now_ns + self.ahead_ns) // MS)

    def _time_of(self, entry: Entry) -> int:
        """Return the state machine's time for applying ``entry``. It comes from the log, so all nodes agree on it."""
        return max(self.sessions.now, entry.time)

    def _keep_time(self) -> None:
        """Append a no-op to advance the state machine's clock while a deadline, such as a lease's end, is pending.

        That clock advances only with log entries. One is appended at the deadline, and one every ``STAMP_MS``
        before it, so that a new leader resumes from a recent timestamp.
        """
        due, last, now = self.machine.due, self.log.last_time, self._cluster_ms()
        if due is not None and last < due and (now >= due or now - last >= STAMP_MS) and not self.successor:
            self._append_own()

    # --- 6.4 clients: reads that bypass the log -------------------------------------------------------------

    def _is_read(self, body: dict[str, Any]) -> bool:
        return body["type"] == MEMBERS or self.machine.is_read(body)

    def _may_read(self) -> bool:
        """Return whether the leader may serve reads, which requires a commit in its own term."""
        return self.commit >= self.term_start

    def _serve_reads(self) -> None:
        """Serve the queued reads under the lease, or start a heartbeat round that confirms leadership for them."""
        if self._holds_lease():
            self._answer_reads(self.reads.take_queued())
        elif not self.reads.confirming:
            self._begin_round()
            self.reads.confirm_by(self._read_round())
            self._finish_reads()

    def _read_round(self) -> int:
        """Return the heartbeat round that must confirm the queued reads: the one started after they arrived."""
        return self.rounds.number

    def _read_quorum(self) -> int:
        """Return how many members must confirm this node's leadership before it serves a read."""
        return self.quorum

    def _finish_reads(self) -> None:
        reads = self.reads
        if reads.confirming and self.rounds.answered_by(self._read_quorum() - self.own_vote) >= reads.round:
            self._answer_reads(reads.take_confirming())

    def _answer_reads(self, reads: list[PendingRead]) -> None:
        for read in reads:
            if read.body["type"] == MEMBERS:
                answer = {"type": "members_ok", "members": self.configurations.at(self.commit)[1].listing()}
            else:
                answer = self.machine.read(read.body)
            if read.origin is not None:
                answer = service.fitting(read.client, answer, kernel.TEMPORARILY_UNAVAILABLE)
            self._answer(read.client, read.msg_id, answer, read.origin)

    def _holds_lease(self) -> bool:
        """Return whether no other leader can have been elected since the last confirmed round (6.4.1)."""
        return (
            self.config.reads == "lease"
            and self.version >= 1
            and not self.hand_over.asked
            and self.rounds.grants_lease(self.now_ns, self._lease_ns())
        )

    def _lease_ns(self) -> float:
        """Return the lease's duration, counted from the start of a confirmed heartbeat round."""
        return self.config.lease_ms * MS

    # --- protocol versions (docs/raft.md, on upgrading) -----------------------------------------------------

    def _note_version(self, peer: str, m: HeartbeatReply) -> None:
        """Note that a follower supports a later protocol version, and use it if all do or did before."""
        progress = self.followers[peer]
        progress.version = m.version
        progress.fresh |= m.fresh
        self._upgrade_protocol(max(m.agreed, min(self.followers[name].version for name in self.peers)))

    def _is_new_cluster(self) -> bool:
        """Return whether the upgrade from version 0 need not wait for founders that do not respond.

        A cluster of which a majority has never run the first release was not founded by that release. The others get
        an election timeout to object.
        """
        followers = self.followers
        fresh = [name for name, progress in followers.items() if progress.fresh]
        return (
            self.now_ns - followers.since_ns > self._timeout_ns
            and self._is_majority([*fresh, self.id] if self.fresh else fresh)
            and all(progress.version for progress in followers.values() if progress.answered_ns != LONG_AGO)
        )

    def _upgrade_protocol(self, version: int) -> None:
        """Upgrade to protocol version ``version``. Call this only once every member supports that version."""
        if version > self.version:
            if not self.version:
                self._resume_time()
            self.version, self.fresh = min(version, self.last_version), False
            self.rounds.revoke_lease()
            self._save_hard_state()
