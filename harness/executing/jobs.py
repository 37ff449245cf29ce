"""Defines a job, and executes one in the current process."""

from __future__ import annotations

import math
import shutil
import time
import traceback
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from functools import partial
from pathlib import Path
from typing import Any, NamedTuple

import msgspec

from harness.errors import UsageError
from harness.executing.entries.journal_entry import CONTROL, Control, Entry
from harness.executing.entries.run_entry import fill_entry
from harness.executing.entries.starved_failures import is_doubtful
from harness.executing.planned_run import Keep, Limits, Planned, has_faults, without_faults
from harness.executing.time_and_memory_limits import SpentError, within
from harness.live.cut_off import CutOffError, cut_off_when
from harness.live.errors import StartError
from harness.live.remote.port import UnknownOutcomeError
from harness.planning.plan import looked_up
from harness.planning.promises import of_correctness
from harness.planning.spec import RunSpec
from harness.running.faults.crash_point_counts import tally_file
from harness.running.recording.resource_use import Use, reaped_cpu_s
from harness.storage import node_data
from harness.storage.messages_file import MESSAGES_FILE
from harness.storage.store import DROPPED, RESULTS_FILE, write_sums
lazy from harness.inspecting.inspection import record_steps
lazy from harness.report import run_report
lazy from harness.running import run as running
lazy from harness.running.run import Outcome


class Job(msgspec.Struct, frozen=True):
    """A run to execute, with its directory and its limits."""

    planned: Planned
    folder: str
    """The run's files are written to this directory, whose content may be overwritten."""
    relative: str
    """This is ``folder`` relative to the campaign's directory."""
    keep: Keep
    limits: Limits = Limits()
    within_s: float = math.inf
    """A run on a real cluster is cut off this long after the job began."""
    program: str = ""
    """The campaign calls the run's ``bin`` by this name. If it is empty, the file name is used."""
    reports_valid: bool = True
    """If this is false, a valid run gets no HTML report."""
    is_explained: bool = True
    """If this is false, no run gets an HTML report, and the steps of a failed one are not recorded."""
    is_alone: bool = False
    """The run executes in the command's own process, while no other cluster is running."""

    @property
    def name(self) -> str:
        return self.relative

    @property
    def spec(self) -> RunSpec:
        return self.planned.spec


def standalone_job(
    spec: RunSpec, parent: Path, name: str, *, within_s: float = math.inf, is_explained: bool = True
) -> Job:
    """Return the job of a run that belongs to no campaign. It keeps all its files in ``parent / name``."""
    planned = Planned(number=0, cell=0, group="", expect="valid", spec=spec)
    return Job(
        planned,
        folder=str(parent / name),
        relative=name,
        keep="all",
        within_s=within_s,
        is_explained=is_explained,
    )


class Batch(msgspec.Struct, frozen=True):
    """Many runs of the system in ``spec`` that leave no files. A worker calls ``work()`` and returns its result."""

    name: str
    work: Callable[[], Any]
    spec: RunSpec


class Metered(NamedTuple):
    """A batch that starts a real cluster may return its result like this, which tells how many such clusters fit."""

    value: Any
    use: Use


class JobError(msgspec.Struct, frozen=True):
    """An error that kept a job from reaching a verdict."""

    message: str
    traceback: str
    usage: bool = False
    """The error was a UsageError, and not an internal error of the harness."""
    at_start: bool = False
    """The cluster did not start."""
    cut_off: bool = False
    """The run was ended early."""
    timed_out: bool = False
    """A container or a host did not answer one of the harness's commands in time, or lost its connection."""

    @property
    def may_be_crowded(self) -> bool:
        """Whether other clusters can cause such an error, by taking a port or the CPUs."""
        return self.at_start or self.timed_out


def attempt(job: Job | Batch) -> Any:
    """Execute a batch, or a run with its report. A run's error becomes a ``JobError``, so that others continue."""
    if isinstance(job, Batch):
        return job.work()
    result = make_with_steps(job, Path(job.folder))
    return with_report(job, result)


def make_with_steps(job: Job, directory: Path) -> Entry | JobError:
    """Execute a run, and gather more evidence if it fails: the steps of a simulated run, and a control run."""
    entry = guarded(job, partial(make, job, directory))
    if isinstance(entry, JobError):
        return entry
    is_from_hunt = bool(entry.recipe)  # A hunt records steps later, and only for the failures that it prints.
    if entry.verdict == "invalid" and job.spec.simulated and job.is_explained and not is_from_hunt:
        with suppress(SpentError, UsageError), within(job.limits):  # The verdict stands without the steps.
            record_steps(directory)
    is_planned = job.planned.number >= 0  # The reruns of known failures have negative numbers.
    failed_as_expected = entry.standing == "expected"
    if failed_as_expected and is_planned and has_faults(job.spec):
        entry.control = _execute_control(job, directory / CONTROL)
    return entry


def guarded(job: Job, action: Callable[[], Entry]) -> Entry | JobError:
    """Call ``action`` under the job's limits, and turn any error into a ``JobError``.

    A simulated run that exceeds its time or memory is not an error. It is unknown, unless it had already failed.
    """
    deadline = time.monotonic() + job.within_s
    try:
        with within(job.limits) if job.spec.simulated else cut_off_when(lambda: time.monotonic() > deadline):
            return action()
    except SpentError as error:
        entry = blank(job)
        entry.why = str(error)
        return entry
    except CutOffError as error:
        return JobError(str(error), traceback="", cut_off=True)
    except UnknownOutcomeError as error:
        return JobError(str(error), traceback="", usage=True, timed_out=True)
    except UsageError as error:
        return JobError(str(error), traceback="", usage=True, at_start=isinstance(error, StartError))
    except Exception as error:  # noqa: BLE001 (any error concerns this run alone)
        one_line = " ".join(str(error).split()) or "no message"
        return JobError(f"{type(error).__name__}: {one_line}", traceback.format_exc())


