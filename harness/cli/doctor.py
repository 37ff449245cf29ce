"""``splitbrain doctor``: tells whether a setup is ready for a hunt or a gate, and what to correct if it is not."""

from __future__ import annotations

import sys
import textwrap
from collections.abc import Callable, Sequence
from functools import partial
from pathlib import Path
from typing import Annotated, Any

import typer

from harness.cli.common import DEFAULT_STORE, StoreOption, VerboseOption, console, open_store, say
from harness.cli.dask_option import ClustersOption
from harness.cli.gate import PROTOCOL_MINUTES
from harness.cli.project_flags import in_project
from harness.cli.run_flags import stated_fields, with_flags
from harness.doctor import machine, versions
from harness.doctor.checkup import Checkup
from harness.doctor.rows import Row, Status, conclusion
from harness.errors import OK, UsageError, nearest
from harness.gating.real.versions.system_and_budget import Choices, Subject
from harness.gating.results.minimum_work import MinimumWork
from harness.hunting.orchestration import listed_names
from harness.hunting.preparing.setup_mistakes import with_advice
from harness.live import slow_starts
from harness.planning.fields import HUNT_FIELDS, resolve_base
from harness.planning.flags import HUNT_FLAGS, parse_pairs
from harness.planning.options import warn_of_unused
from harness.planning.spec import RunSpec
from harness.storage.store import Store, create_root, slug
from splitbrain_io.progress import say_progress, status_line

DIRECTORY = "doctor"
"""in the store"""
FIELDS = [field for field in HUNT_FLAGS if field not in ("system", "build")]
HELP = {"seed": "Seed of the runs (default: 1)."}
STYLES = {Status.WARNING: "yellow", Status.MISSING: "yellow", Status.UNTRIED: "yellow", Status.PROBLEM: "red"}
PART_COLUMNS, STATUS_COLUMNS = len("workloads"), max(map(len, Status))
"""fixed, because rows are printed before the later ones are known"""
IGNORED_FLAGS = ("--first", "--no-shrink", "--require-tested", "--strict", "--open")
IGNORED_OPTIONS = ("--runs", "--short-runs", "--jobs", "--dask", "--tolerance", "--junit", "--summary")
"""These flags of a hunt or a gate do not affect the setup. They are accepted, so that a command can be reused."""


def register(app: typer.Typer) -> None:
    epilog = (
        "It also accepts the other flags of `gate` and `hunt`. "
        "Exit codes: 0 ready, 1 not ready, 2 inconclusive, 254 invalid arguments."
    )
    app.command("doctor", epilog=epilog)(in_project("doctor", with_flags(doctor, FIELDS, **HELP)))


def doctor(
    system: Annotated[
        list[str] | None,
        typer.Option(
            help="A client file, adapter, Compose file or protocol; repeatable (default: check only the machine).",
            metavar="NAME",
        ),
    ] = None,
    base: Annotated[
        str | None, typer.Option(help="Also try this version, as a gate would.", metavar="REF")
    ] = None,
    build: Annotated[
        str | None,
        typer.Option(help="A shell command that builds a version, as in a gate.", metavar="COMMAND"),
    ] = None,
    workload: Annotated[
        list[str] | None, typer.Option(help="Try only these workloads; repeatable.", metavar="NAMES")
    ] = None,
    nemesis: Annotated[
        list[str] | None, typer.Option(help="Try only these faults; repeatable.", metavar="NAMES")
    ] = None,
    field: Annotated[
        list[str] | None, typer.Option(help="Set a field of all runs; repeatable.", metavar="NAME=VALUE")
    ] = None,
    minutes: Annotated[
        float | None,
        typer.Option(min=0.01, max=10_000, help="The gate's budget, to compare with its needs.", metavar="N"),
    ] = None,
    clusters: ClustersOption = None,
    store: StoreOption = Path(DEFAULT_STORE),
    min_runs: Annotated[int | None, typer.Option(min=0, hidden=True)] = None,
    min_fault_runs: Annotated[int | None, typer.Option(min=0, hidden=True)] = None,
    _ignored_flags: Annotated[bool, typer.Option(*IGNORED_FLAGS, hidden=True)] = False,
    _ignored_options: Annotated[list[str] | None, typer.Option(*IGNORED_OPTIONS, hidden=True)] = None,
    _verbose: VerboseOption = False,
    **given: Any,
) -> int:
    """Check each system, or else the machine. Print a table, and return the exit code."""
    fields = _fields(given, field or [], system or [])
    limits = listed_names("--workload", workload), listed_names("--nemesis", nemesis)
    choices = Choices(frozenset(fields), *limits, clusters, minutes, min_runs, min_fault_runs)
    systems = [{"system": name} for name in dict.fromkeys(system or ())] or [{}] * ("bin" in fields)
    rows: list[Row] = []
    if not systems:
        if base or build:
            raise UsageError("doctor: --base and --build need a system, as in --system client.py")
        rows = list(machine.rows())
        _show(rows)
    sys.dont_write_bytecode = True  # a gate would find the files in the working tree
    for own in systems:
        if systems[1:]:
            say(f"{own['system']}:")
        with status_line("loading the system") as on_step, slow_starts.reported_to(say_progress):
            rows += _check(fields | own, choices, base, build, open_store(store), on_step)
    code, line = conclusion(rows, has_system=bool(systems))
    say(line, "green" if code == OK else "red")
    return code


