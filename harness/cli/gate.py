"""``splitbrain gate``: decides whether the changes in the working tree can be merged."""

from __future__ import annotations

import os
import secrets
import sys
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, nullcontext
from importlib import import_module
from pathlib import Path
from traceback import extract_tb
from typing import TYPE_CHECKING, Annotated, Any

import typer
from msgspec.structs import replace

from harness.cli.browser import OpenOption, open_in_browser
from harness.cli.common import (
    DEFAULT_STORE,
    AllRunsOption,
    JobsOption,
    JunitOption,
    StoreOption,
    SummaryOption,
    VerboseOption,
    open_store,
    say,
    say_if_uncompiled,
)
from harness.cli.dask_option import DaskOption, FittingClustersOption
from harness.cli.result_files import ResultFiles
from harness.cli.run_flags import stated_fields, with_flags
from harness.errors import VERDICT_CODES, UsageError, one_line
from harness.planning.flags import Argument, arguments, command_line, parse_pairs
from harness.planning.traits import traits_of
from harness.storage.gate_origin import GATES, record_change
from harness.storage.store import CAMPAIGN_FILE, Store, create_root, short_path, slug, write_atomic
from splitbrain_io.console import detail, is_verbose
from splitbrain_io.printable import printable
from splitbrain_io.progress import status_line
from splitbrain_loader.names import ROOT

if TYPE_CHECKING:
    from harness.gating.results.decision import Decision
    from harness.gating.scope import GateScope
    from harness.gating.versions.dask_versions import Remote
    from harness.planning.spec import RunSpec


PROTOCOL_MINUTES = 3.0
REAL_FIELDS = (
    *("bin", "args", "checks", "checkers", "promises", "env", "nodes"),
    *("recovery_s", "time_limit", "rate", "concurrency", "op_timeout"),
)
"""the fields that can be stated for the runs of a real system"""
HELP = {
    "env": "Where a client file's nodes run: `process` (default), `docker` or `vm`.",
    "nodes": "Number of nodes (default: chosen for each run).",
    "time_limit": "Duration of each run's workload in seconds (default: chosen for each run).",
    "rate": "Operations per second (default: chosen for each run).",
}


def register(app: typer.Typer) -> None:
    app.command("gate")(with_flags(gate, REAL_FIELDS, **HELP))


