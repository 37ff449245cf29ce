"""Trial deliveries: a copy of a node gets the messages that it waits for, but from another term (thesis 3.3).

In a run, such a message must be delayed until the same nodes are in the same situation again, which is rare.
"""

from __future__ import annotations

from typing import Any

from msgspec.structs import replace

from nodes.kernel import Now, Receive, Send, Trace
from nodes.raft.core import Raft
from nodes.raft.invariants.copies import copy_of, may_copy
from nodes.raft.invariants.observed import Node, is_sampled, sent
from nodes.raft.invariants.violation import ViolationError, departs, supposing
from nodes.raft.messages import (
    Append,
    Appended,
    Forward,
    Forwarded,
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


def try_out(node: Node, now: Now) -> None:
    """Deliver the messages if the node is the first of its run in such a situation."""
    core = node.core
    node.needs_deliveries = False
    is_receiving = len(node.download) > 1 and node.chunk[0] == core.term and core.leader is not None
    if not may_copy(core) or (node.reign and core.unsettled):  # an unsettled leader may act on any event
        return
    if not is_receiving and (core.term < 2 or not (core.leader or node.supporters)):
        return
    is_sending = node.reign is not None and any(peer.chunk for peer in node.reign.peers.values())
    situation = core.role, core.leader is None, is_sending, is_receiving, core.term < 2
    is_due = node.cluster.count(situation) == 1 and (is_receiving or is_sampled(core))
    if not is_due or (trial := copy_of(core)) is None:
        return
    if core.term > 1:
        for src in (core.leader,) if core.leader and node.reign is None else core.peers:
            _ignores(trial, src, _stale_messages(node, src), now)
    if is_receiving:
        _starts_over(trial, node.download, now)


def _stale_messages(node: Node, src: str) -> list[Any]:
    """Return messages of the previous term which, but for their term, would have an effect."""
    core, reign = node.core, node.reign
    term, last, last_term = core.term - 1, core.log.last_index, core.log.last_term
    messages: list[Any] = [
        RequestPreVote(term, last, last_term),
        RequestVote(term, last, last_term, asked=True),
        PreVote(term, term + 1, granted=True),
        Vote(term, granted=True),
        Heartbeat(term, 1, last, core.version, time=1),
        Append(term, last, last_term, (), last),
        TakeOver(term),
        *(replace(chunk, term=term) for chunk in node.download),
    ]
    if reign is not None:
        messages += [
            HeartbeatReply(term, reign.round, core.version),
            Appended(term, ok=False, index=0, rejected=last),
            Appended(term, ok=True, index=last),
            Forward("trial", 1, {"type": "write", "key": 0, "value": 0}, reign.stamp[0] + 1, term),
        ]
        if chunk := reign.peers[src].chunk:
            messages.append(SnapshotArrived(term, chunk.piece.index, chunk.piece.number))
    return messages


def _ignores(trial: Raft, src: str, messages: list[Any], now: Now) -> None:
    before = _beliefs(trial)
    with supposing(f"{trial.id} got a message of the previous term from {src} now"):
        for m in messages:
            effects = trial.handle(Receive(src, m), now)
            if not all(map(_only_rejects, effects)) or _beliefs(trial) != before:
                departs("StaleRejected", f"it would act on that {type(m).__name__}")


def _beliefs(core: Raft) -> object:
    election = core.term, core.vote, core.role, core.leader, len(core.votes), len(core.pre_votes or ())
    matches = [progress.match for progress in core.followers.values()]
    return election, core.leader_ms, core.commit, core.log.last_index, core.rounds.confirmed, matches


def _only_rejects(effect: Any) -> bool:
    if type(effect) is not Send:
        return type(effect) is Trace
    m = effect.message
    consents = getattr(m, "granted", False) or getattr(m, "ok", False) or getattr(m, "round", 0)
    return type(m) in (PreVote, Vote, Appended, HeartbeatReply, Forwarded) and not consents


def _starts_over(trial: Raft, download: list[InstallSnapshot], now: Now) -> None:
    """Check that no chunk counts for the next leader, which may cut the same state into other chunks."""
    first, latest = (replace(chunk, term=trial.term + 1) for chunk in download)
    src = next((name for name in trial.peers if name != trial.leader), trial.leader or "")
    with supposing(f"the next leader sent {trial.id} a snapshot of the same index now"):
        for chunk, expected in ((latest, 0), (first, 1)):
            answer = sent(trial.handle(Receive(src, chunk), now), src, SnapshotArrived)
            if answer is not None and answer.index == chunk.piece.index and answer.number != expected:
                raise ViolationError(
                    "SameState" if answer.number > expected else "RepairAdvances",
                    f"it would acknowledge {answer.number} chunks; expected {expected}",
                )
