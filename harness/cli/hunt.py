"""``splitbrain hunt``: searches for failures with random workloads, faults and settings until time runs out."""

from __future__ import annotations

import os
import secrets
import time
from collections.abc import Callable, Iterable
from contextlib import AbstractContextManager
from pathlib import Path
from typing import Annotated

import typer
from msgspec.structs import replace

from harness.campaigns.html_report import campaign_report
from harness.campaigns.journal_entry import Entry
from harness.campaigns.shrink_failures import Minimized, OnProgress
from harness.cli.common import (
    DEFAULT_STORE,
    STYLES,
    AllRunsOption,
    AtOption,
    BinOption,
    BugOption,
    ChecksOption,
    EnvOption,
    HostsOption,
    JobsOption,
    NoShrinkOption,
    PromiseOption,
    RecoveryOption,
    StoreOption,
    UpgradeFromOption,
    console,
    open_store,
    say,
)
from harness.cli.dask_option import ClustersOption, DaskOption, place_of
from harness.cli.run import say_known
from harness.cli.shrink import progress_reporter, say_failure, say_shrinking, say_shrunk
from harness.cli.test import one_of_envs
from harness.errors import FAILED, INVALID, OK, UNKNOWN, USAGE, UsageError
from harness.hunting import display, orchestration
from harness.hunting.orchestration import SHRINK_SHARE, HuntObserver, HuntRequest, HuntResult, listed_names
from harness.hunting.scheduler import Bounds, Scheduler
from harness.planning.fields import HUNT, Fields, resolve
from harness.planning.flags import Argument, arguments, command_line, parse_pairs
from harness.planning.spec import VERSION_FIELDS
from harness.storage.store import slug
from nemeses.phrases import count

OUTCOMES = {
    OK: "no failures found",
    INVALID: "failures found",
    UNKNOWN: "inconclusive: too few runs could be checked",
    USAGE: "inconclusive: at least one run could not start",
    FAILED: "inconclusive: at least one run did not finish because of an internal error",
}
"""exit code -> the start of the hunt's last line"""


def register(app: typer.Typer) -> None:
    app.command("hunt")(hunt)


def outcome_line(code: int, runs: Iterable[Entry], *, unconfirmed: bool = False) -> str:
    """Return the start of the hunt's last line. It does not say that nothing failed if a failure is unconfirmed."""
    starved = sum(run.undecided == "starved" for run in runs)
    if code == OK and starved:
        return (
            f"no confirmed failures, but {count(starved, 'run')} failed under CPU starvation without a rerun"
        )
    if code == UNKNOWN and unconfirmed:
        return "inconclusive: a failure during preparation was neither confirmed nor cleared"
    return OUTCOMES[code]


class _Printer(HuntObserver):
    """Prints the steps of a hunt. ``command`` repeats it."""

    def __init__(self, seed: int, command: str) -> None:
        self.console = console()
        self._seed = seed
        self._command = command

    def preparing(self) -> AbstractContextManager[Callable[[str], None]]:
        return display.preparing(self.console)

    def found(self, line: str) -> None:
        say(line)

    def searching(self, _directory: Path, scheduler: Scheduler) -> None:
        say(f"seed {self._seed}; again: {self._command}")
        if scheduler.real_base is not None:
            say(scheduler.clusters.in_words())

    def shrinking(self, time_s: float) -> None:
        say_shrinking(time_s)

    def shrinking_one(self) -> AbstractContextManager[OnProgress]:
        return progress_reporter()

    def shrunk(self, failure: Minimized) -> None:
        say_shrunk(failure)

    def not_shrunk(self, failure: Minimized) -> None:
        say_failure(failure.run, failure.directory)


def _command(request: HuntRequest, fields: Fields) -> str:
    """Return the command that repeats a hunt whose base run has these ``fields``."""
    base = request.base
    limits = {"workload": ",".join(request.workloads), "nemesis": request.nemesis}
    pinned = {field: getattr(base, field) for field in VERSION_FIELDS}
    stated = {**fields, **{field: value for field, value in (limits | pinned).items() if value}}
    if "bin" in stated:
        del stated["system"]
    counts = {"--runs": request.bounds.runs, "--short-runs": request.bounds.short_runs}
    own = [Argument(flag, str(number)) for flag, number in counts.items() if number is not None]
    return command_line(["hunt"], [*arguments(stated), *own], joined=True)


def _say_result(result: HuntResult, *, verbose: bool) -> None:
    """Write the hunt's report, and print its totals and its last line. Coverage would bury a failure's summary."""
    runs = result.state.runs
    page = campaign_report(result.directory)
    tried = result.tried
    totals = replace(tried, first_pass=None)  # the last line has that
    is_brief = result.judgement.code == INVALID and not verbose
    for line in (
        display.verdict_lines(runs, totals, together=False) if is_brief else display.lines(runs, totals)
    ):
        say(line)
    say_known(result.state, result.directory)
    outcome = outcome_line(result.judgement.code, runs, unconfirmed=bool(tried.unconfirmed))
    if tried.first_pass is not None:
        outcome = f"{outcome}, but {tried.first_pass.summary}"
    if result.interrupted:
        outcome = f"interrupted after {count(len(runs), 'run')}; {outcome}"
    say(f"{outcome}; report: {page}", STYLES[result.judgement.conclusion.verdict])


