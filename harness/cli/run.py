"""``splitbrain run``: runs a campaign."""

from __future__ import annotations

import os
import sys
import sysconfig
from collections.abc import Iterator, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Annotated

import msgspec
import typer

from harness.campaigns.criteria.conclusion import verdict_of
from harness.campaigns.criteria.pass_criteria import LIMITS, Judgement
from harness.campaigns.defining.campaign import Overrides, Planned, baselines, load, plan
from harness.campaigns.failures.known_failures import first_of_each_kind, of_systems, remember, tries
from harness.campaigns.failures.shrink_failures import CAMPAIGN_S, Minimized, minimized
from harness.campaigns.output.campaign_json import State
from harness.campaigns.output.display import COLOURS, CampaignProgress, show_results, show_table
from harness.campaigns.output.fault_table import fault_table, matrix_tables
from harness.campaigns.output.html_report import campaign_report
from harness.campaigns.output.markdown_summary import effects_text, relocated
from harness.campaigns.results.journal_entry import Figures, by_workload
from harness.campaigns.results.workload_totals import workload_lines
from harness.campaigns.runner import CampaignRunner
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
    STYLES,
    JobsOption,
    JunitOption,
    NoShrinkOption,
    StoreOption,
    SummaryOption,
    VerboseOption,
    console,
    detail,
    open_store,
    say,
)
from harness.cli.dask_option import ClustersOption, DaskOption, place_of
from harness.cli.dry_run import listing
from harness.cli.result_files import ResultFiles
from harness.cli.run_flags import one_of_envs
from harness.cli.run_output import say_lines, say_report
from harness.cli.shrink import progress_reporter
from harness.errors import INVALID, UsageError, as_usage_error
from harness.limitations import WEAKLY, brief_lines, full_lines
from harness.planning.flags import Argument, arguments, command_line
from harness.planning.options import check_read, warn_of_unused
from harness.planning.plan import checked, is_valid
from harness.planning.spec import EnvName
from harness.planning.subject import Subject
from harness.storage.store import utc_now, write_atomic
from splitbrain_io.console import is_verbose
from splitbrain_io.english import count
from splitbrain_io.errors import check_output


def register(app: typer.Typer) -> None:
    app.command("run")(run)


def run(
    campaign: Annotated[
        Path,
        typer.Argument(
            help="Campaign file, or a built-in campaign; see: splitbrain list campaigns.", metavar="CAMPAIGN"
        ),
    ],
    env: Annotated[
        str | None, typer.Option(help="Run everything in this environment.", metavar="ENV")
    ] = None,
    seeds: Annotated[
        int | None, typer.Option(min=1, help="Number of seeds; overrides the campaign file.", metavar="N")
    ] = None,
    seed: Annotated[int | None, typer.Option(min=0, help="Run only this seed.", metavar="N")] = None,
    jobs: JobsOption = None,
    dask: DaskOption = None,
    time_limit: Annotated[
        float | None, typer.Option(help="Duration of each run's workload, in seconds.", metavar="S")
    ] = None,
    store: StoreOption = Path(DEFAULT_STORE),
    junit: JunitOption = None,
    summary: SummaryOption = None,
    group: Annotated[
        list[str] | None,
        typer.Option(help="Run only this group of the campaign; repeatable.", metavar="NAME"),
    ] = None,
    resume: Annotated[bool, typer.Option("--resume", help="Resume an interrupted campaign.")] = False,
    no_shrink: NoShrinkOption = False,
    clusters: ClustersOption = None,
    dry_run: Annotated[
        bool, typer.Option("--dry-run", help="Check the campaign and list its runs, but run nothing.")
    ] = False,
    open_report: OpenOption = False,
    _verbose: VerboseOption = False,
) -> int:
    """Load and execute a campaign. Return 0 if it meets its pass criteria, or else a nonzero exit code."""
    if seeds is not None and seed is not None:
        raise UsageError("run: --seeds and --seed are mutually exclusive")
    environment = None if env is None else one_of_envs(env, "run: --env")
    overrides = Overrides(
        env=environment, seeds=seeds, seed=seed, time_limit=_limit(time_limit), groups=tuple(group or ())
    )
    content = load(campaign)
    content.clusters = clusters or content.clusters
    planned = plan(content, overrides, str(campaign))
    check_plan(planned, str(campaign))
    if dry_run:
        unfaulted = baselines(planned) if content.baseline else []
        say(f"{content.name}: {_seeds(planned)}, {_size(len(planned), len(unfaulted), 0)}")
        say_lines(listing(planned, unfaulted))
        return 0
    outputs = [(flag, path) for flag, path in (("--junit", junit), ("--summary", summary)) if path]
    for flag, path in outputs:
        check_output(path, flag)
    place = place_of(dask, jobs)
    where = open_store(store)
    known = of_systems(where, (run.spec for run in planned if run.expect == "valid"))
    runner = CampaignRunner(content, planned, str(campaign), where, CampaignProgress(planned), known)
    resumed = runner.open(resume=resume)
    size = _size(len(planned), len(runner.baseline_runs), len(tries(known)))
    command = rerun_command(campaign, overrides, store)
    say(f"{content.name}: {_seeds(planned)}, {size}; again: {command}")
    if any(run.spec.simulated for run in planned) and (slow := slow_python()):
        detail(slow)
    if resumed:
        say(f"resuming {runner.folder}: {count(len(runner.entries), 'run is', 'runs are')} done")
    elif resume:
        say("nothing to resume: no unfinished campaign has these settings, so a new one is starting")
    processes = jobs or os.cpu_count() or 1
    try:
        judgement = runner.run(place or processes)
    except KeyboardInterrupt:
        _copy_results_so_far(runner.folder, junit, summary)
        say(f"report of the runs so far: {campaign_report(runner.folder)}")
        copies = [Argument(flag, str(path)) for flag, path in outputs]
        say(f"to continue: {rerun_command(campaign, overrides, store, copies)} --resume")
        raise
    _copy_results(runner.folder, junit, summary)  # now too, in case the command is killed while it shrinks
    failures = []
    try:
        for failure in _failures(runner, processes, shrink=not no_shrink):
            say_failure(failure)
            failures.append(failure)
    finally:  # all runs are done, so Ctrl-C skips only the shrinking
        remember(where, runner.folder, runner.state.runs, runner.state.known, utc_now())
        page = campaign_report(runner.folder)
        _copy_results(runner.folder, junit, summary)
        say_refused(runner.state, campaign)
        say_outcome(runner.state, judgement, page, has_matrix=content.has_matrix)
        say_report(page, next_command(runner.state, runner.folder, failures))
    if open_report:
        open_in_browser(page)
    return judgement.code


