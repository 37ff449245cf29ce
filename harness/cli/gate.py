"""``splitbrain gate``: decides whether the changes in the working tree can be merged."""

from __future__ import annotations

import os
import secrets
import sys
from collections.abc import Callable, Iterator, Sequence
from contextlib import AbstractContextManager, contextmanager, nullcontext
from pathlib import Path
from traceback import extract_tb
from typing import Annotated, Any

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
from harness.cli.dask_option import ClustersOption, DaskOption
from harness.cli.project_flags import in_project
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
lazy from harness.campaigns.dask.cluster import DaskCluster
lazy from harness.campaigns.output.html_report import campaign_report
lazy from harness.campaigns.output.markdown_summary import escaped
lazy from harness.comparing.metrics import parse_tolerances
lazy from harness.gating.gate import ChangeGate
lazy from harness.gating.output import reports, terminal
lazy from harness.gating.real.versions.system_and_budget import Choices
lazy from harness.gating.results import diff
lazy from harness.gating.results.decision import SHORT_HASH_LENGTH, Decision
lazy from harness.gating.results.minimum_work import PROTOCOL_RUNS, MinimumWork
lazy from harness.gating.scope import GateScope, scope_of
lazy from harness.gating.versions.dask_versions import Remote
lazy from harness.gating.versions.saving import saving_versions
lazy from harness.gating.versions.settings import base_was_strict
lazy from harness.hunting.orchestration import listed_names
lazy from harness.planning import versions
lazy from harness.planning.fields import resolve_base
lazy from harness.planning.options import warn_of_unused
lazy from harness.planning.promises import with_fitting_workload
lazy from harness.planning.spec import RunSpec
lazy from harness.planning.versions import commit_of, git
lazy from harness.storage.provenance import inputs_of
lazy from nodes.systems import ALIASES, OWN, SYSTEMS
lazy from splitbrain_io.errors import check_output

PROTOCOL_MINUTES = 3.0
"""This is the default of ``--minutes`` for a protocol."""
RANDOM_SEEDS = 2**32
"""Without ``--seed``, the gate draws a seed below this number."""
REAL_FIELDS = (
    "bin",
    "args",
    "checks",
    "checkers",
    "promises",
    "env",
    "nodes",
    "recovery_s",
    "time_limit",
    "rate",
    "concurrency",
    "op_timeout",
)
"""The gate has a flag for each of these fields of a run. They apply only to real systems."""
HELP = {
    "env": "Where a client file's nodes run: `process` (default), `docker` or `vm`.",
    "nodes": "Number of nodes (default: chosen for each run).",
    "time_limit": "Duration of each run's workload in seconds (default: chosen for each run).",
    "rate": "Operations per second (default: chosen for each run).",
}
"""This help text replaces the usual one of a field's flag."""