def gate(
    base: Annotated[
        str,
        typer.Option(
            help="The branch, tag or commit to merge into, such as `origin/main`; or a directory or image.",
            metavar="REF",
        ),
    ],
    system: Annotated[
        list[str] | None,
        typer.Option(
            help="A client file, adapter, Compose file or protocol; repeatable (default: the built-in protocols).",
            metavar="NAME",
        ),
    ] = None,
    minutes: Annotated[
        float | None,
        typer.Option(
            min=0.01,
            max=10_000,
            help="Time in minutes for each system (default: 10; a Compose file: 30; a protocol: 3).",
            metavar="N",
        ),
    ] = None,
    seed: Annotated[
        int | None,
        typer.Option(min=0, max=1 << 62, help="Seed of the first run (default: random).", metavar="N"),
    ] = None,
    tolerance: Annotated[
        list[str] | None,
        typer.Option(help="By how much a metric may grow; repeatable.", metavar="METRIC=PERCENT"),
    ] = None,
    require_tested: Annotated[
        bool, typer.Option("--require-tested", help="Fail if no run executed one of the changed lines.")
    ] = False,
    option: AllRunsOption = None,
    jobs: JobsOption = None,
    store: StoreOption = Path(DEFAULT_STORE),
    junit: JunitOption = None,
    summary: SummaryOption = None,
    build: Annotated[
        str | None,
        typer.Option(
            help="A shell command that builds a version, in a copy of its files.", metavar="COMMAND"
        ),
    ] = None,
    workload: Annotated[
        list[str] | None, typer.Option(help="Run only these workloads; repeatable.", metavar="NAMES")
    ] = None,
    nemesis: Annotated[
        list[str] | None, typer.Option(help="Hunt only with these faults; repeatable.", metavar="NAMES")
    ] = None,
    clusters: FittingClustersOption = None,
    min_runs: Annotated[
        int | None,
        typer.Option(min=0, help="Valid runs that a pass needs (default for a protocol: 300).", metavar="N"),
    ] = None,
    min_fault_runs: Annotated[
        int | None,
        typer.Option(
            min=0,
            help="Runs with each fault type that a pass needs on real clusters (default: 1).",
            metavar="N",
        ),
    ] = None,
    strict: Annotated[bool, typer.Option("--strict", help="Exit with 2 if the pass is weak.")] = False,
    dask: DaskOption = None,
    open_report: OpenOption = False,
    verbose: VerboseOption = False,  # noqa: ARG001 (its callback applies it)
    **flags: Any,
) -> int:
    """Compare the working tree with its base, write the reports, and return the exit code."""
    _import_protocols()
    from harness.comparing.metrics import parse_tolerances  # noqa: PLC0415
    from harness.gating.gate import ChangeGate  # noqa: PLC0415
    from harness.gating.real.versions.subject import Choices  # noqa: PLC0415
    from harness.gating.recording import recorded  # noqa: PLC0415
    from harness.gating.results import diff  # noqa: PLC0415
    from harness.gating.results.decision import Decision  # noqa: PLC0415
    from harness.gating.results.minimum_work import PROTOCOL_RUNS, MinimumWork  # noqa: PLC0415
    from harness.gating.scope import scope_of  # noqa: PLC0415
    from harness.hunting.orchestration import listed_names  # noqa: PLC0415
    from harness.planning import versions  # noqa: PLC0415
    from splitbrain_io.errors import check_output  # noqa: PLC0415 (after the arguments)

    tolerances = parse_tolerances(tolerance or [])
    copies = [(path, flag) for path, flag in ((junit, "--junit"), (summary, "--summary")) if path is not None]
    for path, flag in copies:
        check_output(path, flag)
    fields = {
        name: value for name, value in stated_fields("gate", flags).items() if value != {} and name != "seed"
    }
    of_real = arguments(fields) + _arguments(
        build=build, workload=workload, nemesis=nemesis, clusters=clusters, min_fault_runs=min_fault_runs
    )
    fields["options"] = parse_pairs(option or [], "gate: --option")
    specs = _systems(system or [], fields)
    if of_real and any(spec.simulated for spec in specs):
        raise UsageError(
            f"gate: {of_real[0][0]} applies only to a client file, an adapter, --bin or a Compose file"
        )
    limits = listed_names("--workload", workload), listed_names("--nemesis", nemesis)
    outputs = [path.resolve() for path in (store, junit, summary) if path]
    choices = Choices(frozenset(fields), *limits, clusters, minutes, min_runs, min_fault_runs)
    with _progress("reading the change") as note:
        scope = scope_of(base, specs, build, choices, outputs, note)
    remote = _remote(dask, jobs, scope, outputs)
    seed = secrets.randbelow(1 << 32) if seed is None else seed
    given = [
        *_arguments(base=scope.commit[:10] or base, system=system, tolerance=tolerance),
        *of_real,
        *arguments({"options": fields["options"]}),
        *_arguments(minutes=minutes and f"{minutes:g}", min_runs=min_runs, seed=seed),
    ]
    given += [
        Argument(flag) for flag, on in (("--require-tested", require_tested), ("--strict", strict)) if on
    ]
    root, commit = scope.change.root, scope.commit
    decision = Decision(
        ref=printable(base),
        base=commit,
        head=commit and versions.commit_of(root, "HEAD"),
        is_dirty=bool(commit) and _is_dirty(root, outputs),
        command=command_line(["gate"], given, joined=True),
        skipped=scope.skipped,
        is_strict=strict,
    )
    where = open_store(store)
    directory = _new_directory(where, commit or slug(Path(base).name), seed)
    record_change(directory, decision.versions)
    say(f"{decision.versions} Seed {seed}.")
    if scope.names:
        detail(f"affected: {', '.join(scope.names)}; again: {decision.command}")
    if scope.protocols:
        say_if_uncompiled()
    jobs = jobs or os.cpu_count() or 1
    budget = minutes or PROTOCOL_MINUTES
    decision.minutes = max([budget, *(subject.seconds / 60 for subject in scope.subjects)])
    runs = PROTOCOL_RUNS if min_runs is None else min_runs
    floor = MinimumWork(
        runs, budget_s=60 * budget, requires_runs=min_runs is not None or budget >= PROTOCOL_MINUTES
    )
    with remote.cluster if remote else nullcontext(), _progress("loading both versions") as note:
        asking = ChangeGate(
            scope.change,
            commit,
            floor,
            seed,
            jobs,
            tolerances,
            require_tested,
            where,
            directory,
            note,
            remote,
            decision.ref,
        )
        files = ResultFiles("gate", junit, summary)
        with recorded(scope, outputs, directory), _reporting_if_interrupted(directory, files):
            decision.sections = asking.run(scope.protocols, scope.subjects)
    if commit:
        findings = (finding for section in decision.sections for finding in section.answer.findings)
        decision.diff = diff.of_change(scope.change, outputs, findings)
    _report(decision, directory, copies)
    if open_report:
        open_in_browser(directory / "report.html")
    return VERDICT_CODES[decision.verdict]


