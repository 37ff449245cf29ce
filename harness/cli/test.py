"""``splitbrain test``: executes a single test run."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Annotated, Any

import msgspec
import typer

from harness.cli.browser import OpenOption, open_in_browser
from harness.cli.common import (
    DEFAULT_STORE,
    ImageOption,
    StoreOption,
    VerboseOption,
    detail,
    open_store,
    say,
)
from harness.cli.project_flags import in_project
from harness.cli.run_flags import stated_fields, with_flags
from harness.errors import VERDICT_CODES, UsageError, one_line
from harness.planning.flags import FLAGS, parse_pairs
from harness.planning.spec import SECOND, RunSpec
from harness.storage.store import slug
lazy from harness.campaigns.calibration.single_run import plan_of
lazy from harness.cli.latest import file_or_latest
lazy from harness.cli.run_output import command_for, say_failures, say_report, say_run
lazy from harness.failures.known import Known
lazy from harness.failures.sightings import remember_run
lazy from harness.gating.versions.commit_builds import at_version
lazy from harness.inspecting.inspection import record_steps, steps_max
lazy from harness.live import slow_starts
lazy from harness.planning.fields import Fields, resolve, split_names
lazy from harness.planning.options import warn_of_unused
lazy from harness.planning.timeouts import quiet_s
lazy from harness.planning.working_build import with_build
lazy from harness.report import run_report
lazy from harness.running import run as running
lazy from harness.shrinking import experiments
lazy from harness.storage import node_data
lazy from harness.systems.compose import jobs
lazy from harness.user_input import in_words
lazy from nemeses.schedule import parse_yaml
lazy from splitbrain_io.progress import say_progress, status_line
lazy from splitbrain_io.user_files import read_text


def register(app: typer.Typer) -> None:
    app.command("test")(in_project("test", with_flags(one_run, FLAGS)))


def one_run(
    schedule: Annotated[
        Path | None,
        typer.Option(
            help="Inject the faults in this file, such as a schedule.yaml, or those of a run id or `latest`.",
            metavar="FILE",
        ),
    ] = None,
    image: ImageOption = None,
    name: Annotated[
        str | None, typer.Option(help="Name of the run's directory in the store.", metavar="NAME")
    ] = None,
    store: StoreOption = Path(DEFAULT_STORE),
    open_report: OpenOption = False,
    _verbose: VerboseOption = False,
    field: Annotated[
        list[str] | None,
        typer.Option(
            help="Set a field of the run that has no flag, such as `swarm=2` (docs/run-reference.md); repeatable.",
            metavar="NAME=VALUE",
        ),
    ] = None,
    **given: Any,
) -> int:
    """Execute one test run, check its history, and return the exit code for the verdict.

    ``given`` holds the values of the flags that ``with_flags`` derives from the fields of ``RunSpec``.
    """
    given["nemesis"] = _fault_names(given["nemesis"] or [])
    fields = stated_fields("test", given)
    if image is not None:
        fields["options"]["image"] = image
    if schedule is not None:
        schedule = file_or_latest(schedule, "schedule.yaml", store)
        fields["faults"] = _scheduled_faults(schedule, given["heal"], has_nemesis=bool(given["nemesis"]))
    fields |= parse_pairs(field or [], "test: --field")
    spec = resolve(with_build(fields), "test")
    if given["hosts"] is not None and not spec.traits.has_remote_hosts:
        raise UsageError("test: --hosts requires --env ssh")
    if image is not None and not spec.traits.has_containers:
        raise UsageError("test: --image requires --env docker")
    if given["args"] and not spec.bin:
        raise UsageError("test: --arg requires --bin PATH")
    if not name:
        name = str(fields.get("name") or _default_name(spec, fields))
    spec.name = slug(name)
    if spec.version is not None:
        spec = at_version(spec, spec.version, say)
    return make_run(spec, store, open_report=open_report)


def _fault_names(texts: list[str]) -> list[str] | None:
    """Return the faults that ``--nemesis`` names, or None if it says nothing."""
    if not any(texts):
        return None
    return [name for text in texts for name in split_names(text)]


def _default_name(spec: RunSpec, fields: Fields) -> str:
    """Name a run after its system, its bug and its workload. A file of checks takes the place of the workload."""
    system = Path(spec.bin).name if spec.bin else spec.system
    has_only_checks = "checks" in fields and "workload" not in fields
    workload = None if has_only_checks else spec.workload
    return "-".join(part for part in (system, spec.bug, workload) if part)


def make_run(spec: RunSpec, store: Path, *, open_report: bool = False) -> int:
    """Execute a run in a new directory under ``store``, print the outcome, and return the exit code."""
    planned = plan_of(spec)  # Planning may raise the time limit to make room for long faults.
    warn_of_unused([spec], planned.sut)
    is_extended = planned.spec.time_limit > spec.time_limit
    if is_extended:
        spec = planned.spec
    if spec.simulated:
        # These two read settings that are used only after a failure. Call them now to reject a malformed one early.
        experiments.budget_s()
        steps_max()
    opened_store = open_store(store)
    directory = opened_store.new(spec.name, spec.seed)
    say(f"seed {spec.seed}; again: {command_for('replay', directory)}")
    if is_extended:
        detail(
            f"the time limit is {spec.time_limit:g} s, so that the faults can last as long as their names say"
        )
    with (
        node_data.trimming_afterwards(opened_store, directory),
        progress_reporter(spec, quiet_s(planned)) as progress,
    ):
        outcome = running.execute(planned, directory, report=False, on_progress=progress)
        if outcome.verdict == "invalid" and spec.simulated:
            # For the report, store which fault types the failure needs, and the steps that led to it.
            experiments.experiment(directory)
            record_steps(directory)
        # The report has the ids of the failures. If the records are damaged, that is said after the verdict.
        failures = []
        if outcome.verdict == "invalid":
            with suppress(UsageError):
                failures = remember_run(Known.load(opened_store), directory)
        run_report(directory)
    for line in _details(outcome.summary):
        detail(line)
    say_run(directory, outcome.verdict, outcome.results, list(_remarks(outcome.summary)))
    if outcome.verdict == "invalid":
        say_failures(Known.load(opened_store), failures)
    next_command = command_for("shrink", directory) if outcome.verdict == "invalid" else ""
    say_report(directory / "report.html", next_command)
    if open_report:
        open_in_browser(directory / "report.html")
    return VERDICT_CODES[outcome.verdict]


def _remarks(summary: Mapping[str, Any]) -> Iterator[str]:
    """Yield what was unusual about the execution of a run."""
    if late_s := summary.get("late_s"):
        yield f"faults were injected up to {late_s:.0f} s late because nodes or hosts were slow to respond"
    # A one-shot service of a Compose file does its work and exits, as a migration does.
    if one_shot_services := summary["world"].get("one_shot"):
        names = ", ".join(one_shot_services)
        one_shot_flag = jobs.option(one_shot_services)
        yield f"{names} finished with status 0; to plan no faults there, use {one_shot_flag}"


def _details(summary: Mapping[str, Any]) -> Iterator[str]:
    """Yield lines for ``--verbose`` that say why a run stopped early, and which checks it skipped."""
    if stop := summary.get("stopped"):
        yield f"stopped at op {stop['op']}: {stop['checker']} detected a violation"
    if skipped := summary.get("skipped"):
        yield f"not checked, because the system does not promise it: {', '.join(skipped)}"


def _scheduled_faults(path: Path, heal: str, *, has_nemesis: bool) -> object:
    """Load the field ``faults`` from a YAML file. Raises UsageError if it is invalid or other flags set faults."""
    try:
        schedule = parse_yaml(read_text(path, "a fault schedule, such as a run's schedule.yaml"), str(path))
    except UsageError as error:
        raise UsageError(f"test: --schedule: {error}") from error
    except ValueError as error:
        # The error reads "PATH:LINE: problem".
        line, _, what = str(error).removeprefix(str(path)).partition(": ")
        # Reword the parse error for the user. The callback lists the allowed values of an enum field; a schedule's
        # only such field is ``format``, which must be 1.
        what = in_words(what, lambda _: ("1",))
        raise UsageError(one_line(f"test: --schedule: {path}{line}: {what}")) from error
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
    with status_line("starting the nodes") as show, slow_starts.reported_to(say_progress):

        def report(now_ns: int, recorded_ops: int, awaited: str) -> None:
            operations = recorded_ops // 2  # An operation is recorded as an invocation and a completion.
            show(progress_text(now_ns // SECOND, planned_s, operations, awaited))

        yield report


def progress_text(elapsed_s: int, planned_s: int, operations: int, awaited: str = "") -> str:
    """Describe a run in progress. A run outlasts its plan while it waits for slow nodes or for its final checks."""
    if elapsed_s <= planned_s and not awaited:
        return f"{elapsed_s} of about {planned_s} s, about {operations:,} operations"
    if not awaited:
        awaited = "the last faults and the final checks"
    return f"{elapsed_s} s, about {operations:,} operations; waiting for {awaited}"
