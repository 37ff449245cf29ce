"""Diagnose a read that missed a write by what happened to the write, if the record shows that it was never safe.

The node that served such a read is innocent: the write was gone before the read began.
"""

from __future__ import annotations

from collections.abc import Sequence

from checkers.faults import MESSAGES
from checkers.requests import deed
from harness.diagnosis import prose
from harness.diagnosis.faults import Fault
from harness.diagnosis.operations import Operation, end_time, responding_node
from harness.diagnosis.suspicion import Evidence, Suspicion
from harness.storage import run_reader

REPORTED_NS = 15_000_000_000
"""A third-party system may serve from its new leader for this long before it reports the election."""
UNREPLICATED = "A write is acknowledged before it is replicated to a majority of the nodes."
UNSYNCED = "A node acknowledges a write to a client or peer before the write is synced to disk."
UNCOMMITTED = "A write can be read before it is committed, and is later rolled back (dirty read)."


def from_power_loss(known: int, seen: int, what: str, run: Evidence) -> Suspicion | None:
    """Blame the nodes that synced nothing between ``known``, when a write counted as done, and a power loss that
    dropped some of their writes, and that were back by ``seen``. ``what`` says what became of the write.
    """
    losses = [(fault, node) for fault in _power_losses(known, seen, run) for node in fault.lost_writes]
    if not losses or run.case.trace is None:
        return None
    syncs: dict[str, list[int]] = {}
    for event in run_reader.trace(run.case.trace, frozenset({"synced"}), frozenset(), []):
        syncs.setdefault(event.node, []).append(event.time)
    unsynced = [
        (fault, node)
        for fault, node in losses
        if node in syncs and not any(known <= time <= (fault.start or 0) for time in syncs[node])
    ]
    if not unsynced:
        return None
    fault = min((fault for fault, _ in unsynced), key=lambda fault: fault.start or 0)
    nodes = sorted(node for other, node in unsynced if other is fault)
    return Suspicion(
        how=f"{what} {prose.listing(nodes)} did not sync between {prose.seconds(known)} s and the power loss at "
        f"{prose.seconds(fault.start or 0)} s, so unsynced writes were dropped.",
        who=run.suspects(nodes, known),
        defect=UNSYNCED,
        nodes=frozenset(nodes),
        faults=[fault],
        damaged=known,
    )


def from_other_disks(
    writers: Sequence[str], known: int, seen: int, what: str, run: Evidence
) -> Suspicion | None:
    """Blame the nodes that lost unsynced writes, if the ``writers`` that responded to the client lost power with them
    but lost nothing. The other arguments are those of ``from_power_loss``.
    """
    losses = _power_losses(known, seen, run)
    fault = next((fault for fault in losses if set(writers) <= set(fault.targets)), None)
    if fault is None or any(node in writers for loss in losses for node in loss.lost_writes):
        return None
    nodes = sorted(fault.lost_writes)
    return Suspicion(
        how=f"{what} The power loss at {prose.seconds(fault.start or 0)} s dropped unsynced writes on "
        f"{prose.listing(nodes)}. No writes were dropped on {prose.listing(writers)}.",
        who=run.suspects(nodes, known),
        defect=UNSYNCED,
        nodes=frozenset(nodes),
        faults=[fault],
        damaged=known,
    )


def _power_losses(known: int, seen: int, run: Evidence) -> list[Fault]:
    """Return the faults between these times that dropped unsynced writes."""
    return [
        f
        for f in run.faults
        if f.lost_writes and f.start is not None and f.stop is not None and known <= f.start < f.stop <= seen
    ]


def from_failover(write: Operation, reader: str, seen: int, what: str, run: Evidence) -> Suspicion | None:
    """Blame the leader that acknowledged ``write`` if its successor ``reader`` never got it. ``what`` says so."""
    writer, known = responding_node(write), end_time(write)
    if not is_replaced(writer, known, reader, seen, run):
        return None
    cuts = _cuts(writer, known, run)
    if run.case.is_led and not cuts:
        return None  # the successor may have the write, and read too early
    return Suspicion(
        how=f"{what} {reader} had replaced {writer} as {run.leader} but did not have that write.",
        who=run.suspects([writer], known),
        defect=UNREPLICATED,
        nodes=frozenset({writer}),
        faults=cuts[:1],
        damaged=known,
    )


def from_uncommitted(
    write: Operation, reads: Sequence[Operation], reader: str, seen: int, run: Evidence
) -> Suspicion | None:
    """Blame the leader at which one of ``reads`` saw an unacknowledged ``write`` that its successor lacks."""
    for read in reads:
        node, known = responding_node(read), end_time(read)
        if is_replaced(node, known, reader, seen, run):
            return Suspicion(
                how=f"At {prose.seconds(known)} s, a read on {node} observed {deed(write.invoke)}, which was never "
                f"acknowledged. {reader} replaced {node} as {run.leader} but did not have that write.",
                who=run.suspects([node], known),
                defect=UNCOMMITTED,
                nodes=frozenset({node}),
                decisive=frozenset({write.invoke.index, read.invoke.index}),
                damaged=known,
            )
    return None


def is_replaced(old: str, then: int, new: str, now: int, run: Evidence) -> bool:
    """Return whether ``old`` acted as leader at ``then``, and ``new``, which was elected after it, at ``now``."""
    before, after = run.leading(old, then), run.leading(new, now)
    if after is None and not run.case.is_led and _cuts(old, then, run):
        soon = (time for time, node, _ in run.roles.leaders if node == new and 0 <= time - now <= REPORTED_NS)
        after = run.leading(new, next(soon, now))
    if old == new or before is None or after is None:
        return False
    return (before.term, before.start) < (after.term, after.start)


def _cuts(node: str, time: int, run: Evidence) -> list[Fault]:
    """Return the partitions that hit the node at ``time``."""
    return [f for f in run.faults if MESSAGES in f.takes and node in f.targets and not f.gap(time)]
