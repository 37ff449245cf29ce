"""Follows each step of a run, and passes its events and effects to the invariants that they concern."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any

from nodes import kernel
from nodes.description import WatchesSyncs
from nodes.kernel import CancelTimer, Persist, Receive, Reply, Request, Send, SetTimer, Stored, Timer
from nodes.raft.core import CANDIDATE, LEADER, Raft
from nodes.raft.invariants import clients, elections, leases, membership, persistence, replication, snapshots
from nodes.raft.invariants.observed import KEPT_MAX, Cluster, Node, remember
from nodes.raft.invariants.violation import ViolationError
from nodes.raft.messages import (
    Append,
    Appended,
    Forward,
    Forwarded,
    Heartbeat,
    HeartbeatReply,
    InstallSnapshot,
    PreVote,
    RequestPreVote,
    RequestVote,
    SnapshotArrived,
    TakeOver,
    Vote,
)


class RaftState(WatchesSyncs):
    """Raft's step invariants for one run. They end when a node has lost its disk, which Raft does not tolerate."""

    def __init__(self) -> None:
        self._ended = False
        self._cluster = Cluster()

    def synced(self, node: str, token: int) -> None:
        if node in self._cluster.nodes:
            persistence.synced(self._cluster.nodes[node], token)

    def __call__(self, name: str, core: Any, given: Any, effects: Sequence[Any], _: kernel.Now) -> None:
        cluster = self._cluster
        node = cluster.nodes.get(name)
        if node is None or node.core is not core:
            if self._ended or not isinstance(core, Raft):
                return
            if node is not None and node.durable_hard[0] and not core.term and not core.log.last_index:
                self._ended, cluster.nodes = True, {}
                return
            node = cluster.nodes[name] = persistence.started(cluster, core, node)
        events = given if type(given) is list else (given,)
        alone, reign = len(events) == 1, node.reign
        if core.role is not LEADER:
            reign = node.reign = None
        elif reign is None or reign.term != core.term:
            reign = node.reign = elections.elected(cluster, core)

        for event in events:
            kind = type(event)
            if kind is Receive:
                _received(node, event.src, event.message, effects, alone)
            elif kind is Stored:
                persistence.stored(node, event.token)
            elif kind is Timer:
                node.timers.discard(event.name)
                if reign is not None and not core.version and event.name == "heartbeat":
                    membership.stays_at_first_version(core, reign)
            elif kind is Request:
                remember(node.arrivals, (event.client, event.msg_id), set()).add(node.beat)
                if reign is not None:
                    clients.arrived(cluster, reign, event.client, event.msg_id, event.body, None)

        for effect in effects:
            kind = type(effect)
            if kind is Send:
                check = _SENT.get(type(effect.message))
                if check is not None:
                    check(node, effect, events)
            elif kind is SetTimer:
                node.timers.add(effect.name)
            elif kind is Persist:
                persistence.written(node, effect)
            elif kind is Reply:
                clients.answered(node, effect.client, effect.msg_id, effect.body, None)
            elif kind is CancelTimer:
                node.timers.discard(effect.name)

        while reign is not None and reign.served:
            client, msg_id = reign.served.pop()
            if reign.routes.pop((client, msg_id), None):
                why = (
                    f"{name} did not send the response to {client}:{msg_id} through every node that "
                    "received the request"
                )
                raise ViolationError("RoutesAnswered", why)
        if core.commit != node.commit or core.machine is not node.machine:
            replication.committed(node, events)
        if core.members is not node.members:
            membership.reconfigured(node, alone)
        if core.term != node.term or core.vote != node.vote:
            elections.voted(node)
        if reign is None:
            if core.role is CANDIDATE or core.pre_votes is not None:
                elections.counted_votes(cluster, core)
            if "election" not in node.timers and not core.lacks_state and elections.must_stand(core):
                raise ViolationError(
                    "TimerRuns", f"{name} was eligible for election, but had no election timer"
                )
        elif "heartbeat" not in node.timers:
            raise ViolationError("TimerRuns", f"{name} was the leader, but had no heartbeat timer")
        elif core.pre_votes is not None:
            raise ViolationError("VotesGiven", f"{name} was the leader, but still had a set of pre-votes")
        elif core.successor != reign.successor:
            reign.successor = core.successor
            if alone and core.successor and not reign.is_healthy(core, core.successor):
                why = (
                    f"{name} chose the successor {core.successor}, which had not responded recently or had "
                    "reported damaged snapshots"
                )
                raise ViolationError("QuorumKept", why)
        node.role, node.last_index, node.version = core.role, core.log.last_index, core.version


def _received(node: Node, src: str, m: Any, effects: Sequence[Any], alone: bool) -> None:
    """Check the handling of a message. ``alone``: it was the step's only event."""
    core, kind, reign = node.core, type(m), node.reign
    if kind is Heartbeat or kind is Append or kind is InstallSnapshot:
        node.heard_ns = core.now_ns
        if m.term < node.term:
            elections.rejected(node, src, m, effects, alone)
        elif kind is Heartbeat and m.term >= node.beat[0]:
            node.beat = m.term, m.time
    elif kind is HeartbeatReply:
        if reign is not None and m.term == reign.term:
            membership.responded(core, reign, src, m, alone)
        if reign is not None and alone and (core.config.reads == "lease" or len(reign.began) > KEPT_MAX):
            leases.confirmed(node, reign)
    elif kind is Appended:
        if reign is not None:
            if m.ok and m.term == reign.term and m.index > reign.acknowledged.get(src, 0):
                reign.acknowledged[src] = m.index
            if alone:
                replication.counted_copies(core, reign)
                if not m.ok and m.term == reign.term and src in node.members:
                    replication.repairs(core, src, m, effects)
    elif kind is not Vote and kind is not PreVote:
        if kind is Forward and reign is not None:
            clients.arrived(node.cluster, reign, m.client, m.client_msg_id, m.body, src)
            if alone and core.log.last_index > node.last_index:
                clients.accepted_copy(core, m)
        elif kind is SnapshotArrived:
            if alone and reign and m.term == reign.term and not m.index and src in node.members:
                reign.damaged_ns[src] = core.now_ns
        elif alone and (kind is RequestPreVote or kind is RequestVote):
            elections.asked(node, src, m, effects)
        return
    if m.term == core.term:
        return
    if (
        alone
        and m.term < node.term
        and any(type(effect) is not kernel.Trace for effect in effects)
        and (kind is Appended or kind is HeartbeatReply or kind is Vote)
        and not membership.may_change_members(core, effects)
    ):
        why = (
            f"{core.id} was in term {node.term}, but acted on a stale {kind.__name__} message (term "
            f"{m.term}) from {src}"
        )
        raise ViolationError("StaleRejected", why)
    if m.term > core.term:
        why = (
            f"{core.id} stayed in term {core.term} after receiving a message ({kind.__name__}) with the "
            f"higher term {m.term} from {src}"
        )
        raise ViolationError("TermAdopted", why)


_SENT: dict[type, Callable[[Node, Send, Sequence[Any]], None]] = {
    Vote: elections.sent_vote,
    PreVote: elections.sent_vote,
    RequestVote: elections.sent_request_vote,
    Appended: replication.sent_appended,
    InstallSnapshot: snapshots.sent_snapshot,
    Heartbeat: leases.sent_heartbeat,
    HeartbeatReply: leases.sent_heartbeat_reply,
    TakeOver: leases.sent_take_over,
    SnapshotArrived: snapshots.sent_snapshot_arrived,
    Forward: clients.sent_forward,
    Forwarded: clients.sent_forwarded,
}
