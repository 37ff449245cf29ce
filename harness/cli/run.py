"""``splitbrain run``: runs a campaign."""

from __future__ import annotations

import os
import sys
import sysconfig
from collections.abc import Iterator, Sequence
from contextlib import suppress
from itertools import chain
from pathlib import Path
from typing import Annotated

import msgspec
import typer

from harness.campaigns.criteria.conclusion import Conclusion, verdict_of
from harness.campaigns.criteria.pass_criteria import LIMITS, Judgement
from harness.campaigns.defining.campaign import Campaign, Overrides, baselines, load, plan
from harness.campaigns.failures.campaign_failures import CampaignFailures
from harness.campaigns.failures.reruns import plan_reruns
from harness.campaigns.failures.shrink_failures import CAMPAIGN_S, Minimized, minimized
from harness.campaigns.output.campaign_json import State
from harness.campaigns.output.display import COLOURS, CampaignProgress, show_results, show_table
from harness.campaigns.output.fault_table import fault_table, matrix_tables
from harness.campaigns.output.html_report import campaign_report
from harness.campaigns.output.markdown_summary import effects_text, relocated
from harness.campaigns.runner import CampaignRunner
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
from harness.cli.project_flags import from_project_root
from harness.cli.result_files import ResultFiles
from harness.cli.run_flags import one_of_envs
from harness.cli.run_output import say_lines, say_report
from harness.cli.shrink import progress_reporter
from harness.errors import INVALID, UsageError, as_usage_error
from harness.executing.entries.journal_entry import Figures, by_workload
from harness.executing.entries.workload_totals import workload_lines
from harness.executing.planned_run import Planned
from harness.failures.known import Known
from harness.limitations import brief_lines, full_lines
from harness.planning import project as projects
from harness.planning.flags import Argument, arguments, command_line
from harness.planning.options import check_read, warn_of_unused
from harness.planning.plan import checked, is_valid
from harness.planning.spec import EnvName
from harness.planning.subject import Subject
from harness.storage.provenance import inputs_of
from harness.storage.store import default_root, write_atomic
from splitbrain_io.console import is_verbose
from splitbrain_io.english import count
from splitbrain_io.errors import check_output

TIME_LIMIT_S_MAX = 24 * 60 * 60


def register(app: typer.Typer) -> None:
    app.command("run")(from_project_root(run))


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
    _check_time_limit(time_limit)
    overrides = Overrides(
        env=environment, seeds=seeds, seed=seed, time_limit=time_limit, groups=tuple(group or ())
    )

    project = projects.load() if campaign.exists() else None  # A built-in campaign tests its own systems.
    definition = load(campaign)
    if clusters is not None:
        definition.clusters = clusters
    planned = plan(definition, overrides, str(campaign), project)
    check_plan(planned, str(campaign))
    if dry_run:
        _say_plan(definition, planned)
        return 0

    requested_files = {flag: path for flag, path in (("--junit", junit), ("--summary", summary)) if path}
    for flag, path in requested_files.items():
        check_output(path, flag, chain([campaign], inputs_of(run.spec for run in planned)))
    remote_pool = place_of(dask, jobs)
    run_store = open_store(store)
    known_failures = CampaignFailures(
        Known.load(run_store), (run.spec for run in planned if run.expect == "valid")
    )
    progress = CampaignProgress(planned)
    runner = CampaignRunner(definition, planned, str(campaign), run_store, progress, known_failures)
    runner.open(resume=resume)
    reruns = len(plan_reruns(known_failures.reruns))
    _say_start(runner, reruns, rerun_command(campaign, overrides, store), resume=resume)

    workers = jobs or os.cpu_count() or 1
    try:
        judgement = runner.run(workers if remote_pool is None else remote_pool)
    except KeyboardInterrupt:
        _copy_results_so_far(runner.folder, junit, summary)
        say(f"report of the runs so far: {campaign_report(runner.folder)}")
        file_flags = [Argument(flag, str(path)) for flag, path in requested_files.items()]
        say(f"to continue: {rerun_command(campaign, overrides, store, file_flags)} --resume")
        raise
    # Copy the results once now, in case the command is killed while it shrinks failures.
    _copy_results(runner.folder, junit, summary)

    failures = []
    try:
        for failure in _distinct_failures(runner, workers, shrink=not no_shrink):
            say_failure(failure)
            failures.append(failure)
    finally:  # All runs are done, so Ctrl-C skips only the shrinking.
        known_failures.remember(runner.folder)
        page = campaign_report(runner.folder)
        _copy_results(runner.folder, junit, summary)
        say_refused(runner.state, campaign)
        say_outcome(runner.state, judgement, page, has_matrix=definition.has_matrix)
        say_report(page, next_command(runner.state, runner.folder, failures))
    if open_report:
        open_in_browser(page)
    return judgement.code