def _is_dirty(root: Path, outputs: Sequence[Path]) -> bool:
    """Return whether anything but the gate's own files is uncommitted."""
    from harness.planning.versions import git  # noqa: PLC0415

    own = [f":(exclude,literal){path}" for path in outputs if path.is_file() and path.is_relative_to(root)]
    return bool(git(root, "--no-optional-locks", "status", "--porcelain", "--", ".", *own))


@contextmanager
def _reporting_if_interrupted(directory: Path, files: ResultFiles) -> Iterator[None]:
    """After Ctrl-C, write the report of each hunt so far. Their failures may be the base's too."""
    from harness.campaigns.output.html_report import campaign_report  # noqa: PLC0415
    from harness.campaigns.output.markdown_summary import escaped  # noqa: PLC0415

    try:
        yield
    except KeyboardInterrupt:
        hunts = sorted({state.resolve().parent for state in directory.glob(f"**/hunt-*/*/{CAMPAIGN_FILE}")})
        pages = [short_path(campaign_report(hunt)) for hunt in hunts]
        lines = [f"report of the runs so far: {page}" for page in pages]
        files.interrupt_with(b"", "".join(f"- {escaped(line)}\n" for line in lines))
        for line in lines:
            say(line)
        raise


@contextmanager
def _progress(first: str) -> Iterator[Callable[[str], None]]:
    """Yield a function that shows what the gate is doing. With ``--verbose``, every line stays."""
    with status_line(first) as show:
        yield say if is_verbose() else show


def _remote(
    scheduler: str | None, jobs: int | None, scope: GateScope, outputs: Sequence[Path]
) -> Remote | None:
    """Connect to a Dask scheduler, if one was given. Raises UsageError."""
    from harness.campaigns.dask.cluster import DaskCluster  # noqa: PLC0415
    from harness.gating.versions.dask_versions import Remote  # noqa: PLC0415

    if scheduler is None:
        return None
    if not scope.commit:
        raise UsageError(
            "gate: --dask needs a commit as the base, from which each worker builds both versions"
        )
    cluster = DaskCluster(scheduler, jobs)
    cluster.remedy = ""
    return Remote(cluster, scope.change, scope.commit, outputs, say)


def _arguments(**values: object) -> list[Argument]:
    """Return the arguments for those flags that have a value, or a list of values."""
    lists = {name: value if isinstance(value, list) else [value] for name, value in values.items()}
    return [
        Argument(f"--{name.replace('_', '-')}", str(one))
        for name, each in lists.items()
        for one in each
        if one is not None
    ]