def make(job: Job, directory: Path) -> Entry:
    """Execute one run in ``directory`` and return its journal entry."""
    directory.mkdir(parents=True, exist_ok=True)
    spec = job.spec
    entry = blank(job)
    if spec.simulated:
        outcome = running.execute(spec, directory, report=False)
    else:
        node_data.delete(directory)  # An earlier try, whose worker died, had nodes at other addresses.
        campaign_directory = Path(job.folder.removesuffix(job.relative))
        crash_points_file = tally_file(campaign_directory, spec.system)
        cpu_before_s = reaped_cpu_s()
        with _late_start_error_as_usage_error(directory):
            outcome = running.execute(spec, directory, report=False, points_file=crash_points_file)
        entry.use = _whole_use(outcome, reaped_cpu_s() - cpu_before_s)
    fill_entry(entry, spec, outcome, directory)
    if spec.simulated:
        checksums = write_sums(directory)
        entry.history_sha256 = checksums.get("history.jsonl", "")
        entry.trace_sha256 = checksums.get("trace.jsonl", "")
    if entry.verdict == "valid" and job.keep != "all":
        _delete_large_files(spec, directory)
        entry.kept = not spec.simulated  # A run on a real cluster still has its history and trace.
    return entry


def blank(job: Job) -> Entry:
    """Return a journal entry with the job's parameters and no results yet."""
    spec = job.spec
    return Entry(
        number=job.planned.number,
        cell=job.planned.cell,
        group=job.planned.group,
        expect=job.planned.expect,
        folder=job.relative,
        seed=spec.seed,
        system=system_name(spec, job.program),
        bug=spec.bug,
        workload=spec.workload,
        setting=job.planned.setting,
        recipe=job.planned.recipe,
        nodes=spec.nodes,
        checkers=of_correctness(looked_up(spec).checkers) if job.planned.rows else [],
        rows=job.planned.rows,
        nemesis=spec.disturbances(),
        env=spec.env,
        verdict="unknown",
        wanted=job.planned.signs,
        replay=f"splitbrain replay {job.folder}",
    )


def system_name(spec: RunSpec, program: str) -> str:
    """Return what a campaign calls the system of a run. ``program`` is its name for the run's ``bin``, if any."""
    if not spec.bin:
        return spec.system
    return program or Path(spec.bin).name


@contextmanager
def _late_start_error_as_usage_error(directory: Path) -> Iterator[None]:
    """Turn a StartError into a plain UsageError if clients have sent requests, because the cluster did start."""
    try:
        yield
    except StartError as error:
        history = directory / "history.jsonl"
        if history.is_file() and b'"invoke"' in history.read_bytes():
            raise UsageError(str(error)) from error
        raise


def _whole_use(outcome: Outcome, children_cpu_s: float) -> Use | None:
    """Return the resources that a run used, including the time for building its network and for checking it."""
    if outcome.use is None:
        return None
    cpu_s = round(max(outcome.use.cpu_s, children_cpu_s), 3)
    return msgspec.structs.replace(outcome.use, elapsed_s=outcome.summary["elapsed_s"], cpu_s=cpu_s)


def _delete_large_files(spec: RunSpec, directory: Path) -> None:
    """Delete the large files of a valid run. Only a simulated run loses its history, which a replay can restore."""
    if spec.simulated:
        for name in DROPPED:  # These are the history and the trace.
            (directory / name).unlink(missing_ok=True)
    else:
        (directory / MESSAGES_FILE).unlink(missing_ok=True)
        node_data.delete(directory)


def _execute_control(job: Job, directory: Path) -> Control:
    """Repeat an expected failure without its faults, to see whether it needs them."""
    planned = msgspec.structs.replace(job.planned, spec=without_faults(job.spec))
    job = msgspec.structs.replace(job, planned=planned)
    entry = guarded(job, partial(make, job, directory))
    if isinstance(entry, JobError):
        return Control("unknown", why=entry.message)
    if entry.verdict == "valid":
        shutil.rmtree(directory, ignore_errors=True)
        return Control("valid")
    node_data.delete(directory)
    verdict = "unknown" if is_doubtful(entry, job.spec) else entry.verdict
    return Control(verdict, entry.anomalies, entry.why)


def with_report(job: Job, result: Entry | JobError) -> Entry | JobError:
    """Write the report of a run that has ended. Return its ``result``, or the error that writing caused."""
    if isinstance(result, JobError) or not job.is_explained:
        return result
    if result.verdict == "valid" and not job.reports_valid:
        return result

    def write() -> Entry:
        write_report(result, Path(job.folder))
        return result

    return guarded(job, write)


def write_report(entry: Entry, directory: Path) -> None:
    """Write a run's HTML report, provided that it has results and its files were kept."""
    if entry.kept and (directory / RESULTS_FILE).is_file():
        run_report(directory)


class DiedError(Exception):
    """A worker process died while executing a run."""
