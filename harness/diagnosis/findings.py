"""Analyze a run: collect its faults, the roles of its nodes and its anomalies, and date the worst anomaly."""

from __future__ import annotations

from collections.abc import Sequence
from heapq import merge
from operator import attrgetter

import msgspec

from checkers.declarations import Evidence
from checkers.record import TraceEvent
from checkers.runs.crashes import INNER_CRASH
from harness.diagnosis import distant_faults, lost_files, nearby_faults
from harness.diagnosis import faults as faults_
from harness.diagnosis import roles as roles_
from harness.diagnosis.case import Case
from harness.diagnosis.damage import LOSSES, Act, loss_of, missing_reads, of_final_reads
from harness.diagnosis.exits import FAULTS_MAX, Exit, exit_behind
from harness.diagnosis.faults import Fault
from harness.diagnosis.identity import identities
from harness.diagnosis.incidents import Incident, locate, witnesses
from harness.diagnosis.outages import silence, unrecovered
from harness.diagnosis.recoveries import end_at_recovery
from harness.diagnosis.roles import Roles
from harness.storage import run_reader

FINAL = (Evidence.LOST_WRITE, Evidence.UNREPLICATED_WRITE, Evidence.DIVERGENCE)
"""the evidence that cites final reads"""
USAGE = "usage"
LIFE_EVENTS = ("started", "panic")
LISTED_MAX, SHRUNK_MAX = 3, 12
"""how many faults a summary lists. A minimized run has more only if its shrinking was cut short, or a trap repeats"""


class Findings(msgspec.Struct):
    """The analysis of a run. ``incidents`` are its anomalies, worst first; ``labels`` name the node roles."""

    faults: list[Fault]
    roles: Roles
    labels: list[str]
    incidents: list[Incident]
    events: list[TraceEvent]
    """starts, crashes, losses of unsynced data and changes of roles, and the events that anomalies cite"""
    usage: list[TraceEvent] = []
    """the events in which nodes say how much they have stored and sent"""
    blamed: list[Fault] = []
    """The faults for the summary to list, nearest to the worst anomaly first. They need not be its cause."""
    exit: Exit | None = None
    """the exit of a real node, if service was lost"""


def findings(case: Case, notes: list[str]) -> Findings:
    """Analyze the history and trace of ``case``. Append warnings about a missing or damaged trace to ``notes``."""
    op_indexes, trace_indexes = witnesses(case.results)
    kinds = roles_.KINDS | {lost_files.KIND, INNER_CRASH, USAGE}
    events = [] if case.trace is None else list(run_reader.trace(case.trace, kinds, trace_indexes, notes))
    usage = [event for event in events if event.kind == USAGE]
    events = [event for event in events if event.kind != USAGE or event.index in trace_indexes]
    crashes = [event for event in events if event.kind in ("killed", "power_lost", "paused")]
    exits = [event.time for event in events if event.kind == "panic"]
    faults = faults_.faults(
        case, crashes, [event for event in events if event.kind == lost_files.KIND], exits
    )
    responses = [event for fault in faults for event in end_at_recovery(fault, case, events)]
    events = roles_.with_restarts(events, faults, case.trace)
    lives = list(merge(events, sorted(responses, key=attrgetter("time")), key=attrgetter("time")))
    roles = roles_.roles(lives, case.nodes, case.end, case.roles)
    operations = case.operations.by_index(op_indexes)
    by_index = {event.index: event for event in events if event.index in trace_indexes}
    incidents = locate(case, operations, by_index, faults)
    found = Findings(faults, roles, roles_.labels(case.roles, roles), incidents, events, usage)
    if case.verdict == "invalid" and incidents:
        _cite_exit(incidents[0], events)
        _date(case, incidents, faults)
        implicated = _implicated(case, faults)
        horizon = _horizon(case, incidents[0])
        listed = nearby_faults.listed(
            faults, incidents[0], implicated, is_minimized=case.is_shrunk, horizon=horizon
        )
        found.exit = exit_behind(case, incidents, events, faults)
        if found.exit is not None and incidents[0].is_of_service:
            listed = [*found.exit.faults, *(one for one in listed if one not in found.exit.faults)]
        found.blamed = listed[: SHRUNK_MAX if case.is_shrunk else LISTED_MAX]
    return found


