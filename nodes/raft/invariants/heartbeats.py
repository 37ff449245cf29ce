"""Invariants of heartbeats and their responses (thesis 3.4 and 6.4)."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from nodes.kernel import Receive, Send
from nodes.raft.config import MS
from nodes.raft.invariants import (
    elections,
    forwarding,
    hand_over,
    large_messages,
    leases,
    membership,
    persistence,
    versions,
)
from nodes.raft.invariants.observed import KEPT_MAX, Node, sent
from nodes.raft.invariants.violation import ViolationError, departs
from nodes.raft.messages import Heartbeat, HeartbeatReply, SnapshotArrived


def sent_heartbeat(node: Node, send: Send, _: Sequence[Any]) -> None:
    m: Any = send.message
    reign = node.reign
    if m.pause_ms:
        large_messages.announces(node, send.to, m.pause_ms)
    if reign is not None and m.term == reign.term:
        if m.round > reign.round:
            reign.round = m.round
            reign.began.append((m.round, node.core.now_ns))
            if not m.version:
                reign.unbinding_round = m.round
            elif not reign.stamp[0] <= m.time <= reign.time_ms(node.core) + 1:
                # Forwarded requests would expire early or late.
                departs(
                    "TimeFlows",
                    f"{node.core.id} reported the time {m.time} ms, which did not continue its log's",
                )
        if m.commit > reign.peers[send.to].acknowledged:
            why = f"{node.core.id} told {send.to} to commit entry {m.commit}, which {send.to} had not acknowledged"
            raise ViolationError("CommitIsMatched", why)


def got_heartbeat(node: Node, src: str, m: Heartbeat, effects: Sequence[Any], alone: bool) -> None:
    core = node.core
    if m.term >= node.term and m.term >= node.beat[0]:
        node.beat = m.term, m.time
    if m.pause_ms:
        large_messages.expects(node, m.pause_ms)
    if not elections.heard(node, src, m.term, alone):
        return
    if m.pause_ms:
        large_messages.waits(core, m, effects)
    elif m.commit > core.commit == node.commit and not core.lacks_state and core.token <= node.disk.stored:
        departs("CommitAdvances", f"{core.id} was told to commit entry {m.commit}, but applied nothing")
    if m.version != core.version:
        versions.differs_from_leader(core, m, sent(effects, src, HeartbeatReply))
    if core.lacks_state and sent(effects, src, SnapshotArrived) is None:
        departs("RepairAdvances", f"{core.id} had no state, but did not ask {src} for a snapshot")
    if node.relayed:
        forwarding.follows_up(node, effects)


def sent_reply(node: Node, send: Send, events: Sequence[Any]) -> None:
    m: Any = send.message
    if not m.round:
        if m.pause_ms:
            large_messages.announces(node, send.to, m.pause_ms)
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
    if m.term == core.term and core.configurations.book:
        membership.reaches(node.cluster, core, send.to)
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
        peer.active_ns, peer.has_replied, peer.copies = core.now_ns, True, 0
        peer.round, peer.excused_ns = max(peer.round, m.round), core.now_ns + m.pause_ms * MS
        if m.pause_ms:
            large_messages.expects(node, m.pause_ms)
        if (peer.report is None or m.agreed) and m.round and src in core.peers:
            versions.reported(core, src, peer, m, alone)
        if alone and core.lacks_state:
            hand_over.passes_on(core, reign, src)
    if alone and m.round > reign.confirmed and (core.config.reads == "lease" or len(reign.began) > KEPT_MAX):
        leases.confirmed(node, reign)
