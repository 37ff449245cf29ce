"""Executes the gate's own runs on real clusters, usually in pairs, and cuts them off when the time is up."""

from __future__ import annotations

import sys
import time
from collections.abc import Iterator, Mapping, Sequence
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from dataclasses import replace as with_fields
from functools import partial
from itertools import count
from pathlib import Path
from threading import Lock
from typing import Any

from msgspec.structs import replace

from checkers.result import Result
from checkers.runs.fault_effect import FaultEffect
from checkers.runs.stats import Stats
from harness.campaigns.dask.project_copies import CopyPool, Task
from harness.comparing.sides import figures_of
from harness.diagnosis.repeated_lines import repeated_lines
from harness.errors import UsageError
from harness.executing.admission import GAP_S, SideBySide, saturates
from harness.executing.entries.journal_entry import Entry
from harness.executing.entries.starved_failures import is_doubtful, outlasts_slowdown
from harness.executing.jobs import (
    Batch,
    Job,
    JobError,
    attempt,
    results_by_name,
    standalone_job,
    with_report,
)
from harness.executing.shared_machine import SharedMachine
from harness.executing.worker_pool import LocalPool, warm_server
from harness.gating.attribution import ObservedRun
from harness.gating.real.executing.client_files import observed
from harness.hunting.search_space.space import SearchSpace, trial_nodes
from harness.hunting.search_space.workload_ranking import telling
from harness.planning.spec import RunSpec
from harness.running.replay import SCHEDULE_FILE, load_spec, recorded_results
from harness.storage import node_data
from nemeses.schedule import Schedule

NO_START = "startup:failed"
"""A run has this anomaly if its cluster did not start."""
RATE_MAX = 100.0
"""A plain run sends at most this many requests per second."""
PAIR = 2
"""A comparison needs this many clusters, one for each version."""
CLUSTERS_MAX = 10
"""A question usually has at most this many clusters. They hold five pairs, the fewest that prove a failure new."""
GAP_SHARE = 0.05
"""After a group of runs starts, the next group waits for this share of those runs' total planned length."""
WITHOUT_VERDICT_SHARE = 0.25
"""If more than this share of some runs has no verdict, the next ones execute one pair at a time."""


