"""Invariants of the members and their changes (thesis 4)."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from nodes.kernel import TEMPORARILY_UNAVAILABLE, Reply, Request, Trace
from nodes.raft.configurations import Change, Configuration
from nodes.raft.core import LEADER, Raft
from nodes.raft.invariants import leases
from nodes.raft.invariants.observed import Node, Reign, names
from nodes.raft.invariants.violation import ViolationError, departs


def reconfigured(node: Node, alone: bool) -> None:
    core, reign = node.core, node.reign
    latest_members(core)
    if reign is not None and node.role is LEADER:
        before, after = sorted(node.members.voters), sorted(core.members.voters)
        uncommitted = sum(entry.members is not None for entry in core.log.slice(core.commit + 1))
        if len({*before} ^ {*after}) > 1 or uncommitted > 1:
            why = (
                f"{core.id} changed the voters from {before} to {after}, with {uncommitted} uncommitted "
                "configurations; at most one voter may change, and at most one configuration be uncommitted"
            )
            raise ViolationError("OneChange", why)
        healthy = [name for name in after if reign.is_healthy(core, name)]
        if alone and len(after) < len(before) and 2 * len(healthy) <= len(after):
            why = (
                f"{core.id} reduced the voters to {after}, of which only {healthy} were responsive and "
                "had usable snapshots"
            )
            departs("QuorumKept", why)
        if alone and core.members.change is not None:
            _tells_outcome(core, reign, node.members, core.members.change)
        reign.confirm(core, node.members)
        reign.reconfigured_round = reign.round
        reign.owed.clear()
    node.members = core.members
    if reign is not None and alone:
        leases.confirmed(node, reign)


def asked_to_remove(core: Raft, reign: Reign, request: Request, effects: Sequence[Any]) -> None:
    """Check that a leader puts off a removal only for a reason. To a history's checkers, any request may fail."""
    members = core.members
    is_declined = any(type(e) is Reply and e.body.get("code") == TEMPORARILY_UNAVAILABLE for e in effects)
    is_ready = core.version and core.commit >= max(core.term_start, core.configurations.latest[0])
    is_known = core.sessions.has_seen(request.client, request.msg_id)
    has_reason = core.lacks_state or core.successor or core.unsettled or is_known
    if (
        is_declined and is_ready and not has_reason and type(core) is Raft
    ):  # a subclass may have further reasons
        rest = [name for name in members.voters if name != request.body.get("member")]
        if 2 * sum(reign.keeps_up(core, name) for name in rest) > len(rest):
            departs(
                "RefusalHasReason", f"{core.id} declined a removal, although a majority of {rest} kept up"
            )


def _tells_outcome(core: Raft, reign: Reign, before: Configuration, change: Change) -> None:
    """Check that the response to a change, if it has one yet, says what has happened."""
    after = core.members
    code = change.reply and change.reply.get("code")
    is_possible = change.joins not in before and (not change.leaves or change.leaves in before)
    is_done = change.leaves not in after and (not change.joins or change.joins in after.voters)
    if code:
        book, copies = core.configurations.book, reign.requests.get((change.client, change.msg_id))
        has_address = not book or change.joins in book or (copies and "address" in copies[0][0])
        lacks_address = change.joins and not has_address
        is_last = not change.joins and len(before.voters) == 1
        is_true = (
            after.voters == before.voters
            and not after.learners
            and bool(not is_possible or lacks_address or is_last)
        )
    else:
        is_true = is_done == (change.reply is not None) and (is_possible or before.under_way is not None)
    if not is_true:
        why = f"at {core.id}, {change.kind} turned {names(before)} into {names(after)} and responded {change.reply}"
        departs("ChangeInSteps", why)


def reported_removal(node: Node, peer: str, index: int) -> None:
    """Check a notice of removal. Its receiver stops campaigning, so the sender must not need its snapshot."""
    core = node.core
    at, members = core.configurations.at(core.commit)
    if index > core.commit or core.lacks_state or not at or (at <= index and peer in members):
        raise ViolationError(
            "RemovalIsTrue",
            f"{core.id} told {peer} that it was removed by index {index}, without having applied such a change",
        )


def latest_members(core: Raft) -> None:
    log, members = core.log, core.members
    at = next((index for index in range(log.last_index, log.start, -1) if log[index].members), log.start)
    latest = (at > log.start and log[at].members) or core.configurations.at(log.start)[1]
    if members is not latest and names(members) != names(latest):
        why = (
            f"{core.id} used the configuration (voters, learners) = {names(members)}, but the latest one "
            f"in its log was {names(latest)}"
        )
        raise ViolationError("LatestMembers", why)
    if core.quorum != len(members.voters) // 2 + 1:
        why = f"{core.id} treated {core.quorum} nodes as a majority of {sorted(members.voters)}"
        raise ViolationError("LatestMembers", why)


def may_change_members(core: Raft, effects: Sequence[Any]) -> bool:
    """Return whether a membership change is in progress. A leader may take its next step after any event."""
    return core.unsettled or any(type(e) is Trace and e.kind == "members" for e in effects)


def listed(core: Raft, listing: dict[str, dict[str, str]]) -> None:
    """Check that the response to ``members`` shows the committed configuration."""
    members = core.configurations.at(core.commit)[1]
    expected = dict.fromkeys(members.voters, "voter") | dict.fromkeys(members.learners, "learner")
    if {name: member["state"] for name, member in listing.items()} != expected:
        raise ViolationError("ReadConfirmed", f"{core.id} listed the members {listing}; expected {expected}")
