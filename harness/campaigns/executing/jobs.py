"""Executes runs in parallel in worker processes: local (``worker_pool.py``) or on Dask (``dask_cluster.py``)."""

from __future__ import annotations

import math
import shutil
import time
from collections.abc import Callable, Iterator
from concurrent.futures import FIRST_COMPLETED, Future, wait
from contextlib import AbstractContextManager, contextmanager, suppress
from pathlib import Path
from types import TracebackType
from typing import TYPE_CHECKING, Any, Protocol, Self

import msgspec

from checkers.runs import antithesis
from harness.campaigns.defining.campaign import Keep, Planned, has_faults, without_faults
from harness.campaigns.defining.run_limits import Limits, SpentError, repeating, within
from harness.campaigns.executing.cluster_concurrency import is_doubtful, overdue_s, separate_failures
from harness.campaigns.executing.shared_machine import SharedMachine
from harness.campaigns.results.histograms import binned_lengths
from harness.campaigns.results.journal_entry import (
    CONTROL,
    Control,
    Entry,
    FaultEffects,
    convergence_s,
    outage_fraction,
    recovery_s,
)
from harness.campaigns.results.workload_totals import CheckedScope
from harness.diagnosis import declared
from harness.diagnosis.brief import opening_of
from harness.diagnosis.identity import identities
from harness.diagnosis.run_summary import starvation, warned, why
from harness.diagnosis.severity import is_late, signatures, timing_signatures
from harness.errors import UsageError
from harness.live import cut_off
from harness.live.cut_off import CutOffError, cut_off_when
from harness.live.errors import StartError
from harness.planning import long_fault
from harness.planning.plan import looked_up
from harness.planning.promises import of_correctness
from harness.planning.spec import RunSpec
from harness.running.faults.point_tally import tally_file
from harness.running.recording.resource_use import Use, reaped_cpu_s
from harness.storage import node_data
from harness.storage.history_cache import TWIN
from harness.storage.messages_file import MESSAGES_FILE
from harness.storage.store import DROPPED, RESULTS_FILE, write_sums

if TYPE_CHECKING:
    from harness.running.run import Outcome

PATIENCE_S = 60.0
TRIES = 3
"""how many times a run is tried if its process dies each time"""


class Job(msgspec.Struct, frozen=True):
    """A run to execute. Its output ``folder`` may be overwritten; ``relative`` is that path relative to the
    campaign folder.

    A run on a real cluster first waits ``delay_s``, and is cut off ``within_s`` after the job began.
    """

    planned: Planned
    folder: str
    relative: str
    keep: Keep
    limits: Limits = Limits()
    delay_s: float = 0.0
    within_s: float = math.inf
    program: str = ""
    """what the campaign calls the run's ``bin``; by default, its file name"""
    reports_valid: bool = True
    """whether the run gets a report even if it is valid"""

    @property
    def name(self) -> str:
        return self.relative

    @property
    def spec(self) -> RunSpec:
        return self.planned.spec


class Batch(msgspec.Struct, frozen=True):
    """Many runs of the system in ``spec`` that leave no files. A worker calls ``work()`` and returns its result."""

    name: str
    work: Callable[[], Any]
    spec: RunSpec


class JobError(msgspec.Struct, frozen=True):
    """An error that prevented a verdict: a UsageError if ``usage`` is set, otherwise an internal error of the
    harness.

    ``at_start`` is set if the cluster did not start, and ``cut_off`` if the run was ended early.
    """

    message: str
    traceback: str
    usage: bool = False
    at_start: bool = False
    cut_off: bool = False


