"""``splitbrain shrink``: finds the smallest run that still fails in the same way."""

from __future__ import annotations

import math
import os
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Annotated

import typer

from harness.campaigns.output.time_left import left_text
from harness.campaigns.results.journal import read_journal
from harness.cli import guest_replay
from harness.cli.common import DEFAULT_STORE, StoreOption, VerboseOption, detail, open_store, say
from harness.cli.gate_versions import with_gate_versions
from harness.cli.replay import run_folder
from harness.cli.run_output import command_for, say_lines, say_report
from harness.diagnosis.console import Room, brief, run_headline
from harness.errors import VERDICT_CODES, UsageError
from harness.executing.admission import Admission
from harness.inspecting.inspection import record_steps
from harness.planning import working_build
from harness.planning.rounds import rounds_of
from harness.planning.spec import RunSpec
from harness.report import run_report
from harness.running.replay import in_original_directory, load_spec
from harness.shrinking.experiments import experiment
from harness.shrinking.real_search import RERUNS
from harness.shrinking.regression import FILE
from harness.shrinking.search import as_played
from harness.shrinking.search import shrink as make_small
from harness.storage import run_reader
from harness.storage.shrunk import FOLDER, Shrunk
from harness.storage.steps_file import STEPS_FILE
from harness.storage.store import short_path
from splitbrain_io.console import is_verbose
from splitbrain_io.english import count
from splitbrain_io.progress import status_line

ROOM = Room(lines=10)
REAL_MINUTES = 5.0
CLOSING_S = 8.0
"""the time that is left for closing real clusters and writing the reports"""


def register(app: typer.Typer) -> None:
    app.command("shrink")(shrink)


def shrink(
    context: typer.Context,
    run: Annotated[str, typer.Argument(help="Id or directory of a failed run, or `latest`.", metavar="RUN")],
    jobs: Annotated[
        int | None,
        typer.Option(
            min=1,
            help="Number of parallel runs (default: one per CPU, or as many real clusters as fit).",
            metavar="N",
        ),
    ] = None,
    store: StoreOption = Path(DEFAULT_STORE),
    minutes: Annotated[
        float | None,
        typer.Option(
            min=0.01, max=10_000, help="Time limit (default: 5 on real clusters, else none).", metavar="N"
        ),
    ] = None,
    _verbose: VerboseOption = False,
) -> int:
    """Minimize a failed run. Save the result and a regression test in the run's ``shrunk/`` subfolder."""
    began, where = time.monotonic(), open_store(store)
    folder = short_path(run_folder(where.find(run), where))
    context.with_resource(with_gate_versions(folder))
    whole, made_by = load_spec(folder)
    with in_original_directory(made_by):
        working_build.rebuild(whole)
    minutes = minutes or (math.inf if whole.simulated else REAL_MINUTES)
    if not whole.simulated:
        detail(f"shrinking {size(as_played(whole, folder))} on real clusters, for up to {minutes:g} min")
        if warning := budget_warning(float(run_reader.read(folder).summary.get("elapsed_s", 0.0)), minutes):
            say(warning, "yellow")
    absolute, until = folder.absolute(), began + minutes * 60 - (0.0 if whole.simulated else CLOSING_S)
    journal = read_journal(folder.resolve().parent.parent)[1]
    use = next((entry.use for entry in journal if Path(entry.folder).name == folder.resolve().name), None)
    clusters = Admission(jobs)
    if use is not None:
        clusters.capacity.add_use(whole, use)
    with in_original_directory(made_by), progress_reporter(until) as on_progress:
        smallest, outcome = make_small(
            absolute, jobs or os.cpu_count() or 1, on_progress, until=until, clusters=clusters
        )
    tried = f"{count(outcome.tried, 'run')} tried{budget_hint(outcome, minutes)}"
    say_doubts(outcome, folder)
    if smallest is None:
        say(
            f"found no smaller run that reproduces {outcome.sign} ({tried}){reruns(outcome, whole)}",
            "bold yellow",
        )
        return VERDICT_CODES["unknown"]
    smallest = folder / smallest.relative_to(absolute)
    spec, _ = load_spec(smallest)
    if spec.traits.is_guest:
        with in_original_directory(made_by):
            guest_replay.say_turning_point(absolute / smallest.relative_to(folder), until)
    run_report(folder)
    say_diagnosis(folder, ROOM)
    say(f"test: {smallest / FILE}")
    say(f"{outcome.sign} still occurs with {size(spec)} ({tried}){reruns(outcome, spec)}", "bold")
    say_report(smallest / "report.html", command_for("replay", smallest))
    return 0


