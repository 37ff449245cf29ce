"""Invariants of log replication and commitment (thesis 3.5)."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from nodes.kernel import Send
from nodes.raft.core import FOLLOWER, LEADER, Raft
from nodes.raft.invariants import elections, persistence, sessions, snapshots
from nodes.raft.invariants.observed import SUMMARY, Node, Reign, majority_of, sent
from nodes.raft.invariants.violation import ViolationError, departs
from nodes.raft.messages import Append, Appended


def sent_append(node: Node, send: Send, events: Sequence[Any]) -> None:
    """Check that a leader describes its log truthfully, and limits the bytes in flight."""
    m: Any = send.message
    core, reign = node.core, node.reign
    if reign is None or m.term != reign.term:
        return
    peer, log, config, prev, count = reign.peers[send.to], core.log, core.config, m.prev_index, len(m.entries)
    if m.commit > core.commit or (prev >= log.start and log[prev].term != m.prev_term):
        raise ViolationError(
            "MatchIsTrue", f"{core.id} misinformed {send.to} about its log or its commit index"
        )
    if count and prev > peer.acknowledged and len(events) == 1:
        arrived = max(
            peer.acknowledged, core.followers[send.to].match or core.term_start - 1, peer.hint, log.start
        )
        if prev > arrived and (size := log.bytes_between(arrived, prev)) > config.inflight_bytes_max:
            departs(
                "FlowLimited", f"{core.id} sent {send.to} more entries while {size} bytes were unacknowledged"
            )


def got_append(node: Node, src: str, m: Append, effects: Sequence[Any], alone: bool) -> None:
    if elections.heard(node, src, m.term, alone) and m.entries and m.prev_index < node.last_index:
        answer = sent(effects, src, Appended)
        if answer is not None and answer.ok:
            _overwrote(node.core, m, answer)


def _overwrote(core: Raft, m: Append, answer: Appended) -> None:
    """Check that a follower has the entries that it acknowledges, and none of an earlier term after them."""
    log, last = core.log, min(answer.index, m.prev_index + len(m.entries))
    start = max(log.start, m.prev_index)
    if start < last and (
        log.slice(start + 1, last - start) != m.entries[start - m.prev_index : last - m.prev_index]
        or log.last_term < log[last].term
    ):
        raise ViolationError(
            "MatchIsTrue", f"{core.id} kept entries that conflict with those up to index {last}"
        )


def got_appended(node: Node, src: str, m: Appended, _: Sequence[Any], alone: bool) -> None:
    core, reign = node.core, node.reign
    if reign is None:
        return
    peer = reign.peers[src]
    if m.term == reign.term:
        if m.ok:
            peer.acknowledged = max(peer.acknowledged, m.index)
        else:
            peer.hint = max(peer.hint, m.index, m.rejected - 1)
    if alone and src in core.followers and core.followers[src].match > peer.acknowledged:
        counted_copies(core, reign)


def sent_appended(node: Node, send: Send, _: Sequence[Any]) -> None:
    m: Any = send.message
    if not m.ok:
        return
    core, index, key = node.core, m.index, (node.core.id, m.term)
    if index > node.cluster.matched.get(key, 0):
        node.cluster.matched[key] = index
    node.disk.acknowledged = max(node.disk.acknowledged, (m.term, index))
    durable = send.after or node.disk.stored
    for token, first, _last, _term in node.disk.log_writes:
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
    if index > node.disk.last_index:
        raise ViolationError(
            "DurableFirst", f"{core.id} acknowledged entry {index} without having written it"
        )


def counted_copies(core: Raft, reign: Reign) -> None:
    """Check that a leader counts only the copies that were reported to it in its own term."""
    for peer, progress in core.followers.items():
        if progress.match > reign.peers[peer].acknowledged:
            why = (
                f"{core.id} counted entry {progress.match} as replicated on {peer}, although {peer} had "
                "not acknowledged it"
            )
            raise ViolationError("MatchIsTrue", f"{why} in term {core.term}")
    if core.own.match > reign.stored:
        why = (
            f"{core.id} counted itself as a replica of entry {core.own.match}, although it had not "
            "seen a write of that entry complete"
        )
        raise ViolationError("MatchIsTrue", f"{why} in term {core.term}")


def _first_commit(node: Node) -> None:
    """Check that the first node to commit an entry is a leader, to which a majority has reported its copies."""
    core, reign = node.core, node.reign
    sessions.committed(node, node.cluster.commit + 1)
    node.cluster.commit = core.commit
    if reign is not None and core.members is node.members:
        copies = [reign.copy_of(core, name) for name in core.members.voters]
        if core.commit > majority_of(copies):
            raise ViolationError(
                "MatchIsTrue",
                f"{core.id} committed entry {core.commit}, but its voters had stored only up to {copies}",
            )
    elif node.role is FOLLOWER:
        raise ViolationError(
            "CommitIsMatched", f"{core.id} committed entry {core.commit} before any leader had"
        )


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
    if commit > node.cluster.commit:
        _first_commit(node)
    if core.machine is not node.machine:
        snapshots.installed(node, events)
    elif commit > core.log.start:
        entry, now_ms = core.log[commit], core.sessions.now
        if entry.body and entry.time == now_ms and not core.sessions.has_seen(entry.client, entry.msg_id):
            why = (
                f"{core.id} applied entry {commit}, but did not record request {entry.identity} in the "
                "client's session"
            )
            raise ViolationError("SessionKept", why)
        if node.version:
            snapshots.bounded(node, events)
    node.cluster.check(SUMMARY, core)
    node.commit, node.machine = commit, core.machine
