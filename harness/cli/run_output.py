"""Prints how a command ends: what happened and why, the verdict, the report, and the next command."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from pathlib import Path

from checkers import scope
from checkers.result import Result, Verdict
from harness.checking.verdicts import STYLES, result_lines
from harness.diagnosis.console import Room, brief, run_headline
from harness.diagnosis.identity import Identity
from harness.storage.store import run_argument
from splitbrain_io.console import is_verbose, say
lazy from harness.failures.known import Known

LINES = 11
"""The summary of a failed run has at most this many lines, besides its seed, verdict, report and next command."""


def say_lines(lines: Iterable[str], style: str | None = None) -> None:
    """Print each text as one line, so that outside text in it cannot pass for a line such as the verdict."""
    for line in lines:
        say(line.replace("\n", "\\n"), style)


def say_run(
    directory: Path, verdict: Verdict, results: Sequence[Result], remarks: Sequence[str] = ()
) -> None:
    """Print a run's proof or caveats, and then its verdict with the main reason."""
    told = brief(directory, Room(LINES - len(remarks)))
    say_lines(remarks, "yellow")
    if is_verbose():
        _verdict_line, *details = result_lines(
            verdict, results, run_headline(directory, verbose=True), verbose=True
        )
        for line, style in details:
            say(line, style)
    else:
        say_lines(told.proof)
        say_lines(told.caveats, "yellow")
        if verdict == "unknown":  # what was tolerated, such as dropped output, may be the reason
            say_lines(scope.tolerated_lines(results), "yellow")
    say(f"verdict: {verdict}", STYLES[verdict])
    say_lines([told.reason], "bold")


def say_failures(known: Known, failures: Iterable[Identity]) -> None:
    """Name the identified failures of a run, and say which are accepted or were fixed."""
    for failure in failures:
        record, state = known.records.get(failure.id), ""
        if record is not None and record.state != "open":
            state = f" (accepted: {record.because})" if record.state == "accepted" else " (regression)"
        say_lines([f"failure {failure.id}{state}: {failure.title}"])


def command_for(name: str, directory: Path) -> str:
    """Return the command ``name`` for a stored run, as in ``splitbrain replay 7f3a09c``."""
    return f"splitbrain {name} {run_argument(directory)}"


def say_report(page: Path, next_command: str = "") -> None:
    """Print the last lines of a command."""
    say(f"report: {page}")
    if next_command:
        say(f"next: {next_command}")
