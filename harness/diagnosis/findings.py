"""Analyze a run: collect faults, node roles and anomalies, and diagnose the failure."""

from __future__ import annotations

from collections.abc import Sequence

import msgspec

from harness.diagnosis import faults as faults_
from harness.diagnosis import roles as roles_
from harness.diagnosis.case import Case
from harness.diagnosis.fault_effects import FAULTS_MAX, effects
from harness.diagnosis.faults import Fault
from harness.diagnosis.incidents import Incident, is_assertion, locate, witnesses
from harness.diagnosis.lost_writes import from_power_loss
from harness.diagnosis.outages import SILENCES
from harness.diagnosis.protocol_violations import first_wrong_step
from harness.diagnosis.roles import Roles
from harness.diagnosis.suspected_faults import suspects
from harness.diagnosis.suspected_node import fallback_suspicion
from harness.diagnosis.suspicion import Evidence, Suspicion
from harness.diagnosis.wrong_responses import from_answer, from_clock
from harness.storage import run_reader

_KINDS = roles_.KINDS | {"vote"}
_FORGOTTEN = frozenset({"disagreement", "redecided"})
"""anomalies in which a later decision contradicts an earlier one"""


class Findings(msgspec.Struct):
    """The analysis of a run. ``incidents`` are its anomalies, worst first; ``labels`` name the node roles."""

    faults: list[Fault]
    roles: Roles
    labels: list[str]
    incidents: list[Incident]
    suspicion: Suspicion
    blamed: list[Fault]
    """The faults that the summary names for the worst anomaly."""
    effect: str
    """One sentence on what these faults did before the failure; empty if the record shows nothing."""


def findings(case: Case, notes: list[str]) -> Findings:
    """Analyze the history and trace of ``case``. Append warnings about a missing or damaged trace to ``notes``."""
    op_indexes, trace_indexes = witnesses(case.results)
    events = [] if case.trace is None else list(run_reader.trace(case.trace, _KINDS, trace_indexes, notes))
    faults = faults_.faults(case)
    events = roles_.with_restarts(events, faults, case.trace)
    roles = roles_.roles(events, case.nodes, case.end, case.roles)
    labels = roles_.labels(case.roles, roles)
    operations = case.operations.by_index(op_indexes)
    by_index = {event.index: event for event in events if event.index in trace_indexes}
    incidents = locate(case, operations, by_index, faults)
    if case.verdict != "invalid" or not incidents:
        return Findings(faults, roles, labels, incidents, Suspicion(), [], "")
    run, worst = Evidence(case, roles, labels, events, operations, faults), incidents[0]
    suspicion = _diagnose(incidents, faults, run)
    step = suspicion.step
    if step is not None and step.time < min(worst.start, worst.damaged) and worst.type not in SILENCES:
        # A protocol violation preceded the anomaly, so suspect the faults near the time of that violation.
        time = worst.damaged = step.time
        worst.suspects = suspects(faults, time, time, time, are_needed=case.is_smallest)
    elif suspicion.damaged is not None:
        time = worst.damaged = suspicion.damaged
        if not case.is_smallest:
            worst.suspects = [*suspicion.faults] or suspects(faults, time, time, worst.seen, are_needed=False)
    earlier = [fault for fault in faults if fault.active(0, worst.seen)]
    is_left = case.is_shrunk and len(worst.suspects) < len(earlier) <= FAULTS_MAX
    blamed = earlier if is_left else worst.suspects
    return Findings(
        faults, roles, labels, incidents, suspicion, blamed, effects(blamed, worst, suspicion, run)
    )


def of_smallest(case: Case) -> tuple[Case, Findings] | None:
    """Return the minimized version of a failed run together with its analysis, or None if there is none."""
    if case.smallest is None:
        return None
    found = findings(case.smallest, [])
    return (case.smallest, found) if found.incidents else None


def is_first(incidents: Sequence[Incident]) -> bool:
    """Return whether ``incidents[0]`` is the earliest of two or more anomalies of the same type."""
    worst = incidents[0]
    alike = [
        incident for incident in incidents if (incident.checker, incident.type) == (worst.checker, worst.type)
    ]
    return len(alike) > 1 and worst.damaged == min(incident.damaged for incident in alike)


def _diagnose(incidents: Sequence[Incident], faults: Sequence[Fault], run: Evidence) -> Suspicion:
    """Diagnose the worst anomaly from the trace, or else from the wrong response, or else by a generic rule."""
    worst = incidents[0]
    if is_assertion(worst.anomaly):
        return Suspicion(how=str(worst.anomaly.data["assertion"]), decisive=frozenset(worst.ops))
    found = first_wrong_step(worst, run) or from_answer(worst, run) or from_clock(worst, faults, run)
    if found is None and worst.type in _FORGOTTEN and len(worst.marks) > 1:
        found = from_power_loss(min(worst.marks)[0], max(worst.marks)[0], worst.quote, run)
    return found or fallback_suspicion(worst, run, is_first=is_first(incidents))
