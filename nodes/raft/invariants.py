"""Inductive invariants of Raft's state, which the simulator checks after every step.

The trace checkers see harm, such as two leaders. These invariants see the step that makes it possible, such as a vote
that is counted although nobody gave it. They compare what a core believes with a separate record of the events that
it got and the effects that it returned. Each looks only at what the step touched, and at the node's own clock.

Section numbers refer to the thesis.

| invariant | what must hold |
|---|---|
| TermAdopted | a node adopts the later term of a message |
| StaleRejected | a message of an earlier term changes nothing, and its sender is told the current term |
| VoteKept, LogKept | term and vote never go back; a restart finds the term, vote and log that were durable |
| VoteDeserved | only an up-to-date log gets a vote or pre-vote, and a node without a leader does not withhold it |
| VotesGiven | a candidate needs a majority of the pre-votes and of the votes that were given for its term |
| TimerRuns | a leader has a heartbeat timer, and a member an election timer, which no rejected candidate resets |
| Reachable | a node knows the address of each candidate and leader that it responds to |
| DurableFirst | a vote, a candidacy or an acknowledgement waits for the writes that it depends on |
| MatchIsTrue | a follower acknowledges only its leader's entries; a leader counts only copies made in its term |
| RepairAdvances | a leader goes back to where a follower's log differs; a follower keeps the chunks that it has |
| CommitIsMatched | a follower commits, and is told to commit, only what it has matched with its leader |
| LatestMembers, OneChange | a node uses the last configuration in its log; a leader changes one voter at a time |
| QuorumKept | a successor, and a majority of the voters after a removal, have responded recently and have a state |
| VersionAgreed | a leader uses the protocol version of its followers, and upgrades a new cluster |
| LogBounded | a follower keeps no more applied entries than its limits allow |
| SameState | data, sessions and time at an index are equal on all nodes, before and after a snapshot |
| SessionKept | an applied write has a session, which holds the response |
| TimeFlows | the log's time never goes back, and runs no faster than the leader's clock |
| CopiesExpire | a forwarded request carries the time of its arrival, and is executed only in that term and in time |
| RefusalIsFinal | error 11 is never the response to a write or transfer of which a copy may still take effect |
| RoutesAnswered | the response to a write goes to every node at which a copy waits |
| ReadConfirmed | a read sees all that was committed when it arrived, and has a lease or a later heartbeat round |
| LeaseGranted | a lease expires in time after the last confirmed round, and ends with a leadership transfer |
| LeaseRespected | after a heartbeat, a node supports no candidate for ``election_ms_min``, except in a transfer |

With lease reads, LeaseRespected also holds across a restart. The board adds BoardConsistent (fleet/invariants.py).
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Sequence
from typing import Any
from zlib import crc32

import msgspec

from nodes import kernel
from nodes.kernel import CancelTimer, Persist, Receive, Reply, Request, Send, SetTimer, Stored, Timer, Trace
from nodes.raft import changes
from nodes.raft.config import LONG_AGO, MS
from nodes.raft.configurations import Configuration
from nodes.raft.core import CANDIDATE, LEADER, Raft
from nodes.raft.messages import (
    Append,
    Appended,
    Entries,
    Entry,
    Forward,
    Forwarded,
    HardState,
    Heartbeat,
    HeartbeatReply,
    InstallSnapshot,
    PreVote,
    RequestPreVote,
    RequestVote,
    SnapshotArrived,
    TakeOver,
    Vote,
)
from nodes.raft.service import TRANSFER

KEPT_MAX = 2_000
"""how many states and unanswered requests are remembered"""
UNSERVED = (kernel.TIMEOUT, kernel.NOT_SUPPORTED, kernel.TEMPORARILY_UNAVAILABLE, kernel.MALFORMED_REQUEST)
"""the error codes that do not come from the state machine"""

_encode = msgspec.msgpack.Encoder().encode


class ViolationError(AssertionError):
    """A failure of the invariant ``name``."""

    def __init__(self, name: str, why: str) -> None:
        super().__init__(f"{name}: {why}")


class Reign:
    """What the leader of one term has sent and received."""

    def __init__(self, core: Raft) -> None:
        self.term = core.term
        self.acknowledged: dict[str, int] = {}
        """peer -> the last index that it acknowledged"""
        self.stored = 0
        """the last index of the writes of this term that are durable"""
        self.began: deque[tuple[int, int]] = deque()
        """(heartbeat round, when it was sent), from the confirmed round on"""
        self.answered: dict[str, int] = {}
        """peer -> the last round that it responded to"""
        self.round = self.confirmed = 0
        """the last round that was sent, and the last one that a majority responded to"""
        self.handed_over = False
        self.requests: dict[tuple[str, int], list[tuple[dict[str, Any], int, int]]] = {}
        """(client, msg_id) -> (body, ``round``, the cluster's commit index) at the arrival of each waiting copy"""
        self.routes: dict[tuple[str, int], set[str | None]] = {}
        """(client, msg_id) -> the peers that wait for the response, and None for the client itself"""
        self.served: list[tuple[str, int]] = []
        """the writes that were responded to in this step"""
        self.since_ns = core.now_ns
        self.active_ns = dict.fromkeys(core.votes, core.now_ns)
        self.damaged_ns: dict[str, int] = {}
        """peer -> when it last voted or responded to a heartbeat, and when it last reported that it has no state"""
        self.versions: dict[str, HeartbeatReply] = {}
        """peer -> its first response, while the cluster is at version 0"""
        self.successor = ""
        self.stamp = max(core.log[core.term_start - 1].time, core.sessions.now), core.now_ns
        """the time in the last entry, and the leader's clock at that entry"""

    def is_healthy(self, core: Raft, name: str) -> bool:
        recently_ns = core.now_ns - core.config.election_ms_max * MS
        active_ns, damaged_ns = self.active_ns.get(name, LONG_AGO), self.damaged_ns.get(name, LONG_AGO)
        return name == core.id or damaged_ns < recently_ns <= active_ns

    def confirm(self, core: Raft, members: Configuration) -> None:
        """Note the last round that a majority of ``members`` has responded to."""
        voters, answered = members.voters, self.answered
        rounds = sorted([self.round if name == core.id else answered.get(name, 0) for name in voters])
        self.confirmed = max(self.confirmed, rounds[(len(rounds) - 1) // 2])
        while self.began and self.began[0][0] < self.confirmed:
            self.began.popleft()

    def lease_end_ns(self, core: Raft) -> int:
        """Return the time by the leader's clock from which another leader may exist (6.4.1)."""
        config = core.config
        if config.reads != "lease" or self.handed_over or not self.confirmed:
            return LONG_AGO
        lasts_ns = (
            config.election_ms_min * MS * (1_000_000 - config.drift_ppm) // (1_000_000 + config.drift_ppm)
        )
        return self.began[0][1] + lasts_ns + 2  # rounded up


class Node:
    """One process of a node: its state before the step, and what it has asked its host to do."""

    def __init__(self, core: Raft) -> None:
        self.core = core
        self.term, self.vote, self.role = core.term, core.vote, core.role
        self.commit, self.last_index, self.members = core.commit, core.log.last_index, core.members
        self.machine = core.machine
        self.hard = self.durable_hard = core.term, core.vote
        """the term and vote that were written last, and those that are durable"""
        self.hard_token = self.stored = 0
        self.hard_writes: deque[tuple[int, tuple[int, str | None]]] = deque()
        self.log_writes: deque[tuple[int, int, int, int]] = deque()
        """(token, first index, last index, the node's term) of the writes that are not yet durable"""
        self.timers: set[str] = set()
        self.heard_ns = core.now_ns
        """when it started, or last got a message from a leader"""
        self.bound_ns = LONG_AGO
        """until when it has promised a leader to support no other"""
        self.reign: Reign | None = None
        self.edition = core.edition
        self.beat = (0, 0)
        """the term and the cluster's time in the last heartbeat"""
        self.arrivals: dict[tuple[str, int], set[tuple[int, int]]] = {}
        """(client, msg_id) -> ``beat`` at the arrival of each copy"""
        self.started: set[tuple[str, int]] = set()
        """the writes and transfers that it has appended or forwarded, and not responded to"""
        self.chunk = (0, 0, 0)
        """(term, index, number) of the last chunk of a snapshot that it acknowledged"""


def _must_stand(core: Raft) -> bool:
    """Return whether elections may depend on this node: at least while its removal may be undone (4.2.2)."""
    at = core.configurations.latest[0]
    belongs = core.id in core.members or (at > core.commit and core.id in core.configurations.at(at - 1)[1])
    return (belongs and not core.removed) or core._may_stand()


def _has_effect(core: Raft, body: dict[str, Any]) -> bool:
    """Return whether a request is a write or a transfer. A membership change is neither: it can commit an error."""
    return body["type"] == TRANSFER or not (body["type"] in changes.FIELDS or core._is_read(body))


def _may_change_members(core: Raft, effects: Sequence[Any]) -> bool:
    """Return whether a membership change is in progress. A leader may take its next step after any event."""
    return core.unsettled or any(type(e) is Trace and e.kind == "members" for e in effects)


def _at(core: Raft, now_ns: int, guard: Callable[[], bool]) -> bool:
    """Return what a guard of ``core`` would say at the time ``now_ns``."""
    present, core.now_ns = core.now_ns, now_ns
    try:
        return guard()
    finally:
        core.now_ns = present


def _names(members: Configuration) -> tuple[list[str], list[str]]:
    return sorted(members.voters), sorted(members.learners)


def _remember(known: dict[Any, Any], key: object, value: Any) -> Any:
    """``setdefault`` that forgets the older half of ``known`` when it is full."""
    if len(known) > KEPT_MAX:
        for old in list(known)[: KEPT_MAX // 2]:
            del known[old]
    return known.setdefault(key, value)


class RaftState:
    """Raft's step invariants for one run. They end when a node has lost its disk, which Raft does not tolerate."""

    def __init__(self) -> None:
        self._ended = False
        self._nodes: dict[str, Node] = {}
        self._leaders: dict[int, Raft] = {}
        self._votes: dict[tuple[type, str, int], set[str]] = {}
        """(``Vote`` or ``PreVote``, candidate, term) -> the nodes that gave it"""
        self._matched: dict[tuple[str, int], int] = {}
        """(follower, term) -> the last index that it acknowledged"""
        self._commit = 0
        self._left: set[str] = set()
        """the nodes that have seen their own removal"""
        self._summaries: dict[int, object] = {}
        self._states: dict[int, object] = {}
        self._configurations: dict[int, object] = {}
        """commit index -> a summary of the state, a checksum of all of it, and the members"""

    def __call__(self, name: str, core: Any, given: Any, effects: Sequence[Any], _: kernel.Now) -> None:
        node = self._nodes.get(name)
        if node is None or node.core is not core:
            if self._ended or not isinstance(core, Raft):
                return
            if node is not None and node.durable_hard[0] and not core.term and not core.log.last_index:
                self._ended, self._nodes = True, {}
                return
            node = self._nodes[name] = self._started(core, node)
        events = given if type(given) is list else (given,)
        alone, reign = len(events) == 1, node.reign
        if core.role is not LEADER:
            reign = node.reign = None
        elif reign is None or reign.term != core.term:
            reign = node.reign = self._elected(core)

        for event in events:
            kind = type(event)
            if kind is Receive:
                self._received(node, event.src, event.message, effects, alone)
            elif kind is Stored:
                self._stored(node, event.token)
            elif kind is Timer:
                node.timers.discard(event.name)
                if reign is not None and not core.edition and event.name == "heartbeat":
                    self._stays_at_first_version(core, reign)
            elif kind is Request:
                _remember(node.arrivals, (event.client, event.msg_id), set()).add(node.beat)
                if reign is not None:
                    self._arrived(reign, event.client, event.msg_id, event.body, None)

        for effect in effects:
            kind = type(effect)
            if kind is Send:
                check = _SENT.get(type(effect.message))
                if check is not None:
                    check(self, node, effect, events)
            elif kind is SetTimer:
                node.timers.add(effect.name)
            elif kind is Persist:
                self._written(node, effect)
            elif kind is Reply:
                self._answered(node, effect.client, effect.msg_id, effect.body, None)
            elif kind is CancelTimer:
                node.timers.discard(effect.name)

        while reign is not None and reign.served:
            client, msg_id = reign.served.pop()
            if reign.routes.pop((client, msg_id), None):
                why = f"{name} responds to {client}:{msg_id}, but not on every route on which it arrived"
                raise ViolationError("RoutesAnswered", why)
        if core.commit != node.commit or core.machine is not node.machine:
            self._committed(node, events)
        if core.members is not node.members:
            self._reconfigured(node, alone)
        if core.term != node.term or core.vote != node.vote:
            self._voted(node)
        if reign is None:
            if core.role is CANDIDATE or core.pre_votes is not None:
                self._counted_votes(core)
            if "election" not in node.timers and not core.lacks_state and _must_stand(core):
                raise ViolationError("TimerRuns", f"{name} may stand for election, but has no election timer")
        elif "heartbeat" not in node.timers:
            raise ViolationError("TimerRuns", f"{name} is the leader, but has no heartbeat timer")
        elif core.pre_votes is not None:
            raise ViolationError("VotesGiven", f"{name} is the leader, but collects pre-votes")
        elif core.successor != reign.successor:
            reign.successor = core.successor
            if alone and core.successor and not reign.is_healthy(core, core.successor):
                why = f"{name} transfers leadership to {core.successor}, which is silent or has no state"
                raise ViolationError("QuorumKept", why)
        node.role, node.last_index, node.edition = core.role, core.log.last_index, core.edition

    # --- 3.3 terms ------------------------------------------------------------------------------------------

    def _received(self, node: Node, src: str, m: Any, effects: Sequence[Any], alone: bool) -> None:
        """Check the handling of a message. ``alone``: it was the step's only event."""
        core, kind, reign = node.core, type(m), node.reign
        if kind is Heartbeat or kind is Append or kind is InstallSnapshot:
            node.heard_ns = core.now_ns
            if m.term < node.term:
                self._rejected(node, src, m, effects, alone)
            elif kind is Heartbeat and m.term >= node.beat[0]:
                node.beat = m.term, m.time
        elif kind is HeartbeatReply:
            if reign is not None and m.term == reign.term:
                self._responded(core, reign, src, m, alone)
            if reign is not None and alone and (core.config.reads == "lease" or len(reign.began) > KEPT_MAX):
                self._confirmed(node, reign)
        elif kind is Appended:
            if reign is not None:
                if m.ok and m.term == reign.term and m.index > reign.acknowledged.get(src, 0):
                    reign.acknowledged[src] = m.index
                if alone:
                    self._counted_copies(core, reign)
                    if not m.ok and m.term == reign.term and src in node.members:
                        self._repairs(core, src, m, effects)
        elif kind is not Vote and kind is not PreVote:
            if kind is Forward and reign is not None:
                self._arrived(reign, m.client, m.client_msg_id, m.body, src)
                if alone and core.log.last_index > node.last_index:
                    self._accepted_copy(core, m)
            elif kind is SnapshotArrived:
                if alone and reign and m.term == reign.term and not m.index and src in node.members:
                    reign.damaged_ns[src] = core.now_ns
            elif alone and (kind is RequestPreVote or kind is RequestVote):
                self._asked(node, src, m, effects)
            return
        if m.term == core.term:
            return
        if (
            alone
            and effects
            and m.term < node.term
            and (kind is Appended or kind is HeartbeatReply or kind is Vote)
            and not _may_change_members(core, effects)
        ):
            why = (
                f"{core.id} is in term {node.term}, but acts on a stale {kind.__name__} message (term "
                f"{m.term}) from {src}"
            )
            raise ViolationError("StaleRejected", why)
        if m.term > core.term:
            why = (
                f"{core.id} stays in term {core.term} although {src} sent it a message with the higher term "
                f"{m.term} ({kind.__name__})"
            )
            raise ViolationError("TermAdopted", why)

    def _rejected(self, node: Node, src: str, m: Any, effects: Sequence[Any], alone: bool) -> None:
        """Check that a leader of an earlier term is told the present one, and changes nothing."""
        core, what = node.core, f"a stale {type(m).__name__} message (term {m.term}) from {src}"
        if not any(
            type(e) is Send and e.to == src and getattr(e.message, "term", 0) > m.term for e in effects
        ):
            raise ViolationError(
                "StaleRejected", f"{core.id} does not report its own higher term in response to {what}"
            )
        acts = core.commit != node.commit or any(type(e) in (Persist, SetTimer) for e in effects)
        if alone and acts and not (node.role is LEADER and _may_change_members(core, effects)):
            raise ViolationError("StaleRejected", f"{core.id} is in term {node.term}, but acts on {what}")

    def _voted(self, node: Node) -> None:
        core = node.core
        if core.term < node.term or (core.term == node.term and node.vote is not None):
            why = (
                f"{core.id} lowered its term or changed its vote: it went from term {node.term} (voted for "
                f"{node.vote}) to term {core.term} (voted for {core.vote})"
            )
            raise ViolationError("VoteKept", why)
        node.term, node.vote = core.term, core.vote

    # --- 3.4 and 9.6 elections ------------------------------------------------------------------------------

    def _asked(self, node: Node, src: str, m: RequestVote | RequestPreVote, effects: Sequence[Any]) -> None:
        """Check the response to a candidate: it gets a vote if it deserves one, and learns of a later term."""
        core, kind = node.core, Vote if type(m) is RequestVote else PreVote
        answer = next((e.message for e in effects if type(e) is Send and type(e.message) is kind), None)
        worthy = (m.last_term, m.last_index) >= (core.log.last_term, core.log.last_index)
        worthy &= m.term > node.term or (kind is Vote and m.term == node.term and node.vote in (None, src))
        free = node.role is not LEADER and core.now_ns - node.heard_ns >= core.config.election_ms_min * MS
        free |= type(m) is RequestVote and m.asked
        granted = answer is not None and answer.granted
        what = f"{src} a {kind.__name__} for term {m.term}"
        if granted and not worthy:
            raise ViolationError(
                "VoteDeserved",
                f"{core.id} grants {what}, although its own log, term or earlier vote requires it to refuse",
            )
        if free and worthy and not granted:
            raise ViolationError(
                "VoteDeserved",
                f"{core.id} denies {what}, although the candidate is eligible and no active leader "
                "prevents the vote",
            )
        if core.lacks_state and core.role is CANDIDATE and _is_alone(core, core.members):
            return  # it campaigns in the same step, to share its log
        if free and m.term <= node.term and (answer is None or answer.term != core.term):
            raise ViolationError("StaleRejected", f"{core.id} denies {what} without reporting its own term")
        if free and kind is Vote and m.term > core.term:
            raise ViolationError(
                "TermAdopted",
                f"{core.id} denies {what}, but stays in term {core.term} instead of adopting the higher term",
            )
        resets = any(type(e) is SetTimer and e.name == "election" for e in effects)
        if resets and not (granted and kind is Vote) and node.role is not LEADER and not core.lacks_state:
            raise ViolationError(
                "TimerRuns", f"{core.id} postpones its own election when asked to grant {what}"
            )
        if kind is PreVote and (core.term, core.vote) != (node.term, node.vote):
            raise ViolationError("VoteKept", f"{core.id} changes its term or vote when asked to grant {what}")

    def _sent_vote(self, node: Node, send: Send, events: Sequence[Any]) -> None:
        m: Any = send.message
        self._reaches(node.core, send.to)
        if not m.granted:
            return
        term = m.term if type(m) is Vote else m.asked
        requests = [e.message for e in events if type(e) is Receive and e.src == send.to]
        kind = RequestVote if type(m) is Vote else RequestPreVote
        requests = [request for request in requests if type(request) is kind and request.term == term]
        if not requests:
            why = f"{node.core.id} grants {send.to} an unrequested {type(m).__name__} for term {term}"
            raise ViolationError("VoteDeserved", why)
        if type(m) is Vote:
            self._promised(node, send, (term, send.to))
        if not any(getattr(request, "asked", False) for request in requests):
            self._unbound(node, f"grants {send.to} a {type(m).__name__}")
        self._votes.setdefault((type(m), send.to, term), set()).add(node.core.id)

    def _sent_request_vote(self, node: Node, send: Send, events: Sequence[Any]) -> None:
        core = node.core
        m: Any = send.message
        self._promised(node, send, (m.term, core.id))
        if m.asked:
            if not any(type(e) is Receive and e.message == TakeOver(m.term - 1) for e in events):
                why = (
                    f"{core.id} takes over in term {m.term} without a transfer request from the previous "
                    "term's leader"
                )
                raise ViolationError("LeaseRespected", why)
            return
        self._unbound(node, "stands for election")
        if len(events) == 1 and core.edition >= 1:
            self._has_majority(core, PreVote, m.term)

    def _reaches(self, core: Raft, peer: str) -> None:
        """Check that a response can be delivered, whatever this node's log lists (4.1). Removed nodes are exempt."""
        if not core.configurations.book or core.address(peer) or peer in self._left:
            return
        if peer in self._nodes and peer in self._nodes[peer].members:
            raise ViolationError("Reachable", f"{core.id} responds to {peer}, but does not know its address")

    def _given(self, core: Raft, kind: type, term: int) -> set[str]:
        return {core.id, *self._votes.get((kind, core.id, term), ())}

    def _counted_votes(self, core: Raft) -> None:
        for kind, term, counted in (
            (Vote, core.term, core.votes if core.role is CANDIDATE else None),
            (PreVote, core.term + 1, core.pre_votes),
        ):
            if counted and (wrong := counted - self._given(core, kind, term)):
                why = (
                    f"{core.id} counts a {kind.__name__} from {min(wrong)} for term {term}, but {min(wrong)} "
                    "never granted it"
                )
                raise ViolationError("VotesGiven", why)

    def _has_majority(self, core: Raft, kind: type, term: int) -> None:
        voters = core.members.voters
        given = sorted(self._given(core, kind, term).intersection(voters))
        if 2 * len(given) <= len(voters):
            why = (
                f"{core.id} acts as if it had won the {kind.__name__} for term {term}, but only {given} of "
                f"{sorted(voters)} granted it"
            )
            raise ViolationError("VotesGiven", why)

    def _elected(self, core: Raft) -> Reign:
        if core.members is self._nodes[core.id].members:
            self._has_majority(core, Vote, core.term)
        self._leaders = {term: one for term, one in self._leaders.items() if one.term == term}
        self._leaders[core.term] = core
        return Reign(core)

    # --- 3.5 replication ------------------------------------------------------------------------------------

    def _sent_appended(self, node: Node, send: Send, _: Sequence[Any]) -> None:
        m: Any = send.message
        if not m.ok:
            return
        core, index, key = node.core, m.index, (node.core.id, m.term)
        if index > self._matched.get(key, 0):
            self._matched[key] = index
        durable = send.after or node.stored
        for token, first, _last, _term in node.log_writes:
            if token > durable and first <= index:
                raise ViolationError(
                    "DurableFirst", f"{core.id} acknowledges entry {index} before it is durable"
                )
        self._promised(node, send, None)
        leader = self._leaders.get(m.term)
        if leader is not None and leader.term == m.term == core.term:
            log, other = core.log, leader.log
            if (
                index > log.last_index
                or index > other.last_index
                or (index >= log.start and index >= other.start and log[index].term != other[index].term)
            ):
                why = (
                    f"{core.id} acknowledges entry {index} in term {m.term}, but its entry does not match "
                    f"{leader.id}'s"
                )
                raise ViolationError("MatchIsTrue", why)

    def _repairs(self, core: Raft, peer: str, m: Appended, effects: Sequence[Any]) -> None:
        """Check that a leader goes back after a rejection, unless the follower has acknowledged that entry since."""
        progress = core.followers[peer]
        sent = [e.message for e in effects if type(e) is Send and e.to == peer and type(e.message) is Append]
        resumes = min([progress.next - 1, *(append.prev_index for append in sent)])
        earliest = core.log.start if core.lacks_state else 0  # it has no snapshot to send for earlier entries
        if m.rejected > progress.match and resumes > max(m.index, progress.match, earliest):
            why = f"{core.id} goes on after entry {resumes}, although {peer} has rejected entry {m.rejected}"
            raise ViolationError("RepairAdvances", why)

    def _counted_copies(self, core: Raft, reign: Reign) -> None:
        """Check that a leader counts only the copies that were reported to it in its own term."""
        for peer, progress in core.followers.items():
            if progress.match > reign.acknowledged.get(peer, 0):
                why = (
                    f"{core.id} counts entry {progress.match} as replicated on {peer}, which has not "
                    "acknowledged it"
                )
                raise ViolationError("MatchIsTrue", f"{why} in term {core.term}")
        if core._own_match() > reign.stored:
            why = f"{core.id} counts its own copy of entry {core._own_match()}, which it has not stored"
            raise ViolationError("MatchIsTrue", f"{why} in term {core.term}")

    def _committed(self, node: Node, events: Sequence[Any]) -> None:
        core, commit = node.core, node.core.commit
        if node.reign is not None:
            self._counted_copies(core, node.reign)
        elif (
            node.role is not LEADER
            and commit > max(node.commit, self._matched.get((core.id, core.term), 0))
            and (len(events) == 1 or core.term == node.term)
        ):
            why = f"{core.id} commits entry {commit} without having matched it against its leader's log"
            raise ViolationError("CommitIsMatched", why)
        self._commit = max(self._commit, commit)
        if core.machine is not node.machine:
            self._same_state(core)
            self._latest_members(core)
        elif commit > core.log.start:
            entry, sessions = core.log[commit], core.sessions
            if (
                entry.body
                and entry.time == sessions.now
                and not sessions.has_seen(entry.client, entry.msg_id)
            ):
                why = f"{core.id} applied entry {commit}, but has no session for {entry.identity}"
                raise ViolationError("SessionKept", why)
            if node.edition and node.role is not LEADER and node.reign is None:
                self._bounded(core)
        summary = core.machine.figures, core.sessions.now
        if _remember(self._summaries, commit, summary) != summary:
            raise ViolationError(
                "SameState",
                f"{core.id}'s state at index {commit} differs from the state that another node had at that index",
            )
        node.commit, node.machine = commit, core.machine

    # --- 3.8 persistence ------------------------------------------------------------------------------------

    def _written(self, node: Node, write: Persist) -> None:
        core = node.core
        if write.compacts:
            for record in write.records:
                if (members := getattr(record, "members", None)) is not None and not members.voters:
                    raise ViolationError("LatestMembers", f"{core.id} stores a configuration without voters")
            if write.compacts == "begins":
                self._same_state(core)
                if core.snapshots.incoming is None:  # its own snapshot replaces the one that it was receiving
                    node.chunk = 0, 0, 0
            elif write.compacts == "ends" and write.records:  # a leader's snapshot replaces the log
                node.log_writes.append((write.token, 0, 0, 0))
            return
        for record in write.records:
            if type(record) is Entries:
                first, entries = record.first, record.entries
                node.log_writes.append((write.token, first, first + len(entries) - 1, core.term))
                if first <= node.last_index or [entry for entry in entries if entry.members]:
                    self._latest_members(core)
                if node.reign is not None and entries[0].term == node.reign.term:
                    self._appended(node, node.reign, entries)
            elif type(record) is HardState:
                node.hard, node.hard_token = (record.term, record.vote), write.token
                node.hard_writes.append((write.token, node.hard))

    def _stored(self, node: Node, token: int) -> None:
        node.stored, reign = token, node.reign
        while node.hard_writes and node.hard_writes[0][0] <= token:
            node.durable_hard = node.hard_writes.popleft()[1]
        while node.log_writes and node.log_writes[0][0] <= token:
            _, _, last, term = node.log_writes.popleft()
            if reign is not None and term == reign.term:
                reign.stored = last

    def _promised(self, node: Node, send: Send, vote: tuple[int, str] | None) -> None:
        """Check that a message waits until its term, and the ``vote`` if there is one, are durable."""
        m: Any = send.message
        if (
            node.hard[0] != m.term
            or (vote and node.hard != vote)
            or node.hard_token > (send.after or node.stored)
        ):
            why = (
                f"{node.core.id} sends a message ({type(m).__name__}, term {m.term}) before its term and "
                "vote are durable"
            )
            raise ViolationError("DurableFirst", why)

    def _started(self, core: Raft, before: Node | None) -> Node:
        """Check that a restarted node has what was durable, and keeps its promise to a leader."""
        node = Node(core)
        if before is None:
            return node
        term, vote = before.durable_hard
        if core.term < term or (core.term == term and vote not in (None, core.vote)):
            why = (
                f"{core.id} had stored term {term} (voted for {vote}), but restarts in term {core.term} "
                f"(voted for {core.vote})"
            )
            raise ViolationError("VoteKept", why)
        had, has = ((log.last_index, log.last_term) for log in (before.core.log, core.log))
        if not before.log_writes and had != has:
            why = (
                f"the durable log of {core.id} ended at index {had[0]} (term {had[1]}), but after a restart "
                f"it ends at index {has[0]} (term {has[1]})"
            )
            raise ViolationError("LogKept", why)
        if core.config.reads == "lease" and before.bound_ns > core.now_ns:
            node.bound_ns = before.bound_ns
            self._bound(node)
        self._same_state(core)
        self._latest_members(core)
        return node

    # --- 4.1 membership -------------------------------------------------------------------------------------

    def _reconfigured(self, node: Node, alone: bool) -> None:
        core, reign = node.core, node.reign
        self._latest_members(core)
        if reign is not None and node.role is LEADER:
            before, after = sorted(node.members.voters), sorted(core.members.voters)
            uncommitted = sum(entry.members is not None for entry in core.log.slice(core.commit + 1))
            if len({*before} ^ {*after}) > 1 or uncommitted > 1:
                why = (
                    f"{core.id} changes the voters from {before} to {after} (uncommitted configurations: "
                    f"{uncommitted}), but may change only one voter at a time"
                )
                raise ViolationError("OneChange", why)
            healthy = [name for name in after if reign.is_healthy(core, name)]
            if alone and len(after) < len(before) and 2 * len(healthy) <= len(after):
                why = f"{core.id} reduces the voters to {after}, of which only {healthy} respond and have a state"
                raise ViolationError("QuorumKept", why)
            reign.confirm(core, node.members)
        if core.id in node.members and core.id not in core.members:
            self._left.add(core.id)
        node.members = core.members

    def _latest_members(self, core: Raft) -> None:
        log, members = core.log, core.members
        logged = (log[index].members for index in range(log.last_index, log.start, -1))
        latest = next(filter(None, logged), None) or core.configurations.at(log.start)[1]
        if _names(members) != _names(latest):
            why = (
                f"{core.id} uses the configuration (voters, learners) = {_names(members)}, but the latest "
                f"one in its log is {_names(latest)}"
            )
            raise ViolationError("LatestMembers", why)
        if core.quorum != len(members.voters) // 2 + 1:
            why = f"{core.id} treats {core.quorum} nodes as a majority of {sorted(members.voters)}"
            raise ViolationError("LatestMembers", why)

    # --- 5.1 snapshots --------------------------------------------------------------------------------------

    def _sent_snapshot(self, node: Node, send: Send, _: Sequence[Any]) -> None:
        m: Any = send.message
        core = node.core
        if m.piece.index > core.commit:
            why = (
                f"{core.id} sends a snapshot taken at index {m.piece.index}, but has applied entries only up "
                f"to index {core.commit}"
            )
            raise ViolationError("SameState", why)
        if m.piece.number == 1:
            self._same_state(core)

    def _sent_snapshot_arrived(self, node: Node, send: Send, _: Sequence[Any]) -> None:
        m: Any = send.message
        if not m.number:
            return
        if (m.term, m.index) == node.chunk[:2] and m.number < node.chunk[2]:
            why = f"{node.core.id} goes back from chunk {node.chunk[2]} to {m.number} of the snapshot at {m.index}"
            raise ViolationError("RepairAdvances", why)
        node.chunk = m.term, m.index, m.number

    def _bounded(self, core: Raft) -> None:
        """Check the applied entries in memory. They are dropped in batches, so they may exceed a limit somewhat."""
        log, config = core.log, core.config
        entries, size = core.commit - log.start, log.bytes_between(log.start, core.commit)
        if entries > 2 * config.log_entries_max or size > 2 * config.log_bytes_max:
            raise ViolationError("LogBounded", f"{core.id} keeps {entries} applied entries of {size} bytes")

    def _same_state(self, core: Raft) -> None:
        """Compare the whole state with any earlier one at this index. Called where a snapshot is made or loaded."""
        if core.lacks_state or not core.commit:
            return
        sessions, at = core.sessions, core.commit
        live = [item for item in sessions.items() if sessions.has_seen(item[0], item[1][0])]
        state = crc32(_encode((core.machine.figures, core.machine.tables, sessions.now, live)))
        if _remember(self._states, at, state) != state:
            why = (
                f"{core.id}'s data or sessions at index {at} differ from those of the node that took a snapshot at "
                "that index"
            )
            raise ViolationError("SameState", why)
        members = _names(core.configurations.at(at)[1])
        if members[0] and (known := _remember(self._configurations, at, members)) != members:
            why = (
                f"{core.id} has the configuration (voters, learners) = {members} at index {at}, but "
                f"another node had {known} at that index"
            )
            raise ViolationError("LatestMembers", why)

    # --- protocol versions ----------------------------------------------------------------------------------

    def _responded(self, core: Raft, reign: Reign, peer: str, m: HeartbeatReply, alone: bool) -> None:
        reign.answered[peer], reign.active_ns[peer] = max(m.round, reign.answered.get(peer, 0)), core.now_ns
        if not core.edition and peer in core.peers:
            reign.versions.setdefault(peer, m)
        if alone and core.edition < min(m.agreed, core.last_edition) and peer in core.peers:
            why = f"{core.id} stays at version {core.edition}, although {peer} uses version {m.agreed}"
            raise ViolationError("VersionAgreed", why)

    def _stays_at_first_version(self, core: Raft, reign: Reign) -> None:
        """Check that a leader has a reason not to upgrade: some member may run the first release."""
        voters, versions = core.members.voters, reign.versions
        fresh = sum(core.fresh if n == core.id else n in versions and versions[n].fresh for n in voters)
        waited = core.now_ns - reign.since_ns > core.config.election_ms_max * MS
        if (
            waited
            and core.last_edition
            and 2 * fresh > len(voters)
            and all(m.edition for m in versions.values())
        ):
            raise ViolationError("VersionAgreed", f"{core.id} leaves a new cluster at version 0")

    # --- 6.2 and 6.3 forwarded requests, and the time by which they and sessions expire ---------------------

    def _appended(self, node: Node, reign: Reign, entries: Sequence[Entry]) -> None:
        core = node.core
        for entry in entries:
            time, at_ns = reign.stamp
            passed = (core.now_ns - at_ns) // MS
            if not time <= entry.time <= time + passed + 1:
                why = f"{core.id} moves the log's time from {time} to {entry.time} ms while {passed} ms pass"
                raise ViolationError("TimeFlows", why)
            reign.stamp = entry.time, core.now_ns
            if entry.body is not None:
                node.started.add((entry.client, entry.msg_id))

    def _sent_forward(self, node: Node, send: Send, _: Sequence[Any]) -> None:
        m: Any = send.message
        core, key = node.core, (m.client, m.client_msg_id)
        if not m.since or (key in node.arrivals and (m.term, m.since) not in node.arrivals[key]):
            why = f"{core.id} forwards {m.client}:{m.client_msg_id} without the leader's time at its arrival"
            raise ViolationError("CopiesExpire", why)
        if _has_effect(core, m.body):
            node.started.add(key)

    def _accepted_copy(self, core: Raft, m: Forward) -> None:
        entry = core.log[core.log.last_index]
        # The client may retry for half of a session, and each of its attempts may be forwarded.
        most = max(core.config.session_ms // 2, 2 * core.config.heartbeat_ms)
        late = m.term < core.term or entry.time - m.since > most
        if late and m.term and m.since and (entry.client, entry.msg_id) == (m.client, m.client_msg_id):
            why = f"{core.id} appends {entry.identity} in term {core.term} at {entry.time} ms"
            raise ViolationError(
                "CopiesExpire", f"{why}, but it was forwarded in term {m.term} at {m.since} ms"
            )

    # --- 6.3 and 6.4 responses, reads and leases ------------------------------------------------------------

    def _sent_heartbeat(self, node: Node, send: Send, _: Sequence[Any]) -> None:
        m: Any = send.message
        reign = node.reign
        if reign is not None and m.term == reign.term:
            if m.round > reign.round:
                reign.round = m.round
                reign.began.append((m.round, node.core.now_ns))
            if m.commit > reign.acknowledged.get(send.to, 0):
                why = (
                    f"{node.core.id} tells {send.to} to commit entry {m.commit}, which {send.to} has not "
                    "acknowledged"
                )
                raise ViolationError("CommitIsMatched", why)

    def _sent_heartbeat_reply(self, node: Node, send: Send, events: Sequence[Any]) -> None:
        m: Any = send.message
        if not m.round:
            return
        core = node.core
        if m.term == core.term:
            self._reaches(core, send.to)
        for event in events:
            beat = event.message if type(event) is Receive else None
            if type(beat) is Heartbeat and beat.round == m.round and beat.term == m.term:
                break
        else:
            why = (
                f"{core.id} acknowledges heartbeat round {m.round} of term {m.term}, but received no such "
                "heartbeat"
            )
            raise ViolationError("ReadConfirmed", why)
        if send.after is None and core.edition >= 1 and len(events) == 1:
            node.bound_ns = core.now_ns + core.config.election_ms_min * MS
            if core.config.reads == "lease":
                self._bound(node)

    def _bound(self, node: Node) -> None:
        core = node.core
        if not _at(core, node.bound_ns - 1, core._hears_a_leader):
            raise ViolationError(
                "LeaseRespected",
                f"{core.id} is willing to vote before the lease that it granted to the leader has expired",
            )

    def _unbound(self, node: Node, does: str) -> None:
        if node.core.now_ns < node.bound_ns:
            why = f"{node.core.id} {does} within an election timeout of responding to a heartbeat"
            raise ViolationError("LeaseRespected", why)

    def _sent_take_over(self, node: Node, *_: object) -> None:
        if node.reign is not None:
            node.reign.handed_over = True
            self._confirmed(node, node.reign)

    def _confirmed(self, node: Node, reign: Reign) -> None:
        """Check that the leader will give up its lease in time."""
        core = node.core
        reign.confirm(core, core.members)
        end_ns = max(core.now_ns, reign.lease_end_ns(core))
        if _at(core, end_ns, core._holds_lease) and not _is_alone(core, core.members):
            why = (
                "after it has asked another node to take over as leader"
                if reign.handed_over
                else "that no majority granted"
            )
            raise ViolationError("LeaseGranted", f"{core.id} would serve reads under a lease {why}")

    def _arrived(
        self, reign: Reign, client: str, msg_id: int, body: dict[str, Any], origin: str | None
    ) -> None:
        _remember(reign.routes, (client, msg_id), set()).add(origin)
        _remember(reign.requests, (client, msg_id), []).append((body, reign.round, self._commit))

    def _sent_forwarded(self, node: Node, send: Send, _: Sequence[Any]) -> None:
        m: Any = send.message
        self._answered(node, m.client, m.client_msg_id, m.reply, send.to)

    def _answered(
        self, node: Node, client: str, msg_id: int, reply: dict[str, Any], origin: str | None
    ) -> None:
        core, reign, key = node.core, node.reign, (client, msg_id)
        copies = reign.requests.get(key) if reign is not None else None
        if reply.get("code") == kernel.TEMPORARILY_UNAVAILABLE and (
            key in node.started or (origin and copies and _has_effect(core, copies[0][0]))
        ):
            why = f"{core.id} rejects {client}:{msg_id} definitely, although a copy may take effect"
            raise ViolationError("RefusalIsFinal", why)
        node.started.discard(key)
        if reign is not None and key in reign.routes:
            reign.routes[key].discard(origin)
        if reign is None or not copies:
            return
        body, last_round, commit = copies[0]
        copies.pop()  # copies can be served in any order, so each counts from the first arrival
        if not copies:
            del reign.requests[client, msg_id]
        if reply.get("code") in UNSERVED or body["type"] == TRANSFER:
            return
        if not core._is_read(body):
            session = core.sessions.get(client)
            arrived_ms = core.log[commit + 1].time if core.log.start <= commit < core.log.last_index else 0
            if session is None and core.sessions.now - arrived_ms > core.config.session_ms:
                return  # later entries of the same commit may have ended the session
            if session is None or session[0] < msg_id or (session[0] == msg_id and session[1] != reply):
                why = f"{core.id} gives {client}:{msg_id} a response that is not recorded in the client's session"
                raise ViolationError("SessionKept", why)
            reign.served.append(key)
            return
        what = f"{core.id} serves the read {client}:{msg_id}"
        if core.commit < commit:
            raise ViolationError(
                "ReadConfirmed",
                f"{what} at index {core.commit}, although index {commit} had already been committed",
            )
        if _is_alone(core, core.members) or _is_alone(core, node.members):
            return
        reign.confirm(core, core.members)
        if core.members is not node.members:
            reign.confirm(core, node.members)
        if reign.confirmed <= last_round and core.now_ns >= reign.lease_end_ns(core):
            why = (
                f"{what} although it has no lease and no majority has confirmed its leadership since the "
                "read arrived"
            )
            raise ViolationError("ReadConfirmed", why)


def _is_alone(core: Raft, members: Configuration) -> bool:
    return len(members.voters) == 1 and core.id in members.voters


_SENT: dict[type, Callable[[RaftState, Node, Send, Sequence[Any]], None]] = {
    Vote: RaftState._sent_vote,
    PreVote: RaftState._sent_vote,
    RequestVote: RaftState._sent_request_vote,
    Appended: RaftState._sent_appended,
    InstallSnapshot: RaftState._sent_snapshot,
    Heartbeat: RaftState._sent_heartbeat,
    HeartbeatReply: RaftState._sent_heartbeat_reply,
    TakeOver: RaftState._sent_take_over,
    SnapshotArrived: RaftState._sent_snapshot_arrived,
    Forward: RaftState._sent_forward,
    Forwarded: RaftState._sent_forwarded,
}
