"""The summary of a run or a history as lines for a terminal."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path

from checkers.columns import History
from checkers.result import Result
from harness.diagnosis.case import Case, of_history, of_run
from harness.diagnosis.findings import findings, of_smallest
from harness.diagnosis.headline import headline, missed_target_warnings
from harness.diagnosis.run_summary import warned
from harness.diagnosis.verdict_summary import judged
from harness.storage import run_reader


def run_headline(folder_: Path) -> list[str]:
    """Summarize a stored run. Raises UsageError if ``folder_`` is not a run directory."""
    return _lines(of_run(run_reader.read(folder_)))


def history_headline(history: History, results: Sequence[Result], trace: Path | None = None) -> list[str]:
    """Summarize a checked history."""
    return _lines(of_history(history, results, trace))


def _lines(case: Case) -> list[str]:
    case, found = of_smallest(case) or (case, findings(case, []))
    summary = headline(case, found)
    warnings = missed_target_warnings(found.faults) if case.roles.leader is not None else []
    untested = [f"warning: {result.why}" for result in warned(case.results)]
    lines = [] if summary is None else summary.lines()
    if case.verdict == "valid" and case.is_run:
        lines = [judged(case, found.faults)]
    return [*untested, *lines, *warnings]
