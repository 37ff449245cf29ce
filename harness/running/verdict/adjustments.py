"""Adjusts the checkers' results with what only the harness knows about a run. ``ADJUSTMENTS`` gives the order."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Any, NamedTuple

from checkers.history import Op
from checkers.record import Record
from checkers.result import Result
from checkers.runs import antithesis
from harness.diagnosis.distant_faults import allowance_ns
from harness.planning.plan import Plan
from harness.planning.promises import with_assumptions
from harness.running.verdict.checking import own_histories, with_other_version
from harness.running.verdict.client_activity import with_client_activity
from harness.running.verdict.client_mistakes import with_type_hint
from harness.running.verdict.definite_failures import with_failure_hint
from harness.running.verdict.dropped_output import dropped_output
from harness.running.verdict.durability_hints import with_durability_assumptions, with_restart_hint
from harness.running.verdict.environment_warnings import environment_warnings
from harness.running.verdict.hung_client import without_outages_since
from harness.running.verdict.startup_log_redaction import with_safe_examples
from harness.running.verdict.storm_results import storm_results
from harness.running.verdict.unused_versions import unused_versions


class CheckedRun(NamedTuple):
    """What the adjustments know about a run whose checkers have finished."""

    planned: Plan
    ops: Sequence[Op]
    """This is the whole history, as it was recorded."""
    record: Record
    """This is the input of the checkers that are not limited to one part of a combined workload."""
    input_of: Callable[[str], Record]
    """Given the name of a checker, this returns that checker's input."""
    checker_names: Sequence[str]
    checker_options: Mapping[str, Any]
    directory: Path | None
    """The run's files are here. It is None for a simulated run that writes no files."""
    world: Mapping[str, Any]
    """The environment returned these counters when the run ended."""
    why_cut_short: str
    """If an error in user code ended the run early, this says so. Otherwise it is empty."""
    client_hung_ns: int | None
    """If a client hung in its own code and so ended the run, it did from about this time on."""
    had_storm: bool
    """This is true if the simulator aborted the run because of a message storm."""


def _adopt_failures_of_other_version(results: list[Result], run: CheckedRun) -> list[Result]:
    if run.planned.spec.checks_from is None:
        return results
    return with_other_version(run.planned.spec, results, run.input_of)


# The next four adjustments apply only to third-party systems, whose own client code may be mistaken.


def _flag_inactive_clients(results: list[Result], run: CheckedRun) -> list[Result]:
    if not run.planned.sut.has_client:
        return results
    return [with_client_activity(result, run.ops, run.planned.spec) for result in results]


def _hint_at_durability(results: list[Result], run: CheckedRun) -> list[Result]:
    if not run.planned.sut.has_client:
        return results
    allowance = allowance_ns(results)
    results = [with_restart_hint(result, run.record) for result in results]
    return [
        with_durability_assumptions(result, run.input_of(result.checker), allowance) for result in results
    ]


def _hint_at_wrong_failures(results: list[Result], run: CheckedRun) -> list[Result]:
    if not run.planned.sut.has_client:
        return results
    return [with_failure_hint(result, run.input_of(result.checker)) for result in results]


def _hint_at_wrong_types(results: list[Result], run: CheckedRun) -> list[Result]:
    if not run.planned.sut.has_client:
        return results
    return [with_type_hint(result, run.ops) for result in results]


def _redact_quoted_logs(results: list[Result], run: CheckedRun) -> list[Result]:
    if run.directory is None:
        return results
    return [with_safe_examples(result, run.directory, run.record.nodes) for result in results]


def _append_results_from_outside_the_history(results: list[Result], run: CheckedRun) -> list[Result]:
    if run.directory is None:
        return results
    return [
        *results,
        *own_histories(run.planned.spec, run.directory),
        *antithesis.check_run(run.directory),
        *unused_versions(run.world.get("unused_versions", ())),
        *environment_warnings(run.world.get("warnings", ())),
        *dropped_output(run.world.get("garbage", {}), run.directory),
    ]


def _hint_at_assumed_promises(results: list[Result], run: CheckedRun) -> list[Result]:
    return with_assumptions(results, run.checker_options.get("assumed", ()), run.checker_names)


def _drop_effects_of_hung_client(results: list[Result], run: CheckedRun) -> list[Result]:
    if run.client_hung_ns is None:
        return results
    return [without_outages_since(result, run.client_hung_ns, run.ops) for result in results]


def _prepend_early_end(results: list[Result], run: CheckedRun) -> list[Result]:
    if not run.why_cut_short:
        return results
    return [Result("unknown", "run", why=run.why_cut_short), *results]


def _drop_effects_of_storm(results: list[Result], run: CheckedRun) -> list[Result]:
    if not run.had_storm:
        return results
    return storm_results(results, run.record)


ADJUSTMENTS = (
    # This replaces whole results. It comes first, so that it discards nothing that another step has added, and so
    # that the failures which it adopts get the hints below.
    _adopt_failures_of_other_version,
    # This changes only the result of the checker ``stats``.
    _flag_inactive_clients,
    # An anomaly has room for one hint, and each of these three overwrites it. The hint about durability is a guess,
    # the one about failures rests on a second check, and a wrong type is seen in the history.
    _hint_at_durability,
    _hint_at_wrong_failures,
    _hint_at_wrong_types,
    # The redaction covers the remarks that the steps above have added.
    _redact_quoted_logs,
    # These results are not about the run's history, so they come after the steps that consult it.
    _append_results_from_outside_the_history,
    # This is the most general hint, and an anomaly gets it only if it has none yet.
    _hint_at_assumed_promises,
    _drop_effects_of_hung_client,
    # These two put their result in front, where it is read first. The storm comes last, because it drops anomalies
    # from all other results, including the appended ones.
    _prepend_early_end,
    _drop_effects_of_storm,
)
"""The adjustments are applied in this order. Each gets the results of the one before it."""


def adjust(results: list[Result], run: CheckedRun) -> list[Result]:
    """Return the checkers' results after all ``ADJUSTMENTS``."""
    for adjustment in ADJUSTMENTS:
        results = adjustment(results, run)
    return results