def make(job: Job, folder: Path) -> Entry:
    """Execute one run in ``folder`` and return its journal entry."""
    from harness.running.run import execute  # noqa: PLC0415 (what executes imports every environment)

    folder.mkdir(parents=True, exist_ok=True)
    spec = job.planned.spec
    entry = blank(job)
    if spec.simulated:
        outcome = execute(spec, folder, report=False)
    else:
        cut_off.sleep(0.0 if spec.env == "vm" else job.delay_s)  # a guest cannot be starved
        before_s = reaped_cpu_s()
        with _start_or_later(folder):
            campaign = Path(job.folder.removesuffix(job.relative))
            outcome = execute(spec, folder, report=False, points_file=tally_file(campaign, spec.system))
        entry.use = _whole_use(outcome, reaped_cpu_s() - before_s)
    entry.verdict = outcome.verdict
    entry.why = why(outcome.results, outcome.verdict)
    opening = opening_of(folder) if entry.verdict == "invalid" and not spec.simulated else ""
    entry.why = f"{opening} {entry.why}".lstrip()
    if entry.verdict != "valid" and (warning := starvation(outcome.summary, outcome.results)):
        entry.why = f"{entry.why} ({warning})"
    if entry.verdict == "valid":
        entry.reason = next((result.reason for result in warned(outcome.results)), "")
    # Findings of checkers that did not fail, such as a fault without effect, are not part of a failure.
    counted = [r for r in outcome.results if entry.verdict != "invalid" or r.verdict == "invalid"]
    entry.anomalies = sorted({f"{r.checker}:{a.type}" for r in counted for a in r.anomalies})
    if entry.verdict == "invalid":
        entry.sign = next(iter(signatures(outcome.results)), "")
        entry.meaning = opening.rstrip(".") or declared.of_signature(entry.sign, outcome.results).meaning
        entry.is_liveness = is_late(entry.sign, outcome.results)
        entry.timing = timing_signatures(outcome.results)
        if not spec.simulated:
            entry.identities = separate_failures(identities(outcome.results), entry, spec)
            entry.overdue_s = overdue_s(outcome.results)
        entry.caught_by = [
            signature for signature in entry.anomalies if not entry.wanted or signature in entry.wanted
        ]
        entry.caught = bool(entry.caught_by) or not entry.wanted
    elif entry.verdict == "unknown":
        entry.undecided = next((r.checker for r in outcome.results if r.verdict == "unknown"), "")
    entry.scope = CheckedScope.of(outcome.results)
    if entry.scope.short_faults:
        entry.longer_faults = long_fault.remedy(looked_up(spec))
    figures = outcome.summary
    entry.operations = int(figures.get("operations", 0))
    entry.ok = int(figures.get("ok", 0))
    entry.bite = msgspec.convert(figures.get("bite", {}), dict[str, FaultEffects])
    entry.shapes = msgspec.convert(figures.get("shapes", {}), dict[str, FaultEffects])
    evidence = next((r.coverage for r in outcome.results if r.checker == "accountability"), {})
    entry.byzantine = evidence.get("told_to_lie", [])
    entry.identified = [proof["member"] for proof in evidence.get("guilty", [])]
    entry.fault_lengths = binned_lengths(outcome.results)
    entry.late_s = figures.get("late_s")
    entry.leader_changes = figures.get("leader_changes") if figures.get("leaders") else None
    entry.max_recovery_s = recovery_s(outcome.results)
    entry.max_convergence_s = convergence_s(outcome.results)
    entry.outage_fraction = outage_fraction(outcome.results)
    entry.compared = any(r.checker == "convergence" for r in outcome.results)
    entry.held = next(
        (r.coverage.get("held", {}) for r in outcome.results if r.checker == antithesis.NAME), {}
    )
    entry.elapsed_s = round(float(figures.get("elapsed_s", 0.0)), 3)
    if spec.simulated:
        sums = write_sums(folder)
        entry.history_sha256 = sums.get("history.jsonl", "")
        entry.trace_sha256 = sums.get("trace.jsonl", "")
    entry.kept = not spec.simulated or entry.verdict != "valid" or job.keep == "all"
    if not spec.simulated and entry.verdict == "valid" and job.keep != "all":
        (folder / MESSAGES_FILE).unlink(missing_ok=True)
        node_data.delete(folder)
    if not entry.kept:
        for name in (*DROPPED, TWIN):
            (folder / name).unlink(missing_ok=True)
    return entry


