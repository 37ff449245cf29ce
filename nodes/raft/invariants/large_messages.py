"""Invariants of large messages, which hold up the heartbeats behind them."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from nodes.kernel import Send, SetTimer
from nodes.raft.config import LARGE_BYTES, MS
from nodes.raft.core import Raft
from nodes.raft.invariants.observed import Node, Peer, timeouts_since
from nodes.raft.invariants.violation import departs
from nodes.raft.messages import Heartbeat


def expects(node: Node, pause_ms: int) -> None:
    node.busy_ns = max(node.busy_ns, node.core.now_ns) + pause_ms * MS
    node.longest_pause_ns = max(node.longest_pause_ns, pause_ms * MS)


def announces(node: Node, to: str, pause_ms: int) -> None:
    node.announced[to] = pause_ms
    peer = node.reign.peers[to] if node.reign is not None else None
    if peer is not None and peer.round and 0 < timeouts_since(node.core, peer.active_ns) < 1:
        peer.excused_ns = max(peer.excused_ns, peer.active_ns + pause_ms * MS)
    expects(node, pause_ms)


def sends(node: Node, send: Send, size: int) -> None:
    """Check that a message of more than ``LARGE_BYTES`` was announced, with at least half of its due time."""
    if node.announced.pop(send.to, 0) < size * node.core.config.election_ms_max // LARGE_BYTES:
        departs(
            "LargeAnnounced",
            f"{node.core.id} sent {send.to} a large {type(send.message).__name__} without announcing enough time",
        )


def copies(core: Raft, send: Send, peer: Peer, payload: object) -> None:
    """Check that copies of large entries or chunks do not pile up on a link. One may follow a rejection."""
    peer.copies = peer.copies + 1 if payload == peer.payload else 1
    peer.payload = payload
    if peer.copies > 2:
        departs(
            "FlowLimited",
            f"{core.id} kept repeating a large {type(send.message).__name__} that might still reach {send.to}",
        )


def waits(core: Raft, m: Heartbeat, effects: Sequence[Any]) -> None:
    """Check that a follower gives the message that ``m`` announces its time."""
    timers = [e for e in effects if type(e) is SetTimer and e.name == "election"]
    if not timers or timers[-1].delay_ns_min < m.pause_ms * MS:
        departs(
            "LargeAnnounced",
            f"{core.id} did not postpone its election by the {m.pause_ms} ms that were announced",
        )
