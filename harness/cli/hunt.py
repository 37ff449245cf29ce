"""``splitbrain hunt``: searches for failures with random workloads, faults and settings until time runs out."""

from __future__ import annotations

import os
import secrets
import shlex
import time
from collections.abc import Iterable
from pathlib import Path
from typing import Annotated

import typer

from harness.campaigns.journal_entry import Entry
from harness.campaigns.known_failures import of_systems, remember
from harness.cli.common import (
    DEFAULT_STORE,
    STYLES,
    BinOption,
    BugOption,
    EnvOption,
    HostsOption,
    JobsOption,
    PromiseOption,
    StoreOption,
    console,
    open_store,
    say,
)
from harness.cli.dask_option import ClustersOption, DaskOption, place_of
from harness.cli.run import say_known
from harness.cli.shrink import CAMPAIGN_S, say_failures, shrink_failures
from harness.cli.test import (
    AtOption,
    ChecksOption,
    RecoveryOption,
    UpgradeFromOption,
    default_env,
    one_of_envs,
    options,
    spec_of,
)
from harness.errors import FAILED, INVALID, OK, UNKNOWN, USAGE, UsageError
from harness.storage.store import slug, utc_now
from nemeses.phrases import count

SHARE = 0.25
"""shrinking the failures of a hunt may take this share of its time"""
OUTCOMES = {
    OK: "no failures found",
    INVALID: "failures found",
    UNKNOWN: "inconclusive: too few runs could be checked",
    USAGE: "inconclusive: at least one run could not start",
    FAILED: "inconclusive: at least one run did not finish because of an internal error",
}
"""exit code -> the start of the hunt's last line"""


def register(app: typer.Typer) -> None:
    app.command("hunt", help="Search for failures with random workloads, faults and settings.")(hunt)


def outcome_line(code: int, runs: Iterable[Entry]) -> str:
    """Return the start of the hunt's last line. It does not say that nothing failed if a failure is unconfirmed."""
    starved = sum(run.undecided == "starved" for run in runs)
    if code == OK and starved:
        return (
            f"no confirmed failures, but {count(starved, 'run')} failed under CPU starvation without a rerun"
        )
    return OUTCOMES[code]


def limits(workload: object, nemesis: object) -> dict[str, list[str]]:
    """Return the names of the workloads and faults to which a hunt is limited. Raises UsageError."""
    found = {}
    for flag, given in (("workload", workload), ("nemesis", nemesis)):
        texts = [] if given is None else given if isinstance(given, list | tuple) else [given]
        names = [name.strip() for text in texts for name in str(text).split(",")]
        if given is not None and not (names and all(names) and "none" not in names):
            raise UsageError(f"hunt: --{flag}: expected one or more names, got {given!r}")
        found[flag] = list(dict.fromkeys(names))
    return found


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
    option: Annotated[
        list[str] | None,
        typer.Option(
            help="Set a workload, system or checker option for all runs; repeatable.", metavar="NAME=VALUE"
        ),
    ] = None,
    jobs: JobsOption = None,
    dask: DaskOption = None,
    no_shrink: Annotated[bool, typer.Option("--no-shrink", help="Do not shrink failed runs.")] = False,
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
) -> int:
    """Run random tests, minimize the first failure of each kind, write a report, and return the exit code."""
    until = time.monotonic() + minutes * 60
    from harness.campaigns.html_report import campaign_report  # noqa: PLC0415
    from harness.hunting.display import HuntProgress, lines, preparing  # noqa: PLC0415 (after the arguments)
    from harness.hunting.hunter import Bounds, Hunter  # noqa: PLC0415
    from harness.hunting.preparation import prepare  # noqa: PLC0415

    stated: dict[str, object] = {
        "system": system,
        "bug": bug,
        "version": version,
        "upgrade_from": upgrade_from,
        "env": one_of_envs(env, "hunt: --env") if env else default_env(system, binary),
        "bin": binary,
        "hosts": None if hosts is None else str(hosts.absolute()),
        "options": options(option or []),
        "promises": options(promise or [], "--promise"),
    }
    fixed = {
        "nodes": nodes,
        "recovery_s": recovery_s,
        "rate": rate,
        "time_limit": time_limit,
        "checks": checks,
    }
    stated |= {field: value for field, value in fixed.items() if value is not None}
    name = slug(Path(binary or system).stem + (f"-{bug}" if bug else ""))
    base = spec_of({**stated, "name": name}, "hunt")
    if runs == 0 and (short_runs == 0 or not base.simulated):
        raise UsageError(
            "hunt: --runs 0 leaves nothing to run. Increase --runs, or use --short-runs with --env sim."
        )
    place = place_of(dask, jobs)
    with preparing(console()) as on_step:
        prepared = prepare(base, until, say, on_step, **limits(workload, nemesis))
    space = prepared.space
    first_seed = secrets.randbelow(1 << 32) if seed is None else seed
    shrink_s = 0.0 if no_shrink else SHARE * minutes * 60
    bounds = Bounds(until - time.monotonic(), runs, first, short_runs, shrink_s, clusters)
    progress = HuntProgress(space, console(), bounds.seconds)
    where = open_store(store)
    known = of_systems(where, [space.base])
    hunter = Hunter(space, first_seed, stated, bounds, where, progress, known, prepared)
    hunter.open(resume=False)
    tested = {"system": system} if binary is None else {"bin": binary}
    again = {
        **tested,
        "bug": bug,
        "env": env,
        "hosts": hosts,
        **fixed,
        "at": base.version,
        "upgrade_from": base.upgrade_from,
    }
    flags = [f"--{flag.replace('_', '-')}={value}" for flag, value in again.items() if value is not None]
    flags += [f"--{flag}={','.join(names)}" for flag, names in limits(workload, nemesis).items() if names]
    flags += [f"--option={given}" for given in option or []]
    flags += [f"--promise={given}" for given in promise or []]
    say(f"seed {first_seed}; again: {shlex.join(['splitbrain', 'hunt', *flags, f'--seed={first_seed}'])}")
    if not base.simulated:
        say(hunter.clusters.in_words())
    processes = jobs or os.cpu_count() or 1
    judgement = hunter.run(place or processes)
    left_s = min(max(0.0, until - time.monotonic()), max(CAMPAIGN_S, shrink_s))
    is_late = not base.simulated and all(run.elapsed_s > left_s for run in hunter.state.runs if run.sign)
    if no_shrink or hunter.interrupted or is_late:
        say_failures(hunter.folder, hunter.state.runs)
    else:
        shrink_failures(hunter.folder, hunter.state.runs, processes, left_s, clusters=clusters)
    remember(where, hunter.folder, hunter.state.runs, hunter.state.known, utc_now())
    page = campaign_report(hunter.folder)
    for line in lines(hunter.state.runs, hunter.tried()):
        say(line)
    say_known(hunter.state, hunter.folder)
    word = outcome_line(judgement.code, hunter.state.runs)
    if hunter.interrupted:
        word = f"interrupted after {count(len(hunter.state.runs), 'run')}; {word}"
    say(f"{word}; report: {page}", STYLES["valid" if judgement.passed else "invalid"])
    return judgement.code
