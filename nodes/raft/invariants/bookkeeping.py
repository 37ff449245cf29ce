"""Invariants of a node's tables and derived fields: each entry has an owner, and each field its true value."""

from __future__ import annotations

from nodes.raft.core import Raft
from nodes.raft.invariants.violation import departs
from nodes.raft.log import Log

SCANNED_MAX = 100
"""the most entries that one check reads"""


def elected(core: Raft) -> None:
    """Check that a new leader has nothing left over from an earlier term."""
    left = {
        "waiting writes": core.pending,
        "waiting reads": core.reads.queued or core.reads.confirming,
        "forwarded requests": core.forwarded,
        "a learner's deadline": core.catch_up,
        "a leadership transfer": core.successor or core.hand_over.asked,
    }
    for what, value in left.items():
        if value:
            departs("NothingLeft", f"{core.id} began term {core.term} with {what}")


def pending_writes(core: Raft) -> None:
    """Check that each waiting write has an uncommitted entry. Its retries wait for that, and append none."""
    if core.log.last_index - core.commit > SCANNED_MAX:
        return
    owners = {(entry.client, entry.msg_id) for entry in core.log.slice(core.commit + 1)}
    change = core.members.change
    if change and (core.members.under_way or core.commit < core.configurations.latest[0]):
        owners.add((change.client, change.msg_id))
    for client, msg_id in sorted(core.pending.keys() - owners):
        departs("NothingLeft", f"{core.id} let request {client}:{msg_id} wait without an uncommitted entry")


def log_sizes(core: Raft) -> None:
    """Check the sizes of the last entries, on which all limits rest, against those in a new log."""
    log = core.log
    start = max(log.start, log.last_index - SCANNED_MAX)
    new = Log(start)
    new.extend(log.slice(start + 1))
    has, expected = ((one.last_index, one.bytes_between(start, one.last_index)) for one in (log, new))
    if has != expected:
        departs(
            "NothingLeft",
            f"{core.id} counted (last index, bytes) = {has} after entry {start}; its entries gave {expected}",
        )
