"""Invariants of terms, votes and pre-votes (thesis 3.3, 3.4 and 9.6)."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from nodes.kernel import Persist, Receive, Send, SetTimer, Stored, Timer, Trace
from nodes.raft.config import MS
from nodes.raft.core import CANDIDATE, FOLLOWER, LEADER, Raft
from nodes.raft.invariants import bookkeeping, leases, membership, persistence, replication, versions
from nodes.raft.invariants.observed import (
    LEADERS,
    TERM,
    VOTE,
    Cluster,
    Node,
    Reign,
    is_alone,
    sent,
    timeouts_since,
)
from nodes.raft.invariants.violation import ViolationError, departs
from nodes.raft.messages import (
    Append,
    Heartbeat,
    InstallSnapshot,
    PreVote,
    RequestPreVote,
    RequestVote,
    TakeOver,
    Vote,
)


def other_term(node: Node, src: str, m: Any, effects: Sequence[Any], alone: bool) -> None:
    """Check the handling of a message whose term was not the node's throughout the step."""
    core, kind = node.core, type(m)
    if m.term > core.term:
        why = (
            f"{core.id} stayed in term {core.term} after receiving a message ({kind.__name__}) with the "
            f"higher term {m.term} from {src}"
        )
        raise ViolationError("TermAdopted", why)
    if m.term >= node.term or kind is PreVote:
        return
    if kind in (Heartbeat, Append, InstallSnapshot):
        _rejected(node, src, m, effects, alone)
    elif (
        alone
        and any(type(e) is not Trace for e in effects)
        and not membership.may_change_members(core, effects)
    ):
        why = (
            f"{core.id} was in term {node.term}, but acted on a stale {kind.__name__} message (term "
            f"{m.term}) from {src}"
        )
        raise ViolationError("StaleRejected", why)


def heard(node: Node, leader: str, term: int, alone: bool) -> bool:
    """Check that a node follows a leader that it hears. Return whether that was all of the step, and not stale."""
    core = node.core
    if term < node.term:
        return False
    node.heard_ns, node.supporters = core.now_ns, None
    if not alone:
        return False
    node.removed_at = 0
    if core.leader != leader or core.role is not FOLLOWER or core.pre_votes:
        departs(
            "LeaderFollowed",
            f"{core.id} heard from {leader}, the leader of term {term}, but did not become its follower",
        )
    return True


def _rejected(node: Node, src: str, m: Any, effects: Sequence[Any], alone: bool) -> None:
    """Check that a leader of an earlier term is told the present one, and changes nothing."""
    core, what = node.core, f"a stale {type(m).__name__} message (term {m.term}) from {src}"
    if not any(type(e) is Send and e.to == src and getattr(e.message, "term", 0) > m.term for e in effects):
        departs("StaleRejected", f"{core.id} did not report its own higher term in response to {what}")
    acts = core.commit != node.commit or any(type(e) in (Persist, SetTimer) for e in effects)
    if alone and acts and not (node.role is LEADER and membership.may_change_members(core, effects)):
        raise ViolationError("StaleRejected", f"{core.id} was in term {node.term}, but acted on {what}")


def voted(node: Node) -> None:
    core = node.core
    if core.term != node.term:
        node.cluster.check(TERM, core)
    if core.vote != node.vote or core.term != node.term:
        node.cluster.check(VOTE, core)
    if core.leader is not None:
        node.cluster.check(LEADERS, core)
        if core.role is CANDIDATE:
            why = f"{core.id} was a candidate in term {core.term}, but took {core.leader} for that term's leader"
            raise ViolationError("LeaderFollowed", why)
    leases.bound(node)
    node.term, node.vote, node.leader = core.term, core.vote, core.leader


def asked(node: Node, src: str, m: RequestVote | RequestPreVote, effects: Sequence[Any], alone: bool) -> None:
    """Check the response to a candidate: it gets a vote if it deserves one, and learns of a later term."""
    if not alone:
        return
    core, kind = node.core, Vote if type(m) is RequestVote else PreVote
    answer: Any = sent(effects, src, kind)
    worthy = (m.last_term, m.last_index) >= (core.log.last_term, core.log.last_index)
    worthy &= m.term > node.term or (kind is Vote and m.term == node.term and node.vote in (None, src))
    free = node.role is not LEADER and core.now_ns - node.heard_ns >= core.config.election_ms_min * MS
    free |= type(m) is RequestVote and m.asked
    granted = answer is not None and answer.granted
    what = f"{src} a {kind.__name__} for term {m.term}"
    if granted and not worthy:
        raise ViolationError(
            "VoteDeserved",
            f"{core.id} granted {what}, although its own log, term or earlier vote required it to refuse",
        )
    if free and worthy and not granted:
        departs(
            "VoteDeserved",
            f"{core.id} did not grant {what}, although the candidate was eligible and the vote would not have "
            "disrupted an active leader",
        )
    if not free and (granted or core.term != node.term):
        if node.role is LEADER and node.version:
            departs("LeaseRespected", f"{core.id} was the leader, but yielded to the candidate {src}")
        leases.unbound(node, f"yielded to the candidate {src}")
    if src not in core.members:
        membership.tells_removed(core, src, effects)
    if core.lacks_state:
        _shares_log(node, src, m, effects, free=free)
    if core.lacks_state and core.role is CANDIDATE and is_alone(core, core.members):
        return  # it campaigns in the same step, to share its log
    if free and m.term <= node.term and (answer is None or answer.term != core.term):
        departs("StaleRejected", f"{core.id} did not grant {what}, and did not report its own term")
    if free and kind is Vote and m.term > core.term:
        departs(
            "TermAdopted",
            f"{core.id} did not grant {what}, but stayed in term {core.term} instead of adopting the higher term",
        )
    resets = any(type(e) is SetTimer and e.name == "election" for e in effects)
    if resets and not (granted and kind is Vote) and node.role is not LEADER and not core.lacks_state:
        departs("TimerRuns", f"{core.id} reset its election timer when asked to grant {what}")
    if granted and kind is Vote and (core.term, core.vote) != (node.term, node.vote) and not resets:
        departs("TimerRuns", f"{core.id} granted {what}, but did not reset its election timer")
    if kind is PreVote and (core.term, core.vote) != (node.term, node.vote):
        raise ViolationError("VoteKept", f"{core.id} changed its term or vote when asked to grant {what}")