def _failures(runner: CampaignRunner, jobs: int, *, shrink: bool) -> Iterator[Minimized]:
    """Return the first failed run of each kind, minimized if ``shrink`` is set."""
    kinds = first_of_each_kind(runner.state.runs)
    if not shrink:
        return (Minimized(run, runner.folder / run.folder) for run in kinds)
    return minimized(
        runner.folder,
        kinds,
        CAMPAIGN_S,
        jobs=jobs,
        clusters=runner.clusters.limit,
        progress=progress_reporter,
    )


def _copy_results(directory: Path, junit: Path | None, summary: Path | None) -> None:
    """Write the files that ``--junit`` and ``--summary`` ask for."""
    if junit is not None:
        write_atomic(junit, (directory / "junit.xml").read_bytes())
    if summary is not None:
        write_atomic(summary, relocated((directory / "summary.md").read_text("utf-8"), directory, summary))


def _copy_results_so_far(directory: Path, junit: Path | None, summary: Path | None) -> None:
    with suppress(FileNotFoundError):  # it was interrupted before its first run
        text = relocated((directory / "summary.md").read_text("utf-8"), directory, summary or directory)
        ResultFiles("run", junit, summary).interrupt_with((directory / "junit.xml").read_bytes(), text)


def slow_python() -> str:
    """Return a warning if this Python was built without optimisation; empty if not, or if unknown."""
    built = sysconfig.get_config_var("CONFIG_ARGS")
    # Debian and Ubuntu ship an optimised Python although its build flags lack --enable-optimizations.
    is_debians = "deb_system" in sysconfig.get_scheme_names()
    if built is None or is_debians or "--enable-optimizations" in built:
        return ""
    return (
        f"this Python ({sys.executable}) was built without --enable-optimizations: simulation throughput is "
        "about a third lower"
    )


def say_outcome(state: State, judgement: Judgement, page: Path, *, has_matrix: bool = False) -> None:
    """Print a campaign's table and caveats, and then its result with the criterion that decided it."""
    conclusion = judgement.conclusion
    own = fault_table(state.runs, conclusion)
    tables = [own] if own else matrix_tables(state.runs, conclusion) if has_matrix else []
    for table in tables:
        (show_table if is_verbose() else show_results)(console(), table, page.parent)
    say_known(state, page.parent)
    say_unexplained(state, page.parent)
    if is_verbose():
        _say_details(state, judgement)
    else:
        if judgement.code != INVALID:  # what was left untested says nothing about a failure
            say_lines(brief_lines(judgement.limitations), "yellow")
        for criterion in conclusion.unmet[1:]:
            say(f"not met: {criterion.text}", COLOURS[criterion.verdict])
    reason = conclusion.unmet[0].text if conclusion.unmet else _extent(state.figures)
    say(f"{conclusion.word}{WEAKLY if judgement.is_weak else ''} - {reason}", STYLES[conclusion.verdict])


