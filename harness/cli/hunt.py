"""``splitbrain hunt``: searches for failures with random workloads, faults and settings until time runs out."""

from __future__ import annotations

import os
import time
from collections.abc import Callable, Sequence
from contextlib import AbstractContextManager
from pathlib import Path
from typing import Annotated, Any

import typer

from harness.campaigns.failures.shrink_failures import Minimized, OnProgress
from harness.campaigns.output.html_report import campaign_report
from harness.campaigns.results.recurrence import Recurrence, accepted_line, failing_counts
from harness.checking.verdicts import STYLES
from harness.cli.browser import OpenOption, open_in_browser
from harness.cli.campaign_output import (
    next_command,
    say_failure,
    say_known,
    say_refused,
    say_unexplained,
)
from harness.cli.common import (
    DEFAULT_STORE,
    JobsOption,
    NoShrinkOption,
    StoreOption,
    VerboseOption,
    console,
    detail,
    open_store,
    say,
    say_if_uncompiled,
)
from harness.cli.dask_option import ClustersOption, DaskOption, place_of
from harness.cli.project_flags import in_project
from harness.cli.run_flags import stated_fields, with_flags
from harness.cli.run_output import say_lines, say_report
from harness.cli.shrink import progress_reporter
from harness.errors import FAILED, INVALID, OK, UNKNOWN, USAGE, UsageError, nearest
from harness.hunting import display, orchestration
from harness.hunting.orchestration import SHRINK_SHARE, HuntObserver, HuntRequest, HuntResult, listed_names
from harness.hunting.scheduling.scheduler import Bounds, Scheduler
from harness.hunting.search_space.space import uninjected
from harness.limitations import Effect, Kind, Limitation, brief_lines, having
from harness.planning.fields import HUNT_FIELDS, Fields, resolve_base
from harness.planning.flags import HUNT_FLAGS, Argument, arguments, command_line, parse_pairs
from harness.planning.spec import VERSION_FIELDS
from harness.planning.working_build import with_build
from harness.storage.store import slug
from splitbrain_io.console import is_verbose
lazy from harness.gating.versions.commit_builds import at_version

HELP = {
    "nodes": "Number of nodes (default: random for each run).",
    "time_limit": "Duration of the workload in each long run, in seconds (default: chosen for each run).",
    "concurrency": "Number of clients in long runs; `2n` means two per node (default: random for each run).",
    "rate": "Operations per second in long runs (default: random for each run).",
    "op_timeout": "Client request timeout in seconds (default: chosen for each run).",
    "seed": "Seed of the first run (default: random).",
    "options": "Set a workload, system or checker option for all runs; repeatable.",
}
"""field -> the help of its flag, where it differs from that in ``splitbrain test``"""
MINUTES = 10.0
"""the default of ``--minutes``, unless the first pass needs more"""
OUTCOMES = {
    OK: "no failures found",
    INVALID: "failures found",
    USAGE: "inconclusive: at least one run could not start or finish",
    FAILED: "inconclusive: at least one run did not finish because of an internal error",
}
"""exit code -> the start of the line with the hunt's result"""


def register(app: typer.Typer) -> None:
    app.command("hunt")(in_project("hunt", with_flags(hunt, HUNT_FLAGS, **HELP)))


class _Printer(HuntObserver):
    """Prints the steps of a hunt. ``command`` repeats it."""

    def __init__(self, seed: int, command: str) -> None:
        self.console = console()
        self.has_searched = False
        self._seed = seed
        self._command = command

    def preparing(self) -> AbstractContextManager[Callable[[str], None]]:
        return display.preparing(self.console)

    def found(self, line: str) -> None:
        say(line)

    def searching(self, _directory: Path, scheduler: Scheduler) -> None:
        say(f"seed {self._seed}; again: {self._command}")
        self.has_searched = True
        for missing in uninjected(scheduler.space, {}):
            say(f"this hunt can find failures, but cannot pass without {', '.join(missing.names)}", "yellow")
        if scheduler.real_base is not None:
            detail(scheduler.admission.in_words(scheduler.real_base))
        else:
            say_if_uncompiled()

    def shrinking(self, time_s: float) -> None:
        detail(f"shrinking failed runs for up to {time_s:.0f} s")

    def shrinking_one(self) -> AbstractContextManager[OnProgress]:
        return progress_reporter()

    def shrunk(self, failure: Minimized) -> None:
        say_failure(failure)

    def not_shrunk(self, failure: Minimized) -> None:
        say_failure(failure)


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
    if not request.bounds.completes_first_pass:
        own.append(Argument("--minutes", f"{request.bounds.seconds / 60:g}"))
    if request.bounds.first:
        own.append(Argument("--first"))
    return command_line(["hunt"], [*arguments(stated, [*HUNT_FLAGS, *limits]), *own], joined=True)