def _shares_log(
    node: Node, src: str, m: RequestVote | RequestPreVote, effects: Sequence[Any], *, free: bool
) -> None:
    """Check that a node without a state campaigns just if its longer log may keep a voter from being elected."""
    core, log = node.core, node.core.log
    blocks = m.last_index >= log.start and (m.last_term, m.last_index) < (log.last_term, log.last_index)
    if not blocks and sent(effects, src, RequestPreVote) is not None:
        departs("VoteDeserved", f"{core.id} had no state and no log to share, but campaigned")
    is_idle = free and core.role is FOLLOWER and core.pre_votes is None
    is_voter = src in core.members.voters or src in membership.leaving(core)
    if type(m) is RequestPreVote and blocks and is_idle and is_voter and _must_stand(core):
        departs(
            "ElectionAdvances",
            f"{core.id} had no state and a longer log than the candidate {src}, but did not campaign to share it",
        )


def got_vote(node: Node, src: str, m: Vote | PreVote, _: Sequence[Any], alone: bool) -> None:
    term = m.term
    if type(m) is PreVote:
        term = m.asked
        if m.removed:
            node.removed_at, node.supporters = max(node.removed_at, m.removed), None
            core = node.core
            is_news = m.removed > core.log.last_index and m.term >= node.term and node.leader is None
            if alone and is_news and not core.removed:
                departs("RemovalIsTrue", f"{core.id} ignored {src}'s notice of its removal")
    if alone and m.granted and node.supporters and node.supporters[:2] == (type(m), term):
        node.supporters[2].add(src)


def sent_vote(node: Node, send: Send, events: Sequence[Any]) -> None:
    m: Any = send.message
    membership.reaches(node.cluster, node.core, send.to)
    if type(m) is PreVote and m.removed:
        membership.reported_removal(node, send.to, m.removed)
    if not m.granted:
        return
    term = m.term if type(m) is Vote else m.asked
    requests = [e.message for e in events if type(e) is Receive and e.src == send.to]
    kind = RequestVote if type(m) is Vote else RequestPreVote
    requests = [request for request in requests if type(request) is kind and request.term == term]
    if not requests:
        why = f"{node.core.id} granted {send.to} an unrequested {type(m).__name__} for term {term}"
        raise ViolationError("VoteDeserved", why)
    if type(m) is Vote:
        persistence.promised(node, send, (term, send.to))
    if not any(getattr(request, "asked", False) for request in requests):
        leases.unbound(node, f"granted {send.to} a {type(m).__name__}")
    node.cluster.votes.setdefault((type(m), send.to, term), set()).add(node.core.id)


def sent_request(node: Node, send: Send, events: Sequence[Any]) -> None:
    """Check that a candidate describes its log truthfully."""
    m: Any = send.message
    core, log = node.core, node.core.log
    if len(events) > 1:
        node.supporters = None
        return
    kind, term = (Vote, core.term) if type(m) is RequestVote else (PreVote, core.term + 1)
    node.supporters = kind, m.term, {core.id}
    if kind is PreVote:
        versions.cluster_uses(node, "a pre-vote")
    if type(events[0]) is Timer and (core.removed or core.lacks_state):
        departs("VoteDeserved", f"{core.id} campaigned, although it was removed or had no state")
    if (m.term, m.last_index, m.last_term) != (term, log.last_index, log.last_term) and not is_alone(
        core, core.members
    ):
        why = (
            f"{core.id} campaigned for term {m.term} with the last entry {m.last_index} (term {m.last_term}); "
            f"expected term {term} and entry {log.last_index} (term {log.last_term})"
        )
        raise ViolationError("VoteDeserved", why)