def _fields(given: dict[str, Any], pairs: Sequence[str], systems: Sequence[str]) -> dict[str, Any]:
    """Return the fields that the flags state. Raises UsageError."""
    if str(given["concurrency"]).isdecimal():
        given["concurrency"] = int(given["concurrency"])
    given["env"] = given["env"] or None
    given["seed"] = 1 if given["seed"] is None else given["seed"]
    fields = stated_fields("doctor", given) | parse_pairs(pairs, "doctor: --field")
    for name in sorted(fields.keys() - HUNT_FIELDS):
        raise UsageError(f"doctor: --field: {name!r} cannot be set in a hunt{nearest(name, HUNT_FIELDS)}")
    if "bin" in fields and systems:
        raise UsageError("doctor: --bin and --system are mutually exclusive")
    if fields.get("args") and "bin" not in fields:
        raise UsageError("doctor: --arg requires --bin PATH")
    return fields


def _check(
    fields: dict[str, Any],
    choices: Choices,
    base: str | None,
    build: str | None,
    store: Store,
    on_step: Callable[[str], None],
) -> list[Row]:
    """Load and build one system, and print and return its rows."""
    part = "file"
    try:
        spec = _spec(fields)
        subject = Subject(spec, None, choices)
        if base or build:
            part = "build"
            subject = versions.subject_of(base or "HEAD", spec, build, choices, store.root, on_step)
    except UsageError as e:
        problem = Row(part, Status.PROBLEM, with_advice(str(e).removeprefix("gate: ")))
        _show([problem])
        return [problem]
    create_root(store.root)
    directory = Store(store.root / DIRECTORY).new(spec.name, spec.seed)
    protocol_minutes = choices.minutes or PROTOCOL_MINUTES
    minimum = MinimumWork(budget_s=60 * protocol_minutes) if spec.simulated else subject.minimum_work
    has_versions = subject.base or subject.evidence  # a stack has no base if its images are the same
    separate = partial(versions.separate, subject, directory) if has_versions else None
    built = [Row("build", Status.OK, "both versions were built")] if build else []
    has_builds = bool(build) or spec.traits.has_containers
    _show(built)
    return [*built, *Checkup(subject, minimum, directory, on_step, _show, separate, has_builds).run()]


def _spec(fields: dict[str, Any]) -> RunSpec:
    spec, _ = resolve_base(fields, "doctor")
    spec.name = slug(Path(spec.bin or fields["system"]).stem)
    warn_of_unused([spec])
    return spec


def _show(rows: Sequence[Row]) -> None:
    """Print rows of the table. On a terminal, long texts are wrapped within their column."""
    width_of_parts = max([PART_COLUMNS, *(len(row.part) for row in rows)])
    for row in rows:
        head = f"{row.part:{width_of_parts}}  {row.status:{STATUS_COLUMNS}}  "
        indent = " " * len(head)
        lines = [head + row.text]
        if sys.stdout.isatty():
            width = max(console().width, 2 * len(head))
            lines = textwrap.wrap(
                lines[0], width, subsequent_indent=indent, break_long_words=False, break_on_hyphens=False
            )
        for line in lines:
            say(line, STYLES.get(row.status))
        for line in row.details:
            say(indent + line)