@dataclass(frozen=True)
class RealRun(ObservedRun):
    """What a run on a real cluster has shown."""

    figures: Mapping[str, float] = field(default_factory=dict)
    entry: Entry | None = None
    client_files: frozenset[Path] = frozenset()
    """The run's worker has imported or opened these files."""

    @property
    def is_valid(self) -> bool:
        return not (self.anomalies or self.unknown)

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
        worst_first = sorted(entry.anomalies, key=lambda signature: signature != entry.sign)
        results: Sequence[Result] = ()
        if entry.verdict != "valid":
            with suppress(UsageError):
                results = recorded_results(directory)
        return cls(
            spec,
            directory,
            anomalies=worst_first if entry.verdict == "invalid" else (),
            unknown=entry.brief if entry.verdict == "unknown" else "",
            why=entry.why,
            side_effects=[signature for failure in entry.failures for signature in failure.also],
            is_doubtful=is_starved,
            outlasts_slowdown=outlasts_slowdown(entry),
            failures=entry.failures,
            is_checked=_only_fell_short_of_plan(entry, results),
            repeated_lines=repeated_lines(directory, results),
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


def _were_crowded(ended: Sequence[ObservedRun]) -> bool:
    """Return whether these runs suggest that too many clusters ran at once.

    The first run of ``ended`` is the one whose failure is being repeated.
    """
    runs_without_verdict = [run for run in ended if not run.counts]
    if len(runs_without_verdict) > WITHOUT_VERDICT_SHARE * len(ended):
        return True
    runs_of_base = [run for run in ended if run.spec.upgrade_from]
    is_base_starved = any(run.is_doubtful for run in runs_of_base)
    if not is_base_starved:
        return False
    # A starved base can fail for lack of CPU, which would make the same failure of the change look old.
    repeated_run = ended[0]
    return not repeated_run.is_definite  # A slow machine cannot cause a definite failure.


class Workers(LocalPool):
    """The processes that execute runs, and note which files the client uses in them.

    The base's own client gets separate workers, because a module stays imported once a worker has used it.
    """

    def __init__(self, runs: int) -> None:
        server = warm_server()
        super().__init__(runs, server)
        self.base_client = ""
        """This is the base's own client file. It is empty if both versions use the same client."""
        self.search_path: Sequence[str] = ()
        """The base's own client imports from these directories."""
        self.client_files: dict[str, frozenset[Path]] = {}
        """This maps the name of each job that has ended to the files that its worker has read."""
        self.remote: CopyPool | None = None
        """These are the Dask workers, once they have both versions."""
        self._base_pool = LocalPool(runs, server)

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

    def together(self, jobs: Sequence[Job]) -> dict[str, Entry | JobError]:
        """Execute runs on one machine, and at the same time if the pool has room."""
        remote_outcomes = None
        if self.remote:
            tasks = [self._remote_task(job) for job in jobs]
            remote_outcomes = self.remote.together(tasks, self.capacity())
        if remote_outcomes is None:
            return results_by_name(self, jobs)
        ended = {}
        for job, (result, files) in zip(jobs, remote_outcomes, strict=True):
            ended[job.name] = with_report(job, result)
            self.client_files[job.name] = files
        return ended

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

    Several threads may execute runs, which share the ``machine`` with the hunt.
    """

    def __init__(self, pool: Workers, directory: Path, until: float) -> None:
        self.machine = SharedMachine(min(CLUSTERS_MAX, pool.capacity()))
        self.until = until
        self.ended: list[RealRun] = []
        self.pool = pool
        self._directory = directory
        self._call_numbers = count(1)
        """Each call of ``execute`` takes a number, with which the names of its runs begin."""
        self._starting = Lock()
        self._next_start = 0.0
        """The next group of runs may start at this monotonic time."""

    def has_time(self) -> bool:
        return time.monotonic() < self.until and not self.machine.is_closed

    def stop(self) -> None:
        """Cut off all runs, also those of the hunt, and begin no others."""
        self.machine.close()
        self.pool.interrupt()

    @contextmanager
    def stopping_on_error(self) -> Iterator[None]:
        """Keep the runs of other threads from delaying an error or Ctrl-C."""
        try:
            yield
        except BaseException:
            self.stop()
            raise

    def pairs_that_fit(self, ended: Sequence[ObservedRun]) -> int:
        """Return how many pairs can run at once within the hunt's limit, if they need the resources of ``ended``.

        The first run of ``ended`` is the one whose failure is being repeated.
        """
        uses = [run.entry.use for run in ended if isinstance(run, RealRun) and run.entry and run.entry.use]
        has_unmeasured_run = len(uses) < len(ended)
        if has_unmeasured_run or _were_crowded(ended):
            return 1
        # Failed nodes often spin, so the use of failed runs counts only if no run has passed.
        uses_of_passed = [use for use, run in zip(uses, ended, strict=True) if not run.anomalies]
        heaviest = max(uses_of_passed or uses, key=lambda use: use.load)
        # Without a stated number of clusters, the machine's CPUs and memory determine how many fit.
        clusters = SideBySide(clusters=None, use=heaviest).by_resources
        repeated_run = ended[0]
        if not saturates(repeated_run.spec):
            if not uses_of_passed:  # Failed runs may overstate the need, so allow at least two pairs.
                clusters = max(clusters, 2 * PAIR)
            if repeated_run.is_definite:  # Such a failure shows on a busy machine too.
                clusters *= 2
        clusters = min(clusters, self.pool.capacity(), self.machine.capacity)
        return max(1, clusters // PAIR)

    def execute(
        self, specs: Mapping[str, RunSpec], at_once: int = PAIR, together: int = PAIR
    ) -> list[RealRun]:
        """Execute the named runs, and return them in the same order.

        They start in groups of ``together``, and about ``at_once`` of them run at a time. Every other call starts
        groups of several runs in reverse order, so that neither version always starts first.
        """
        call_number = next(self._call_numbers)
        spec_by_name = {f"{call_number:03d}-{name}": spec for name, spec in specs.items()}
        start_order = list(spec_by_name.items())
        if together > 1 and call_number % 2 == 1:
            start_order.reverse()
        groups = [dict(start_order[first : first + together]) for first in range(0, len(specs), together)]
        groups_at_once = max(1, at_once // together)

        result_by_name: dict[str, Entry | JobError] = {}
        with ThreadPoolExecutor(groups_at_once, "splitbrain-group") as threads, self.stopping_on_error():
            for results_of_group in threads.map(self._execute_group, groups):
                result_by_name |= results_of_group
        runs = [self._collect_run(name, spec, result_by_name[name]) for name, spec in spec_by_name.items()]
        self.ended += runs
        return runs

    def _execute_group(self, specs: Mapping[str, RunSpec]) -> dict[str, Entry | JobError]:
        """Wait until the machine has room for a group of runs, and execute them together."""
        clusters = min(len(specs), self.pool.capacity())
        # The gate's runs are guests of the machine: their clusters count against the hunt's limit.
        with self.machine.guest(clusters):
            if self.machine.is_closed:
                return dict.fromkeys(specs, JobError("the gate ended before this run", "", cut_off=True))
            total_length_s = sum(spec.time_limit for spec in specs.values())
            delay_s = self._book_start(total_length_s)
            jobs = [self._job(name, spec, delay_s) for name, spec in specs.items()]
            return self.pool.together(jobs)

    def _book_start(self, total_length_s: float) -> float:
        """Give a group of runs the next free time to start, and return how many seconds it must wait for that.

        A cluster needs the most CPU time while it starts, so the groups start one after another.
        """
        longest_gap_s = max(GAP_S)
        gap_s = min(longest_gap_s, GAP_SHARE * total_length_s)
        with self._starting:
            now = time.monotonic()
            start = max(now, self._next_start)
            self._next_start = start + gap_s
        return start - now

    def _job(self, name: str, spec: RunSpec, delay_s: float) -> Job:
        within_s = self.until - time.monotonic()
        return standalone_job(spec, self._directory, name, delay_s=delay_s, within_s=within_s)

    def _collect_run(self, name: str, spec: RunSpec, result: Entry | JobError) -> RealRun:
        """Delete the node data of a run that has ended, and return what the run has shown."""
        directory = self._directory / name
        node_data.delete(directory)
        if isinstance(result, Entry):
            run = RealRun.of(result, self._directory)
        elif result.at_start:
            run = RealRun(spec, directory, anomalies=[NO_START], why=result.message)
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
