"""The summary of a run or a history as lines for a terminal."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path

from checkers.columns import History
from checkers.result import Result
from harness.diagnosis import prose
from harness.diagnosis.case import Case, of_history, of_run
from harness.diagnosis.findings import Findings, findings, of_smallest
from harness.diagnosis.headline import headline, missed_target_warnings
from harness.diagnosis.run_summary import starvation, warned
from harness.diagnosis.suspected_faults import targeted_leader
from harness.diagnosis.verdict_summary import judged
from harness.storage import run_reader


def run_headline(folder_: Path) -> list[str]:
    """Summarize a stored run. Raises UsageError if ``folder_`` is not a run directory."""
    run = run_reader.read(folder_)
    starved = starvation(run.summary)
    return [*([f"warning: {starved}"] if starved else []), *_lines(of_run(run))]


def history_headline(history: History, results: Sequence[Result], trace: Path | None = None) -> list[str]:
    """Summarize a checked history."""
    return _lines(of_history(history, results, trace))


def _lines(case: Case) -> list[str]:
    case, found = of_smallest(case) or (case, findings(case, []))
    summary = headline(case, found)
    warnings = missed_target_warnings(found.faults) if case.roles.leader is not None else []
    # What a run left untested limits a pass. It says nothing about a failure.
    untested = [f"warning: {result.why}" for result in warned(case.results) if case.verdict != "invalid"]
    lines = [] if summary is None else summary.lines()
    if lines and case.is_shrunk:
        lines.append(f"This describes the minimized run, which has {case.size}.")
    if case.verdict == "valid" and case.is_run:
        lines = [judged(case, found.faults), *([] if case.is_led else _failover(found))]
    return [*untested, *lines, *warnings]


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
