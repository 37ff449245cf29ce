"""Invariants of heartbeats and their responses (thesis 3.4 and 6.4)."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from nodes.kernel import Receive, Send
from nodes.raft.config import MS
from nodes.raft.invariants import elections, forwarding, hand_over, leases, persistence
from nodes.raft.invariants.observed import KEPT_MAX, Node
from nodes.raft.invariants.violation import ViolationError
from nodes.raft.messages import Heartbeat, HeartbeatReply


def sent_heartbeat(node: Node, send: Send, _: Sequence[Any]) -> None:
    m: Any = send.message
    reign = node.reign
    if m.pause_ms:
        node.expect_pause(m.pause_ms)
    if reign is not None and m.term == reign.term:
        if m.round > reign.round:
            reign.round = m.round
            reign.began.append((m.round, node.core.now_ns))
            if not m.version:
                reign.unbinding_round = m.round
        if m.commit > reign.peers[send.to].acknowledged:
            why = f"{node.core.id} told {send.to} to commit entry {m.commit}, which {send.to} had not acknowledged"
            raise ViolationError("CommitIsMatched", why)


def got_heartbeat(node: Node, src: str, m: Heartbeat, effects: Sequence[Any], alone: bool) -> None:
    if m.pause_ms:
        node.expect_pause(m.pause_ms)
    if elections.heard(node, src, m.term, alone) and node.relayed:
        forwarding.follows_up(node, effects)


def sent_reply(node: Node, send: Send, events: Sequence[Any]) -> None:
    m: Any = send.message
    if not m.round:
        if m.pause_ms:
            node.expect_pause(m.pause_ms)
        return
    core = node.core
    for event in events:
        beat = event.message if type(event) is Receive else None
        if type(beat) is Heartbeat and beat.round == m.round and beat.term == m.term:
            break
    else:
        why = (
            f"{core.id} acknowledged heartbeat round {m.round} of term {m.term}, but had not received "
            "that heartbeat in this step"
        )
        raise ViolationError("ReadConfirmed", why)
    config = core.config
    if send.after is None and (node.version or beat.version):
        node.bound_ns = core.now_ns + config.election_ms_min * MS
    if config.reads == "lease":
        leases.bound(node)
        if core.now_ns < node.bound_ns:
            is_voter, has_term = core.id in core.members.voters, core.log.last_term == core.term
            node.sample_restart("lease", core.vote is None, is_voter, has_term, core.lacks_state)
        if node.disk.hard_writes:  # without its term and version, a restarted node would not keep its promise
            persistence.promised(node, send, None)


def got_reply(node: Node, src: str, m: HeartbeatReply, _: Sequence[Any], alone: bool) -> None:
    core, reign = node.core, node.reign
    if reign is None:
        return
    if m.term == reign.term:
        peer = reign.peers[src]
        peer.active_ns, peer.round = core.now_ns, max(peer.round, m.round)
        if alone and core.lacks_state:
            hand_over.passes_on(core, reign, src)
    if alone and m.round > reign.confirmed and (core.config.reads == "lease" or len(reign.began) > KEPT_MAX):
        leases.confirmed(node, reign)
