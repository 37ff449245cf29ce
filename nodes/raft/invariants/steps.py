"""Follows each step of a run, and passes its events and effects to the invariants that they concern."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial
from typing import Any

from nodes import kernel
from nodes.description import WatchesHosts, WatchesSyncs
from nodes.invariants.declared import Step
from nodes.kernel import (
    CancelTimer,
    Persist,
    Receive,
    Reply,
    Request,
    Send,
    SetTimer,
    Start,
    Stored,
    Timer,
    Trace,
)
from nodes.raft.core import LEADER, Raft
from nodes.raft.invariants import (
    chunks,
    clients,
    elections,
    forwarding,
    hand_over,
    heartbeats,
    membership,
    obligations,
    other_terms,
    persistence,
    replication,
    restarts,
    versions,
)
from nodes.raft.invariants.observed import Cluster, Node, Records
from nodes.raft.invariants.violation import departs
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


class RaftState(WatchesHosts, WatchesSyncs):
    """Raft's step invariants for one run. They end when a node has lost its disk, which Raft does not tolerate.

    They follow timers and writes in the core's own effects, so they also apply to a Raft inside another core.
    """

    def __init__(self) -> None:
        self._ended = False
        self._cluster = Cluster()

    def synced(self, node: str, token: int) -> None:
        if node in self._cluster.nodes:
            persistence.synced(self._cluster.nodes[node], token)

    def __call__(self, name: str, core: Any, given: Any, effects: Sequence[Any], now: kernel.Now) -> None:
        cluster = self._cluster
        cluster.event = given
        node = cluster.nodes.get(name)
        if node is None or node.core is not core:
            if self._ended or not isinstance(core, Raft):
                return
            if node is not None and node.disk.durable_hard[0] and not core.term and not core.log.last_index:
                self._ended, cluster.nodes = True, {}
                return
            node = cluster.nodes[name] = persistence.started(cluster, core, node)
        events = given if type(given) is list else (given,)
        alone = len(events) == 1
        before = reign = node.reign
        if core.role is not LEADER:
            reign = node.reign = None
        elif reign is None or reign.term != core.term:
            reign = node.reign = elections.elected(node, events)

        timer = ""
        for event in events:
            kind = type(event)
            if kind is Receive:
                m = event.message
                kind = type(m)
                if kind in _WITH_SENDERS_TERM and not m.term == node.term == core.term:
                    elections.other_term(node, event.src, m, effects, alone)
                if kind in _RECEIVED:
                    _RECEIVED[kind](node, event.src, m, effects, alone)
            elif kind is Stored:
                persistence.stored(node, event.token)
            elif kind is Timer:
                timer = event.name
                node.timers.discard(timer)
            elif kind is Request:
                clients.requested(node, event, effects, alone)
            elif kind is Start:
                node.disk.records = Records([], list(event.recovered))
            elif event is None and reign is not None:
                hand_over.retires(core, reign)

        for effect in effects:
            kind = type(effect)
            if kind is Send:
                check = _SENT.get(type(effect.message))
                if check is not None:
                    check(node, effect, events)
            elif kind is Trace:
                continue
            elif kind is SetTimer:
                node.timers.add(effect.name)
            elif kind is Persist:
                persistence.written(node, effect, alone)
                if not effect.sync:
                    persistence.unsynced(core, effect, effects)
            elif kind is Reply:
                if alone and reign is None:
                    forwarding.replied(node, before, effect, events[0])
                clients.answered(node, effect.client, effect.msg_id, effect.body, None)
            elif kind is CancelTimer:
                node.timers.discard(effect.name)

        if core.commit != node.commit or core.machine is not node.machine:
            replication.committed(node, events)
        if core.members is not node.members:
            membership.reconfigured(node, alone)
        if core.version != node.version:
            versions.upgraded(node, events)
        if reign is not None:
            if reign.served:
                clients.served(core, reign)
            if "heartbeat" not in node.timers:
                departs("TimerRuns", f"{name} was the leader, but had no heartbeat timer")
            if core.pre_votes is not None:
                departs("VotesGiven", f"{name} was the leader, but still had a set of pre-votes")
            if core.hand_over.successor != reign.successor:
                hand_over.chosen(core, reign, alone)
                if reign.successor:
                    hand_over.try_write(node, now)
            if timer == "heartbeat" and alone:
                obligations.ticked(node, reign)
        elif core.leader is None or timer or core.removed or "election" not in node.timers:
            elections.waits(node, effects, timed_out=alone and timer == "election")
        if core.leader != node.leader or core.term != node.term or core.vote != node.vote:
            if alone and before is not None and reign is None:
                obligations.stepped_down(node, before, effects, at_tick=timer == "heartbeat")
            forwarding.leader_changed(node, alone)
            elections.voted(node)
            node.needs_deliveries = True
        node.role, node.last_index = core.role, core.log.last_index
        if timer or (reign is None and type(given) is Stored):  # a follower's timer seldom fires
            cluster.tables.tick(core, Step(name, given, now.monotonic_ns), len(cluster.nodes))
        if node.needs_restart:
            restarts.try_out(node, partial(self.restarted, name, now), now)
        if node.needs_deliveries:
            other_terms.try_out(node, now)

    def restarted(self, name: str, now: kernel.Now, records: list[Any]) -> Raft:
        """Return a new Raft of the node ``name`` that has started from ``records``."""
        if name not in self.hosts:
            return restarts.plain_raft(self._cluster.nodes[name], now, records)
        restarted: Raft = self.hosts[name].restarted(records)
        return restarted


_WITH_SENDERS_TERM = {Heartbeat, HeartbeatReply, Append, Appended, InstallSnapshot, Vote, PreVote}
"""the messages from which a node must learn a later term"""

_RECEIVED: dict[type, Callable[[Node, str, Any, Sequence[Any], bool], None]] = {
    RequestPreVote: elections.asked,
    RequestVote: elections.asked,
    PreVote: elections.got_vote,
    Vote: elections.got_vote,
    Heartbeat: heartbeats.got_heartbeat,
    HeartbeatReply: heartbeats.got_reply,
    Append: replication.got_append,
    Appended: replication.got_appended,
    TakeOver: hand_over.got_take_over,
    InstallSnapshot: chunks.got_chunk,
    SnapshotArrived: chunks.got_snapshot_arrived,
    Forward: clients.got_forward,
    Forwarded: forwarding.got_forwarded,
}
"""Each gets the node, the sender, the message, the step's effects, and whether the message was its only event."""

_SENT: dict[type, Callable[[Node, Send, Sequence[Any]], None]] = {
    RequestPreVote: elections.sent_request,
    RequestVote: elections.sent_request_vote,
    PreVote: elections.sent_vote,
    Vote: elections.sent_vote,
    Heartbeat: heartbeats.sent_heartbeat,
    HeartbeatReply: heartbeats.sent_reply,
    Append: replication.sent_append,
    Appended: replication.sent_appended,
    TakeOver: hand_over.sent_take_over,
    InstallSnapshot: chunks.sent_chunk,
    SnapshotArrived: chunks.sent_snapshot_arrived,
    Forward: forwarding.sent_forward,
    Forwarded: clients.sent_forwarded,
}
"""Each gets the node, the effect, and the step's events."""
