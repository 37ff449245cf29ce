"""``splitbrain shrink``: finds the smallest run that still fails in the same way."""

from __future__ import annotations

import math
import os
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Annotated

import typer

from harness.campaigns.cluster_pool import clusters_for
from harness.campaigns.journal_entry import Entry
from harness.campaigns.known_failures import first_of_each_kind
from harness.campaigns.runner import read_journal
from harness.campaigns.shrink_failures import CAMPAIGN_S, Minimized, minimized
from harness.campaigns.time_left import left_text
from harness.cli import guest_replay
from harness.cli.common import DEFAULT_STORE, StoreOption, open_store, say, status_line
from harness.cli.replay import run_folder
from harness.diagnosis.console import run_headline
from harness.errors import VERDICT_CODES, UsageError
from harness.planning.rounds import rounds_of
from harness.planning.spec import RunSpec
from harness.report import run_report
from harness.running.replay import in_original_directory, load_spec
from harness.shrinking.experiments import experiment
from harness.shrinking.inspection import record_steps
from harness.shrinking.regression import FILE
from harness.shrinking.search import as_played, shrunk_directory
from harness.shrinking.search import shrink as make_small
from harness.storage.shrunk import FOLDER, SECOND, Shrunk
from harness.storage.steps_file import STEPS_FILE
from nemeses.phrases import count

REAL_MINUTES = 5.0
CLOSING_S = 8.0
"""the time that is left for closing real clusters and writing the reports"""


def register(app: typer.Typer) -> None:
    app.command("shrink")(shrink)


def shrink(
    run: Annotated[str, typer.Argument(help="Directory of a failed run, or `latest`.", metavar="RUN")],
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
) -> int:
    """Minimize a failed run. Save the result and a regression test in the run's ``shrunk/`` subfolder."""
    began, where = time.monotonic(), open_store(store)
    folder = run_folder(where.find(run), where)
    whole, made_by = load_spec(folder)
    minutes = minutes or (math.inf if whole.simulated else REAL_MINUTES)
    if not whole.simulated:
        say(f"shrinking {size(as_played(whole, folder))} on real clusters, for up to {minutes:g} min")
    absolute, until = folder.absolute(), began + minutes * 60 - (0.0 if whole.simulated else CLOSING_S)
    journal = read_journal(folder.resolve().parent.parent)[1]
    use = next((entry.use for entry in journal if Path(entry.folder).name == folder.resolve().name), None)
    with (
        in_original_directory(made_by),
        progress_reporter(until) as on_progress,
        clusters_for(whole, jobs, use) as clusters,
    ):
        smallest, outcome = make_small(
            absolute, jobs or os.cpu_count() or 1, on_progress, until=until, clusters=clusters
        )
    hint = "" if outcome.complete or minutes == math.inf else "; more --minutes may help"
    tried = f"{count(outcome.tried, 'run')} tried{hint}"
    _say_others(outcome, folder)
    if smallest is None:
        say(f"found no smaller run that reproduces {outcome.sign} ({tried})")
        _say_reruns(outcome, whole)
        return VERDICT_CODES["unknown"]
    smallest = folder / smallest.relative_to(absolute)
    spec, _ = load_spec(smallest)
    say(f"{outcome.sign} still occurs with {size(spec)} ({tried})")
    _say_reruns(outcome, spec)
    if spec.env == "vm":
        with in_original_directory(made_by):
            guest_replay.say_turning_point(absolute / smallest.relative_to(folder), until)
    run_report(folder)
    _say_diagnosis(folder)
    say(f"again: splitbrain replay {smallest}")
    say(f"test: {smallest / FILE}")
    say(f"report: {smallest / 'report.html'}")
    return 0


def shrink_failures(
    folder: Path, runs: Sequence[Entry], jobs: int, time_s: float = CAMPAIGN_S, *, clusters: int | None = 1
) -> None:
    """Minimize the first failing run of each kind in a campaign, dividing the budget ``time_s`` among them.

    ``clusters`` is the number of real clusters at once; None: as many as the machine has room for.
    """
    kinds = first_of_each_kind(runs)
    if kinds:
        say_shrinking(time_s)
    for failure in minimized(folder, kinds, time_s, jobs=jobs, clusters=clusters, progress=progress_reporter):
        say_shrunk(failure)