def say_diagnosis(run: Path, room: Room) -> None:
    """Complete the report of a failed run, and print its anomaly with the proof."""
    with suppress(UsageError):  # the run's files may have been deleted before the campaign was resumed
        has_new_steps = not (run / FOLDER / STEPS_FILE).is_file() and record_steps(run)
        if experiment(run) or has_new_steps:
            run_report(run)
        if is_verbose():
            say_lines(run_headline(run, verbose=True))
            return
        told = brief(run, room)
        say_lines([told.reason], "bold")
        say_lines(told.proof)
        say_lines(told.caveats, "yellow")


def say_doubts(outcome: Shrunk, directory: Path) -> None:
    """Print the other failures that shrinking met, and whether the machine may have caused this one."""
    for other in outcome.others:
        say(f"shrinking met another failure, {other.description}: {run_report(directory / other.directory)}")
    if outcome.starved:
        say(
            "warning: the machine was overloaded, which can cause such an anomaly; confirm it with replay",
            "yellow",
        )


def budget_warning(run_s: float, minutes: float) -> str:
    """Return a warning if the budget has no room for two real runs of ``run_s``, or else "".

    Runs take longer side by side, so even the first ones may then be cut off.
    """
    if not run_s or 2 * run_s <= minutes * 60 - CLOSING_S:
        return ""
    needed = math.ceil(((1 + RERUNS) * run_s + CLOSING_S) / 60)
    return (
        f"warning: this run took {math.ceil(run_s)} s, so time may run out before any smaller run ends; "
        f"one try and its reruns need about --minutes {needed}"
    )


def budget_hint(outcome: Shrunk, minutes: float) -> str:
    """Suggest a budget if the search did not finish, as the end of a line. It adds the time of the reruns."""
    if outcome.complete or minutes == math.inf:
        return ""
    if not outcome.run_s:
        return "; more --minutes may help"
    needed = math.ceil(minutes + RERUNS * outcome.run_s / 60)
    return f"; a run takes about {math.ceil(outcome.run_s)} s, so try --minutes {needed}"


def reruns(outcome: Shrunk, spec: RunSpec) -> str:
    """Say how often a failure recurs, as the end of a line; "" if its run repeats exactly."""
    if outcome.reruns:
        return f"; recurred in {outcome.recurred} of {count(outcome.reruns, 'rerun')}"
    return "; no time for reruns" if outcome.repeats > 1 and not spec.traits.has_seeded_timing else ""


def size(spec: RunSpec) -> str:
    """Describe the size of a run: ``2 faults, 3 operations, 5 nodes``. A real one also has its length."""
    parts = [count(len(spec.faults), "fault")]
    if (rounds := rounds_of(spec)) is not None and rounds.steps is not None:
        others = len(spec.faults) - 1  # the script is stored as a fault, but its steps need not inject any
        parts = [count(others, "fault")] if others else []
        parts.append(count(len(rounds.steps), "scripted step"))
    if spec.operations:
        parts.append(count(len(spec.operations), "operation"))
    parts.append(count(spec.nodes, "node"))
    if not spec.simulated:
        parts.append(f"{spec.time_limit:.1f} s")
    return ", ".join(parts)


@contextmanager
def progress_reporter(until: float = math.inf) -> Iterator[Callable[[RunSpec, int], None]]:
    """Yield a callback that shows the progress of shrinking: a status line on a terminal, else periodic lines."""
    with status_line("shrinking") as show:

        def report(spec: RunSpec, tried: int) -> None:
            left = f"; at most {left_text(until - time.monotonic())}" if until < math.inf else ""
            if tried:
                show(f"shrinking: still fails with {size(spec)}; {count(tried, 'run')} tried{left}")
            else:
                show(f"shrinking from {size(spec)}; no run has ended yet{left}")

        yield report
