"""Invariants of a leader's liveness: it finishes the work that nothing keeps it from.

They are checked at heartbeat ticks. Deadlines count *round trips*, so that no fault can make a leader miss one. A
round trip ends once a majority has responded to a new heartbeat round, and the entries from before it are committed.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from nodes.kernel import Reply
from nodes.raft import changes
from nodes.raft.config import LONG_AGO, MS
from nodes.raft.core import SHARING_TIMEOUTS, Raft
from nodes.raft.invariants import hand_over, leases, snapshots, versions
from nodes.raft.invariants.observed import Node, Peer, Reign, is_alone, majority_of, timeouts_since
from nodes.raft.invariants.violation import ViolationError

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
            raise ViolationError("LeaderYields", f"{core.id} had no state, but did not give up leading")
        return
    is_heard, recently_ns = True, core.now_ns - 2 * core.config.election_ms_max * MS
    for name in core.peers:
        peer = reign.peers[name]
        if peer.active_ns < recently_ns:
            is_heard = False
        if peer.acknowledged < last or peer.damaged_ns >= reign.ticked_ns:
            _serves(core, reign, name, peer)
    reign.ticked_ns = core.now_ns
    if not is_heard and max(reign.reconfigured_ns, node.busy_ns) < recently_ns:
        _hears_majority(core, reign, recently_ns)
    if core.rounds.confirmed > reign.confirmed and not is_heard:
        leases.confirmed(node, reign)
    if core.commit < last:
        _commits(core, reign)
    if reign.routes or reign.owed or core.members.change is not None:
        _finishes(core, reign)
    if core.sessions._readers:
        snapshots.closed(core)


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
        raise ViolationError(
            "RepairAdvances",
            f"{name} lagged and responded to heartbeats, but {core.id} sent it nothing for two election timeouts",
        )


def _hears_majority(core: Raft, reign: Reign, recently_ns: int) -> None:
    heard = [core.now_ns if name == core.id else reign.peers[name].active_ns for name in core.members.voters]
    if majority_of(heard) < recently_ns:
        raise ViolationError(
            "LeaderYields",
            f"{core.id} stayed the leader, although no majority had responded for two election timeouts",
        )


def _commits(core: Raft, reign: Reign) -> None:
    index = majority_of([reign.copy_of(core, name) for name in core.members.voters])
    if index > core.commit and index >= core.term_start and index >= core.configurations.latest[0]:
        raise ViolationError(
            "CommitAdvances", f"{core.id} did not commit entry {index}, which a majority had stored"
        )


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
            raise ViolationError(
                "WorkFinished", f"{core.id} did not {what}, although a majority kept up with it"
            )


def _due(core: Raft, reign: Reign) -> list[tuple[str, int] | None]:
    """Return the requests that wait for nothing but the majority, and None if a membership change does."""
    members = core.members
    due: list[tuple[str, int] | None] = []
    for key in reign.routes:
        body = reign.requests[key][0][0] if key in reign.requests else None
        if body and not (core._held_ms(body) or (members.under_way and body["type"] in changes.FIELDS)):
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
    """Return whether a learner has never responded, in far more time than a leader should give it."""
    peer = reign.peers[learner]
    patience_ns = 2 * changes.PATIENCE * core.config.election_ms_max * MS
    return peer.active_ns == LONG_AGO and peer.stalled_ns > patience_ns


def stepped_down(node: Node, reign: Reign, effects: Sequence[Any], *, at_tick: bool) -> None:
    """Check that a leader had a reason to step down, and leaves no client waiting and no snapshot open."""
    core = node.core
    replied = {(e.client, e.msg_id) for e in effects if type(e) is Reply}
    for (client, msg_id), origins in reign.routes.items():
        if None in origins and (client, msg_id) not in replied:
            raise ViolationError(
                "WorkFinished", f"{core.id} stepped down without responding to request {client}:{msg_id}"
            )
    snapshots.closed(core)
    hand_over.delays_shutdown(core, is_expected=False)
    if core.term != reign.term or core.lacks_state or core.removed:
        return
    if core.id not in core.members and not at_tick and core.commit < core.configurations.latest[0]:
        raise ViolationError("LeaderYields", f"{core.id} stepped down before its removal was committed")
    if core.id in core.members and _has_majority(core, reign):
        raise ViolationError(
            "LeaderYields", f"{core.id} stepped down, although no response of a majority was overdue"
        )


def _has_majority(core: Raft, reign: Reign) -> bool:
    """Return whether a majority has confirmed a recent round, or cannot respond because of large messages."""
    voters = core.members.voters
    reign.confirm(core, core.members)
    contact_ns = reign.began[0][1] if reign.confirmed else reign.since_ns
    is_recent = core.now_ns - contact_ns < core.config.election_ms_min * MS
    excused = sum(name == core.id or reign.peers[name].excused_ns > core.now_ns for name in voters)
    is_by_voters = not reign.reconfigured_round or reign.confirmed > reign.reconfigured_round
    return (is_recent and is_by_voters) or 2 * excused > len(voters)
