"""Executes the gate's own runs on real clusters, usually in pairs, and cuts them off when the time is up."""

from __future__ import annotations

import sys
import time
from collections.abc import Iterator, Mapping, Sequence
from concurrent.futures import Future
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from dataclasses import replace as with_fields
from functools import partial
from itertools import batched, count
from pathlib import Path
from typing import Any, Self

from msgspec.structs import replace

from checkers.result import Result
from checkers.runs.fault_effect import FaultEffect
from checkers.runs.stats import Stats
from harness.campaigns.dask.project_copies import CopyPool, Task
from harness.comparing.sides import figures_of
from harness.diagnosis.identity import Identity
from harness.errors import UsageError
from harness.executing.admission import Admission
from harness.executing.entries.journal_entry import Entry
from harness.executing.entries.starved_failures import is_doubtful
from harness.executing.executor import Executor, Priority
from harness.executing.jobs import (
    Batch,
    Job,
    JobError,
    attempt,
    standalone_job,
    with_report,
)
from harness.executing.worker_pool import LocalPool, warm_server
from harness.gating.opened_files import observed
from harness.gating.rounds import ObservedRun
from harness.hunting.search_space.space import SearchSpace, trial_nodes
from harness.hunting.search_space.workload_ranking import telling
from harness.planning.spec import RunSpec
from harness.running.replay import SCHEDULE_FILE, load_spec, recorded_results
from harness.storage import node_data
from nemeses.fault import Fault, Target
from nemeses.schedule import Schedule

NO_START = "startup:failed"
"""A run has this anomaly if its cluster did not start. Other clusters may have caused that."""
RATE_MAX = 100.0
"""A plain run sends at most this many requests per second."""
PAIR = 2
"""A comparison needs this many clusters, one for each version."""


@dataclass(frozen=True)
class RealRun(ObservedRun):
    """What a run on a real cluster has shown."""

    figures: Mapping[str, float] = field(default_factory=dict)
    entry: Entry | None = None
    client_files: frozenset[Path] = frozenset()
    """The run's worker has imported or opened these files."""

    @property
    def is_valid(self) -> bool:
        return not (self.failures or self.unknown)

    @classmethod
    def of(cls, entry: Entry, parent: Path) -> RealRun:
        """Read a run that has ended below the directory ``parent``."""
        directory = parent / entry.folder
        spec, _ = load_spec(directory)
        is_starved = is_doubtful(entry, spec)
        if spec.heal == "all":
            # Pin the recorded faults, so that a repetition gets the same ones. This works only if all are healed.
            schedule = Schedule.load(directory / SCHEDULE_FILE)
            spec = replace(spec, nemesis=[], swarm=0, faults=list(schedule.faults))
        results: Sequence[Result] = ()
        if entry.verdict == "unknown":
            with suppress(UsageError):
                results = recorded_results(directory)
        return cls(
            spec,
            directory,
            failures=entry.failures,
            unknown=entry.brief if entry.verdict == "unknown" else "",
            why=entry.why,
            is_doubtful=is_starved,
            is_checked=_only_fell_short_of_plan(entry, results),
            figures=figures_of(parent, entry),
            entry=entry,
        )


def _only_fell_short_of_plan(entry: Entry, results: Sequence[Result]) -> bool:
    """Return whether a run under a fault lacks a verdict only because it did less than was planned.

    That happens if a node rightly exits under an injected error: it masks the later faults, and serves too few
    requests.
    """
    unsatisfied_checkers = {result.checker for result in results if result.verdict != "valid"}
    had_fault = any(faults.effective for faults in entry.fault_effects.values())
    if not had_fault or not unsatisfied_checkers:
        return False
    return unsatisfied_checkers <= {FaultEffect.name, Stats.name}


class Workers(LocalPool):
    """The processes that execute runs, and note which files the client uses in them.

    The base's own client gets separate workers, because a module stays imported once a worker has used it.
    """

    def __init__(self) -> None:
        server = warm_server()
        super().__init__(server=server)
        self.base_client = ""
        """This is the base's own client file. It is empty if both versions use the same client."""
        self.search_path: Sequence[str] = ()
        """The base's own client imports from these directories."""
        self.client_files: dict[str, frozenset[Path]] = {}
        """This maps the name of each job that has ended to the files that its worker has read."""
        self.remote: CopyPool | None = None
        """These are the Dask workers, once they have both versions."""
        self._base_pool = LocalPool(server=server)

    def __exit__(self, *error: object) -> None:
        self._base_pool.__exit__(*error)
        super().__exit__(*error)

    def interrupt(self) -> None:
        if self.remote:
            self.remote.interrupt()
        self._base_pool.interrupt()
        super().interrupt()

    def begin(self, job: Job | Batch) -> Future[Any]:
        assert isinstance(job, Job)
        uses_base_client = job.spec.system == self.base_client
        search_path = self.search_path if uses_base_client else ()
        execute = partial(attempt, job)
        execute_and_list_files = partial(observed, search_path, execute)
        # Unlike a job, a batch lets us choose the function that the worker calls.
        batch = Batch(job.name, execute_and_list_files, job.spec)
        if uses_base_client:
            return self._base_pool.begin(batch)
        return super().begin(batch)

    def together(self, jobs: Sequence[Job | Batch], at_once: int) -> list[Any]:
        """Execute runs on one machine, so many ``at_once``."""
        runs = [job for job in jobs if isinstance(job, Job)]
        outcomes = self.remote.together([*map(self._remote_task, runs)], at_once) if self.remote else None
        if outcomes is None:
            return super().together(jobs, at_once)
        results = []
        for job, (result, files) in zip(runs, outcomes, strict=True):
            results.append(with_report(job, result))
            self.client_files[job.name] = files
        return results

    def _remote_task(self, job: Job) -> Task:
        if job.spec.system != self.base_client:
            return Task(job, partial(observed, ()))
        # Another machine has its own Python and libraries, so it gets only the base's own directories.
        base_directories = [directory for directory in self.search_path if directory not in sys.path]
        return Task(job, partial(observed, base_directories), "base")

    def result_of(self, job: Job | Batch, future: Future[Any]) -> Any:
        result, files = future.result()
        self.client_files[job.name] = files
        return result


