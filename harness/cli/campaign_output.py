"""Prints the results of a campaign or a hunt: one proof for each kind of failure, and the next command."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path

from harness.campaigns.failures.shrink_failures import Minimized
from harness.campaigns.output.campaign_json import State
from harness.campaigns.output.display import surprising
from harness.campaigns.results.recurrence import accepted_line
from harness.cli.run_output import command_for, say_lines
from harness.cli.shrink import reruns, say_diagnosis, say_doubts, size
from harness.diagnosis.console import Room, title_of_secondary_failure
from harness.errors import UsageError, one_line
from harness.executing.entries.journal_entry import Entry
from harness.report import run_report
from harness.running.replay import load_spec
from harness.shrinking.search import shrunk_directory
from harness.storage.run_ids import run_id
from harness.storage.shrunk import FOLDER
from splitbrain_io.console import detail, say, say_error

ROOM = Room(lines=9, words=105)
"""Each kind of failure gets this much room, so that a campaign with one failure prints 16 lines and 165 words."""


def say_failure(failure: Minimized) -> None:
    """Print which run shows a kind of failure, what shrinking made of it, and its proof."""
    run = failure.run
    directory = failure.directory
    is_second = _is_second_failure(run, directory)
    heading = f"{_run_name(failure.smallest or directory)} ({run.system}, {run.task}, seed {run.seed})"
    if failure.smallest is not None and failure.outcome is not None:
        run_report(failure.smallest if is_second else directory)
        spec, _ = load_spec(failure.smallest)
        heading += f", shrunk to {size(spec)}{reruns(failure.outcome, spec)}"
    elif failure.outcome is not None:
        heading += ", with no smaller run found in time"
    if failure.status is not None:
        say_lines([failure.status.line], "bold red")
    say(f"{heading}:")
    detail(f"{run.sign}: {directory / 'report.html'}")
    if is_second:  # A run's diagnosis describes only its worst failure.
        second = run.failures[0]
        title = title_of_secondary_failure(directory, second.sign) or second
        say_lines([f"A second failure of this run: {title}"], "bold")
    else:
        say_diagnosis(directory, ROOM)
    if failure.outcome is not None:
        say_doubts(failure.outcome, directory)


def _run_name(directory: Path) -> str:
    return f"run {run_id(directory) or directory}"


def _is_second_failure(run: Entry, directory: Path) -> bool:
    """Return whether ``run`` stands for a failure other than the worst one of the run in ``directory``."""
    with suppress(UsageError):  # The run's files may have been deleted.
        return shrunk_directory(directory, run.failures[0]).name != FOLDER
    return False


def say_unexplained(state: State, directory: Path) -> None:
    """Print one reason for each kind of unexpected result that gets no proof, such as an unknown verdict."""
    runs_by_cause: dict[tuple[str, str, bool], list[Entry]] = {}
    for run in (*state.runs, *state.baseline):
        has_proof = run.verdict == "invalid"
        if surprising(run) and not run.refused and not has_proof:
            cause = (run.sign, run.undecided, run.failed)
            runs_by_cause.setdefault(cause, []).append(run)
    for first, *others in runs_by_cause.values():
        run_directory = directory / first.folder
        # After an internal error, the directory has the traceback and may lack a run.
        name = run_directory if first.failed else _run_name(run_directory)
        alike = f", like {len(others):,} more" if others else ""
        say_lines([f"{name} is {first.verdict}{alike}: {first.why}"], "yellow")


def say_known(state: State) -> None:
    """Print the failures that get no proof: those that do not count or were not seen, and then the accepted ones."""
    for status in state.known:
        has_proof = status.is_failing and status.folder
        if not has_proof and status.state != "accepted":
            say_lines(
                [status.line], "red" if status.is_failing else "green" if status.state == "gone" else None
            )
    if accepted := accepted_line(state.known):
        say_lines([accepted])


def say_refused(state: State, source: Path | str) -> None:
    """Print an error if any runs could not start: the reason for the first, and the number of others."""
    not_started = [entry for entry in (*state.baseline, *state.runs) if entry.refused]
    if not_started:
        first = not_started[0]
        where = f"{first.group}, seed {first.seed}" if first.group else f"seed {first.seed}"
        others = f", and {len(not_started) - 1} more" if len(not_started) > 1 else ""
        say_error(one_line(f"{source}: {where}: {first.why}{others}"))


def next_command(state: State, directory: Path, failures: Sequence[Minimized]) -> str:
    """Return the command that examines why a campaign did not pass; "" if it passed, or if no run shows why."""
    if state.gate.passed:
        return ""
    if failures:
        first = failures[0]
        if first.smallest is None and first.run.number >= 0:
            return command_for("shrink", first.directory)
        return command_for("replay", first.smallest or first.directory)
    criteria = state.gate.conclusion(state.code).criteria
    violating_runs = [run for criterion in criteria for run in criterion.runs]
    return command_for("replay", directory / violating_runs[0]) if violating_runs else ""