def hunt(
    system: Annotated[
        str, typer.Option(help="System under test; see: splitbrain list systems.", metavar="NAME")
    ] = "raft",
    bug: BugOption = None,
    env: EnvOption = None,
    minutes: Annotated[
        float,
        typer.Option(
            min=0.01,
            max=10_000,
            help="Total time in minutes, including preparation and shrinking.",
            metavar="N",
        ),
    ] = 10.0,
    seed: Annotated[
        int | None, typer.Option(min=0, help="Seed of the first run (default: random).", metavar="N")
    ] = None,
    runs: Annotated[
        int | None,
        typer.Option(min=0, help="Maximum number of long runs (see also --short-runs).", metavar="N"),
    ] = None,
    first: Annotated[bool, typer.Option("--first", help="Stop at the first failure.")] = False,
    binary: BinOption = None,
    hosts: HostsOption = None,
    nodes: Annotated[
        int | None, typer.Option(help="Number of nodes (default: random for each run).", metavar="N")
    ] = None,
    option: AllRunsOption = None,
    jobs: JobsOption = None,
    dask: DaskOption = None,
    no_shrink: NoShrinkOption = False,
    store: StoreOption = Path(DEFAULT_STORE),
    short_runs: Annotated[
        int | None,
        typer.Option(
            min=0,
            help="Maximum number of short simulated runs (default: 25 per long run if --runs is given).",
            metavar="N",
        ),
    ] = None,
    recovery_s: RecoveryOption = None,
    rate: Annotated[
        float | None,
        typer.Option(help="Operations per second in long runs (default: random for each run).", metavar="N"),
    ] = None,
    clusters: ClustersOption = None,
    promise: PromiseOption = None,
    checks: ChecksOption = None,
    workload: Annotated[
        list[str] | None,
        typer.Option(help="Run only these workloads, such as `register,bank`; repeatable.", metavar="NAMES"),
    ] = None,
    nemesis: Annotated[
        list[str] | None,
        typer.Option(
            help="Inject only these faults, such as `partition,kill:one`; repeatable.", metavar="NAMES"
        ),
    ] = None,
    time_limit: Annotated[
        float | None,
        typer.Option(
            help="Duration of the workload in each long run, in seconds (default: chosen for each run).",
            metavar="S",
        ),
    ] = None,
    version: AtOption = None,
    upgrade_from: UpgradeFromOption = None,
    concurrency: Annotated[
        str | None,
        typer.Option(
            help="Number of clients in long runs; `2n` means two per node (default: random for each run).",
            metavar="N",
        ),
    ] = None,
    verbose: Annotated[
        bool, typer.Option("--verbose", "-v", help="Print what was and was not tested even after a failure.")
    ] = False,
) -> int:
    """Run random tests, minimize the first failure of each kind, write a report, and return the exit code."""
    began = time.monotonic()
    seed = secrets.randbelow(1 << 32) if seed is None else seed
    given = {
        "system": system,
        "bin": binary,
        "bug": bug,
        "version": version,
        "upgrade_from": upgrade_from,
        "env": one_of_envs(env, "hunt: --env") if env else None,
        "hosts": None if hosts is None else str(hosts.absolute()),
        "options": parse_pairs(option or [], "hunt: --option"),
        "promises": parse_pairs(promise or [], "hunt: --promise"),
        "nodes": nodes,
        "recovery_s": recovery_s,
        "rate": rate,
        "concurrency": int(concurrency) if concurrency and concurrency.isdecimal() else concurrency,
        "time_limit": time_limit,
        "checks": checks,
        "seed": seed,
    }
    fields = {field: value for field, value in given.items() if value is not None}
    base = resolve(fields, HUNT, "hunt")
    base.name = slug(Path(binary or system).stem + (f"-{bug}" if bug else ""))
    if runs == 0 and (short_runs == 0 or not base.simulated):
        raise UsageError(
            "hunt: --runs 0 leaves nothing to run. Increase --runs, or use --short-runs with --env sim."
        )
    seconds = minutes * 60
    request = HuntRequest(
        base=base,
        stated=frozenset(fields),
        bounds=Bounds(
            seconds, runs, first, short_runs, 0.0 if no_shrink else SHRINK_SHARE * seconds, clusters
        ),
        began=began,
        workloads=listed_names("--workload", workload),
        nemesis=listed_names("--nemesis", nemesis),
        jobs=jobs or os.cpu_count() or 1,
        place=place_of(dask, jobs),
        shrink=not no_shrink,
    )
    result = orchestration.hunt(request, open_store(store), _Printer(seed, _command(request, fields)))
    _say_result(result, verbose=verbose)
    return result.judgement.code