def _report(decision: Decision, directory: Path, copies: Sequence[tuple[Path, str]]) -> None:
    """Write and print the decision. ``copies`` are further files, each with the flag that named it."""
    from harness.gating.output import reports, terminal  # noqa: PLC0415

    page = reports.write(decision, directory)
    for path, flag in copies:
        write_atomic(path, reports.junit(decision) if flag == "--junit" else reports.markdown(decision))
    for section in decision.sections:
        for text in reports.console_lines(section):
            detail(text)
    if os.environ.get("GITHUB_ACTIONS") == "true":
        sys.stdout.writelines(f"{line}\n" for line in reports.github_annotations(decision))
    for line in terminal.lines(decision, short_path(page)):
        say(*line)


def _import_protocols() -> None:
    """Import the built-in protocols, which the change may have broken. Raises UsageError."""
    try:
        import_module("nodes.systems")
    except Exception as e:
        frame = extract_tb(e.__traceback__)[-1]
        where = "" if isinstance(e, SyntaxError) else f" ({frame.filename}:{frame.lineno})"
        raise UsageError(one_line(f"gate: a protocol does not load: {type(e).__name__}: {e}{where}")) from e


def _systems(names: Sequence[str], fields: dict[str, Any]) -> list[RunSpec]:
    """Return the systems that are named, or else the built-in protocols. Raises UsageError."""
    from harness.planning.fields import HUNT, PYTHON, resolve, resolve_with_system  # noqa: PLC0415
    from harness.planning.options import warn_of_unused  # noqa: PLC0415
    from nodes.systems import SYSTEMS  # noqa: PLC0415

    if "bin" in fields and names:
        raise UsageError("gate: --bin and --system are mutually exclusive")
    if "args" in fields and "bin" not in fields:
        raise UsageError("gate: --arg requires --bin PATH")
    traits = traits_of(fields.get("env", ""))
    if traits.is_simulated or traits.has_remote_hosts:
        raise UsageError(f"gate: --env: expected `process`, `docker` or `vm`, got {fields['env']!r}")
    if not Path.cwd().is_relative_to(
        ROOT
    ):  # files are imported from the working tree, which must stay as it is
        sys.dont_write_bytecode = True
        os.environ["PYTHONDONTWRITEBYTECODE"] = "1"
    if "bin" in fields:
        return [resolve({**fields, "name": slug(Path(fields["bin"]).stem)}, HUNT, "gate")]
    specs = []
    for name in dict.fromkeys(names or SYSTEMS):
        stated = {**fields, "system": name, "name": slug(Path(name).stem)}
        spec, sut = resolve_with_system(stated, PYTHON, "gate")
        if not sut.can_simulate:
            specs.append(resolve(stated, HUNT, "gate"))
        elif _is_in_repository(spec, is_named=bool(names)):
            specs.append(replace(spec, env="sim"))
    real = [spec.name for spec in specs if not spec.simulated]
    if len(set(real)) < len(real):
        raise UsageError("gate: --system: two files have the same name; run a gate for each")
    # The gate also starts a protocol's real processes, which use options that the simulator does not.
    warn_of_unused([*specs, *(replace(spec, env="process") for spec in specs if spec.simulated)])
    return specs


def _is_in_repository(protocol: RunSpec, *, is_named: bool) -> bool:
    """Return whether a protocol's source is in this repository. Raises UsageError if it has to be."""
    from harness.planning import versions  # noqa: PLC0415

    root = versions.repository_of(Path.cwd())
    if root != ROOT and not is_named:
        if (root / "harness" / "gating").is_dir():
            raise UsageError(
                f"gate: this command is installed from {ROOT}; to test this clone, run `make gate`"
            )
        raise UsageError("gate: expected the system to test, as in --system client.py or --bin PATH")
    source = versions.source_of(protocol)
    is_inside = source.is_relative_to(root) and not versions.is_installed(source)
    if is_named and not is_inside:
        raise UsageError(
            f"gate: --system: {protocol.system} is loaded from {source}, which is no source file of {root}"
        )
    return is_inside


def _new_directory(store: Store, commit: str, seed: int) -> Path:
    """Create the gate's directory. If that creates the store, git is told to ignore it."""
    create_root(store.root)
    return Store(store.root / GATES).new(commit[:10], seed)