class Runs:
    """Executes runs, and stores them in ``directory``. Each is cut off at the monotonic time ``until``.

    Several threads may execute runs. These go before those of the hunt, which has the same ``admission``.
    """

    def __init__(self, admission: Admission, directory: Path, until: float) -> None:
        self.admission = admission
        self.until = until
        self.ended: list[RealRun] = []
        self.pool = Workers()
        self._executor = Executor(clusters=admission, local=self.pool)
        self.directory = directory
        self._call_numbers = count(1)
        """Each call of ``execute`` takes a number, with which the names of its runs begin."""

    def __enter__(self) -> Self:
        self._executor.__enter__()
        return self

    def __exit__(self, *error: object) -> None:
        self._executor.__exit__(*error)

    def has_time(self) -> bool:
        return time.monotonic() < self.until and not self.admission.is_closed

    def stop(self) -> None:
        """Cut off all runs, also those of the hunt, and begin no others."""
        self._executor.stop()

    @contextmanager
    def stopping_on_error(self) -> Iterator[None]:
        """Keep the runs of other threads from delaying an error or Ctrl-C."""
        try:
            yield
        except BaseException:
            self.stop()
            raise

    def execute(
        self, specs: Mapping[str, RunSpec], together: int = PAIR, priority: Priority = Priority.COMPARISON
    ) -> list[RealRun]:
        """Execute the named runs, and return them in the same order.

        They start in groups of ``together``, as many at once as fit. Every other call starts groups of several runs
        in reverse order, so that neither version always starts first.
        """
        call_number = next(self._call_numbers)
        within_s = self.until - time.monotonic()
        jobs = [
            standalone_job(spec, self.directory, f"{call_number:03d}-{name}", within_s=within_s)
            for name, spec in specs.items()
        ]
        start_order = jobs[::-1] if together > 1 and call_number % 2 == 1 else jobs
        with self.stopping_on_error():
            groups = [
                self._executor.submit(group, priority)
                for group in batched(start_order, together, strict=False)
            ]
            ended = [future.result() for futures in groups for future in futures]
        result_by_name = {job.name: result for job, result, *_ in ended}
        runs = [self._collect_run(job.name, job.spec, result_by_name[job.name]) for job in jobs]
        self.ended += runs
        return runs

    def _collect_run(self, name: str, spec: RunSpec, result: Entry | JobError) -> RealRun:
        """Delete the node data of a run that has ended, and return what the run has shown."""
        directory = self.directory / name
        node_data.delete(directory)
        if isinstance(result, Entry):
            run = RealRun.of(result, self.directory)
        elif result.at_start:
            run = RealRun(
                spec, directory, failures=[Identity(NO_START)], why=result.message, is_doubtful=True
            )
        else:
            run = RealRun(spec, directory, unknown=result.message, why=result.message)
        client_files = self.pool.client_files.pop(name, frozenset())
        return with_fields(run, client_files=client_files)


def plain_run(space: SearchSpace, seed: int, time_limit: float) -> RunSpec:
    """Return a fault-free run of the best workload, at a rate that two clusters at once can sustain."""
    most_sensitive_workloads = telling(space.workloads)
    best_workload = most_sensitive_workloads[0]
    spec = replace(space.base, seed=seed, workload=best_workload)
    fewest_nodes = min(spec.nodes, space.system.nodes_min)
    nodes = max(trial_nodes(spec), fewest_nodes)
    return space.unless_stated(spec, nodes=nodes, rate=min(spec.rate, RATE_MAX), time_limit=time_limit)


def ready_fault(family: str, shape: str, start_ms: int, length_ms: int, target: Target = "all") -> Fault:
    """Return a fault that waits for the nodes to start and, unless another fault is active, for a write."""
    stop_ms = start_ms + length_ms
    return Fault(
        start_ms=start_ms, stop_ms=stop_ms, family=family, shape=shape, target=target, when_ready=True
    )