def register(app: typer.Typer) -> None:
    app.command("gate")(in_project("gate", with_flags(gate, REAL_FIELDS, **HELP)))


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
        typer.Option(min=0, max=2**62, help="Seed of the first run (default: random).", metavar="N"),
    ] = None,
    tolerance: Annotated[
        list[str] | None,
        typer.Option(help="By how much a metric may grow; repeatable.", metavar="METRIC=PERCENT"),
    ] = None,
    require_tested: Annotated[
        bool, typer.Option("--require-tested", help="Fail if no run executed one of the changed lines.")
    ] = False,
    options: AllRunsOption = None,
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
    clusters: ClustersOption = None,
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
    strict: Annotated[bool, typer.Option("--strict", help="Exit with 2 if no changed line ran.")] = False,
    dask: DaskOption = None,
    open_report: OpenOption = False,
    verbose: VerboseOption = False,  # noqa: ARG001 (its callback applies it)
    **flags: Any,
) -> int:
    """Compare the working tree with its base, write the reports, and return the exit code."""
    _import_protocols()
    # Check the arguments.
    tolerances = parse_tolerances(tolerance or [])
    fields = _run_fields(flags)
    real_only_arguments = arguments(fields) + _as_arguments(
        build=build, workload=workload, nemesis=nemesis, clusters=clusters, min_fault_runs=min_fault_runs
    )
    fields["options"] = parse_pairs(options or [], "gate: --option")
    specs = _resolve_systems(system or [], fields)
    if junit is not None:
        check_output(junit, "--junit", inputs_of(specs))
    if summary is not None:
        check_output(summary, "--summary", inputs_of(specs))
    if real_only_arguments and any(spec.simulated for spec in specs):
        flag = real_only_arguments[0].flag
        raise UsageError(f"gate: {flag} applies only to a client file, an adapter, --bin or a Compose file")
    choices = Choices(
        stated=frozenset(fields),
        workloads=listed_names("--workload", workload),
        nemesis=listed_names("--nemesis", nemesis),
        clusters=clusters,
        minutes=minutes,
        min_runs=min_runs,
        min_fault_runs=min_fault_runs,
    )

    # Find the systems that the change affects. The gate's own output is no part of the change.
    outputs = [path.resolve() for path in (store, junit, summary) if path is not None]
    with _progress("reading the change") as note:
        scope = scope_of(base, specs, build, choices, outputs, note)
    remote = _dask_workers(dask, jobs, scope, outputs)

    # Record and announce what is compared, and the command that repeats it.
    if seed is None:
        seed = secrets.randbelow(RANDOM_SEEDS)
    short_commit = scope.commit[:SHORT_HASH_LENGTH]
    repeat_arguments = [
        *_as_arguments(base=short_commit or base, system=system, tolerance=tolerance),
        *real_only_arguments,
        *arguments({"options": fields["options"]}),
        *_as_arguments(minutes=minutes, min_runs=min_runs, seed=seed),
    ]
    if require_tested:
        repeat_arguments.append(Argument("--require-tested"))
    if strict:
        repeat_arguments.append(Argument("--strict"))
    strict = strict or (bool(scope.commit) and base_was_strict(scope.change))
    decision = _initial_decision(base, scope, outputs, repeat_arguments, is_strict=strict)
    run_store = open_store(store)
    base_name = scope.commit or slug(Path(base).name)
    directory = _new_gate_directory(run_store, base_name[:SHORT_HASH_LENGTH], seed)
    record_change(directory, decision.versions)
    _announce(decision, scope, seed)

    # Test both versions. Each section of the decision answers one question, such as whether the change is correct.
    protocol_minutes = minutes or PROTOCOL_MINUTES
    real_system_minutes = [subject.seconds / 60 for subject in scope.subjects]
    decision.minutes = max([protocol_minutes, *real_system_minutes])
    dask_connection = nullcontext() if remote is None else remote.cluster
    with dask_connection, _progress("loading both versions") as note:
        change_gate = ChangeGate(
            change=scope.change,
            base=scope.commit,
            minimum=MinimumWork(
                runs=PROTOCOL_RUNS if min_runs is None else min_runs, budget_s=60 * protocol_minutes
            ),
            seed=seed,
            jobs=jobs or os.cpu_count() or 1,
            tolerances=tolerances,
            require_tested=require_tested,
            store=run_store,
            directory=directory,
            note=note,
            remote=remote,
            ref=decision.ref,
        )
        result_files = ResultFiles("gate", junit, summary)
        with (
            _saving_for_replay(scope, outputs, directory),
            _reporting_if_interrupted(directory, result_files),
        ):
            decision.sections = change_gate.run(scope.protocols, scope.subjects, scope.unread)

    # Report the decision.
    if scope.commit:
        findings = [finding for section in decision.sections for finding in section.answer.findings]
        decision.diff = diff.of_change(scope.change, outputs, findings)
    report = _write_reports(decision, directory, junit, summary)
    _print_decision(decision, report)
    if open_report:
        open_in_browser(report)
    return VERDICT_CODES[decision.verdict]


def _import_protocols() -> None:
    """Import the built-in protocols, which the change may have broken. Raises UsageError."""
    try:
        for point in (*OWN.values(), *ALIASES.values()):
            point.load()
    except Exception as error:
        message = f"gate: a protocol does not load: {type(error).__name__}: {error}"
        if not isinstance(error, SyntaxError):  # The message of a SyntaxError already has its location.
            innermost_frame = extract_tb(error.__traceback__)[-1]
            message += f" ({innermost_frame.filename}:{innermost_frame.lineno})"
        raise UsageError(one_line(message)) from error