def sent_request_vote(node: Node, send: Send, events: Sequence[Any]) -> None:
    sent_request(node, send, events)
    core = node.core
    m: Any = send.message
    persistence.promised(node, send, (m.term, core.id))
    if m.asked:
        if not any(type(e) is Receive and e.message == TakeOver(m.term - 1) for e in events):
            why = (
                f"{core.id} started an election in term {m.term} as part of a leadership transfer, but the "
                "step handled no such request from the previous term"
            )
            raise ViolationError("LeaseRespected", why)
        return
    leases.unbound(node, "stood for election")
    if len(events) == 1 and (core.version >= 1 or core.members.change):
        _has_majority(node.cluster, core, PreVote, m.term)


def _given(cluster: Cluster, core: Raft, kind: type, term: int) -> set[str]:
    return {core.id, *cluster.votes.get((kind, core.id, term), ())}


def waits(node: Node, effects: Sequence[Any], *, timed_out: bool) -> None:
    """Check that a node which may be without a leader does its part to get one."""
    core = node.core
    if core.role is CANDIDATE or core.pre_votes is not None:
        _counted_votes(node.cluster, core)
        _uses_majority(node)
    if core.removed and not 0 < node.removed_at >= core.configurations.latest[0]:
        departs(
            "RemovalIsTrue",
            f"{core.id} considered itself removed, without a notice later than its configuration and leader",
        )
    if "election" not in node.timers and not core.lacks_state and _must_stand(core):
        departs("TimerRuns", f"{core.id} was eligible for election, but had no election timer")
    if not timed_out:
        return
    leases.bound(node)
    if timeouts_since(core, node.heard_ns) < 1:
        return
    if core.leader is not None:
        departs("ElectionAdvances", f"{core.id} timed out, but went on following the silent {core.leader}")
    unasked = core.members.voters.keys() - {core.id, *[e.to for e in effects if type(e) is Send]}
    if unasked and not core.lacks_state and _must_stand(core):
        departs("ElectionAdvances", f"{core.id} timed out, but did not ask {min(unasked)} for support")


def _uses_majority(node: Node) -> None:
    """Check that a node does not go on waiting for votes or pre-votes once a majority has arrived."""
    if node.supporters is None:
        return
    core, (kind, term, given) = node.core, node.supporters
    if kind is Vote:
        is_waiting = core.role is CANDIDATE and core.term == term and node.disk.hard_token <= node.disk.stored
    else:
        is_waiting = core.pre_votes is not None and core.term + 1 == term
    if is_waiting and 2 * len(given.intersection(core.members.voters)) > len(core.members.voters):
        departs(
            "ElectionAdvances",
            f"{core.id} had the {kind.__name__} of {sorted(given)} for term {term}, but kept waiting",
        )


def _counted_votes(cluster: Cluster, core: Raft) -> None:
    for kind, term, counted in (
        (Vote, core.term, core.votes if core.role is CANDIDATE else None),
        (PreVote, core.term + 1, core.pre_votes),
    ):
        if counted and (wrong := counted - _given(cluster, core, kind, term)):
            why = (
                f"{core.id} counted a {kind.__name__} from {min(wrong)} for term {term}, but {min(wrong)} "
                "had not granted it"
            )
            raise ViolationError("VotesGiven", why)


def _has_majority(cluster: Cluster, core: Raft, kind: type, term: int) -> None:
    voters = core.members.voters
    given = sorted(_given(cluster, core, kind, term).intersection(voters))
    if 2 * len(given) <= len(voters):
        why = (
            f"{core.id} acted as if it had won the {kind.__name__} for term {term}, but only {given} of "
            f"{sorted(voters)} granted it"
        )
        if kind is Vote:
            raise ViolationError("VotesGiven", why)
        departs("VotesGiven", why)


def elected(node: Node, events: Sequence[Any]) -> Reign:
    cluster, core, disk = node.cluster, node.core, node.disk
    stored = max([disk.stored, *(event.token for event in events if type(event) is Stored)])
    votes = [disk.durable_hard, *(hard for token, hard in disk.hard_writes if token <= stored)]
    if (core.term, core.id) not in votes:
        raise ViolationError(
            "DurableFirst", f"{core.id} led term {core.term} before its own vote was durable"
        )
    if core.members is node.members:
        _has_majority(cluster, core, Vote, core.term)
    cluster.leaders = {term: one for term, one in cluster.leaders.items() if one.term == term}
    cluster.leaders[core.term] = core
    reign = Reign(core)
    if len(events) == 1:  # nothing may be left over from an earlier term
        replication.counted_copies(core, reign)
        leases.confirmed(node, reign)
        bookkeeping.elected(core)
        if core.lacks_state and membership.leaving(core) - {*core.peers}:
            departs("RepairAdvances", f"{core.id} had no state, and kept its log from a leaving voter")
    return reign


def _must_stand(core: Raft) -> bool:
    """Return whether elections may depend on this node: while its removal may be undone (4.2.2), and until
    another node knows of it, because the others may need its snapshot.
    """
    at = core.configurations.latest[0]
    belongs = core.id in core.members or (at > core.commit and core.id in core.configurations.at(at - 1)[1])
    belongs |= core.members.change is not None and core.members.change.leaves == core.id
    return belongs and not core.removed
