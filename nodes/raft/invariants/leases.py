"""Invariants of heartbeat rounds and leases (thesis 6.4)."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any

from nodes.kernel import Receive, Send
from nodes.raft.config import MS
from nodes.raft.core import Raft
from nodes.raft.invariants import membership
from nodes.raft.invariants.observed import Node, Reign, is_alone
from nodes.raft.invariants.violation import ViolationError
from nodes.raft.messages import Heartbeat


def sent_heartbeat(node: Node, send: Send, _: Sequence[Any]) -> None:
    m: Any = send.message
    reign = node.reign
    if reign is not None and m.term == reign.term:
        if m.round > reign.round:
            reign.round = m.round
            reign.began.append((m.round, node.core.now_ns))
        if m.commit > reign.acknowledged.get(send.to, 0):
            why = f"{node.core.id} told {send.to} to commit entry {m.commit}, which {send.to} had not acknowledged"
            raise ViolationError("CommitIsMatched", why)


def sent_heartbeat_reply(node: Node, send: Send, events: Sequence[Any]) -> None:
    m: Any = send.message
    if not m.round:
        return
    core = node.core
    if m.term == core.term:
        membership.reaches(node.cluster, core, send.to)
    for event in events:
        beat = event.message if type(event) is Receive else None
        if type(beat) is Heartbeat and beat.round == m.round and beat.term == m.term:
            break
    else:
        why = (
            f"{core.id} acknowledged heartbeat round {m.round} of term {m.term}, but had not received "
            "that heartbeat in this step"
        )
        raise ViolationError("ReadConfirmed", why)
    if send.after is None and core.version >= 1 and len(events) == 1:
        node.bound_ns = core.now_ns + core.config.election_ms_min * MS
        if core.config.reads == "lease":
            bound(node)


def bound(node: Node) -> None:
    core = node.core
    if not _at(core, node.bound_ns - 1, core._hears_a_leader):
        raise ViolationError(
            "LeaseRespected",
            f"{core.id} would count its leader as silent within one election timeout of responding to a heartbeat",
        )


def unbound(node: Node, does: str) -> None:
    if node.core.now_ns < node.bound_ns:
        why = f"{node.core.id} {does} within one election timeout of responding to a heartbeat"
        raise ViolationError("LeaseRespected", why)


def sent_take_over(node: Node, *_: object) -> None:
    if node.reign is not None:
        node.reign.handed_over = True
        confirmed(node, node.reign)


def confirmed(node: Node, reign: Reign) -> None:
    """Check that the leader will give up its lease in time."""
    core = node.core
    reign.confirm(core, core.members)
    end_ns = max(core.now_ns, reign.lease_end_ns(core))
    if _at(core, end_ns, core._holds_lease) and not is_alone(core, core.members):
        why = (
            f"{core.id} kept its read lease after asking another node to take over as leader"
            if reign.handed_over
            else f"{core.id} would hold its read lease at a time that no majority's heartbeat responses cover"
        )
        raise ViolationError("LeaseGranted", why)


def _at(core: Raft, now_ns: int, guard: Callable[[], bool]) -> bool:
    """Return what a guard of ``core`` would say at the time ``now_ns``."""
    present, core.now_ns = core.now_ns, now_ns
    try:
        return guard()
    finally:
        core.now_ns = present
