"""``splitbrain test``: executes a single test run."""

from __future__ import annotations

import secrets
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path
from typing import Annotated, Any

import msgspec
import typer

from harness.campaigns.single_run import plan_of
from harness.cli.common import (
    DEFAULT_STORE,
    AtOption,
    BinOption,
    BugOption,
    ChecksOption,
    EnvOption,
    HostsOption,
    ImageOption,
    PromiseOption,
    RecoveryOption,
    StoreOption,
    UpgradeFromOption,
    VerboseOption,
    open_store,
    say,
    say_results,
    status_line,
)
from harness.diagnosis.console import LINES_MAX, run_headline
from harness.errors import VERDICT_CODES, UsageError, nearest, one_line
from harness.planning.fields import EXACT, TEST, Fields, resolve, split_names
from harness.planning.flags import parse_pairs
from harness.planning.options import warn_of_unused
from harness.planning.spec import ENVIRONMENTS, SECOND, EnvName, RunSpec
from harness.planning.timeouts import quiet_s
from harness.report import run_report
from harness.running.run import execute
from harness.shrinking.experiments import budget_s, experiment
from harness.storage import node_data
from harness.storage.store import slug
from harness.systems.compose import jobs
from harness.user_input import in_words, read_text
from nemeses.schedule import parse_yaml


def register(app: typer.Typer) -> None:
    app.command("test")(one_run)