def _extent(total: Figures) -> str:
    """Say how much a campaign has tested."""
    parts = [
        f"{count(total.runs, 'run')}: {total.counts.brief}",
        f"{total.operations:,} operations, {100 * total.ok_fraction:.1f} % ok",
    ]
    effective = sum(faults.effective for faults in total.bite.values())
    if injected := effective + sum(faults.ineffective for faults in total.bite.values()):
        parts.append(f"{effective:,} of {count(injected, 'fault')} took effect")
    return "; ".join(parts)


def _say_details(state: State, judgement: Judgement) -> None:
    """Print a campaign's totals, those of its previous execution, and the result of each pass criterion."""
    total = state.figures
    say(f"{total.verdicts}; {total.operations:,} operations, {100 * total.ok_fraction:.1f} % ok")
    if total.bite:
        say(f"faults that took effect: {effects_text(total)}")
    if len(state.trend) > 1:
        last = state.trend[-2]
        say(f"last time ({last.started}): {last.verdicts}; {100 * last.ok_fraction:.1f} % ok")
    totals = by_workload(state.runs)
    for line in workload_lines(totals):
        say(line)
    for line in full_lines(judgement.limitations):
        say(line, "yellow")
    for line, code in zip(judgement.lines, judgement.codes, strict=False):
        say(f"  {line}", COLOURS[verdict_of(code)])


def check_plan(planned: list[Planned], source: str) -> None:
    """Raise UsageError if any planned run is misconfigured. Runs that differ only in seed are checked once."""
    done: dict[str, Subject] = {}
    for run in planned:
        key = repr(msgspec.structs.replace(run.spec, seed=0))
        if key in done:
            continue
        try:
            done[key] = checked(run.spec)
        except UsageError as e:
            hint = _without_docker(planned) if run.spec.traits.has_containers else ""
            raise UsageError(f"{source}: {run.group + ': ' if run.group else ''}{e}{hint}") from e
    with as_usage_error(UsageError, f"{source}: "):
        check_read(done.values(), besides=LIMITS)
    warn_of_unused(subject.spec for subject in done.values())


def _without_docker(planned: list[Planned]) -> str:
    """Return a hint with the flags under which every run of the campaign can do without Docker; empty if none."""
    specs = {run.cell: run.spec for run in planned}.values()
    others: tuple[EnvName, ...] = ("process", "sim")
    flags = [
        f"--env {env}"
        for env in others
        if all(is_valid(msgspec.structs.replace(spec, env=env)) for spec in specs)
    ]
    return f"; to run without Docker, add {' or '.join(flags)}" if flags else ""


def rerun_command(campaign: Path, overrides: Overrides, store: Path, more: Sequence[Argument] = ()) -> str:
    """Return the shell command that repeats this campaign."""
    fields = {"env": overrides.env, "seed": overrides.seed, "time_limit": overrides.time_limit}
    given = arguments({field: value for field, value in fields.items() if value is not None})
    if overrides.seeds is not None:
        given.append(Argument("--seeds", str(overrides.seeds)))
    given += [Argument("--group", name) for name in overrides.groups]
    if str(store) != DEFAULT_STORE:
        given.append(Argument("--store", str(store)))
    return command_line(["run", str(campaign)], [*given, *more])


def _limit(seconds: float | None) -> float | None:
    if seconds is not None and not 0 < seconds <= 86400:
        raise UsageError("run: --time-limit: expected more than 0 and at most 86400 seconds")
    return seconds


def _size(planned: int, baseline: int, retries: int) -> str:
    """Format a campaign's run counts, e.g. ``20 runs + 2 without faults as a baseline``."""
    parts = [count(planned, "run")]
    if baseline:
        parts.append(f"{baseline} without faults as a baseline")
    if retries:
        parts.append(f"up to {count(retries, 'rerun')} of known failures")
    return " + ".join(parts)


def _seeds(planned: list[Planned]) -> str:
    seeds = sorted({run.spec.seed for run in planned})
    return f"seeds {seeds[0]}..{seeds[-1]}" if len(seeds) > 1 else f"seed {seeds[0]}"
