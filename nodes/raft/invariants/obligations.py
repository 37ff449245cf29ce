"""Invariants of a leader's liveness: it finishes the work that nothing keeps it from.

They are checked at heartbeat ticks. Deadlines count *round trips*, so that no fault can make a leader miss one. A
round trip ends once a majority has responded to a new heartbeat round, and the entries from before it are committed.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from nodes.kernel import Reply
from nodes.raft import changes
from nodes.raft.config import MS
from nodes.raft.core import Raft
from nodes.raft.invariants import chunks, hand_over, leases, snapshots
from nodes.raft.invariants.observed import Node, Reign, held_ms, is_alone, majority_of
from nodes.raft.invariants.violation import departs

TRIPS_MAX = 2
"""for how many whole round trips work may stay undone. A read may have to wait for the batch before it"""


def ticked(node: Node, reign: Reign) -> None:
    core = node.core
    if reign.successor:
        hand_over.ticked(core, reign)
    if core.lacks_state:
        return
    for name in core.peers:
        chunks.ticked(core, name)
    if core.rounds.confirmed > reign.confirmed:
        leases.confirmed(node, reign)
    if core.commit < core.log.last_index:
        _commits(core, reign)
    if reign.routes or reign.owed or core.members.change is not None:
        _finishes(core, reign)
    if core.sessions._readers:
        snapshots.closed(core)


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
    is_changing = members.under_way or core.id not in members
    is_free = not reign.successor and core.version == core.last_version
    if is_changing and is_free and all(reign.keeps_up(core, n) for n in members.learners or members.voters):
        due.append(None)
    return due


def stepped_down(node: Node, reign: Reign, effects: Sequence[Any]) -> None:
    """Check that a leader had a reason to step down, and leaves no client waiting."""
    core = node.core
    replied = {(e.client, e.msg_id) for e in effects if type(e) is Reply}
    for (client, msg_id), origins in reign.routes.items():
        if None in origins and (client, msg_id) not in replied:
            departs("WorkFinished", f"{core.id} stepped down without responding to request {client}:{msg_id}")
    if core.term != reign.term or core.lacks_state or core.removed:
        return
    if core.id in core.members and _has_majority(core, reign):
        departs("LeaderYields", f"{core.id} stepped down, although no response of a majority was overdue")


def _has_majority(core: Raft, reign: Reign) -> bool:
    """Return whether a majority has confirmed a recent round, or the leader is one by itself."""
    reign.confirm(core, core.members)
    contact_ns = reign.began[0][1] if reign.confirmed else reign.since_ns
    is_recent = core.now_ns - contact_ns < core.config.election_ms_min * MS
    is_by_voters = not reign.reconfigured_round or reign.confirmed > reign.reconfigured_round
    return (is_recent and is_by_voters) or is_alone(core, core.members)
