"""Invariants of a leader's liveness: it finishes the work that nothing keeps it from.

They are checked at heartbeat ticks. Deadlines count *round trips*, so that no fault can make a leader miss one. A
round trip ends once a majority has responded to a new heartbeat round, and the entries from before it are committed.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from nodes.kernel import Reply, Send
from nodes.raft import changes
from nodes.raft.config import LARGE_BYTES, LONG_AGO, MS
from nodes.raft.core import PATIENCE, SHARING_TIMEOUTS, Raft
from nodes.raft.invariants import bookkeeping, chunks, hand_over, leases, snapshots, versions
from nodes.raft.invariants.observed import Node, Peer, Reign, held_ms, is_alone, majority_of, timeouts_since
from nodes.raft.invariants.violation import departs
from nodes.raft.messages import TakeOver

TRIPS_MAX = 2
"""for how many whole round trips work may stay undone. A read may have to wait for the batch before it"""
NEGLECTED_MAX = 4
"""at how many ticks a follower that lags may be sent nothing, if they span more than two election timeouts"""


def ticked(node: Node, reign: Reign) -> None:
    core = node.core
    last = core.log.last_index
    if not core.version:
        versions.stays_at_first_version(core, reign)
    if reign.successor:
        hand_over.ticked(core, reign)
    if core.lacks_state:
        if timeouts_since(core, reign.since_ns) > SHARING_TIMEOUTS + 1:
            departs("LeaderYields", f"{core.id} had no state, but did not give up leading")
        return
    is_heard, recently_ns = True, core.now_ns - 2 * core.config.election_ms_max * MS
    for name in core.peers:
        peer = reign.peers[name]
        if peer.active_ns < recently_ns:
            is_heard = False
        if peer.acknowledged < last or peer.damaged_ns >= reign.ticked_ns:
            _serves(core, reign, name, peer)
        if peer.chunk is not None:
            chunks.ticked(node, name, peer)
    reign.ticked_ns = core.now_ns
    if not is_heard:
        _hears_majority(node, reign, recently_ns)
        if core.rounds.confirmed > reign.confirmed:
            leases.confirmed(node, reign)
    _works(core, reign)


def _works(core: Raft, reign: Reign) -> None:
    if core.pending:
        bookkeeping.pending_writes(core)
    if core.machine.due is not None and core.version and not (reign.unbinding_round or reign.successor):
        _keeps_time(core, reign, core.machine.due)
    if core.commit < core.log.last_index:
        _commits(core, reign)
    if reign.routes or reign.owed or core.members.change is not None:
        _finishes(core, reign)
    if core.sessions._readers:
        snapshots.closed(core)


def _keeps_time(core: Raft, reign: Reign, due_ms: int) -> None:
    """Check that the log's time reaches a deadline of the state machine, even if no client writes."""
    if reign.stamp[0] < due_ms < reign.time_ms(core) - core.config.election_ms_max:
        departs("TimeFlows", f"{core.id} appended no entry after the deadline at {due_ms} ms")


def _serves(core: Raft, reign: Reign, name: str, peer: Peer) -> None:
    """Check that a follower which responds and lags is sent entries or chunks."""
    is_on_trial = core.commit >= max(core.term_start, core.configurations.latest[0]) and not reign.successor
    if peer.acknowledged < core.commit and (is_on_trial or name in core.members.voters):
        peer.stalled_ns += min(core.now_ns - reign.ticked_ns, core.config.heartbeat_ms * MS)
    if peer.round <= peer.counted_round or (peer.was_damaged and core.commit < core.term_start):
        return  # what it was sent may still be on its way, or the leader's state may be too old for it
    if not peer.neglected:
        peer.needy_ns = core.now_ns
    peer.counted_round = peer.round
    peer.neglected += 1
    if (
        peer.neglected > NEGLECTED_MAX
        and peer.active_ns - peer.needy_ns > 2 * core.config.election_ms_max * MS
    ):
        departs(
            "RepairAdvances",
            f"{name} lagged and responded to heartbeats, but {core.id} sent it nothing for two election timeouts",
        )


def _hears_majority(node: Node, reign: Reign, recently_ns: int) -> None:
    """A follower responds between any two large messages, so they explain only the longest one's pause."""
    core, is_busy = node.core, node.busy_ns >= recently_ns
    peers = [reign.peers[name] for name in core.members.voters if name != core.id]
    heard = [
        max(peer.active_ns, peer.acknowledged_ns) + node.longest_pause_ns if is_busy else peer.active_ns
        for peer in peers
    ]
    if core.id in core.members.voters:
        heard.append(core.now_ns)
    if max(reign.reconfigured_ns, majority_of(heard)) < recently_ns:
        departs(
            "LeaderYields",
            f"{core.id} stayed the leader, although no majority had responded for two election timeouts",
        )


