"""Invariants of the members, their changes and their addresses (thesis 4)."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from nodes.kernel import Trace
from nodes.raft import changes
from nodes.raft.config import MS
from nodes.raft.configurations import Change, Configuration
from nodes.raft.core import LEADER, Raft
from nodes.raft.invariants import leases, versions
from nodes.raft.invariants.observed import Cluster, Node, Reign, names, sent, timeouts_since
from nodes.raft.invariants.violation import ViolationError, departs
from nodes.raft.messages import PreVote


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
        lag_ns = 2 * (core.config.election_ms_max + 2 * core.config.heartbeat_ms) * MS
        healthy = [n for n in after if reign.is_healthy(core, n) and reign.peers[n].stalled_ns <= lag_ns]
        if alone and len(after) < len(before) and 2 * len(healthy) <= len(after):
            why = (
                f"{core.id} reduced the voters to {after}, of which only {healthy} were responsive, kept up and "
                "had usable snapshots"
            )
            departs("QuorumKept", why)
        if alone and core.members.change is not None:
            if node.members.change is None:  # an earlier change proves that all members have upgraded
                versions.uses(core, "a membership change")
            _stepped(core, reign, node.members, core.members.change)
            _tells_outcome(core, reign, node.members, core.members.change)
            _keeps_addresses(core, node.members)
        reign.confirm(core, node.members)
        reign.reconfigured_ns, reign.reconfigured_round = core.now_ns, reign.round
        for name in core.members.learners:
            reign.peers[name].stalled_ns = 0
        for peer in reign.peers.values():
            peer.wants_rest = False
        reign.owed.clear()
    if core.id in node.members and core.id not in core.members:
        node.cluster.left.add(core.id)
    node.members = core.members
    if reign is not None and alone:
        leases.confirmed(node, reign)


def _stepped(core: Raft, reign: Reign, before: Configuration, change: Change) -> None:
    """Check that a leader may take this step of a change."""
    after, request, earlier = core.members, (change.client, change.msg_id), before.under_way
    learner = reign.peers[change.joins]
    joined, left = after.voters.keys() - before.voters, before.voters.keys() - after.voters
    if earlier is not None and (earlier.client, earlier.msg_id) != request:
        wrong = "began while another change was unfinished"
    elif earlier is None and change.client and core.sessions.has_seen(*request):
        wrong = "was executed again"
    elif reign.successor and core.successor:
        wrong = "went on during a leadership transfer"
    elif not after.voters or left - {change.leaves} or joined - before.learners.keys():
        wrong = f"turned {names(before)} into {names(after)}"
    elif left and change.joins and change.joins not in after.voters:
        wrong = f"removed {change.leaves} before {change.joins} had a vote"
    elif joined and _lags(core, reign.copy_of(core, change.joins), before):
        wrong = f"gave {change.joins} a vote before it had caught up"
    elif (
        before.learners.keys() - after.learners - joined
        and learner.chunk is None
        and timeouts_since(core, reign.reconfigured_ns) < changes.PATIENCE / 2
    ):
        wrong = f"gave up on {change.joins} too early"
    else:
        return
    departs("ChangeInSteps", f"at {core.id}, {change.kind} {wrong}")


def _lags(core: Raft, index: int, members: Configuration) -> bool:
    """Return whether a log up to ``index`` lacks a configuration, or an entry that is two election timeouts old."""
    log = core.log
    age_ms = log.last_time - log[min(max(index, log.start) + 1, log.last_index)].time
    return index < _logged_at(core, members) or age_ms > 2 * core.config.election_ms_max


def _keeps_addresses(core: Raft, before: Configuration) -> None:
    """Check that a step of a change loses no address. A node that joins later has only the log to go by."""
    known = before.voters | before.learners
    for name, address in (core.members.voters | core.members.learners).items():
        if not address and known.get(name, core.configurations.book.get(name)):
            departs("Reachable", f"{core.id} left the address of {name} out of a configuration")


def _logged_at(core: Raft, members: Configuration) -> int:
    """Return the index of a configuration's entry; 1 if it was compacted."""
    log = core.log
    return next((index for index in range(log.last_index, log.start, -1) if log[index].members == members), 1)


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


def tells_removed(core: Raft, candidate: str, effects: Sequence[Any]) -> None:
    """Check that a candidate outside the cluster learns of that. It would campaign for ever."""
    is_applied = core.members.change is not None and core.configurations.latest[0] <= core.commit
    notice = sent(effects, candidate, PreVote)
    if is_applied and not core.lacks_state and not (notice and notice.removed):
        departs("RemovalIsTrue", f"{core.id} did not tell the candidate {candidate} that it was removed")


def leaving(core: Raft) -> set[str]:
    """Return the other voters whose removal may be uncommitted. One of them may have the only state."""
    at = core.configurations.latest[0]
    before = core.configurations.at(at - 1)[1].voters if at > core.commit else ()
    return {name for name in before if name != core.id and name not in core.members}


def latest_members(core: Raft) -> None:
    log, members = core.log, core.members
    at = next((index for index in range(log.last_index, log.start, -1) if log[index].members), log.start)
    latest = (at > log.start and log[at].members) or core.configurations.at(log.start)[1]
    if max(core.configurations.latest[0], core.commit) != max(at, core.commit):
        departs(
            "LatestMembers",
            f"{core.id} dated its last configuration to index {core.configurations.latest[0]}, unlike its log",
        )
    if members is not latest and names(members) != names(latest):
        why = (
            f"{core.id} used the configuration (voters, learners) = {names(members)}, but the latest one "
            f"in its log was {names(latest)}"
        )
        raise ViolationError("LatestMembers", why)
    if set(core.peers) < {*members.voters, *members.learners} - {core.id}:
        departs("LatestMembers", f"{core.id} had only the peers {core.peers} in {names(members)}")
    if core.quorum != len(members.voters) // 2 + 1:
        why = f"{core.id} treated {core.quorum} nodes as a majority of {sorted(members.voters)}"
        raise ViolationError("LatestMembers", why)


def reaches(cluster: Cluster, core: Raft, peer: str) -> None:
    """Check that a response can be delivered, whatever this node's log lists (4.1). Removed nodes are exempt."""
    if not core.configurations.book or core.address(peer) or peer in cluster.left:
        return
    if core.id in cluster.founders and peer in core.configurations.book and peer not in core.members:
        return  # the host has had its address since the start
    if peer in cluster.nodes and peer in cluster.nodes[peer].members:
        departs("Reachable", f"{core.id} tried to respond to {peer} without knowing that node's address")


def may_change_members(core: Raft, effects: Sequence[Any]) -> bool:
    """Return whether a membership change is in progress. A leader may take its next step after any event."""
    return core.unsettled or any(type(e) is Trace and e.kind == "members" for e in effects)


def listed(core: Raft, listing: dict[str, dict[str, str]]) -> None:
    """Check that the response to ``members`` shows the committed configuration."""
    members = core.configurations.at(core.commit)[1]
    expected = dict.fromkeys(members.voters, "voter") | dict.fromkeys(members.learners, "learner")
    if {name: member["state"] for name, member in listing.items()} != expected:
        raise ViolationError("ReadConfirmed", f"{core.id} listed the members {listing}; expected {expected}")
