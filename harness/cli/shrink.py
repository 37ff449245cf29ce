"""``splitbrain shrink``: finds the smallest run that still fails in the same way."""

from __future__ import annotations

import os
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from functools import partial
from pathlib import Path
from typing import Annotated

import typer

from harness.campaigns.journal_entry import Entry
from harness.campaigns.known_failures import first_of_each_kind
from harness.cli.common import DEFAULT_STORE, StoreOption, console, open_store, say
from harness.cli.replay import in_original_directory, run_folder
from harness.diagnosis.console import run_headline
from harness.errors import VERDICT_CODES, HarnessError, UsageError
from harness.live.cut_off import cut_off_when
from harness.planning.spec import RunSpec
from harness.report import run_report
from harness.running.replay import load_spec
from harness.shrinking.regression import FILE
from harness.shrinking.search import REPEATS
from harness.shrinking.search import shrink as make_small
from nemeses.phrases import count


def register(app: typer.Typer) -> None:
    app.command("shrink", help="Find the smallest run that still fails in the same way.")(shrink)


def shrink(
    run: Annotated[str, typer.Argument(help="Directory of a failed run, or `latest`.", metavar="RUN")],
    jobs: Annotated[
        int | None, typer.Option(min=1, help="Number of parallel runs (default: one per CPU).", metavar="N")
    ] = None,
    store: StoreOption = Path(DEFAULT_STORE),
) -> int:
    """Minimize a failed run. Save the result and a regression test in the run's ``shrunk/`` subfolder."""
    where = open_store(store)
    folder = run_folder(where.find(run), where)
    whole, made_by = load_spec(folder)
    if whole.env != "sim":
        say(
            f"shrinking on a real cluster: each candidate is run up to {REPEATS} times, "
            f"and each run takes at least {whole.time_limit + whole.quiet:g} s"
        )
    absolute = folder.absolute()
    with in_original_directory(made_by), progress_reporter() as on_progress:
        smallest, outcome = make_small(absolute, jobs or os.cpu_count() or 1, on_progress)
    if smallest is None:
        say(f"found no smaller run that reproduces {outcome.sign} ({count(outcome.tried, 'run')} tried)")
        return VERDICT_CODES["unknown"]
    smallest = folder / smallest.relative_to(absolute)
    spec, _ = load_spec(smallest)
    repeats = "" if outcome.repeats == 1 else f", each up to {outcome.repeats} times"
    say(f"{outcome.sign} still occurs with {size(spec)} ({count(outcome.tried, 'run')} tried{repeats})")
    run_report(folder)
    _say_diagnosis(folder)
    say(f"again: splitbrain replay {smallest}")
    say(f"test: {smallest / FILE}")
    say(f"report: {smallest / 'report.html'}")
    return 0


CAMPAIGN_S = 20.0
"""the time limit for shrinking the failures of a campaign"""
PROGRESS_INTERVAL_S = 30.0
"""seconds between two lines of progress where there is no terminal"""


def shrink_failures(folder: Path, runs: Sequence[Entry], jobs: int, time_s: float = CAMPAIGN_S) -> None:
    """Minimize the first failing run of each kind in a campaign, dividing the budget ``time_s`` among them."""
    kinds = first_of_each_kind(runs)
    if kinds:
        say(f"shrinking failed runs for up to {time_s:.0f} s")
    until = time.perf_counter() + time_s
    for number, run in enumerate(kinds):
        now = time.perf_counter()
        # on a real cluster, do not begin a run that would end after the deadline
        one_s = 0.0 if run.env == "sim" else run.elapsed_s
        share_s = max((until - now) / (len(kinds) - number), 2 * one_s)
        ends = partial(_is_past, min(until, now + share_s) - one_s)
        smallest = None
        # A run that cannot be shrunk must not make the campaign fail.
        with (
            suppress(UsageError, HarnessError),
            cut_off_when(partial(_is_past, until)),
            progress_reporter() as on_progress,
        ):
            smallest, outcome = make_small(folder / run.folder, jobs, on_progress, ends=ends)
        if smallest is None:
            longer = f"splitbrain shrink {folder / run.folder}"
            say(
                f"{run.sign} (seed {run.seed}): found no smaller run within the time limit. To keep trying, "
                f"run: {longer}"
            )
            _say_diagnosis(folder / run.folder)
            continue
        page = run_report(folder / run.folder)
        spec, _ = load_spec(smallest)
        say(f"{outcome.sign} (seed {run.seed}) still occurs with {size(spec)}: {page}")
        _say_diagnosis(folder / run.folder)


def say_failures(folder: Path, runs: Sequence[Entry]) -> None:
    """Print the diagnosis of the first failure of each kind in a campaign, without shrinking it."""
    for run in first_of_each_kind(runs):
        say(f"{run.sign} (seed {run.seed}): {folder / run.folder / 'report.html'}")
        _say_diagnosis(folder / run.folder)


def _say_diagnosis(run: Path) -> None:
    with suppress(UsageError):  # the run's files may have been deleted before the campaign was resumed
        for line in run_headline(run):
            say(f"  {line}")


def _is_past(moment: float) -> bool:
    return time.perf_counter() > moment


def size(spec: RunSpec) -> str:
    """Describe the size of a run: ``2 faults, 3 operations, 5 nodes``."""
    operations = f"{count(len(spec.operations), 'operation')}, " if spec.operations else ""
    return f"{count(len(spec.faults), 'fault')}, {operations}{count(spec.nodes, 'node')}"


@contextmanager
def progress_reporter() -> Iterator[Callable[[RunSpec, int], None]]:
    """Yield a callback that shows the progress of shrinking: a status line on a terminal, else periodic lines."""
    screen = console()
    if not screen.is_terminal:
        last_report = time.perf_counter()

        def report(spec: RunSpec, tried: int) -> None:
            nonlocal last_report
            if time.perf_counter() - last_report > PROGRESS_INTERVAL_S:
                last_report = time.perf_counter()
                say(f"still fails with {size(spec)}; {count(tried, 'run')} tried")

        yield report
        return
    with screen.status("shrinking") as status:
        yield lambda spec, tried: status.update(f"still fails with {size(spec)}; {count(tried, 'run')} tried")
