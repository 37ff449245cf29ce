"""Diagnose conflicting responses, such as two grants of one lock, by examining which nodes were leader."""

from __future__ import annotations

from harness.diagnosis import prose
from harness.diagnosis.incidents import Incident
from harness.diagnosis.roles import LOOKS
from harness.diagnosis.suspicion import Evidence, Suspicion

POLL_NS = 250_000_000
"""Roles of third-party systems are polled, so a node may lead for this long before the trace says so."""


def from_leadership(incident: Incident, run: Evidence) -> Suspicion | None:
    """Blame a stale leader back from a crash or pause, or two simultaneous leaders. None if neither occurred."""
    moment = min(incident.seen, run.roles.end - 1)
    for node in _leaders(run, moment, moment + POLL_NS):
        for away in reversed(run.roles.lanes[node]):
            if LOOKS[away.role] not in ("down", "paused") or not incident.start <= away.stop <= moment:
                continue
            if others := _leaders(run, away.start, away.stop - 1):
                return Suspicion(
                    how=f"{prose.listing(others)} took over while {node} was {LOOKS[away.role]}. Between the "
                    f"conflicting responses, {node} came back (at {prose.seconds(away.stop)} s) and acted as "
                    f"{run.leader}.",
                    who=node,
                    defect="After rejoining, a node acts as leader with stale data instead of catching up first.",
                    nodes=frozenset({node}),
                )
    leaders = _leaders(run, moment, moment)
    if len(leaders) < 2:
        return None
    return Suspicion(
        how=f"{prose.listing(leaders)} each acted as {run.leader} at {prose.seconds(moment)} s.",
        who=run.suspects(leaders, moment),
        defect="Several nodes act as leader at once (split brain): a leader responds without the support of a "
        "majority.",
        nodes=frozenset(leaders),
    )


def _leaders(run: Evidence, start: int, stop: int) -> list[str]:
    """Return the members that led at some time in [start, stop]."""
    return [
        node
        for node, spans in run.roles.lanes.items()
        if any(LOOKS[span.role] == "leader" and span.start <= stop and start < span.stop for span in spans)
    ]
