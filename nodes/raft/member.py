"""The state of a Raft node and its safety checks. Section numbers refer to the extended Raft paper (2014).

Each check is a small method, so that nodes/raft/bugs.py can override one at a time to test the harness.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable, Mapping
from typing import Any, ClassVar

from nodes.kernel import Compaction, Effect, Persist, SetTimer, Trace
from nodes.kv import KeyValue
from nodes.machine import Machine
from nodes.raft.catch_up import CatchUp
from nodes.raft.config import RaftConfig
from nodes.raft.configurations import Configuration, Configurations
from nodes.raft.log import Log
from nodes.raft.messages import EDITION, Entry, HardState, PendingRead
from nodes.raft.rounds import Rounds
from nodes.raft.snapshots import Incoming, Outgoing
from nodes.sessions import Sessions

MS = 1_000_000
LONG_AGO = -(1 << 62)
FOLLOWER, CANDIDATE, LEADER = "follower", "candidate", "leader"


class Member:
    """The state of a Raft node. ``node_ids``: the cluster's initial members.

    A node that is not in ``node_ids`` starts as a spare, and joins when a leader sends it the log.
    """

    machine_type: ClassVar[type[Machine]] = KeyValue
    first_edition: ClassVar[int] = 0
    """the version of the Raft messages that every release of this system supports"""

    def __init__(self, node_id: str, node_ids: tuple[str, ...], config: RaftConfig) -> None:
        self.id = node_id
        self.config = config
        self.founders = Configuration(dict.fromkeys(node_ids, "") if node_id in node_ids else {})
        self.configurations = Configurations(0, self.founders)
        self._set_members(self.founders)
        # Persistent state.
        self.term = 0
        self.vote: str | None = None
        self.edition = 0
        """the version of the Raft messages in use: all members have reported that they support it (``EDITION``)"""
        self.fresh = False
        """see ``HardState``"""
        self.log = Log()
        # Volatile state.
        self.role = FOLLOWER
        self.leader: str | None = None
        self.commit = 0
        self.machine = self.machine_type()
        self.sessions = Sessions(config.session_ms)
        self.token = 0
        self.stored = 0
        self.term_token = 0
        self.now_ns = 0
        self.heard_ns = LONG_AGO
        """when this member last heard from a leader"""
        self.book: Mapping[str, str] = {}
        """node name -> address, as configured at startup"""
        self.introduced: dict[str, str] = {}
        """name of a member -> its address, as a leader or a candidate reported it; the log takes precedence"""
        self.removed = False
        """whether another member has reported that this one was removed from the cluster"""
        self.forwarded: dict[tuple[str, int], tuple[dict[str, Any], int]] = {}
        """(client, msg_id) of a request that was forwarded to the leader -> (its body, when it was forwarded)"""
        self.saving: Outgoing | None = None
        """the snapshot that this member is writing to its disk; None if there is none"""
        self.saving_token = 0
        self.saved_index = self.saved_at = self.saved_bytes = 0
        """the last saved snapshot: its last index, the cumulative log size at that index, and its own size in
        bytes"""
        self.incoming: Incoming | None = None
        """the snapshot that a leader is sending, as far as it has arrived; None if there is none"""
        self.lacks_state = False
        """whether all snapshots on this disk were damaged: a leader must send one before this member may lead"""
        # Candidate state.
        self.pre_votes: set[str] | None = None
        """nodes that granted this one a pre-vote; None if no pre-vote is in progress"""
        self.votes: set[str] = set()
        # Leader state.
        self.next: dict[str, int] = {}
        self.match: dict[str, int] = {node_id: 0}
        self.match_at_tick: dict[str, int] = {}
        self.last_at_tick = 0
        self.sent: dict[str, Outgoing] = {}
        """peer -> the snapshot that this leader is sending to it"""
        self.answered_ns: dict[str, int] = {}
        """peer -> when it last answered a heartbeat"""
        self.unstored: deque[tuple[int, int]] = deque()
        self.unsaved = 0
        """the index of the first entry that this leader has appended and not written yet; 0: none"""
        self.term_start = 0
        self.ahead_ns = 0
        """how far the cluster's time is ahead of this leader's clock (thesis 6.3)"""
        self.pending: dict[tuple[str, int], str | None] = {}
        self.successor = ""
        """the target of the leadership transfer in progress; empty if there is none"""
        self.transfer_until_ns = 0
        self.take_over_sent = False
        """whether this leader has asked a member to take over in this term. The others may then vote for that member
        at any time, so this leader has no lease any more
        """
        self.editions: dict[str, int] = {}
        self.fresh_peers: set[str] = set()
        self.elected_ns = 0
        self.catch_up: CatchUp | None = None
        """how far the member that is joining has received the log; None if none is joining"""
        self.rounds = Rounds()
        self.lease_after = 0
        """The number of the last round before this member became leader, or before the members or the version of the
        protocol changed. Only a later round gives this leader a lease
        """
        self.read_round = 0
        self.reads: list[PendingRead] = []
        self.next_reads: list[PendingRead] = []
        self._out: list[Effect] = []
        heartbeat_ns = config.heartbeat_ms * MS
        self._heartbeat_timer = SetTimer("heartbeat", heartbeat_ns, heartbeat_ns)
        self._election_timer = SetTimer("election", config.election_ms_min * MS, config.election_ms_max * MS)

    @property
    def counts(self) -> dict[str, int]:
        return self.machine.counts

    def _set_members(self, members: Configuration) -> None:
        """Switch to this membership configuration, and recompute peers and quorum size."""
        self.members = members
        self.peers = tuple(n for n in (*members.voters, *members.learners) if n != self.id)
        self.quorum = len(members.voters) // 2 + 1
        self.own_vote = int(self.id in members.voters)
        self.unsettled = members.under_way is not None or not self.own_vote
        """whether a change of the members is unfinished, or this leader must hand over, as it has no vote now"""

    def address(self, name: str) -> str:
        """Return the address of the node ``name``, or "" if this member has not learned it."""
        return self.configurations.address(name) or self.introduced.get(name, "")

    def _is_majority(self, names: Iterable[str]) -> bool:
        """Return whether ``names`` include a majority of the voters."""
        return sum(name in self.members.voters for name in names) >= self.quorum

    def _upgrade_protocol(self, edition: int) -> None:
        """Upgrade to protocol version ``edition``. Call this only once every member supports that version."""
        if edition > self.edition:
            self.edition, self.fresh = min(edition, EDITION), False
            self.lease_after = self.rounds.number
            self._save_hard_state()

    def _stop_sending(self, *peers: str) -> None:
        """Stop sending snapshots to these peers."""
        for peer in peers:
            if peer in self.sent:
                self.sent.pop(peer).close()

    # --- protocol rules, which bugs.py overrides to plant bugs --------------------------------------------

    def _durable(self, token: int) -> int | None:
        """Return the write token that a message must wait for, or None if write ``token`` is already durable."""
        return token if token > self.stored else None

    def _own_match(self) -> int:
        """Return the leader's own match index: the last entry that is durable on its disk."""
        return self.match[self.id]

    def _save_hard_state(self) -> None:
        """Persist term and vote, to survive a crash (Figure 2: updated on stable storage before responding)."""
        self.term_token = self._persist((HardState(self.term, self.vote, self.edition, self.fresh),))

    def _uses_pre_vote(self) -> bool:
        """Return whether pre-vote is enabled (thesis 9.6)."""
        return self.edition >= 1

    def _hears_a_leader(self) -> bool:
        """Return whether to ignore candidates, because this node leads or heard a leader within the election
        timeout.
        """
        recently = self.now_ns - self.heard_ns < self.config.election_ms_min * MS
        return self.edition >= 1 and (recently or self.role is LEADER)

    def _lost_majority(self) -> bool:
        """Return whether to step down: no majority has answered this leader for a whole time-out (thesis 6.2)."""
        return self.now_ns - self.rounds.contact_ns > self.config.election_ms_max * MS

    def _is_up_to_date(self, last_index: int, last_term: int) -> bool:
        """Return whether the candidate's log is at least as up-to-date as this one; terms decide first (5.4.1)."""
        return (last_term, last_index) >= (self.log.last_term, self.log.last_index)

    def _may_commit(self, index: int) -> bool:
        """Return whether the entry may be committed by counting replicas, which requires the current term (5.4.2)."""
        return self.log.term_at(index) == self.term

    def _configured_at(self) -> int:
        """Return the log index at which to look up the active configuration: the end of the log.

        A configuration applies as soon as it is in the log, even if it is not committed (thesis 4.1).
        """
        return self.log.last_index

    def _may_change_members(self) -> bool:
        """Return whether this leader may change the membership, which requires a commit in its own term.

        Otherwise its change could compete with an uncommitted one from an earlier leader. The two configurations
        could have disjoint majorities and elect two leaders (Ongaro on raft-dev, 2015).
        """
        return self.commit >= self.term_start

    def _counted(self) -> Iterable[str]:
        """Return the members that count towards the commit quorum: voters, but not learners (Raft thesis 4.2.1)."""
        return self.members.voters

    def _members_at(self, index: int) -> Configuration | None:
        """Return the membership configuration to store in a snapshot that ends at ``index`` (Raft thesis 5.1)."""
        return self.configurations.at(index)[1]

    def _may_stand(self) -> bool:
        """Return whether this node may campaign: it is a member, or its removal is uncommitted (thesis 4.2.2).

        A learner campaigns too, without a vote of its own. Another node's log may have promoted it already, and that
        node cannot win without the learner's vote, which a better log denies it.

        Only the last configuration can be uncommitted. The commit index does not tell the one before: it is volatile.
        """
        at = self.configurations.at(self.log.last_index)[0]
        committed = self.configurations.at(max(self.commit, at - 1))[1]
        return not self.removed and (self.id in self.members or self.id in committed)

    def _first_new(self, prev_index: int, entries: tuple[Entry, ...]) -> int:
        """Return the position in ``entries`` of the first one that the log lacks (Figure 2, AppendEntries 3 and 4).

        Only a conflict (same index, different term) removes entries of the log.
        """
        index, last = prev_index, self.log.last_index
        for n, entry in enumerate(entries):
            index += 1
            if index > last or self.log.term_at(index) != entry.term:
                return n
        return len(entries)

    def _read_round(self) -> int:
        """Return the heartbeat round that must confirm pending reads: the one started after they arrived (thesis
        6.4).
        """
        return self.rounds.number

    def _read_quorum(self) -> int:
        """Return how many members must confirm this node's leadership before it serves a read (Raft thesis 6.4)."""
        return self.quorum

    def _may_read(self) -> bool:
        """Return whether the leader may serve reads, which requires a commit in its own term (thesis 6.4)."""
        return self.commit >= self.term_start

    def _lease_ns(self) -> float:
        """Return the leader lease duration, counted from the start of a confirmed heartbeat round (thesis 6.4.1)."""
        return self.config.lease_ms * MS

    def _holds_lease(self) -> bool:
        return (
            self.config.reads == "lease"
            and self.edition >= 1
            and not self.take_over_sent
            and self.rounds.confirmed > self.lease_after
            and self.now_ns - self.rounds.contact_ns < self._lease_ns()
        )

    def _known_committed(self, commit: int, matched: int) -> int:
        """Return a follower's commit index: the leader's ``commit``, capped at the last ``matched`` index."""
        return min(commit, matched)

    def _forget_writes(self) -> None:
        """Reset the leader's own match index: entries from its earlier terms may have been overwritten since."""
        self.match[self.id] = 0
        self.unstored.clear()

    def _snapshot_index(self) -> int:
        """Return the last log index that a snapshot taken now includes."""
        return self.commit

    def _cluster_ms(self) -> int:
        """Return the timestamp for a new entry. It continues from the last entry's timestamp at the rate of the
        leader's clock, so node clocks need not agree (thesis 6.3).
        """
        return max(self.log.last_time, (self.now_ns + self.ahead_ns) // MS)

    def _time_of(self, entry: Entry) -> int:
        """Return the state machine's time for applying ``entry``. It comes from the log, so all nodes agree on it."""
        return max(self.sessions.now, entry.time)

    def _may_send(self, peer: str) -> bool:
        """Return whether the unacknowledged bytes sent to ``peer`` are below ``inflight_bytes_max``."""
        log, last = self.log, self.next[peer] - 1
        if last < log.start:
            return True  # the follower needs a snapshot, which is exempt from the in-flight limit
        return log.bytes_between(max(self.match[peer], log.start), last) < self.config.inflight_bytes_max

    def _has_capacity(self) -> bool:
        """Return whether the leader can accept another write: its uncommitted bytes are below
        ``waiting_bytes_max``.
        """
        return self.log.bytes_between(self.commit, self.log.last_index) < self.config.waiting_bytes_max

    def _is_duplicate(self, client: str, msg_id: int) -> bool:
        """Return whether this client request was already seen, and so must not be executed again (section 8)."""
        return self.sessions.has_seen(client, msg_id)

    # --- emitting effects ---------------------------------------------------------------------------------

    def _persist(self, records: tuple[Any, ...], *, compacts: Compaction = "") -> int:
        self.token += 1
        self._out.append(Persist(self.token, records, compacts=compacts))
        return self.token

    def _trace(self, kind: str, data: dict[str, Any]) -> None:
        self._out.append(Trace(kind, data))
