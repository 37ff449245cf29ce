"""Invariants of snapshots and log compaction (thesis 5.1)."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any
from zlib import crc32

import msgspec

from nodes.kernel import Send
from nodes.raft.core import Raft
from nodes.raft.invariants.observed import Cluster, Node, names, remember
from nodes.raft.invariants.violation import ViolationError

_encode = msgspec.msgpack.Encoder().encode


def sent_snapshot(node: Node, send: Send, _: Sequence[Any]) -> None:
    m: Any = send.message
    core = node.core
    if m.piece.index > core.commit:
        why = (
            f"{core.id} sent a snapshot taken at index {m.piece.index}, but had applied entries only up "
            f"to index {core.commit}"
        )
        raise ViolationError("SameState", why)
    if m.piece.number == 1:
        same_state(node.cluster, core)


def sent_snapshot_arrived(node: Node, send: Send, _: Sequence[Any]) -> None:
    m: Any = send.message
    if not m.number:
        return
    if (m.term, m.index) == node.chunk[:2] and m.number < node.chunk[2]:
        why = (
            f"{node.core.id} went back from chunk {node.chunk[2]} to chunk {m.number} while receiving the "
            f"snapshot at index {m.index}"
        )
        raise ViolationError("RepairAdvances", why)
    node.chunk = m.term, m.index, m.number


def bounded(core: Raft) -> None:
    """Check the applied entries in memory. They are dropped in batches, so they may exceed a limit somewhat."""
    log, config = core.log, core.config
    entries, size = core.commit - log.start, log.bytes_between(log.start, core.commit)
    if entries > 2 * config.log_entries_max or size > 2 * config.log_bytes_max:
        why = f"{core.id} kept too many applied log entries in memory ({entries} entries, {size} bytes)"
        raise ViolationError("LogBounded", why)


def same_state(cluster: Cluster, core: Raft) -> None:
    """Compare the whole state with any earlier one at this index. Called where a snapshot is made or loaded."""
    if core.lacks_state or not core.commit:
        return
    sessions, at = core.sessions, core.commit
    live = [item for item in sessions.items() if sessions.has_seen(item[0], item[1][0])]
    state = crc32(_encode((core.machine.figures, core.machine.tables, sessions.now, live)))
    if remember(cluster.states, at, state) != state:
        why = f"{core.id}'s data or sessions at index {at} differed from those seen earlier at that index"
        raise ViolationError("SameState", why)
    members = names(core.configurations.at(at)[1])
    if members[0] and (known := remember(cluster.configurations, at, members)) != members:
        why = (
            f"{core.id} had the configuration (voters, learners) = {members} at index {at}, but "
            f"{known} was seen earlier at that index"
        )
        raise ViolationError("LatestMembers", why)