def _run_fields(flags: dict[str, Any]) -> dict[str, Any]:
    """Return the fields of a run that the flags set. The seed is left out, because each run gets its own."""
    stated = stated_fields("gate", flags)
    return {name: value for name, value in stated.items() if name != "seed" and value != {}}


def _as_arguments(**values: object) -> list[Argument]:
    """Return command-line arguments for these values. None gives no argument, and a list gives one for each item."""
    result = []
    for name, value in values.items():
        if value is None:
            continue
        flag = "--" + name.replace("_", "-")
        items = value if isinstance(value, list) else [value]
        for item in items:
            text = f"{item:g}" if isinstance(item, float) else str(item)
            result.append(Argument(flag, text))
    return result


def _resolve_systems(names: Sequence[str], fields: dict[str, Any]) -> list[RunSpec]:
    """Return a spec for ``--bin``, for each named system, or else for each built-in protocol. Raises UsageError."""
    _check_system_flags(names, fields)
    if not Path.cwd().is_relative_to(ROOT):
        # The gate imports the user's files, and must leave no __pycache__ in their working tree.
        sys.dont_write_bytecode = True
        os.environ["PYTHONDONTWRITEBYTECODE"] = "1"
    if "bin" in fields:
        program_name = slug(Path(fields["bin"]).stem)
        return [resolve_base({**fields, "name": program_name}, "gate")[0]]

    specs = []
    for name in dict.fromkeys(names or SYSTEMS):
        system_fields = {**fields, "system": name, "name": slug(Path(name).stem)}
        spec, system = resolve_base(system_fields, "gate")
        if not system.can_simulate:
            specs.append(spec)
        elif _is_in_repository(spec, is_named=bool(names)):
            specs.append(replace(with_fitting_workload(spec, fields, system), env="sim"))
    real_names = [spec.name for spec in specs if not spec.simulated]
    if len(set(real_names)) < len(real_names):
        raise UsageError("gate: --system: two files have the same name; run a gate for each")
    # The gate also starts a protocol's real processes, which use options that the simulator does not.
    protocols_as_processes = [replace(spec, env="process") for spec in specs if spec.simulated]
    warn_of_unused(specs + protocols_as_processes)
    return specs


def _check_system_flags(names: Sequence[str], fields: dict[str, Any]) -> None:
    """Raise UsageError if the flags that choose the system and its environment do not suit a gate."""
    if "bin" in fields and names:
        raise UsageError("gate: --bin and --system are mutually exclusive")
    if "args" in fields and "bin" not in fields:
        raise UsageError("gate: --arg requires --bin PATH")
    traits = traits_of(fields.get("env", ""))
    if traits.is_simulated or traits.has_remote_hosts:
        raise UsageError(f"gate: --env: expected `process`, `docker` or `vm`, got {fields['env']!r}")


def _is_in_repository(protocol: RunSpec, *, is_named: bool) -> bool:
    """Return whether a protocol's source is in the current repository.

    ``is_named`` says that ``--system`` names the protocol. Raises UsageError if a named protocol is elsewhere.
    Outside Splitbrain's own repository, it is also an error to name no system.
    """
    root = versions.repository_of(Path.cwd())
    if root != ROOT and not is_named:
        is_clone_of_splitbrain = (root / "harness" / "gating").is_dir()
        if is_clone_of_splitbrain:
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


@contextmanager
def _progress(first_line: str) -> Iterator[Callable[[str], None]]:
    """Yield a function that shows what the gate is doing. Each line replaces the last, except with ``--verbose``."""
    with status_line(first_line) as show:
        yield say if is_verbose() else show


