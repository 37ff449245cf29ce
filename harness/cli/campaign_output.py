"""Prints the results of a campaign or a hunt: one proof for each kind of failure, and the next command."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path

from harness.campaigns.failures.shrink_failures import Minimized
from harness.campaigns.output.campaign_json import State
from harness.campaigns.output.display import surprising
from harness.campaigns.results.journal_entry import Entry
from harness.cli.run_output import command_for, say_lines
from harness.cli.shrink import reruns, say_diagnosis, say_doubts, size
from harness.diagnosis.console import Room
from harness.errors import UsageError, one_line
from harness.report import run_report
from harness.running.replay import load_spec
from harness.shrinking.search import shrunk_directory
from harness.storage.run_ids import run_id
from harness.storage.shrunk import SECOND
from splitbrain_io.console import detail, say, say_error

ROOM = Room(lines=9, words=105)
"""for each kind of failure, so that a campaign with one takes 15 lines and 150 words"""


def say_failure(failure: Minimized) -> None:
    """Print which run shows a kind of failure, what shrinking made of it, and its proof."""
    run, directory = failure.run, failure.directory
    is_second = _is_second(run, directory)
    heading = f"{_name(failure.smallest or directory)} ({run.system}, {run.task}, seed {run.seed})"
    if failure.smallest is not None and failure.outcome is not None:
        run_report(failure.smallest if is_second else directory)
        spec, _ = load_spec(failure.smallest)
        heading += f", shrunk to {size(spec)}{reruns(failure.outcome, spec)}"
    elif failure.outcome is not None:
        heading += ", with no smaller run found in time"
    say(f"{heading}:")
    detail(f"{run.sign}: {directory / 'report.html'}")
    if is_second:  # a run's diagnosis is that of its worst failure
        say_lines([f"A second failure of this run: {run.failures[0]}"], "bold")
    else:
        say_diagnosis(directory, ROOM)
    if failure.outcome is not None:
        say_doubts(failure.outcome, directory)


def _name(directory: Path) -> str:
    return f"run {run_id(directory) or directory}"


def _is_second(run: Entry, directory: Path) -> bool:
    with suppress(UsageError):  # the run's files may have been deleted
        return any(shrunk_directory(directory, failure).name == SECOND for failure in run.identities)
    return False


def _proved(state: State) -> set[str]:
    """Return the anomalies that ``say_failure`` has shown."""
    return {failure.sign for run in state.runs if run.expect == "valid" for failure in run.failures}


def say_unexplained(state: State, directory: Path) -> None:
    """Print one reason for each kind of unexpected result that gets no proof, such as an unknown verdict."""
    proved = _proved(state)
    kinds: dict[tuple[str, str, bool], list[Entry]] = {}
    for run in (*state.runs, *state.baseline):
        if surprising(run) and not run.refused and not (run.verdict == "invalid" and run.sign in proved):
            kinds.setdefault((run.sign, run.undecided, run.failed), []).append(run)
    for first, *others in kinds.values():
        # After an internal error, the directory has the traceback and may lack a run.
        name = directory / first.folder if first.failed else _name(directory / first.folder)
        alike = f", like {len(others):,} more" if others else ""
        say_lines([f"{name} is {first.verdict}{alike}: {first.why}"], "yellow")


def say_known(state: State, directory: Path) -> None:
    """Print which failures of earlier campaigns recurred or disappeared. A new one already has its proof."""
    proved = _proved(state)
    for one in state.known:
        where = f": {_name(directory / one.folder)}" if one.folder else ""
        show = detail if one.state == "new" and not one.name else say
        show(f"{one.line}{where}", {"again": "red", "new": "red", "gone": "green"}.get(one.state))
        if (
            one.counts and one.state in ("again", "new") and one.sign not in proved
        ):  # only its rerun showed it
            say_diagnosis(directory / one.folder, ROOM)


def say_refused(state: State, source: Path | str) -> None:
    """Print an error if any runs could not start: the reason for the first, and the number of others."""
    not_started = [entry for entry in (*state.baseline, *state.runs) if entry.refused]
    if not_started:
        first = not_started[0]
        where = f"{first.group}, seed {first.seed}".removeprefix(", ")
        others = f", and {len(not_started) - 1} more" if len(not_started) > 1 else ""
        say_error(one_line(f"{source}: {where}: {first.why}{others}"))


def next_command(state: State, directory: Path, failures: Sequence[Minimized]) -> str:
    """Return the command that examines why a campaign did not pass; "" if it passed, or if no run shows why."""
    if state.gate.passed:
        return ""
    if failures:
        first = failures[0]
        return (
            command_for("replay", first.smallest)
            if first.smallest
            else command_for("shrink", first.directory)
        )
    blamed = [run for criterion in state.gate.conclusion(state.code).criteria for run in criterion.runs]
    return command_for("replay", directory / blamed[0]) if blamed else ""
