"""Invariants of a snapshot's transfer in chunks (thesis 5.1)."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from nodes.kernel import Send
from nodes.raft.core import Raft
from nodes.raft.invariants import elections, snapshots
from nodes.raft.invariants.observed import Node, remember, sent
from nodes.raft.invariants.violation import ViolationError, departs
from nodes.raft.messages import InstallSnapshot, SnapshotArrived


def sent_chunk(node: Node, send: Send, events: Sequence[Any]) -> None:
    m: Any = send.message
    core = node.core
    if m.piece.index > core.commit:
        why = (
            f"{core.id} sent a snapshot taken at index {m.piece.index}, but had applied entries only up "
            f"to index {core.commit}"
        )
        raise ViolationError("SameState", why)
    if core.lacks_state:
        raise ViolationError("SameState", f"{core.id} sent a snapshot, although it had no state")
    if m.piece.number == 1:
        snapshots.same_state(node.cluster, core)
        snapshots.describes_commit(core, m.piece)
    if node.reign is None:
        return
    peer = node.reign.peers[send.to]
    node.needs_deliveries |= m != peer.chunk
    is_repeated = m == peer.chunk and m.piece.number > 1 and len(events) == 1
    peer.useless_chunks = peer.useless_chunks + peer.needs_other_chunk if is_repeated else 0
    if peer.useless_chunks > 1:  # the first report may have been a late one
        departs(
            "RepairAdvances",
            f"{core.id} kept sending {send.to} chunk {m.piece.number}, although it had asked for another",
        )
    peer.chunk, peer.needs_other_chunk = m, False


def ticked(core: Raft, name: str) -> None:
    """Check that the log continues a snapshot in transfer."""
    transfer = core.followers[name].transfer
    if transfer is not None and transfer.index < core.log.start:
        departs(
            "RepairAdvances",
            f"{core.id} dropped entries that followed the snapshot that it was sending {name}",
        )


def got_snapshot_arrived(node: Node, src: str, m: SnapshotArrived, _: Sequence[Any], alone: bool) -> None:
    core, reign = node.core, node.reign
    if reign is None:
        return
    peer, chunk = reign.peers[src], reign.peers[src].chunk
    peer.was_damaged |= not m.index
    if not alone or m.term != reign.term or src not in node.members:
        return
    if not m.index:
        peer.damaged_ns = core.now_ns
    elif chunk is not None and m.index >= chunk.piece.index:
        peer.needs_other_chunk |= m.index != chunk.piece.index or m.number != chunk.piece.number - 1


def got_chunk(node: Node, src: str, m: InstallSnapshot, effects: Sequence[Any], alone: bool) -> None:
    """Check that a follower installs only a complete snapshot."""
    core, piece = node.core, m.piece
    key = m.term, piece.index
    if piece.number == remember(node.chunks, key, 0) + 1:
        node.chunks[key] = piece.number
    if not elections.heard(node, src, m.term, alone):
        return
    what = f"chunk {piece.number} of the snapshot at index {piece.index}"
    if core.machine is not node.machine and not (m.last and node.chunks[key] >= piece.number):
        raise ViolationError("SameState", f"{core.id} installed {what} without all others from that leader")
    answer = sent(effects, src, SnapshotArrived)
    if answer is not None and answer.number == piece.number:
        _took(node, m)


def _took(node: Node, m: InstallSnapshot) -> None:
    if m.piece.number == 1:
        node.download = [m]
    elif node.download and (node.download[0].term, node.download[0].piece.index) == (m.term, m.piece.index):
        node.download[1:], node.needs_deliveries = [m], True


def sent_snapshot_arrived(node: Node, send: Send, _: Sequence[Any]) -> None:
    m: Any = send.message
    if not m.number:
        return
    if m.number > node.chunks.get((m.term, m.index), 0):
        raise ViolationError(
            "SameState",
            f"{node.core.id} acknowledged {m.number} chunks, but got fewer from the leader of term {m.term}",
        )
    node.download_term = m.term