def one_run(
    system: Annotated[
        str,
        typer.Option(
            help="System under test, by name or file; see: splitbrain list systems.", metavar="NAME"
        ),
    ] = "raft",
    workload: Annotated[
        str | None,
        typer.Option(
            help="Workload to run. Defaults to `register` unless the system has its own default. See: "
            "splitbrain list workloads.",
            metavar="NAME",
        ),
    ] = None,
    nemesis: Annotated[
        list[str] | None,
        typer.Option(
            help="Faults to inject, such as `partition,kill:leader:30s`; repeatable. See: splitbrain list nemeses.",
            metavar="NAMES",
        ),
    ] = None,
    checker: Annotated[
        list[str] | None,
        typer.Option(help="Additional checker, by name or file; repeatable.", metavar="NAME"),
    ] = None,
    nodes: Annotated[
        int | None,
        typer.Option(help="Number of nodes (default: 5, or those of the system's groups).", metavar="N"),
    ] = None,
    spares: Annotated[
        int | None,
        typer.Option(
            help="Number of extra nodes that may join (default: 1 to 3 with membership faults).", metavar="N"
        ),
    ] = None,
    time_limit: Annotated[
        float | None,
        typer.Option(
            help="Duration of the workload in seconds (default: 10, or enough for --recovery-s).", metavar="S"
        ),
    ] = None,
    seed: Annotated[
        int | None, typer.Option(help="Seed for the faults and operations (default: random).", metavar="N")
    ] = None,
    env: EnvOption = None,
    transport: Annotated[
        str,
        typer.Option(
            help="How processes reach each other: `stdio` (through the harness) or `tcp`.", metavar="NAME"
        ),
    ] = "stdio",
    hosts: HostsOption = None,
    schedule: Annotated[
        Path | None,
        typer.Option(
            help="Inject the faults listed in this file, such as a run's schedule.yaml.", metavar="FILE"
        ),
    ] = None,
    bug: BugOption = None,
    binary: BinOption = None,
    image: ImageOption = None,
    arg: Annotated[
        list[str] | None,
        typer.Option(help="Argument to pass to the --bin program; repeatable.", metavar="TEXT"),
    ] = None,
    concurrency: Annotated[
        str | None,
        typer.Option(help="Number of clients (default: `2n`, which means two per node).", metavar="N"),
    ] = None,
    rate: Annotated[
        float | None,
        typer.Option(help="Total operations per second across all clients (default: 200).", metavar="N"),
    ] = None,
    interval: Annotated[
        float | None, typer.Option(help="Mean time in seconds between faults of the same type.", metavar="S")
    ] = None,
    quiet: Annotated[
        float,
        typer.Option(help="Seconds between the end of the last fault and the final reads.", metavar="S"),
    ] = 2.0,
    op_timeout: Annotated[
        float | None, typer.Option(help="Client request timeout in seconds (default: 1).", metavar="S")
    ] = None,
    stop_on_violation: Annotated[
        bool, typer.Option("--stop-on-violation", help="Stop the run at the first violation.")
    ] = False,
    option: Annotated[
        list[str] | None,
        typer.Option(
            help="Set a workload, system or checker option (docs/campaigns.md); repeatable.",
            metavar="NAME=VALUE",
        ),
    ] = None,
    name: Annotated[
        str | None, typer.Option(help="Name of the run's directory in the store.", metavar="NAME")
    ] = None,
    store: StoreOption = Path(DEFAULT_STORE),
    heal: Annotated[
        str,
        typer.Option(
            help="What to heal at the end: `all` or `quorum`. With `quorum`, some nodes stay down or "
            "isolated, and the rest must keep serving.",
            metavar="WHAT",
        ),
    ] = "all",
    recovery_s: RecoveryOption = None,
    verbose: VerboseOption = False,
    promise: PromiseOption = None,
    checks: ChecksOption = None,
    liars: Annotated[
        int,
        typer.Option(
            help="Number of Byzantine nodes. 0: as many as the system tolerates, but at least one.",
            metavar="N",
        ),
    ] = 0,
    version: AtOption = None,
    upgrade_from: UpgradeFromOption = None,
    field: Annotated[
        list[str] | None,
        typer.Option(
            help="Set a field of the run that has no flag, such as `swarm=2` (docs/campaigns.md); repeatable.",
            metavar="NAME=VALUE",
        ),
    ] = None,
    exact: Annotated[
        bool, typer.Option("--exact", help="Apply no default that depends on the system or on other flags.")
    ] = False,
) -> int:
    """Execute one test run, check its history, and return the exit code for the verdict."""
    chosen = parse_pairs(option or [], "test: --option")
    if image is not None:
        chosen["image"] = image
    given: dict[str, object] = {
        "system": system,
        "bin": binary,
        "args": arg,
        "bug": bug,
        "version": version,
        "upgrade_from": upgrade_from,
        "workload": workload,
        "checks": checks,
        "checkers": checker,
        "nemesis": _fault_names(nemesis or []),
        "heal": heal,
        "nodes": nodes,
        "spares": spares,
        "liars": liars,
        "promises": parse_pairs(promise or [], "test: --promise"),
        "time_limit": time_limit,
        "seed": secrets.randbelow(1 << 32) if seed is None else seed,
        "env": None if env is None else one_of_envs(env, "test: --env"),
        "transport": transport,
        "hosts": None if hosts is None else str(hosts.absolute()),
        "concurrency": concurrency,
        "rate": rate,
        "interval": interval,
        "op_timeout": op_timeout,
        "recovery_s": recovery_s,
        "quiet": quiet,
        "stop_on_violation": stop_on_violation,
        "options": chosen,
    }
    if schedule is not None:
        given["faults"] = _scheduled_faults(schedule, heal, has_nemesis=bool(given["nemesis"]))
    fields = {key: value for key, value in given.items() if value is not None}
    fields |= parse_pairs(field or [], "test: --field")
    spec = resolve(fields, EXACT if exact else TEST, "test")
    for flag, is_idle, partner in (
        ("--hosts", hosts is not None and spec.env != "ssh", "--env ssh"),
        ("--image", image is not None and spec.env != "docker", "--env docker"),
        ("--arg", bool(arg) and not spec.bin, "--bin PATH"),
    ):
        if is_idle:
            raise UsageError(f"test: {flag} requires {partner}")
    spec.name = slug(name or str(fields.get("name") or _default_name(spec, fields)))
    return make_run(spec, store, verbose=verbose)


def _fault_names(texts: list[str]) -> list[str] | None:
    """Return the faults that ``--nemesis`` names, or None if it says nothing."""
    return [name for text in texts for name in split_names(text)] if any(texts) else None


def _default_name(spec: RunSpec, fields: Fields) -> str:
    """Name a run after its system, its bug and its workload. A file of checks takes the place of the workload."""
    system = Path(spec.bin).name if spec.bin else spec.system
    workload = spec.workload if "workload" in fields or "checks" not in fields else None
    return "-".join(part for part in (system, spec.bug, workload) if part)


