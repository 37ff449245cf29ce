"""The summary of a run or a history as lines for a terminal."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path

from checkers.columns import History
from checkers.result import Result
from harness.diagnosis import prose, run_limitations
from harness.diagnosis.case import Case, of_history, of_run
from harness.diagnosis.events import targeted_leader
from harness.diagnosis.findings import Findings, findings, of_smallest
from harness.diagnosis.headline import headline
from harness.diagnosis.verdict_summary import judged
from harness.limitations import full_lines
from harness.storage import run_reader

LINES_MAX = 10
"""the length of a failure's summary in a test's message"""


def run_headline(folder_: Path, *, verbose: bool = False) -> list[str]:
    """Summarize a stored run, a failed one briefly unless ``verbose``. Raises UsageError if it is not a run."""
    run = run_reader.read(folder_)
    starved = run_limitations.of_load(run.summary, run.results)
    return _lines(of_run(run), full_lines(starved), verbose=verbose)


def history_headline(history: History, results: Sequence[Result], trace: Path | None = None) -> list[str]:
    """Summarize a checked history."""
    return _lines(of_history(history, results, trace), [], verbose=False)


def _lines(case: Case, warnings: list[str], *, verbose: bool) -> list[str]:
    smallest = of_smallest(case)
    case, found = smallest or (case, findings(case, []))
    missed = full_lines(run_limitations.missed_targets(case, found.faults))
    if case.verdict != "invalid":
        # What a run left untested limits a pass. It says nothing about a failure.
        untested = full_lines(run_limitations.of_checkers(case.results))
        passed = _passed(case, found) if case.verdict == "valid" and case.is_run else []
        return [*warnings, *untested, *passed, *missed]
    summary = headline(case, found)
    if summary is None:
        return warnings
    lines = summary.lines()
    minimized = [f"This describes the minimized run, which has {case.size}."] if smallest else []
    if verbose:
        return [*lines, *summary.facts, *minimized, *warnings, *missed]
    room = LINES_MAX - len(minimized) - len(warnings)
    return [*[*lines, *summary.facts][:room], *minimized, *warnings]


def _passed(case: Case, found: Findings) -> list[str]:
    return [judged(case, found.faults), *([] if case.is_led else _failover(found))]


def _failover(found: Findings) -> list[str]:
    """Return a line with the longest failover during a fault, which suggests a value for ``--recovery-s``."""
    taken = []
    for fault in found.faults:
        if (old := targeted_leader(fault, found.roles)) is not None:
            elected = [time for time, node, _ in found.roles.leaders if node != old and not fault.gap(time)]
            taken += [time - (fault.start or 0) for time in elected[:1]]
    return (
        [f"longest failover: {prose.duration(max(taken))} from the fault to the next leader"] if taken else []
    )
