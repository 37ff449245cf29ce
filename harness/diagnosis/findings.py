"""Analyze a run: collect faults, node roles and anomalies, and diagnose the failure."""

from __future__ import annotations

import msgspec

from harness.diagnosis import faults as faults_
from harness.diagnosis import roles as roles_
from harness.diagnosis.case import Case
from harness.diagnosis.damage import MISREADS, Act, missing_reads, of_final_reads
from harness.diagnosis.fault_effects import effects
from harness.diagnosis.faults import Fault, disturbances
from harness.diagnosis.incidents import Incident, locate, witnesses
from harness.diagnosis.list_holes import first_hole
from harness.diagnosis.outages import SILENCES, silence
from harness.diagnosis.protocol_violations import first_violation
from harness.diagnosis.recorded_steps import shards
from harness.diagnosis.roles import Roles
from harness.diagnosis.stalls import fatal_crash
from harness.diagnosis.suspected_faults import BLAMED_MAX, Candidate, Fit, harshness, ranked
from harness.diagnosis.suspected_node import diagnose
from harness.diagnosis.suspicion import Evidence, Suspicion
from harness.storage import run_reader
from harness.storage.messages_file import read_messages

FINAL = frozenset({"lost", "missing-update", "divergence", "unacknowledged-divergence", "undurable-read"})
"""anomalies that the final reads show"""


class Findings(msgspec.Struct):
    """The analysis of a run. ``incidents`` are its anomalies, worst first; ``labels`` name the node roles."""

    faults: list[Fault]
    roles: Roles
    labels: list[str]
    incidents: list[Incident]
    suspicion: Suspicion = msgspec.field(default_factory=Suspicion)
    candidates: list[Candidate] = []
    """The strikes before the worst anomaly was seen, the likeliest cause first; after complete shrinking, all."""
    blamed: list[Fault] = []
    """The first few of them."""
    effect: str = ""
    """What these faults did before the failure; empty if the record shows nothing."""


def findings(case: Case, notes: list[str]) -> Findings:
    """Analyze the history and trace of ``case``. Append warnings about a missing or damaged trace to ``notes``."""
    op_indexes, trace_indexes = witnesses(case.results)
    events = (
        [] if case.trace is None else list(run_reader.trace(case.trace, roles_.KINDS, trace_indexes, notes))
    )
    faults = faults_.faults(case, [e for e in events if e.kind in ("killed", "power_lost", "paused")])
    events = roles_.with_restarts(events, faults, case.trace)
    roles = roles_.roles(events, case.nodes, case.end, case.roles)
    labels = roles_.labels(case.roles, roles)
    operations = case.operations.by_index(op_indexes)
    by_index = {event.index: event for event in events if event.index in trace_indexes}
    incidents = locate(case, operations, by_index, faults)
    if case.verdict != "invalid" or not incidents:
        return Findings(faults, roles, labels, incidents)
    worst = incidents[0]
    alike = [one for one in incidents if (one.checker, one.type) == (worst.checker, worst.type)]
    if worst.type in FINAL:
        reads = [read for one in alike for read in missing_reads(one.anomaly, one.operations)]
        worst.damage = of_final_reads(reads, case.operations, worst.damage) or worst.damage
    elif worst.type not in MISREADS and any(o.invoke.f == "txn" for o in worst.operations):
        is_safety = not worst.events and worst.type not in SILENCES
        worst.damage = (first_hole(case.operations) if is_safety else None) or worst.damage
    violation = first_violation(incidents)
    if worst.type in SILENCES:
        worst.silence = silence(case.operations, worst.anomaly, worst.operations, worst.damaged)
    elif violation is not None:
        worst.damage = violation.damage
    if worst.silence is not None:
        worst.damage.acts = [Act(worst.silence.start, worst.silence.start, worst.damage.acts[0].node)]
    candidates = ranked(faults, worst.damage, worst.silence)
    if case.is_smallest:
        early = [one.fault for one in candidates]
        candidates += [Candidate(f, Fit.REMOTE, [], 0, 0) for f in disturbances(faults) if f not in early]
    activities = read_messages(case.trace.parent) if case.trace is not None and case.is_run else []
    run = Evidence(case, roles, labels, events, faults, candidates, alike, activities)
    fatal, keys = fatal_crash(worst, run), sorted([worst.damage.key] if worst.damage.key else worst.keys)
    holds = shards(keys, activities)
    # Sorting is stable, so each later criterion overrides the earlier ones.
    candidates.sort(key=lambda one: harshness(one.fault) if case.is_shrunk else ())
    candidates.sort(key=lambda one: (one.fault != fatal, not any(holds.get(n, 1) for n in one.fault.targets)))
    suspicion = diagnose(worst, violation, [one.fault for one in candidates], run)
    candidates.sort(key=lambda one: one.fault not in suspicion.faults)
    blamed = worst.suspects = [one.fault for one in candidates[:BLAMED_MAX]]
    effect = "" if suspicion.trigger else effects(blamed if case.is_shrunk else blamed[:1], worst.seen, run)
    return Findings(faults, roles, labels, incidents, suspicion, candidates, blamed, effect)


def of_smallest(case: Case) -> tuple[Case, Findings] | None:
    """Return the minimized version of a failed run together with its analysis, or None if there is none."""
    if case.smallest is None:
        return None
    found = findings(case.smallest, [])
    return (case.smallest, found) if found.incidents else None
