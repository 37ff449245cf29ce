"""Copies what a campaign needs to know about a finished run into the run's journal entry."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Any

import msgspec

from checkers.result import Result
from checkers.runs import antithesis
from harness.diagnosis import declared
from harness.diagnosis.case import of_run
from harness.diagnosis.console import opening_of
from harness.diagnosis.identity import stored_identities
from harness.diagnosis.repeated_lines import logged_errors
from harness.diagnosis.run_summary import starvation, warned, why
from harness.diagnosis.severity import is_late, signatures, timing_signatures, worst_first
from harness.executing.entries.histograms import binned_lengths
from harness.executing.entries.journal_entry import (
    Entry,
    FaultEffects,
    convergence_s,
    coverage_of,
    outage_fraction,
    recovery_s,
)
from harness.executing.entries.starved_failures import add_outages, without_starved
from harness.executing.entries.workload_totals import CheckedScope
from harness.planning import long_fault
from harness.planning.plan import looked_up
from harness.planning.spec import RunSpec
from harness.storage import run_reader

if TYPE_CHECKING:
    from harness.running.run import Outcome


def fill_entry(entry: Entry, spec: RunSpec, outcome: Outcome, directory: Path) -> None:
    """Add the outcome of the run that is stored in ``directory`` to its entry."""
    results = outcome.results
    entry.verdict = outcome.verdict
    entry.why = why(results, outcome.verdict).lstrip()
    if outcome.verdict == "invalid":
        _add_failure(entry, spec, outcome, directory)
    elif outcome.verdict == "unknown":
        entry.anomalies = _signatures_in(results)
        entry.undecided = next((result.checker for result in results if result.verdict == "unknown"), "")
    else:
        entry.anomalies = _signatures_in(results)
        warning_codes = (result.reason for result in warned(results))
        entry.reason = next(warning_codes, "")
        if not spec.simulated:
            entry.logged_errors = logged_errors(of_run(run_reader.read(directory)))
    if outcome.verdict != "valid":
        warning = starvation(outcome.summary, results)
        if warning:
            entry.why = f"{entry.why} ({warning})"
    _add_coverage(entry, spec, results)
    _add_metrics(entry, outcome.summary)


def _signatures_in(results: Sequence[Result]) -> list[str]:
    return sorted({f"{result.checker}:{anomaly.type}" for result in results for anomaly in result.anomalies})


def _conditional_signatures(results: Sequence[Result]) -> list[str]:
    """Return the signatures whose worst anomaly comes with the advice to state a weaker promise."""
    assumptions: dict[str, str] = {}
    for result, anomaly in worst_first(results):
        assumptions.setdefault(f"{result.checker}:{anomaly.type}", anomaly.facts.assumption)
    return [signature for signature, assumption in assumptions.items() if assumption]


def _add_failure(entry: Entry, spec: RunSpec, outcome: Outcome, directory: Path) -> None:
    """Describe the failure of an invalid run."""
    results = outcome.results
    # Findings of checkers that did not fail, such as a fault without effect, are not part of a failure.
    entry.anomalies = _signatures_in([result for result in results if result.verdict == "invalid"])
    entry.sign = next(iter(signatures(results)), "")  # The worst comes first.
    # A liveness failure says only that something happened late or never.
    entry.is_liveness = is_late(entry.sign, results)
    entry.timing = timing_signatures(results)
    entry.conditional = _conditional_signatures(results)

    # If the failure is about a real node's exit, the title of its diagnosis opens the explanation.
    diagnosis = "" if spec.simulated else opening_of(directory)
    entry.why = f"{diagnosis} {entry.why}".lstrip()
    entry.meaning = diagnosis.rstrip(".") or declared.of_signature(entry.sign, results).meaning
    entry.identities = without_starved(stored_identities(results, outcome.summary), entry, spec)
    if not spec.simulated:
        add_outages(entry, results)

    expected_signatures = entry.wanted
    if expected_signatures:
        entry.caught_by = [signature for signature in entry.anomalies if signature in expected_signatures]
        entry.caught = bool(entry.caught_by)
    else:  # If no signature is named, any failure counts as caught.
        entry.caught_by = list(entry.anomalies)
        entry.caught = True


def _add_coverage(entry: Entry, spec: RunSpec, results: Sequence[Result]) -> None:
    """Add what the checkers covered and measured."""
    entry.scope = CheckedScope.of(results)
    if entry.scope.short_faults:  # The faults were too short to check availability.
        plan = looked_up(spec)
        entry.longer_faults = long_fault.remedy(plan)  # This is advice on how to get a longer fault.
    accountability = coverage_of("accountability", results)
    entry.byzantine = accountability.get("told_to_lie", [])
    entry.identified = [proof["member"] for proof in accountability.get("guilty", [])]
    entry.fault_lengths = binned_lengths(results)
    entry.max_recovery_s = recovery_s(results)
    entry.max_convergence_s = convergence_s(results)
    entry.outage_fraction = outage_fraction(results)
    entry.compared = any(result.checker == "convergence" for result in results)
    # With Antithesis's SDKs, nodes make assertions that should hold at least once. Record whether each did.
    assertion_coverage = coverage_of(antithesis.NAME, results)
    entry.held = assertion_coverage.get("held", {})


def _add_metrics(entry: Entry, metrics: dict[str, Any]) -> None:
    """Add the counts and times from the run's summary."""
    entry.operations = int(metrics.get("operations", 0))
    entry.ok = int(metrics.get("ok", 0))
    entry.fault_effects = msgspec.convert(metrics.get("bite", {}), dict[str, FaultEffects])
    entry.shapes = msgspec.convert(metrics.get("shapes", {}), dict[str, FaultEffects])
    entry.late_s = metrics.get("late_s")
    entry.leader_changes = metrics.get("leader_changes") if metrics.get("leaders") else None
    entry.elapsed_s = round(float(metrics.get("elapsed_s", 0.0)), 3)
