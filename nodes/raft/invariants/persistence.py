"""Invariants of writes and restarts (thesis 3.8)."""

from __future__ import annotations

from typing import Any

from nodes.kernel import Persist, Send
from nodes.raft.core import Raft
from nodes.raft.invariants import clients, leases, membership, snapshots
from nodes.raft.invariants.observed import Cluster, Node
from nodes.raft.invariants.violation import ViolationError
from nodes.raft.messages import Entries, HardState


def written(node: Node, write: Persist) -> None:
    core = node.core
    if write.compacts:
        for record in write.records:
            if (members := getattr(record, "members", None)) is not None and not members.voters:
                raise ViolationError("LatestMembers", f"{core.id} stored a configuration without voters")
        if write.compacts == "begins":
            snapshots.same_state(node.cluster, core)
            if core.snapshots.incoming is None:  # its own snapshot replaces the one that it was receiving
                node.chunk = 0, 0, 0
        elif write.compacts == "ends" and write.records:  # a leader's snapshot replaces the log
            node.log_writes.append((write.token, 0, 0, 0))
        return
    for record in write.records:
        if type(record) is Entries:
            first, entries = record.first, record.entries
            node.log_writes.append((write.token, first, first + len(entries) - 1, core.term))
            if first <= node.last_index or [entry for entry in entries if entry.members]:
                membership.latest_members(core)
            if node.reign is not None and entries[0].term == node.reign.term:
                clients.appended(node, node.reign, entries)
        elif type(record) is HardState:
            node.hard, node.hard_token = (record.term, record.vote), write.token
            node.hard_writes.append((write.token, node.hard))


def synced(node: Node, token: int) -> None:
    """Note the term and vote that a restart must find, even if the node never gets ``Stored``."""
    while node.hard_writes and node.hard_writes[0][0] <= token:
        node.durable_hard = node.hard_writes.popleft()[1]


def stored(node: Node, token: int) -> None:
    node.stored, reign = token, node.reign
    synced(node, token)
    while node.log_writes and node.log_writes[0][0] <= token:
        _, _, last, term = node.log_writes.popleft()
        if reign is not None and term == reign.term:
            reign.stored = last


def promised(node: Node, send: Send, vote: tuple[int, str] | None) -> None:
    """Check that a message waits until its term, and the ``vote`` if there is one, are durable."""
    m: Any = send.message
    if (
        node.hard[0] != m.term
        or (vote and node.hard != vote)
        or node.hard_token > (send.after or node.stored)
    ):
        why = (
            f"{node.core.id} sent a message ({type(m).__name__}, term {m.term}) without waiting for a "
            f"durable record of that term{' and vote' if vote else ''}; it last wrote (term, vote) = {node.hard}"
        )
        raise ViolationError("DurableFirst", why)


def started(cluster: Cluster, core: Raft, before: Node | None) -> Node:
    """Check that a restarted node has what was durable, and keeps its promise to a leader."""
    node = Node(cluster, core)
    if before is None:
        return node
    term, vote = before.durable_hard
    if core.term < term or (core.term == term and vote not in (None, core.vote)):
        why = (
            f"{core.id} had stored term {term} (voted for {vote}), but restarted in term {core.term} "
            f"(voted for {core.vote})"
        )
        raise ViolationError("VoteKept", why)
    had, has = ((log.last_index, log.last_term) for log in (before.core.log, core.log))
    if not before.log_writes and had != has:
        why = (
            f"the durable log of {core.id} ended at index {had[0]} (term {had[1]}), but after a restart "
            f"it ended at index {has[0]} (term {has[1]})"
        )
        raise ViolationError("LogKept", why)
    if core.config.reads == "lease" and before.bound_ns > core.now_ns:
        node.bound_ns = before.bound_ns
        leases.bound(node)
    snapshots.same_state(cluster, core)
    membership.latest_members(core)
    return node