def _outcome(code: int, obstacles: Sequence[Limitation], statuses: Sequence[Recurrence]) -> str:
    """Return the hunt's result in words. ``obstacles`` kept it from passing."""
    if code == INVALID and (counts := failing_counts(statuses)):
        return f"{OUTCOMES[code]}: {counts}"
    if code == OK and accepted_line(statuses):
        return "no new failures"
    if code != UNKNOWN:
        return OUTCOMES[code]
    if not obstacles:
        return "inconclusive: too few runs could be checked"
    if any(obstacle.kind is Kind.UNCONFIRMED for obstacle in obstacles):
        return "inconclusive: a failure was neither confirmed nor cleared"
    return f"inconclusive: {obstacles[0].text}"


def _say_result(result: HuntResult) -> None:
    """Write the hunt's report, and print its caveats and its result."""
    runs = result.state.runs
    page = campaign_report(result.directory)
    tried = result.tried
    code = result.judgement.code
    limitations = result.judgement.limitations
    outcome = _outcome(code, having(limitations, Effect.INCONCLUSIVE), result.state.known)
    if is_verbose():
        say_lines(display.lines(runs, tried))
    elif code == INVALID:  # What was left untested says nothing about a failure, but more may be hiding.
        kinds = (Kind.UNCONFIRMED, Kind.STARVED, Kind.TOO_FEW_RUNS)
        steered = [one for one in tried.limitations if one.kind is Kind.UNTRIED]
        say_lines(brief_lines([*steered, *(one for one in limitations if one.kind in kinds)]), "yellow")
        say_lines(display.unrepeated(runs, tried.short), "bold")
    else:
        say_lines(brief_lines(one for one in limitations if one.text not in outcome), "yellow")
        say(f"coverage: {display.coverage(tried)}")
    if tried.all_hunts:
        say(tried.all_hunts.summary)
    say_known(result.state)
    say_unexplained(result.state, result.directory)
    say_refused(result.state, "hunt")
    if result.interrupted and code != UNKNOWN:
        outcome = f"interrupted; {outcome}"
    say(f"{outcome} ({display.totals(runs, tried.short)})", STYLES[result.judgement.conclusion.verdict])
    say_report(page, next_command(result.state, result.directory, result.failures))


def hunt(
    minutes: Annotated[
        float | None,
        typer.Option(
            min=0.01,
            max=10_000,
            help="Total time in minutes, including preparation and shrinking "
            f"(default: {MINUTES:g}, or as long as the first pass needs).",
            metavar="N",
        ),
    ] = None,
    runs: Annotated[
        int | None,
        typer.Option(min=0, help="Maximum number of long runs (see also --short-runs).", metavar="N"),
    ] = None,
    first: Annotated[bool, typer.Option("--first", help="Stop at the first failure.")] = False,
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
    clusters: ClustersOption = None,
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
    field: Annotated[
        list[str] | None,
        typer.Option(
            help="Set a field of all runs, such as `transport=tcp`; repeatable.", metavar="NAME=VALUE"
        ),
    ] = None,
    open_report: OpenOption = False,
    _verbose: VerboseOption = False,
    **given: Any,
) -> int:
    """Run random tests, minimize the first failure of each kind, write a report, and return the exit code."""
    given["env"] = given["env"] or None
    if str(given["concurrency"]).isdecimal():
        given["concurrency"] = int(given["concurrency"])
    fields = stated_fields("hunt", given) | parse_pairs(field or [], "hunt: --field")
    for name in sorted(fields.keys() - HUNT_FIELDS):
        raise UsageError(f"hunt: --field: {name!r} cannot be set in a hunt{nearest(name, HUNT_FIELDS)}")
    base, _ = resolve_base(with_build(fields), "hunt")
    if base.version is not None:
        base = at_version(base, base.version, say)
    began = time.monotonic()
    if base.args and not base.bin:
        raise UsageError("hunt: --arg requires --bin PATH")
    base.name = slug(Path(base.bin or fields["system"]).stem + (f"-{base.bug}" if base.bug else ""))
    if runs == 0 and (short_runs == 0 or not base.simulated):
        raise UsageError(
            "hunt: --runs 0 leaves nothing to run. Increase --runs, or use --short-runs with --env sim."
        )
    seconds = 60 * (minutes or MINUTES)
    request = HuntRequest(
        base=base,
        stated=frozenset(fields),
        bounds=Bounds(
            seconds,
            runs,
            first,
            short_runs,
            0.0 if no_shrink else SHRINK_SHARE * seconds,
            clusters,
            completes_first_pass=minutes is None,
        ),
        began=began,
        workloads=listed_names("--workload", workload),
        nemesis=listed_names("--nemesis", nemesis),
        jobs=jobs or os.cpu_count() or 1,
        place=place_of(dask, jobs),
        shrink=not no_shrink,
    )
    printer = _Printer(base.seed, _command(request, fields))
    try:
        result = orchestration.hunt(request, open_store(store), printer)
    except KeyboardInterrupt:
        if printer.has_searched:
            raise
        say("inconclusive: the hunt was interrupted during its preparation", STYLES["unknown"])
        return UNKNOWN
    _say_result(result)
    if open_report:
        open_in_browser(result.directory / "report.html")
    return result.judgement.code
