"""Invariants of the protocol version: it rises once all members support it, and no earlier."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from nodes.kernel import Receive
from nodes.raft.core import Raft
from nodes.raft.invariants.observed import Node, Peer, Reign, timeouts_since
from nodes.raft.invariants.violation import ViolationError, departs
from nodes.raft.messages import Heartbeat, HeartbeatReply


def uses(core: Raft, feature: str) -> None:
    """Check that a node may use a feature which the first release lacks."""
    if not core.version:
        raise ViolationError("VersionAgreed", f"{core.id} used {feature} at protocol version 0")


def cluster_uses(node: Node, feature: str) -> None:
    """Check a feature that a node may also use if it has missed the upgrade."""
    if not node.cluster.is_upgraded:
        uses(node.core, feature)


def reported(core: Raft, name: str, peer: Peer, m: HeartbeatReply, alone: bool) -> None:
    peer.report = peer.report or m
    if alone and core.version < min(m.agreed, core.last_version):
        why = f"{core.id} stayed at protocol version {core.version}, although {name} used version {m.agreed}"
        departs("VersionAgreed", why)


def differs_from_leader(core: Raft, m: Heartbeat, answer: HeartbeatReply | None) -> None:
    """Check that a follower adopts its leader's later version, and reports its own later one."""
    is_unreported = core.version > m.version and answer is not None and answer.round and not answer.agreed
    if is_unreported or core.version < min(m.version, core.last_version):
        departs(
            "VersionAgreed",
            f"{core.id} stayed at protocol version {core.version} without telling its leader, which used {m.version}",
        )


def upgraded(node: Node, events: Sequence[Any]) -> None:
    core, reign = node.core, node.reign
    change = f"{core.id} went from protocol version {node.version} to {core.version}"
    if not node.version < core.version == node.disk.version <= core.last_version:
        departs(
            "VersionAgreed",
            f"{change} and wrote {node.disk.version}; expected to write a later one, up to {core.last_version}",
        )
    if reign is not None and not node.version and len(events) == 1:
        is_told = type(events[0]) is Receive and getattr(events[0].message, "agreed", 0) > 0
        if not (is_told or _may_upgrade(core, reign, is_fresh=True)):
            raise ViolationError("VersionAgreed", f"{change}, although a member might not support that")
    node.version, node.cluster.is_upgraded = core.version, True


def stays_at_first_version(core: Raft, reign: Reign) -> None:
    """Check that a leader has a reason not to upgrade: some member may run the first release."""
    if any(peer.has_replied and peer.report is None for peer in reign.peers.values()):
        return  # a reply without a version looks like one of the first release
    if reign.reconfigured_round and all(reign.peers[n].round <= reign.reconfigured_round for n in core.peers):
        return  # it counts the remaining members at the next response
    if core.last_version and _may_upgrade(core, reign, is_fresh=core.fresh):
        departs("VersionAgreed", f"{core.id} did not upgrade its cluster from protocol version 0")


def _may_upgrade(core: Raft, reign: Reign, *, is_fresh: bool) -> bool:
    """Return whether all peers support an upgrade, or the cluster is new and none has objected in time."""
    reports = {name: m for name in core.peers if (m := reign.peers[name].report)}
    voters = core.members.voters
    fresh = sum(is_fresh if n == core.id else n in reports and reports[n].fresh for n in voters)
    is_new = timeouts_since(core, reign.since_ns) > 1 and 2 * fresh > len(voters)
    return (is_new or len(reports) == len(core.peers)) and all(m.version for m in reports.values())