def _dask_workers(
    scheduler: str | None, jobs: int | None, scope: GateScope, outputs: Sequence[Path]
) -> Remote | None:
    """Return the workers of the Dask scheduler at this address, or None without an address. Raises UsageError."""
    if scheduler is None:
        return None
    if not scope.commit:
        raise UsageError(
            "gate: --dask needs a commit as the base, from which each worker builds both versions"
        )
    cluster = DaskCluster(scheduler, jobs)
    cluster.remedy = ""  # The usual advice after a lost connection is to resume, which a gate cannot do.
    return Remote(cluster, scope.change, scope.commit, outputs, say)


def _initial_decision(
    ref: str, scope: GateScope, outputs: Sequence[Path], repeat_arguments: list[Argument], *, is_strict: bool
) -> Decision:
    """Return a decision that so far says only what is compared, and how to repeat the gate."""
    head = ""
    is_dirty = False
    if scope.commit:
        head = commit_of(scope.change.root, "HEAD")
        is_dirty = _has_uncommitted_changes(scope.change.root, outputs)
    return Decision(
        ref=printable(ref),
        base=scope.commit,
        head=head,
        is_dirty=is_dirty,
        command=command_line(["gate"], repeat_arguments, joined=True),
        skipped=scope.skipped,
        is_strict=is_strict,
    )


def _has_uncommitted_changes(root: Path, outputs: Sequence[Path]) -> bool:
    """Return whether anything is uncommitted, apart from the gate's own ``outputs``."""
    own_files = [path for path in outputs if path.is_file() and path.is_relative_to(root)]
    exclusions = [f":(exclude,literal){path}" for path in own_files]
    status = git(root, "--no-optional-locks", "status", "--porcelain", "--", ".", *exclusions)
    return bool(status)


def _new_gate_directory(store: Store, base_name: str, seed: int) -> Path:
    """Create the directory for the gate's results. If that creates the store, git is told to ignore the store."""
    create_root(store.root)
    return Store(store.root / GATES).new(base_name, seed)


def _announce(decision: Decision, scope: GateScope, seed: int) -> None:
    say(f"{decision.versions} Seed {seed}.")
    if scope.names:
        detail(f"affected: {', '.join(scope.names)}; again: {decision.command}")
    if scope.protocols:
        say_if_uncompiled()


def _saving_for_replay(
    scope: GateScope, outputs: Sequence[Path], directory: Path
) -> AbstractContextManager[None]:
    """Return a context that saves both versions, if the base is a commit and any system will be run."""
    if not scope.commit or not scope.names:
        return nullcontext()
    return saving_versions(scope.change, scope.commit, scope.builds, outputs, directory)


@contextmanager
def _reporting_if_interrupted(directory: Path, result_files: ResultFiles) -> Iterator[None]:
    """After Ctrl-C, write the report of each hunt so far. A failure in such a report may also occur in the base."""
    try:
        yield
    except KeyboardInterrupt:
        campaign_files = directory.glob(f"**/hunt-*/*/{CAMPAIGN_FILE}")
        hunt_directories = sorted({file.resolve().parent for file in campaign_files})
        pages = [short_path(campaign_report(hunt_directory)) for hunt_directory in hunt_directories]
        lines = [f"report of the runs so far: {page}" for page in pages]
        junit_xml = b""
        markdown = "".join(f"- {escaped(line)}\n" for line in lines)
        result_files.interrupt_with(junit_xml, markdown)
        for line in lines:
            say(line)
        raise


def _write_reports(decision: Decision, directory: Path, junit: Path | None, summary: Path | None) -> Path:
    """Write the gate's files, and those that ``--junit`` and ``--summary`` name. Return the HTML report's path."""
    report = reports.write(decision, directory)
    if junit is not None:
        write_atomic(junit, reports.junit(decision))
    if summary is not None:
        write_atomic(summary, reports.markdown(decision))
    return report


def _print_decision(decision: Decision, report: Path) -> None:
    """Print the summary. It follows the full sections with ``--verbose``, and annotations in GitHub Actions."""
    for section in decision.sections:
        for text in reports.console_lines(section):
            detail(text)
    if os.environ.get("GITHUB_ACTIONS") == "true":
        for annotation in reports.github_annotations(decision):
            sys.stdout.write(f"{annotation}\n")
    for line in terminal.lines(decision, short_path(report)):
        say(line.text, line.style)