def _whole_use(outcome: Outcome, reaped_s: float) -> Use | None:
    """Return what a run's phases used, with the time for building its network and for checking it."""
    if outcome.use is None:
        return None
    cpu_s = round(max(outcome.use.cpu_s, reaped_s), 3)
    return msgspec.structs.replace(outcome.use, elapsed_s=outcome.summary["elapsed_s"], cpu_s=cpu_s)


@contextmanager
def _start_or_later(folder: Path) -> Iterator[None]:
    """Let a StartError through only if the run has not begun. Later it says nothing about the cluster's start."""
    try:
        yield
    except StartError as e:
        history = folder / "history.jsonl"
        if history.is_file() and b'"invoke"' in history.read_bytes():
            raise UsageError(str(e)) from e
        raise


def blank(job: Job) -> Entry:
    """Return a journal entry with the job's parameters and no results yet."""
    spec = job.planned.spec
    return Entry(
        number=job.planned.number,
        cell=job.planned.cell,
        group=job.planned.group,
        expect=job.planned.expect,
        folder=job.relative,
        seed=spec.seed,
        system=(job.program or Path(spec.bin).name) if spec.bin else spec.system,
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


def heartbeat(beat: Callable[[], None]) -> AbstractContextManager[None]:
    """Call ``beat`` every ``PATIENCE_S`` during the block, so that the display moves even if no run ends."""
    return repeating(PATIENCE_S, beat)


def write_report(entry: Entry, folder: Path) -> None:
    """Write a run's HTML report, provided that it has results and its files were kept."""
    from harness.report import run_report  # noqa: PLC0415 (only runs that need a page pay for it)

    if entry.kept and (folder / RESULTS_FILE).is_file():
        run_report(folder)


def make_with_steps(job: Job, folder: Path) -> Entry | JobError:
    """Execute a run, and record the steps of a simulated failure. A hunt does that only for those that it prints."""
    entry = guarded(job, lambda: make(job, folder))
    if isinstance(entry, Entry) and entry.verdict == "invalid" and job.spec.simulated and not entry.recipe:
        from harness.shrinking.inspection import record_steps  # noqa: PLC0415 (only failures pay for it)

        with suppress(SpentError, UsageError), within(job.limits):  # the verdict stands without them
            record_steps(folder)
    is_planned = job.planned.number >= 0  # unlike the retry of a known failure
    if isinstance(entry, Entry) and entry.standing == "expected" and is_planned and has_faults(job.spec):
        entry.control = _control(job, folder / CONTROL)
    return entry


def _control(job: Job, folder: Path) -> Control:
    """Repeat an expected failure without its faults."""
    planned = msgspec.structs.replace(job.planned, spec=without_faults(job.spec))
    job = msgspec.structs.replace(job, planned=planned, delay_s=0.0)
    entry = guarded(job, lambda: make(job, folder))
    if isinstance(entry, JobError):
        return Control("unknown", why=entry.message)
    if entry.verdict == "valid":
        shutil.rmtree(folder, ignore_errors=True)
        return Control("valid")
    node_data.delete(folder)
    return Control("unknown" if is_doubtful(entry, job.spec) else entry.verdict, entry.anomalies, entry.why)


def with_report(job: Job, outcome: Entry | JobError) -> Entry | JobError:
    """Write the report of a run that has ended."""
    if isinstance(outcome, JobError) or (outcome.verdict == "valid" and not job.reports_valid):
        return outcome

    def reported() -> Entry:
        write_report(outcome, Path(job.folder))
        return outcome

    return guarded(job, reported)


def attempt(job: Job | Batch) -> Any:
    """Execute a batch, or a run with its report. A run's error becomes a ``JobError``, so that others continue."""
    if isinstance(job, Batch):
        return job.work()
    return with_report(job, make_with_steps(job, Path(job.folder)))


def guarded(job: Job, made: Callable[[], Entry]) -> Entry | JobError:
    """Call ``made()``, turning any error into a ``JobError``. Simulated runs get the job's time and memory limits."""
    import traceback  # noqa: PLC0415 (rarely)

    until = time.monotonic() + job.within_s
    try:
        with within(job.limits) if job.spec.simulated else cut_off_when(lambda: time.monotonic() > until):
            return made()
    except SpentError as e:
        entry = blank(job)
        entry.why = str(e)
        return entry
    except CutOffError as e:
        return JobError(str(e), "", cut_off=True)
    except UsageError as e:
        return JobError(str(e), "", usage=True, at_start=isinstance(e, StartError))
    except Exception as e:  # noqa: BLE001 (any error concerns this run alone)
        text = " ".join(str(e).split()) or "no message"
        return JobError(f"{type(e).__name__}: {text}", traceback.format_exc())


class DiedError(Exception):
    """A worker process died while executing a run."""


class WorkerPool(Protocol):
    """A pool of worker processes that execute runs. Leaving the ``with`` block shuts it down."""

    def __enter__(self) -> Self: ...

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None: ...

    def capacity(self) -> int:
        """Return how many runs the pool can currently have in flight."""

    def machines_for(self, spec: RunSpec) -> int:
        """Return how many of the pool's machines have what this run on a real cluster needs."""

    def begin(self, job: Job | Batch) -> Future[Any]:
        """Submit a job to a worker."""

    def ended(self, job: Job | Batch, future: Future[Any]) -> Any:
        """Return the outcome of a finished job, making sure that its files are in ``job.folder``.

        Raises DiedError if the worker died, and UsageError if the pool has become unusable.
        """


class Nearest:
    """Sends each run on a real cluster to ``remote`` if one of its machines can make it, else to ``local``."""

    def __init__(self, remote: WorkerPool, local: WorkerPool) -> None:
        self._remote, self._local = remote, local
        self._places: dict[Future[Any], WorkerPool] = {}

    def capacity(self) -> int:
        self._remote.capacity()  # so that it notices the workers that have joined or left
        return self._local.capacity()

    def begin(self, job: Job | Batch) -> Future[Any]:
        place = self._remote if self._remote.machines_for(job.spec) else self._local
        self._places[future := place.begin(job)] = place
        return future

    def ended(self, job: Job | Batch, future: Future[Any]) -> Any:
        return self._places.pop(future).ended(job, future)


def results(
    place: WorkerPool | Nearest,
    source: Callable[[], Job | Batch | None],
    waiting: Callable[[], None] = lambda: None,
    machine: SharedMachine | None = None,
) -> Iterator[tuple[Job | Batch, Any]]:
    """Submit the jobs from ``source`` to the worker pool in order, and yield results as they complete.

    ``source`` is called again after each result; None means that there is no job now. The iteration ends when no job
    is left. ``waiting`` is called when no result has come for ``PATIENCE_S``. If the jobs share a ``machine``,
    ``source`` is also called when a cluster becomes free there, and the iteration ends when it is closed.
    """
    under_way: dict[Future[Any], tuple[Job | Batch, int]] = {}
    while not (machine and machine.is_closed):
        vacancies = [machine.vacancy()] if machine else []
        capacity = place.capacity()
        while len(under_way) < capacity and (job := source()) is not None:
            under_way[place.begin(job)] = job, 1
        if not under_way:
            return
        done, _ = wait([*under_way, *vacancies], PATIENCE_S, FIRST_COMPLETED)
        if not done:
            waiting()
        for future in done.difference(vacancies):
            job, tries = under_way.pop(future)
            try:
                result = place.ended(job, future)
            except DiedError as e:
                if tries < TRIES:
                    under_way[place.begin(job)] = job, tries + 1
                    continue
                result = JobError(f"{e} (tried {TRIES} times)", "")
            yield job, result
