"""Invariants of log replication and commitment (thesis 3.5)."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from nodes.kernel import Send
from nodes.raft.config import LARGE_BYTES
from nodes.raft.core import FOLLOWER, LEADER, Raft
from nodes.raft.invariants import elections, large_messages, persistence, refusals, sessions, snapshots
from nodes.raft.invariants.observed import SUMMARY, Node, Peer, Reign, majority_of, sent
from nodes.raft.invariants.violation import ViolationError, departs
from nodes.raft.messages import Append, Appended


def sent_append(node: Node, send: Send, events: Sequence[Any]) -> None:
    """Check the limits on a batch of entries, and on the bytes in flight before it."""
    m: Any = send.message
    core, reign = node.core, node.reign
    if reign is None or m.term != reign.term:
        return
    peer, log, config, prev, count = reign.peers[send.to], core.log, core.config, m.prev_index, len(m.entries)
    peer.neglected, peer.counted_round = 0, reign.round
    if m.commit > core.commit or (prev >= log.start and log[prev].term != m.prev_term):
        raise ViolationError(
            "MatchIsTrue", f"{core.id} misinformed {send.to} about its log or its commit index"
        )
    if count and prev != peer.payload:
        peer.copies = 0
    if not count or prev < log.start:
        return
    size = log.bytes_between(prev, prev + count)
    if size > LARGE_BYTES:
        large_messages.sends(node, send, size)
        if len(events) == 1:
            large_messages.copies(core, send, peer, prev)
    if count > 1 and (count > config.append_entries_max or size > config.append_bytes_max):
        departs(
            "FlowLimited", f"{core.id} sent {send.to} too much in one message: {count} entries, {size} bytes"
        )
    if prev > peer.acknowledged and len(events) == 1:
        arrived = max(
            peer.acknowledged, core.followers[send.to].match or core.term_start - 1, peer.hint, log.start
        )
        if prev > arrived and (size := log.bytes_between(arrived, prev)) > config.inflight_bytes_max:
            departs(
                "FlowLimited", f"{core.id} sent {send.to} more entries while {size} bytes were unacknowledged"
            )


def got_append(node: Node, src: str, m: Append, effects: Sequence[Any], alone: bool) -> None:
    """Check that the response to entries brings the leader nearer to a match."""
    if not elections.heard(node, src, m.term, alone):
        return
    core, answer, prev = node.core, sent(effects, src, Appended), m.prev_index
    if answer is None:
        is_useful = core.token > node.disk.stored or (
            not m.entries and prev <= node.cluster.matched.get((core.id, m.term), 0)
        )
    elif answer.ok:
        is_useful = answer.index >= prev + len(m.entries) or answer.index > prev
        if m.entries and prev < node.last_index:
            _overwrote(core, m, answer)
    else:
        is_useful = answer.index < prev and prev >= core.log.start and not core.log.has(prev, m.prev_term)
        is_useful &= answer.rejected == prev
    if not is_useful:
        why = f"{core.id} responded to {len(m.entries)} entries after index {prev} with the useless {answer}"
        departs("RepairAdvances", why)
    if answer is not None and answer.ok and answer.lacks_state != core.lacks_state:
        departs("RepairAdvances", f"{core.id} misinformed {src} about whether it has a state")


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


def got_appended(node: Node, src: str, m: Appended, effects: Sequence[Any], alone: bool) -> None:
    core, reign = node.core, node.reign
    if reign is None:
        return
    peer = reign.peers[src]
    if m.term == reign.term:
        if m.ok:
            if m.index > peer.acknowledged:
                peer.acknowledged, peer.neglected, peer.stalled_ns = m.index, 0, 0
                if alone and m.index < node.last_index and src in node.members:
                    _keeps_sending(core, src, m.index)
            peer.acknowledged_ns, peer.copies = core.now_ns, 0
            if peer.chunk is not None and m.index >= peer.chunk.piece.index:
                _caught_up(core, src, peer, m, alone)
        else:
            peer.hint = max(peer.hint, m.index, m.rejected - 1)
            peer.needs_compacted |= m.rejected <= core.log.start
            if alone and src in node.members:
                _repairs(core, reign, src, m, effects)
                if (
                    core.lacks_state
                    and not peer.needs_compacted
                    and core.followers[src].next <= core.log.start
                ):
                    departs(
                        "RepairAdvances",
                        f"{core.id} had no snapshot, but did not offer {src} its first entries",
                    )
    if alone and src in core.followers and core.followers[src].match > peer.acknowledged:
        counted_copies(core, reign)


def _keeps_sending(core: Raft, name: str, index: int) -> None:
    """Check that a follower which lags, and has acknowledged all that it was sent, gets more without a pause."""
    progress = core.followers[name]
    is_idle = progress.match == progress.next - 1 == index >= core.log.start and progress.transfer is None
    if is_idle and type(core) is Raft:  # a subclass may hold entries back
        departs("RepairAdvances", f"{name} acknowledged entry {index}, but {core.id} sent no later one")


def _caught_up(core: Raft, name: str, peer: Peer, m: Appended, alone: bool) -> None:
    """Check that a snapshot's transfer ends once the follower has its entries, unless it needs the state."""
    if m.lacks_state:
        return
    peer.wants_rest, transfer = False, core.followers[name].transfer
    if alone and transfer is not None and transfer.index <= m.index:
        departs("NothingLeft", f"{core.id} went on with a snapshot that {name} no longer needed")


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


def _repairs(core: Raft, reign: Reign, peer: str, m: Appended, effects: Sequence[Any]) -> None:
    """Check that a leader goes back after a rejection, unless the follower has acknowledged that entry since."""
    progress = core.followers[peer]
    appends = [e.message for e in effects if type(e) is Send and e.to == peer and type(e.message) is Append]
    earliest = core.log.start if core.lacks_state else 0  # it has no snapshot to send for earlier entries
    # The follower's hint only saves time. Any point before the rejected entry leads to a match.
    latest = max(m.index, m.rejected - 1, progress.match, earliest)
    resumes = min([progress.next - 1, *(append.prev_index for append in appends)])
    # A node's responses do not count while it is no member.
    responded = reign.peers[peer].round if reign.peers[peer].round > reign.reconfigured_round else 0
    if progress.repair_round is not None and responded <= progress.repair_round and not appends:
        resumes = min(resumes, progress.repair_prev)  # large entries are on their way from there
    if m.rejected > progress.match and resumes > latest:
        why = (
            f"{peer} had rejected an append after entry {m.rejected}, but after handling that, {core.id} had "
            f"entry {resumes + 1} as the next one for {peer}; expected at most entry {latest + 1}"
        )
        departs("RepairAdvances", why)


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
        if entry.body and node.reign is not None and commit == node.commit + 1:
            refusals.applied(node, entry)
        if entry.time > now_ms:
            departs("TimeFlows", f"{core.id} applied entry {commit} without advancing to its time")
        if node.version:
            snapshots.bounded(node, events)
    node.cluster.check(SUMMARY, core)
    node.figures = core.machine.figures
    node.commit, node.machine = commit, core.machine
