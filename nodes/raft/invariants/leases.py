"""Invariants of leases (thesis 6.4)."""

from __future__ import annotations

from nodes.design_choices import unchecked
from nodes.raft.config import MS
from nodes.raft.core import Raft
from nodes.raft.invariants.observed import Node, Reign, is_alone
from nodes.raft.invariants.violation import ViolationError, departs


def bound(node: Node) -> None:
    """Check that a node will keep its promise to a leader whose lease may depend on it."""
    core = node.core
    if (
        core.now_ns < node.bound_ns
        and core.config.reads == "lease"
        and _at(core, node.bound_ns - 1, "_hears_a_leader") is False
    ):
        raise ViolationError(
            "LeaseRespected",
            f"{core.id} would count its leader as silent within one election timeout of responding to a heartbeat",
        )


def unbound(node: Node, does: str) -> None:
    if node.core.now_ns < node.bound_ns:
        why = f"{node.core.id} {does} within one election timeout of responding to a heartbeat"
        if node.core.config.reads == "lease":
            raise ViolationError("LeaseRespected", why)
        departs("LeaseRespected", why)


def confirmed(node: Node, reign: Reign) -> None:
    """Check that the leader counts only confirmed rounds, and will give up its lease in time."""
    core = node.core
    reign.confirm(core, core.members)
    if (
        core.rounds.confirmed > reign.confirmed
        and core.members is node.members
        and not is_alone(core, core.members)
    ):
        raise ViolationError(
            "ReadConfirmed",
            f"{core.id} counted round {core.rounds.confirmed} as confirmed without a majority of its voters",
        )
    end_ns = max(core.now_ns, reign.lease_end_ns(core))
    if _at(core, end_ns, "_holds_lease") and not is_alone(core, core.members):
        why = (
            f"{core.id} kept its read lease after asking another node to take over as leader"
            if reign.handed_over
            else f"{core.id} would hold its read lease at a time that no majority's heartbeat responses cover"
        )
        raise ViolationError("LeaseGranted", why)


def read_waits(core: Raft, reign: Reign) -> None:
    """Check that a leader which lets a read wait has no lease, or one that is near its end."""
    may_read = core.commit >= core.term_start and reign.confirmed > reign.reconfigured_round
    is_settled = not (core.successor or core.unsettled) and core.commit >= core.configurations.latest[0]
    lasts = 2 * (reign.lease_end_ns(core) - core.now_ns) > core.config.election_ms_min * MS
    if may_read and is_settled and lasts and not core.lacks_state and type(core) is Raft:
        departs("LeaseGranted", f"{core.id} let a read wait, although a majority had granted a lease")


def _at(core: Raft, now_ns: int, guard: str) -> bool | None:
    """Return what a guard of ``core`` would say at the time ``now_ns``; None if it has no such guard.

    That only shows a mistake sooner. The votes and reads themselves are checked too.
    """
    present, core.now_ns = core.now_ns, now_ns
    try:
        return bool(getattr(core, guard)())
    except (AttributeError, TypeError) as e:
        unchecked(f"the rules about leases could not call `{guard}`: {e}")
        return None
    finally:
        core.now_ns = present