def say_shrinking(time_s: float) -> None:
    say(f"shrinking failed runs for up to {time_s:.0f} s")


def say_shrunk(failure: Minimized) -> None:
    """Print what shrinking made of a campaign's failure, and its diagnosis."""
    run = failure.run
    is_second = _is_second(run, failure.directory)
    if failure.smallest is None or failure.outcome is None:
        advice = "See" if is_second else "To keep trying, run: splitbrain shrink"
        say(
            f"{run.sign} (seed {run.seed}): found no smaller run within the time limit. {advice} {failure.directory}"
        )
    else:
        page = run_report(failure.smallest if is_second else failure.directory)
        spec, _ = load_spec(failure.smallest)
        say(f"{failure.outcome.sign} (seed {run.seed}) still occurs with {size(spec)}: {page}")
        _say_reruns(failure.outcome, spec)
    _say_failure_of(run, failure.directory)
    if failure.outcome is not None:
        _say_others(failure.outcome, failure.directory)


def say_failures(folder: Path, runs: Sequence[Entry]) -> None:
    """Print the diagnosis of the first failure of each kind in a campaign, without shrinking it."""
    for run in first_of_each_kind(runs):
        say_failure(run, folder / run.folder)


def say_failure(run: Entry, directory: Path) -> None:
    say(f"{run.sign} (seed {run.seed}): {directory / 'report.html'}")
    _say_failure_of(run, directory)


def _is_second(run: Entry, directory: Path) -> bool:
    with suppress(UsageError):  # the run's files may have been deleted
        return any(shrunk_directory(directory, failure).name == SECOND for failure in run.identities)
    return False


def _say_failure_of(run: Entry, directory: Path) -> None:
    """Explain the failure that an entry names. A run's diagnosis is that of its worst one."""
    if _is_second(run, directory):
        say(f"  A second failure of this run: {run.failures[0]}")
    else:
        _say_diagnosis(directory)


def _say_others(outcome: Shrunk, directory: Path) -> None:
    for other in outcome.others:
        say(f"shrinking met another failure, {other.description}: {run_report(directory / other.directory)}")


def _say_diagnosis(run: Path) -> None:
    with suppress(UsageError):  # the run's files may have been deleted before the campaign was resumed
        has_new_steps = not (run / FOLDER / STEPS_FILE).is_file() and record_steps(run)
        if experiment(run) or has_new_steps:
            run_report(run)
        for line in run_headline(run):
            say(f"  {line}")


def _say_reruns(outcome: Shrunk, spec: RunSpec) -> None:
    if outcome.reruns:
        say(f"the failure recurred in {outcome.recurred} of {count(outcome.reruns, 'rerun')}")
    elif outcome.repeats > 1 and spec.env != "vm":
        say("there was no time to measure how often the failure recurs")
    if outcome.starved:
        say(
            "warning: the machine was overloaded, which can cause such an anomaly; confirm it with replay",
            "yellow",
        )


def size(spec: RunSpec) -> str:
    """Describe the size of a run: ``2 faults, 3 operations, 5 nodes``. A real one also has its length."""
    operations = f"{count(len(spec.operations), 'operation')}, " if spec.operations else ""
    if (rounds := rounds_of(spec)) is not None and rounds.steps is not None:
        operations += f"{count(len(rounds.steps), 'step')}, "
    length = "" if spec.simulated else f", {spec.time_limit:.1f} s"
    return f"{count(len(spec.faults), 'fault')}, {operations}{count(spec.nodes, 'node')}{length}"


@contextmanager
def progress_reporter(until: float = math.inf) -> Iterator[Callable[[RunSpec, int], None]]:
    """Yield a callback that shows the progress of shrinking: a status line on a terminal, else periodic lines."""
    with status_line("shrinking") as show:

        def report(spec: RunSpec, tried: int) -> None:
            left = f"; at most {left_text(until - time.monotonic())}" if until < math.inf else ""
            show(f"still fails with {size(spec)}; {count(tried, 'run')} tried{left}")

        yield report
