"""Invariants of the members, their addresses and their protocol versions (thesis 4)."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from nodes.kernel import Trace
from nodes.raft.config import MS
from nodes.raft.core import LEADER, Raft
from nodes.raft.invariants.observed import Cluster, Node, Reign, names
from nodes.raft.invariants.violation import ViolationError
from nodes.raft.messages import HeartbeatReply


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
            raise ViolationError("QuorumKept", why)
        reign.confirm(core, node.members)
    if core.id in node.members and core.id not in core.members:
        node.cluster.left.add(core.id)
    node.members = core.members


def latest_members(core: Raft) -> None:
    log, members = core.log, core.members
    logged = (log[index].members for index in range(log.last_index, log.start, -1))
    latest = next(filter(None, logged), None) or core.configurations.at(log.start)[1]
    if names(members) != names(latest):
        why = (
            f"{core.id} used the configuration (voters, learners) = {names(members)}, but the latest one "
            f"in its log was {names(latest)}"
        )
        raise ViolationError("LatestMembers", why)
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
        raise ViolationError(
            "Reachable", f"{core.id} tried to respond to {peer} without knowing that node's address"
        )


def may_change_members(core: Raft, effects: Sequence[Any]) -> bool:
    """Return whether a membership change is in progress. A leader may take its next step after any event."""
    return core.unsettled or any(type(e) is Trace and e.kind == "members" for e in effects)


def responded(core: Raft, reign: Reign, peer: str, m: HeartbeatReply, alone: bool) -> None:
    reign.answered[peer], reign.active_ns[peer] = max(m.round, reign.answered.get(peer, 0)), core.now_ns
    if not core.version and peer in core.peers:
        reign.versions.setdefault(peer, m)
    if alone and core.version < min(m.agreed, core.last_version) and peer in core.peers:
        why = f"{core.id} stayed at protocol version {core.version}, although {peer} used version {m.agreed}"
        raise ViolationError("VersionAgreed", why)


def stays_at_first_version(core: Raft, reign: Reign) -> None:
    """Check that a leader has a reason not to upgrade: some member may run the first release."""
    voters, versions = core.members.voters, reign.versions
    fresh = sum(core.fresh if n == core.id else n in versions and versions[n].fresh for n in voters)
    waited = core.now_ns - reign.since_ns > core.config.election_ms_max * MS
    if waited and core.last_version and 2 * fresh > len(voters) and all(m.version for m in versions.values()):
        raise ViolationError(
            "VersionAgreed", f"{core.id} did not upgrade a new cluster from protocol version 0"
        )
