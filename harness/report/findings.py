"""Analyze a run for its report: collect faults, node roles and anomalies, and diagnose the failure."""

from __future__ import annotations

from collections.abc import Sequence

import msgspec

from harness.report import anomalies, folder
from harness.report import faults as faults_
from harness.report import roles as roles_
from harness.report.anomalies import View
from harness.report.case import Case
from harness.report.effects import FAULTS_MAX, effects
from harness.report.faults import Fault
from harness.report.roles import Roles
from harness.report.silence import SILENCES
from harness.report.suspected_faults import suspects
from harness.report.suspected_node import fallback_suspicion
from harness.report.suspicion import Evidence, Suspicion
from harness.report.wrong_answers import from_answer, from_clock
from harness.report.wrong_steps import first_wrong_step

_KINDS = roles_.KINDS | {"vote"}


class Findings(msgspec.Struct):
    """The analysis of a run. ``views`` are its anomalies, worst first; ``labels`` are display names of node roles."""

    faults: list[Fault]
    roles: Roles
    labels: list[str]
    views: list[View]
    suspicion: Suspicion
    blamed: list[Fault]
    """The faults that the summary names for the worst anomaly."""
    effect: str
    """One sentence on what these faults did before the failure; empty if the record shows nothing."""


def findings(case: Case, notes: list[str]) -> Findings:
    """Analyze the history and trace of ``case``. Append warnings about a missing or damaged trace to ``notes``."""
    op_indexes, trace_indexes = anomalies.witnesses(case.results)
    events = [] if case.trace is None else list(folder.trace(case.trace, _KINDS, trace_indexes, notes))
    faults = faults_.faults(case)
    roles = roles_.roles(events, case.nodes, case.end, case.roles)
    labels = roles_.labels(case.roles, roles)
    operations = case.operations.by_index(op_indexes)
    by_index = {event.index: event for event in events if event.index in trace_indexes}
    views = anomalies.views(case, operations, by_index, faults)
    if case.verdict != "invalid" or not views:
        return Findings(faults, roles, labels, views, Suspicion(), [], "")
    run, worst = Evidence(case, roles, labels, events, operations), views[0]
    suspicion = _diagnose(views, faults, run)
    step = suspicion.step
    if step is not None and step.time < min(worst.start, worst.damaged) and worst.type not in SILENCES:
        # A protocol violation preceded the anomaly, so suspect the faults near the time of that violation.
        time = worst.damaged = step.time
        worst.suspects = suspects(faults, time, time, time, are_needed=case.is_smallest)
    earlier = [fault for fault in faults if fault.active(0, worst.seen)]
    is_left = case.is_shrunk and len(worst.suspects) < len(earlier) <= FAULTS_MAX
    blamed = earlier if is_left else worst.suspects
    return Findings(faults, roles, labels, views, suspicion, blamed, effects(blamed, worst, suspicion, run))


def is_first(views: Sequence[View]) -> bool:
    """Return whether ``views[0]`` is the earliest of two or more anomalies of the same type."""
    worst = views[0]
    alike = [view for view in views if (view.checker, view.type) == (worst.checker, worst.type)]
    return len(alike) > 1 and worst.damaged == min(view.damaged for view in alike)


def _diagnose(views: Sequence[View], faults: Sequence[Fault], run: Evidence) -> Suspicion:
    """Diagnose the worst anomaly from the trace, or else from the wrong response, or else by a generic rule."""
    worst = views[0]
    found = first_wrong_step(worst, run) or from_answer(worst, run) or from_clock(worst, faults, run)
    return found or fallback_suspicion(worst, run, is_first=is_first(views))
