"""Invariants of log replication and commitment (thesis 3.5)."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from nodes.kernel import Send
from nodes.raft.core import LEADER, Raft
from nodes.raft.invariants import membership, persistence, snapshots
from nodes.raft.invariants.observed import Node, Reign, remember
from nodes.raft.invariants.violation import ViolationError
from nodes.raft.messages import Append, Appended


def sent_appended(node: Node, send: Send, _: Sequence[Any]) -> None:
    m: Any = send.message
    if not m.ok:
        return
    core, index, key = node.core, m.index, (node.core.id, m.term)
    if index > node.cluster.matched.get(key, 0):
        node.cluster.matched[key] = index
    durable = send.after or node.stored
    for token, first, _last, _term in node.log_writes:
        if token > durable and first <= index:
            raise ViolationError(
                "DurableFirst",
                f"{core.id} acknowledged entry {index} without waiting until its log was durable up to there",
            )
    persistence.promised(node, send, None)
    leader = node.cluster.leaders.get(m.term)
    if leader is not None and leader.term == m.term == core.term:
        log, other = core.log, leader.log
        if (
            index > log.last_index
            or index > other.last_index
            or (index >= log.start and index >= other.start and log[index].term != other[index].term)
        ):
            why = (
                f"{core.id} acknowledged entry {index} in term {m.term}, but its log did not match the "
                f"log of leader {leader.id} at that index"
            )
            raise ViolationError("MatchIsTrue", why)


def repairs(core: Raft, peer: str, m: Appended, effects: Sequence[Any]) -> None:
    """Check that a leader goes back after a rejection, unless the follower has acknowledged that entry since."""
    progress = core.followers[peer]
    sent = [e.message for e in effects if type(e) is Send and e.to == peer and type(e.message) is Append]
    earliest = core.log.start if core.lacks_state else 0  # it has no snapshot to send for earlier entries
    # The follower's hint only saves time. Any point before the rejected entry leads to a match.
    latest = max(m.index, m.rejected - 1, progress.match, earliest)
    resumes = min([progress.next - 1, *(append.prev_index for append in sent)])
    if progress.repair_round is not None and not sent:
        resumes = min(resumes, progress.repair_prev)  # large entries are on their way from there
    if m.rejected > progress.match and resumes > latest:
        why = (
            f"{peer} had rejected an append after entry {m.rejected}, but after handling that, {core.id} had "
            f"entry {resumes + 1} as the next one for {peer}; expected at most entry {latest + 1}"
        )
        raise ViolationError("RepairAdvances", why)


def counted_copies(core: Raft, reign: Reign) -> None:
    """Check that a leader counts only the copies that were reported to it in its own term."""
    for peer, progress in core.followers.items():
        if progress.match > reign.acknowledged.get(peer, 0):
            why = (
                f"{core.id} counted entry {progress.match} as replicated on {peer}, although {peer} had "
                "not acknowledged it"
            )
            raise ViolationError("MatchIsTrue", f"{why} in term {core.term}")
    if core._own_match() > reign.stored:
        why = (
            f"{core.id} counted itself as a replica of entry {core._own_match()}, although it had not "
            "seen a write of that entry complete"
        )
        raise ViolationError("MatchIsTrue", f"{why} in term {core.term}")


def committed(node: Node, events: Sequence[Any]) -> None:
    core, commit = node.core, node.core.commit
    if node.reign is not None:
        counted_copies(core, node.reign)
    elif (
        node.role is not LEADER
        and commit > max(node.commit, node.cluster.matched.get((core.id, core.term), 0))
        and (len(events) == 1 or core.term == node.term)
    ):
        why = f"{core.id} committed entry {commit} without having acknowledged it to the leader of term {core.term}"
        raise ViolationError("CommitIsMatched", why)
    node.cluster.commit = max(node.cluster.commit, commit)
    if core.machine is not node.machine:
        snapshots.same_state(node.cluster, core)
        membership.latest_members(core)
    elif commit > core.log.start:
        entry, sessions = core.log[commit], core.sessions
        if entry.body and entry.time == sessions.now and not sessions.has_seen(entry.client, entry.msg_id):
            why = (
                f"{core.id} applied entry {commit}, but did not record request {entry.identity} in the "
                "client's session"
            )
            raise ViolationError("SessionKept", why)
        if node.version and node.role is not LEADER and node.reign is None:
            snapshots.bounded(core)
    summary = core.machine.figures, core.sessions.now
    if remember(node.cluster.summaries, commit, summary) != summary:
        raise ViolationError(
            "SameState",
            f"{core.id}'s state at index {commit} differed from the first state that any node had there",
        )
    node.commit, node.machine = commit, core.machine