def _say_plan(definition: Campaign, planned: list[Planned]) -> None:
    """Print the runs that the campaign would execute."""
    baseline = baselines(planned) if definition.baseline else []
    size = _describe_size(len(planned), len(baseline), reruns=0)
    say(f"{definition.name}: {_describe_seeds(planned)}, {size}")
    say_lines(listing(planned, baseline))


def _say_start(runner: CampaignRunner, reruns: int, command: str, *, resume: bool) -> None:
    """Print the campaign's seeds and size, the ``command`` that repeats it, and whether it was resumed."""
    size = _describe_size(len(runner.planned), len(runner.baseline_runs), reruns)
    say(f"{runner.campaign.name}: {_describe_seeds(runner.planned)}, {size}; again: {command}")
    if any(run.spec.simulated for run in runner.planned):
        warning = slow_python()
        if warning:
            detail(warning)
    if runner.resumed:
        say(f"resuming {runner.folder}: {count(len(runner.entries), 'run is', 'runs are')} done")
    elif resume:
        say("nothing to resume: no unfinished campaign has these settings, so a new one is starting")


def _distinct_failures(runner: CampaignRunner, jobs: int, *, shrink: bool) -> Iterator[Minimized]:
    """Return the example of each kind of failure, minimized if ``shrink`` is set."""
    first_runs = runner.failures.to_examine(runner.state.known, runner.folder)
    if not shrink:
        return iter(first_runs)
    return minimized(
        first_runs,
        CAMPAIGN_S,
        jobs=jobs,
        admission=runner.admission,
        progress=progress_reporter,
    )


def _copy_results(directory: Path, junit: Path | None, summary: Path | None) -> None:
    """Write the files that ``--junit`` and ``--summary`` ask for."""
    if junit is not None:
        write_atomic(junit, (directory / "junit.xml").read_bytes())
    if summary is not None:
        text = (directory / "summary.md").read_text("utf-8")
        write_atomic(summary, relocated(text, directory, summary))


def _copy_results_so_far(directory: Path, junit: Path | None, summary: Path | None) -> None:
    """Write the files that ``--junit`` and ``--summary`` ask for, marked as those of an interrupted campaign."""
    with suppress(FileNotFoundError):  # The campaign was interrupted before its first run.
        text = (directory / "summary.md").read_text("utf-8")
        text = relocated(text, directory, summary or directory)
        junit_xml = (directory / "junit.xml").read_bytes()
        ResultFiles("run", junit, summary).interrupt_with(junit_xml, text)


def slow_python() -> str:
    """Return a warning if this Python was built without optimisation; empty if not, or if unknown."""
    build_flags = sysconfig.get_config_var("CONFIG_ARGS")
    # Debian and Ubuntu ship an optimised Python although its build flags lack --enable-optimizations.
    is_debian = "deb_system" in sysconfig.get_scheme_names()
    if build_flags is None or is_debian or "--enable-optimizations" in build_flags:
        return ""
    return (
        f"this Python ({sys.executable}) was built without --enable-optimizations: simulation throughput is "
        "about a third lower"
    )


def say_outcome(state: State, judgement: Judgement, page: Path, *, has_matrix: bool = False) -> None:
    """Print a campaign's table and caveats, and then its result with the criterion that decided it."""
    conclusion = judgement.conclusion
    _say_tables(state, conclusion, page.parent, has_matrix=has_matrix)
    say_known(state)
    say_unexplained(state, page.parent)
    if is_verbose():
        _say_details(state, judgement)
    else:
        if judgement.code != INVALID:  # What was left untested says nothing about a failure.
            say_lines(brief_lines(judgement.limitations), "yellow")
        for criterion in conclusion.unmet[1:]:  # The first is printed below, as the reason for the result.
            say(f"not met: {criterion.text}", COLOURS[criterion.verdict])
    reason = conclusion.unmet[0].text if conclusion.unmet else _describe_extent(state.figures)
    say(f"{conclusion.word} - {reason}", STYLES[conclusion.verdict])


def _say_tables(state: State, conclusion: Conclusion, directory: Path, *, has_matrix: bool) -> None:
    """Print the table that the campaign file defines, or else tables of its matrix."""
    defined_table = fault_table(state.runs, conclusion)
    if defined_table is not None:
        tables = [defined_table]
    elif has_matrix:
        tables = matrix_tables(state.runs, conclusion)
    else:
        return
    show = show_table if is_verbose() else show_results
    for table in tables:
        show(console(), table, directory)


