"""Invariants of writes and restarts (thesis 3.8)."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from nodes.kernel import Persist, Send
from nodes.raft.config import LONG_AGO, MS
from nodes.raft.core import Raft
from nodes.raft.invariants import bookkeeping, clients, leases, membership, snapshots
from nodes.raft.invariants.observed import KEPT_MAX, TERM, VOTE, Cluster, Node, Records
from nodes.raft.invariants.violation import ViolationError, departs
from nodes.raft.messages import Entries, HardState


def written(node: Node, write: Persist, alone: bool) -> None:
    core, disk = node.core, node.disk
    if disk.records is None and write.compacts == "begins":
        disk.records = Records()
    if disk.records is not None:
        disk.records.write(write)
        if len(disk.records.since) > KEPT_MAX:
            disk.records = None
    if write.compacts:
        snapshots.written(node, write, alone)
        return
    for record in write.records:
        if type(record) is Entries:
            first, entries = record.first, record.entries
            last = first + len(entries) - 1
            if first > disk.last_index + 1 or (
                last < disk.last_index and (disk.hard[0], last) < disk.acknowledged
            ):
                raise ViolationError(
                    "LogKept",
                    f"{core.id} wrote the entries {first} to {last}, which left a gap or dropped acknowledged ones",
                )
            disk.last_index = last
            disk.log_writes.append((write.token, first, last, core.term))
            if first <= node.last_index or [entry for entry in entries if entry.members]:
                membership.latest_members(core)
                bookkeeping.log_sizes(core)
                node.sample_restart("entries", first <= node.last_index, disk.is_compacting)
            if node.reign is not None and entries[0].term == node.reign.term:
                clients.appended(node, node.reign, record, alone)
        elif type(record) is HardState:
            disk.hard, disk.hard_token = (record.term, record.vote), write.token
            disk.version = record.version
            disk.hard_writes.append((write.token, disk.hard))
            if disk.is_compacting or core.lacks_state:
                node.sample_restart("term", core.lacks_state)


def unsynced(core: Raft, write: Persist, effects: Sequence[Any]) -> None:
    """Check a write without a sync. The node will be told that it is stored, so no promise may rest on it."""
    promises = [r for r in write.records if type(r) is Entries or (type(r) is HardState and r.vote)]
    is_needed = bool(write.records) if write.compacts == "ends" else bool(promises) and not write.compacts
    if is_needed and not any(type(e) is Persist and e.sync and e.token > write.token for e in effects):
        raise ViolationError(
            "DurableFirst", f"{core.id} wrote a vote, entries or a leader's snapshot without a sync"
        )


def synced(node: Node, token: int) -> None:
    """Note the term and vote that a restart must find, even if the node never gets ``Stored``."""
    disk = node.disk
    while disk.hard_writes and disk.hard_writes[0][0] <= token:
        disk.durable_hard = disk.hard_writes.popleft()[1]


def stored(node: Node, token: int) -> None:
    core, disk, reign = node.core, node.disk, node.reign
    disk.stored = token
    if disk.hard_writes:
        synced(node, token)
    if disk.is_compacting:
        snapshots.goes_on(core, token)
    while disk.log_writes and disk.log_writes[0][0] <= token:
        _, _, last, term = disk.log_writes.popleft()
        if reign is not None and term == reign.term:
            reign.stored = last


def promised(node: Node, send: Send, vote: tuple[int, str] | None) -> None:
    """Check that a message waits until its term, and the ``vote`` if there is one, are durable."""
    m: Any = send.message
    disk = node.disk
    if (
        disk.hard[0] != m.term
        or (vote and disk.hard != vote)
        or disk.hard_token > (send.after or disk.stored)
    ):
        why = (
            f"{node.core.id} sent a message ({type(m).__name__}, term {m.term}) without waiting for a "
            f"durable record of that term{' and vote' if vote else ''}; it last wrote (term, vote) = {disk.hard}"
        )
        raise ViolationError("DurableFirst", why)


def started(cluster: Cluster, core: Raft, before: Node | None) -> Node:
    """Check that a restarted node has what was durable, and keeps its promise to a leader."""
    node = Node(cluster, core)
    cluster.check(TERM, core)
    cluster.check(VOTE, core)
    if before is None:
        return node
    term, vote = before.disk.durable_hard
    if core.term < term or (core.term == term and vote not in (None, core.vote)):
        why = (
            f"{core.id} had stored term {term} (voted for {vote}), but restarted in term {core.term} "
            f"(voted for {core.vote})"
        )
        raise ViolationError("VoteKept", why)
    had, has = ((log.last_index, log.last_term) for log in (before.core.log, core.log))
    if not before.disk.log_writes and had != has:
        why = (
            f"the durable log of {core.id} ended at index {had[0]} (term {had[1]}), but after a restart "
            f"it ended at index {has[0]} (term {has[1]})"
        )
        raise ViolationError("LogKept", why)
    kept = min([had[0], *(first - 1 for _, first, _, _ in before.disk.log_writes)])
    if has[0] < kept:
        raise ViolationError(
            "LogKept", f"{core.id} had stored entry {kept}, but after a restart its log ended at {has[0]}"
        )
    if before.disk.acknowledged[0] == core.term:  # those that waited for the other entries may not have left
        node.disk.acknowledged = min(before.disk.acknowledged, (core.term, kept))
    if not before.disk.hard_writes and core.version < before.version:
        departs("VersionAgreed", f"{core.id} forgot protocol version {before.version} in a restart")
    if core.commit < core.log.start:
        raise ViolationError("LogKept", f"{core.id} restarted with a gap between its state and its log")
    if before.bound_ns != LONG_AGO:  # a node cannot tell for how long it was down
        before.bound_ns = core.now_ns + core.config.election_ms_min * MS
    if core.config.reads == "lease" and before.bound_ns > core.now_ns:
        node.bound_ns = before.bound_ns
        leases.bound(node)
    snapshots.same_state(cluster, core)
    membership.latest_members(core)
    return node