def _commits(core: Raft, reign: Reign) -> None:
    index = majority_of([reign.copy_of(core, name) for name in core.members.voters])
    if index > core.commit and index >= core.term_start and index >= core.configurations.latest[0]:
        departs("CommitAdvances", f"{core.id} did not commit entry {index}, which a majority had stored")


def _finishes(core: Raft, reign: Reign) -> None:
    """At the end of a round trip, check that no work has been due for too many of them."""
    if reign.owed:
        reign.confirm(core, core.members)
        is_confirmed = reign.confirmed > reign.trip[0] or is_alone(core, core.members)
        if not is_confirmed or core.commit < reign.trip[1]:
            return
    reign.trip = reign.round, core.log.last_index
    reign.owed = {work: reign.owed.get(work, 0) + 1 for work in _due(core, reign)}
    for work, trips in reign.owed.items():
        if trips > TRIPS_MAX:
            what = f"respond to request {work[0]}:{work[1]}" if work else "finish a membership change"
            departs("WorkFinished", f"{core.id} did not {what}, although a majority kept up with it")


def _due(core: Raft, reign: Reign) -> list[tuple[str, int] | None]:
    """Return the requests that wait for nothing but the majority, and None if a membership change does."""
    members = core.members
    due: list[tuple[str, int] | None] = []
    for key in reign.routes:
        body = reign.requests[key][0][0] if key in reign.requests else None
        if body and not (held_ms(core, body) or (members.under_way and body["type"] in changes.FIELDS)):
            due.append(key)
    if (
        (members.under_way or core.id not in members)
        and not reign.successor
        and core.version == core.last_version
    ):
        is_hopeless = any(_is_lost(core, reign, name) for name in members.learners if name != core.id)
        if is_hopeless or all(reign.keeps_up(core, name) for name in members.learners or members.voters):
            due.append(None)
    return due


def _is_lost(core: Raft, reign: Reign, learner: str) -> bool:
    """Return whether a learner has taken nothing for longer than a leader should give it."""
    peer, log = reign.peers[learner], core.log
    size = log.bytes_between(log.start, log.last_index) + (len(peer.chunk.piece.state) if peer.chunk else 0)
    # The end of a snapshot's transfer, after ``PATIENCE``, begins a new round.
    timeouts = changes.PATIENCE + 1 + (PATIENCE + 1 if peer.chunk else 0)
    stalled_ns = min(peer.stalled_ns, core.now_ns - max(peer.acknowledged_ns, peer.chunk_ns))
    may_be_busy = size >= LARGE_BYTES and peer.active_ns != LONG_AGO
    return not may_be_busy and stalled_ns > timeouts * core.config.election_ms_max * MS


def stepped_down(node: Node, reign: Reign, effects: Sequence[Any], *, at_tick: bool) -> None:
    """Check that a leader had a reason to step down, and leaves no client waiting and no snapshot open."""
    core = node.core
    replied = {(e.client, e.msg_id) for e in effects if type(e) is Reply}
    for (client, msg_id), origins in reign.routes.items():
        if None in origins and (client, msg_id) not in replied:
            departs("WorkFinished", f"{core.id} stepped down without responding to request {client}:{msg_id}")
    snapshots.closed(core)
    hand_over.delays_shutdown(core, is_expected=False)
    has_shared = core.lacks_state and 2 * timeouts_since(core, reign.since_ns) > SHARING_TIMEOUTS
    if core.term != reign.term or has_shared or core.removed:
        return
    if core.id not in core.members and not at_tick:
        has_successor = reign.handed_over or any(
            type(e) is Send and type(e.message) is TakeOver for e in effects
        )
        if core.commit < core.configurations.latest[0] or not has_successor:
            departs(
                "LeaderYields",
                f"{core.id} stepped down before its removal was committed and a successor told",
            )
    if core.id in core.members and _has_majority(core, reign):
        departs("LeaderYields", f"{core.id} stepped down, although no response of a majority was overdue")


def _has_majority(core: Raft, reign: Reign) -> bool:
    """Return whether a majority has confirmed a recent round, or cannot respond because of large messages."""
    voters = core.members.voters
    reign.confirm(core, core.members)
    contact_ns = reign.began[0][1] if reign.confirmed else reign.since_ns
    is_recent = core.now_ns - contact_ns < core.config.election_ms_min * MS
    excused = sum(name == core.id or reign.peers[name].excused_ns > core.now_ns for name in voters)
    is_by_voters = not reign.reconfigured_round or reign.confirmed > reign.reconfigured_round
    return (is_recent and is_by_voters) or 2 * excused > len(voters)