def _cite_exit(worst: Incident, events: Sequence[TraceEvent]) -> None:
    """If the evidence is about a node that had exited and stayed down, begin it with that exit."""
    if not worst.events or worst.is_outage or worst.events[0].kind in LIFE_EVENTS:
        return
    first = worst.events[0]
    life = [e for e in events if e.kind in LIFE_EVENTS and e.node == first.node and e.time < first.time]
    if life and life[-1].kind == "panic":
        exited = life[-1]
        worst.events.insert(0, exited)
        worst.damage.acts = [Act(exited.time, exited.time, exited.node), *worst.damage.acts]
        worst.start = min(worst.start, exited.time)


def _date(case: Case, incidents: Sequence[Incident], faults: Sequence[Fault]) -> None:
    """Search the history for the beginning of the worst anomaly's damage, which a checker need not cite."""
    worst = incidents[0]
    if worst.is_outage:
        worst.silence = silence(case.operations, worst.facts, worst.operations, worst.damaged)
    elif worst.facts.undated and not worst.operations:
        # The check gave up at its deadline. Unless calls kept failing, the damage may date from any fault.
        worst.silence = unrecovered(case.operations, worst.seen)
        starts = sorted(fault.start for fault in faults if fault.start is not None)
        worst.damage.acts = [Act(start, start, "") for start in starts[:1]] or worst.damage.acts
        worst.start = worst.damage.start if worst.silence is None else worst.silence.start
    if worst.silence is not None:
        worst.damage.acts = [Act(worst.silence.start, worst.silence.start, worst.damage.acts[0].node)]
    cited = worst.damage.writes
    evidence = worst.declaration.evidence
    if evidence in FINAL:
        alike = [one for one in incidents if (one.checker, one.type) == (worst.checker, worst.type)]
        reads = [read for one in alike for read in missing_reads(one.facts, one.operations)]
        worst.damage = of_final_reads(reads, case.operations, worst.damage) or worst.damage
    if evidence in (*FINAL, *LOSSES) and (writes := cited or worst.damage.writes):
        is_held = bool(worst.damage.having or worst.facts.had)
        is_local = is_held or evidence not in (Evidence.MISSED_WRITE, Evidence.LOST_WRITE)
        worst.damage.loss = loss_of(writes[0], worst.operations, case.operations, is_local=is_local)


def _horizon(case: Case, worst: Incident) -> int:
    """Return the time before which healed faults are left out. In simulation, replays decide that instead."""
    if not case.is_real:
        return 0
    invocations = [operation.invoke for operation in worst.operations]
    return distant_faults.horizon(worst.declaration, invocations, distant_faults.allowance_ns(case.results))


def _implicated(case: Case, faults: Sequence[Fault]) -> list[str] | None:
    """Return the types of faults that neither replays nor shrinking could remove; None if nothing tried to."""
    if case.experiments is not None:
        return case.experiments.remaining
    return [fault.type for fault in faults] if case.is_shrunk else None


def named_faults(found: Findings) -> list[Fault]:
    """Return the nearest listed fault of each type that began before the anomaly showed, for a headline."""
    until = nearby_faults.period(found.incidents[0])[1]
    nearest: dict[str, Fault] = {}
    for fault in found.blamed:
        if fault.active(0, until) and not fault.is_idle:
            nearest.setdefault(fault.type, fault)
    return list(nearest.values())[:FAULTS_MAX]


def of_smallest(case: Case) -> tuple[Case, Findings] | None:
    """Return the minimized version of a failed run together with its analysis, or None if there is none."""
    if case.smallest is None:
        return None
    found = findings(case.smallest, [])
    return (case.smallest, found) if found.incidents else None


def of_secondary_failure(case: Case, signature: str) -> Case | None:
    """If ``signature`` belongs to a failure other than the run's worst, return the case with only that failure."""
    secondary_failures = identities(case.results)[1:]
    matching = [failure for failure in secondary_failures if signature in failure.signs]
    if not matching:
        return None
    signatures = matching[0].signs
    results = []
    for result in case.results:
        kept = [anomaly for anomaly in result.anomalies if f"{result.checker}:{anomaly.type}" in signatures]
        results.append(msgspec.structs.replace(result, anomalies=kept))
    return msgspec.structs.replace(case, results=results)
