"""Invariants of terms, votes and pre-votes (thesis 3.3, 3.4 and 9.6)."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from nodes.kernel import Persist, Receive, Send, SetTimer
from nodes.raft.config import MS
from nodes.raft.core import CANDIDATE, LEADER, Raft
from nodes.raft.invariants import leases, membership, persistence
from nodes.raft.invariants.observed import Cluster, Node, Reign, is_alone
from nodes.raft.invariants.violation import ViolationError
from nodes.raft.messages import PreVote, RequestPreVote, RequestVote, TakeOver, Vote


def rejected(node: Node, src: str, m: Any, effects: Sequence[Any], alone: bool) -> None:
    """Check that a leader of an earlier term is told the present one, and changes nothing."""
    core, what = node.core, f"a stale {type(m).__name__} message (term {m.term}) from {src}"
    if not any(type(e) is Send and e.to == src and getattr(e.message, "term", 0) > m.term for e in effects):
        raise ViolationError(
            "StaleRejected", f"{core.id} did not report its own higher term in response to {what}"
        )
    acts = core.commit != node.commit or any(type(e) in (Persist, SetTimer) for e in effects)
    if alone and acts and not (node.role is LEADER and membership.may_change_members(core, effects)):
        raise ViolationError("StaleRejected", f"{core.id} was in term {node.term}, but acted on {what}")


def voted(node: Node) -> None:
    core = node.core
    if core.term < node.term or (core.term == node.term and node.vote is not None):
        why = (
            f"{core.id} lowered its term or changed its vote: it went from term {node.term} (voted for "
            f"{node.vote}) to term {core.term} (voted for {core.vote})"
        )
        raise ViolationError("VoteKept", why)
    node.term, node.vote = core.term, core.vote


def asked(node: Node, src: str, m: RequestVote | RequestPreVote, effects: Sequence[Any]) -> None:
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
            f"{core.id} granted {what}, although its own log, term or earlier vote required it to refuse",
        )
    if free and worthy and not granted:
        raise ViolationError(
            "VoteDeserved",
            f"{core.id} did not grant {what}, although the candidate was eligible and the vote would not have "
            "disrupted an active leader",
        )
    if core.lacks_state and core.role is CANDIDATE and is_alone(core, core.members):
        return  # it campaigns in the same step, to share its log
    if free and m.term <= node.term and (answer is None or answer.term != core.term):
        raise ViolationError(
            "StaleRejected", f"{core.id} did not grant {what}, and did not report its own term"
        )
    if free and kind is Vote and m.term > core.term:
        raise ViolationError(
            "TermAdopted",
            f"{core.id} did not grant {what}, but stayed in term {core.term} instead of adopting the higher term",
        )
    resets = any(type(e) is SetTimer and e.name == "election" for e in effects)
    if resets and not (granted and kind is Vote) and node.role is not LEADER and not core.lacks_state:
        raise ViolationError("TimerRuns", f"{core.id} reset its election timer when asked to grant {what}")
    if kind is PreVote and (core.term, core.vote) != (node.term, node.vote):
        raise ViolationError("VoteKept", f"{core.id} changed its term or vote when asked to grant {what}")


def sent_vote(node: Node, send: Send, events: Sequence[Any]) -> None:
    m: Any = send.message
    membership.reaches(node.cluster, node.core, send.to)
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


def sent_request_vote(node: Node, send: Send, events: Sequence[Any]) -> None:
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
    if len(events) == 1 and core.version >= 1:
        _has_majority(node.cluster, core, PreVote, m.term)


def _given(cluster: Cluster, core: Raft, kind: type, term: int) -> set[str]:
    return {core.id, *cluster.votes.get((kind, core.id, term), ())}


def counted_votes(cluster: Cluster, core: Raft) -> None:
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
        raise ViolationError("VotesGiven", why)


def elected(cluster: Cluster, core: Raft) -> Reign:
    if core.members is cluster.nodes[core.id].members:
        _has_majority(cluster, core, Vote, core.term)
    cluster.leaders = {term: one for term, one in cluster.leaders.items() if one.term == term}
    cluster.leaders[core.term] = core
    return Reign(core)


def must_stand(core: Raft) -> bool:
    """Return whether elections may depend on this node: at least while its removal may be undone (4.2.2)."""
    at = core.configurations.latest[0]
    belongs = core.id in core.members or (at > core.commit and core.id in core.configurations.at(at - 1)[1])
    return (belongs and not core.removed) or core._may_stand()