def make_run(spec: RunSpec, store: Path, *, verbose: bool = False) -> int:
    """Execute a run in a new folder under ``store``, print the outcome, and return the exit code."""
    planned = plan_of(spec)
    warn_of_unused([spec])
    is_extended = planned.spec.time_limit > spec.time_limit
    if is_extended:
        spec = planned.spec
        say(
            f"the time limit is {spec.time_limit:g} s, so that the faults can last as long as their names say"
        )
    budget_s()  # rejects a malformed setting before the run, not after it
    where = open_store(store)
    folder = where.new(spec.name, spec.seed)
    say(f"seed {spec.seed}; again: splitbrain replay {folder}")
    with node_data.bounded(where, folder), progress_reporter(spec, quiet_s(planned)) as progress:
        outcome = execute(planned, folder, report=False, on_progress=progress)
        if outcome.verdict == "invalid":
            experiment(folder)
        run_report(folder)
    remarks = list(_remarks(outcome.summary))
    summary = run_headline(folder, verbose=verbose)
    if outcome.verdict == "invalid" and not verbose:
        summary = summary[: LINES_MAX - is_extended]
        remarks = remarks[: LINES_MAX - is_extended - len(summary)]
    for remark in remarks:
        say(remark)
    say_results(outcome.verdict, outcome.results, summary, verbose=verbose)
    say(f"report: {folder / 'report.html'}")
    if outcome.verdict == "invalid":
        say(f"to minimize this failure: splitbrain shrink {folder}")
    return VERDICT_CODES[outcome.verdict]


def _remarks(summary: Mapping[str, Any]) -> Iterator[str]:
    """Yield what was unusual about the execution of a run."""
    if stop := summary.get("stopped"):
        yield f"stopped at op {stop['op']}: {stop['checker']} detected a violation"
    if late := summary.get("late_s"):
        yield f"faults were injected up to {late:.0f} s late because nodes or hosts were slow to respond"
    if finished := summary["world"].get("one_shot"):
        yield f"{', '.join(finished)} finished with status 0; to plan no faults there, use {jobs.option(finished)}"
    if skipped := summary.get("skipped"):
        yield f"not checked, because the system does not promise it: {', '.join(skipped)}"


def _scheduled_faults(path: Path, heal: str, *, has_nemesis: bool) -> object:
    """Load the field ``faults`` from a YAML file. Raises UsageError if it is invalid or other flags set faults."""
    try:
        schedule = parse_yaml(read_text(path, "a fault schedule, such as a run's schedule.yaml"), str(path))
    except UsageError as e:
        raise UsageError(f"test: --schedule: {e}") from e
    except ValueError as e:
        line, _, what = str(e).removeprefix(str(path)).partition(": ")
        # Reword the parse error for the user. The callback lists the allowed values of an enum field; a schedule's
        # only such field is ``format``, which must be 1.
        what = in_words(what, lambda _: ("1",))
        raise UsageError(one_line(f"test: --schedule: {path}{line}: {what}")) from e
    if heal != "all":
        raise UsageError(
            "test: --schedule cannot be combined with --heal; set `permanent: true` on faults in the schedule instead"
        )
    if has_nemesis:
        raise UsageError("test: --schedule and --nemesis are mutually exclusive")
    return msgspec.to_builtins(schedule.faults)


@contextmanager
def progress_reporter(
    spec: RunSpec, quiet_s: float = 0.0
) -> Iterator[Callable[[int, int, str], None] | None]:
    """Yield a callback that shows progress, live or in periodic lines; None for simulated runs, which are quick."""
    if spec.simulated:
        yield None
        return
    planned_s = round(spec.time_limit + max(spec.quiet, quiet_s))
    with status_line("starting the nodes") as show:
        yield lambda now_ns, lines, awaited: show(
            progress_text(now_ns // SECOND, planned_s, lines // 2, awaited)
        )


def progress_text(elapsed_s: int, planned_s: int, operations: int, awaited: str = "") -> str:
    """Describe a run in progress. A run outlasts its plan while it waits for slow nodes or for its final checks."""
    if elapsed_s <= planned_s and not awaited:
        return f"{elapsed_s} of about {planned_s} s, about {operations:,} operations"
    return f"{elapsed_s} s, about {operations:,} operations; waiting for {awaited or 'the final checks'}"


def one_of_envs(name: str, where: str) -> EnvName:
    if name not in ENVIRONMENTS:
        raise UsageError(f"{where}: unknown environment {name!r}{nearest(name, ENVIRONMENTS)}")
    return name