def _describe_extent(total: Figures) -> str:
    """Say how much a campaign has tested."""
    parts = [
        f"{count(total.runs, 'run')}: {total.counts.brief}",
        f"{total.operations:,} operations, {100 * total.ok_fraction:.1f} % ok",
    ]
    effective = sum(effects.effective for effects in total.fault_effects.values())
    injected = sum(effects.injected for effects in total.fault_effects.values())
    if injected:
        parts.append(f"{effective:,} of {count(injected, 'fault')} took effect")
    return "; ".join(parts)


def _say_details(state: State, judgement: Judgement) -> None:
    """Print a campaign's totals, those of its previous execution, and the result of each pass criterion."""
    total = state.figures
    say(f"{total.verdicts}; {total.operations:,} operations, {100 * total.ok_fraction:.1f} % ok")
    if total.fault_effects:
        say(f"faults that took effect: {effects_text(total)}")
    earlier_executions = state.trend[:-1]  # The trend ends with the present execution.
    if earlier_executions:
        previous = earlier_executions[-1]
        say(f"last time ({previous.started}): {previous.verdicts}; {100 * previous.ok_fraction:.1f} % ok")
    for line in workload_lines(by_workload(state.runs)):
        say(line)
    for line in full_lines(judgement.limitations):
        say(line, "yellow")
    for line, code in zip(judgement.lines, judgement.codes, strict=False):
        say(f"  {line}", COLOURS[verdict_of(code)])


def check_plan(planned: list[Planned], source: str) -> None:
    """Raise UsageError if any planned run is misconfigured. Runs that differ only in seed are checked once."""
    subjects: dict[str, Subject] = {}
    for run in planned:
        settings = repr(msgspec.structs.replace(run.spec, seed=0))
        if settings in subjects:
            continue
        try:
            subjects[settings] = checked(run.spec)
        except UsageError as error:
            location = f"{source}: {run.group}" if run.group else source
            hint = _hint_without_docker(planned) if run.spec.traits.has_containers else ""
            raise UsageError(f"{location}: {error}{hint}") from error
    with as_usage_error(UsageError, f"{source}: "):
        check_read(subjects.values(), besides=LIMITS)
    warn_of_unused(subject.spec for subject in subjects.values())


def _hint_without_docker(planned: list[Planned]) -> str:
    """Return a hint with the flags under which every run of the campaign can do without Docker; empty if none."""
    spec_by_cell = {run.cell: run.spec for run in planned}
    envs_without_docker: tuple[EnvName, ...] = ("process", "sim")
    flags = [
        f"--env {env}"
        for env in envs_without_docker
        if all(is_valid(msgspec.structs.replace(spec, env=env)) for spec in spec_by_cell.values())
    ]
    return f"; to run without Docker, add {' or '.join(flags)}" if flags else ""


def rerun_command(campaign: Path, overrides: Overrides, store: Path, more: Sequence[Argument] = ()) -> str:
    """Return the shell command that repeats this campaign, with ``more`` flags at its end."""
    fields = {"env": overrides.env, "seed": overrides.seed, "time_limit": overrides.time_limit}
    flags = arguments({field: value for field, value in fields.items() if value is not None})
    if overrides.seeds is not None:
        flags.append(Argument("--seeds", str(overrides.seeds)))
    flags += [Argument("--group", name) for name in overrides.groups]
    if store.absolute() != default_root().absolute():
        flags.append(Argument("--store", str(store)))
    return command_line(["run", str(campaign)], [*flags, *more])


def _check_time_limit(seconds: float | None) -> None:
    if seconds is not None and not 0 < seconds <= TIME_LIMIT_S_MAX:
        raise UsageError(f"run: --time-limit: expected more than 0 and at most {TIME_LIMIT_S_MAX} seconds")


def _describe_size(planned: int, baseline: int, reruns: int) -> str:
    """Format a campaign's run counts, e.g. ``20 runs + 2 without faults as a baseline``."""
    parts = [count(planned, "run")]
    if baseline:
        parts.append(f"{baseline} without faults as a baseline")
    if reruns:
        parts.append(f"up to {count(reruns, 'rerun')} of known failures")
    return " + ".join(parts)


def _describe_seeds(planned: Sequence[Planned]) -> str:
    seeds = sorted({run.spec.seed for run in planned})
    return f"seeds {seeds[0]}..{seeds[-1]}" if len(seeds) > 1 else f"seed {seeds[0]}"
