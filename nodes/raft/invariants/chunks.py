"""Invariants of a snapshot's transfer in chunks (thesis 5.1)."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from nodes.kernel import Send
from nodes.raft.config import LARGE_BYTES
from nodes.raft.core import PATIENCE, Raft
from nodes.raft.invariants import elections, large_messages, snapshots
from nodes.raft.invariants.observed import Node, Peer, remember, sent, timeouts_since
from nodes.raft.invariants.violation import ViolationError, departs
from nodes.raft.messages import Appended, InstallSnapshot, SnapshotArrived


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
    peer, size = node.reign.peers[send.to], len(m.piece.state)
    if size > LARGE_BYTES:
        large_messages.sends(node, send, size)
        if len(events) == 1:
            large_messages.copies(core, send, peer, (m.piece.index, m.piece.number))
    if m != peer.chunk or not peer.has_transfer:
        _moves_on(core, send, peer, len(events) == 1)
        node.needs_deliveries = True
    if m.piece.number > 1 and size > 2 * core.config.snapshot_piece_bytes:
        departs("FlowLimited", f"{core.id} sent {send.to} a chunk of {size} bytes without cutting it")
    is_repeated = m == peer.chunk and m.piece.number > 1 and len(events) == 1
    peer.useless_chunks = peer.useless_chunks + peer.needs_other_chunk if is_repeated else 0
    if peer.useless_chunks > 1:  # the first report may have been a late one
        departs(
            "RepairAdvances",
            f"{core.id} kept sending {send.to} chunk {m.piece.number}, although it had asked for another",
        )
    peer.chunk, peer.needs_other_chunk = m, False
    peer.neglected, peer.counted_round = 0, node.reign.round


def _moves_on(core: Raft, send: Send, peer: Peer, alone: bool) -> None:
    """Check that a leader starts over only for a reason. Otherwise a long transfer would never end."""
    is_early = timeouts_since(core, peer.chunk_ns) < PATIENCE / 2
    if alone and send.message.piece.number == 1 and peer.wants_rest and is_early:
        departs(
            "RepairAdvances", f"{core.id} began another snapshot while {send.to} was receiving the last one"
        )
    peer.chunk_ns, peer.has_transfer = core.now_ns, True
    peer.wants_rest = alone and timeouts_since(core, core.followers[send.to].answered_ns) < 1


def ticked(node: Node, name: str, peer: Peer) -> None:
    """Check that the log continues a snapshot in transfer, which a dead or stalled follower does not hold open."""
    core = node.core
    transfer = core.followers[name].transfer
    if transfer is None:
        peer.has_transfer = False
        return
    if transfer.index < core.log.start:
        departs(
            "RepairAdvances",
            f"{core.id} dropped entries that followed the snapshot that it was sending {name}",
        )
    since_ns = peer.active_ns
    if snapshots.is_far_behind(core, transfer.index):
        since_ns = min(since_ns, max(peer.chunk_ns, peer.acknowledged_ns))
    if timeouts_since(core, max(since_ns, node.busy_ns)) > PATIENCE + 1:
        departs("LogBounded", f"{core.id} kept a snapshot and its log for {name}, which took none of it")


def got_snapshot_arrived(
    node: Node, src: str, m: SnapshotArrived, effects: Sequence[Any], alone: bool
) -> None:
    core, reign = node.core, node.reign
    if reign is None:
        return
    peer, chunk = reign.peers[src], reign.peers[src].chunk
    peer.was_damaged |= not m.index
    if m.index and chunk is not None:
        peer.acknowledged_ns, peer.copies = core.now_ns, 0
        peer.wants_rest &= alone and m.index == chunk.piece.index and m.number >= chunk.piece.number - 1
    if not alone:
        return
    following = sent(effects, src, InstallSnapshot)
    is_current = m.term == reign.term and chunk is not None and m.index == chunk.piece.index
    if (
        following is not None
        and following != chunk
        and following.piece.number > (m.number if is_current else 0) + 1
    ):
        departs("RepairAdvances", f"{core.id} sent {src} chunk {following.piece.number} in response to {m}")
    if m.term != reign.term or src not in node.members:
        return
    is_due = is_current and peer.wants_rest and timeouts_since(core, peer.chunk_ns) < PATIENCE / 2
    if is_due and chunk and m.number == chunk.piece.number and not chunk.last and following is None:
        departs("RepairAdvances", f"{src} acknowledged chunk {m.number}, but {core.id} sent no other")
    if not m.index:
        peer.damaged_ns = core.now_ns
    elif chunk is not None and m.index >= chunk.piece.index:
        peer.needs_other_chunk |= not is_current or m.number != chunk.piece.number - 1


def got_chunk(node: Node, src: str, m: InstallSnapshot, effects: Sequence[Any], alone: bool) -> None:
    """Check that a follower takes the chunk that it needs next, and installs only a complete snapshot."""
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
    if answer is None:
        is_useful = not core.lacks_state and sent(effects, src, Appended) is not None
    elif piece.index < core.log.start:
        is_useful = answer.index > piece.index
    else:
        is_next = node.chunk == (*key, piece.number - 1) or (piece.number == 1 and key == max(node.chunks))
        is_useful = not is_next or (answer.number >= piece.number and not m.last)
        if answer.number == piece.number:
            _took(node, m)
    if not is_useful:
        departs("RepairAdvances", f"{core.id} neither used {what} nor said what it needed instead")


def _took(node: Node, m: InstallSnapshot) -> None:
    if m.piece.number == 1:
        node.download = [m]
    elif node.download and (node.download[0].term, node.download[0].piece.index) == (m.term, m.piece.index):
        node.download[1:], node.needs_deliveries = [m], True


def sent_snapshot_arrived(node: Node, send: Send, _: Sequence[Any]) -> None:
    m: Any = send.message
    if not m.number:
        return
    if (m.term, m.index) == node.chunk[:2] and m.number < node.chunk[2]:
        why = (
            f"{node.core.id} went back from chunk {node.chunk[2]} to chunk {m.number} while receiving the "
            f"snapshot at index {m.index}"
        )
        departs("RepairAdvances", why)
    if m.number > node.chunks.get((m.term, m.index), 0):
        raise ViolationError(
            "SameState",
            f"{node.core.id} acknowledged {m.number} chunks, but got fewer from the leader of term {m.term}",
        )
    if node.disk.chunk_tokens[0] > (send.after or node.disk.stored):
        departs("FlowLimited", f"{node.core.id} asked for more chunks while several waited for its disk")
    node.chunk = m.term, m.index, m.number
