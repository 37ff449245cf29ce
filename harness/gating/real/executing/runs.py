"""Executes the gate's own runs on real clusters, in pairs, and keeps the time."""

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
from harness.campaigns.executing.cluster_concurrency import GAP_S, SideBySide, is_doubtful, saturates
from harness.campaigns.executing.jobs import (
    Batch,
    Job,
    JobError,
    attempt,
    results_by_name,
    standalone_job,
    with_report,
)
from harness.campaigns.executing.shared_machine import SharedMachine
from harness.campaigns.executing.worker_pool import LocalPool, warm_server
from harness.campaigns.results.journal_entry import Entry
from harness.comparing.sides import figures_of
from harness.errors import UsageError
from harness.gating.attribution import ObservedRun
from harness.gating.real.executing.client_files import observed
from harness.gating.real.executing.repeated_lines import repeated_lines
from harness.hunting.search_space.space import SearchSpace, trial_nodes
from harness.hunting.search_space.workload_ranking import telling
from harness.planning.spec import RunSpec
from harness.running.replay import SCHEDULE_FILE, load_spec, recorded_results
from harness.storage import node_data
from nemeses.schedule import Schedule

NO_START = "startup:failed"
"""stands for an anomaly if the cluster did not start"""
RATE_MAX = 100.0
PAIR = 2
CLUSTERS_MAX = 10
"""A question usually has at most this many clusters, which hold the five pairs that can attribute a failure."""
GAP_SHARE = 0.05
"""Each cluster that starts delays the next group of runs by this share of its own planned length."""
WITHOUT_VERDICT_SHARE = 0.25
"""If more than this share of some runs has no verdict, the next ones execute one pair at a time."""


@dataclass(frozen=True)
class RealRun(ObservedRun):
    """What a run on a real cluster has shown."""

    figures: Mapping[str, float] = field(default_factory=dict)
    entry: Entry | None = None
    client_files: frozenset[Path] = frozenset()
    """what its worker has imported or opened"""

    @property
    def is_valid(self) -> bool:
        return not (self.anomalies or self.unknown)

    @classmethod
    def of(cls, entry: Entry, parent: Path) -> RealRun:
        """Read a run that has ended below the directory ``parent``."""
        directory = parent / entry.folder
        spec, _ = load_spec(directory)
        is_starved = is_doubtful(entry, spec)
        if spec.heal == "all":  # else the seed has to give the schedule
            spec = replace(
                spec, nemesis=[], swarm=0, faults=list(Schedule.load(directory / SCHEDULE_FILE).faults)
            )
        anomalies = sorted(entry.anomalies, key=lambda signature: signature != entry.sign)
        results: Sequence[Result] = ()
        if entry.verdict != "valid":
            with suppress(UsageError):
                results = recorded_results(directory)
        return cls(
            spec,
            directory,
            anomalies=anomalies if entry.verdict == "invalid" else (),
            unknown=entry.brief if entry.verdict == "unknown" else "",
            why=entry.why,
            side_effects=[signature for failure in entry.failures for signature in failure.also],
            is_doubtful=is_starved,
            failures=entry.failures,
            is_checked=_is_checked(entry, results),
            repeated_lines=repeated_lines(directory, results),
            figures=figures_of(parent, entry),
            entry=entry,
        )


def _is_checked(entry: Entry, results: Sequence[Result]) -> bool:
    """A node that rightly exits under an injected error masks the later faults, and serves too few requests."""
    lacking = {result.checker for result in results if result.verdict != "valid"}
    had_fault = any(faults.effective for faults in entry.bite.values())
    return had_fault and bool(lacking) and lacking <= {FaultEffect.name, Stats.name}


def _were_crowded(ended: Sequence[ObservedRun]) -> bool:
    """Return whether these runs suggest that too many clusters ran at once.

    An outage that a lack of CPU may explain matters only on the base, where it could excuse a new outage.
    """
    without_verdict = sum(not run.counts for run in ended)
    if without_verdict > WITHOUT_VERDICT_SHARE * len(ended):
        return True
    is_base_starved = any(run.is_doubtful and run.spec.upgrade_from for run in ended)
    return is_base_starved and not ended[0].is_definite


class Workers(LocalPool):
    """Observes the files of the client. The base's own client gets other workers, because modules stay imported."""

    def __init__(self, runs: int) -> None:
        server = warm_server()
        super().__init__(runs, server)
        self.base_client = ""
        self.search_path: Sequence[str] = ()
        """from where that client imports"""
        self.client_files: dict[str, frozenset[Path]] = {}
        """the name of a job that has ended -> what its worker has read"""
        self.remote: CopyPool | None = None
        """the Dask workers, once they have both versions"""
        self._of_base = LocalPool(runs, server)

    def __exit__(self, *error: object) -> None:
        self._of_base.__exit__(*error)
        super().__exit__(*error)

    def interrupt(self) -> None:
        if self.remote:
            self.remote.interrupt()
        self._of_base.interrupt()
        super().interrupt()

    def begin(self, job: Job | Batch) -> Future[Any]:
        assert isinstance(job, Job)
        if job.spec.system == self.base_client:
            return self._of_base.begin(
                Batch(job.name, partial(observed, self.search_path, partial(attempt, job)), job.spec)
            )
        return super().begin(Batch(job.name, partial(observed, (), partial(attempt, job)), job.spec))

    def together(self, jobs: Sequence[Job]) -> dict[str, Entry | JobError]:
        """Execute runs on one machine, and at the same time if the pool has room."""
        outcomes = self.remote.together(list(map(self._task, jobs)), self.capacity()) if self.remote else None
        if outcomes is None:
            return results_by_name(self, jobs)
        ended = {}
        for job, (result, files) in zip(jobs, outcomes, strict=True):
            ended[job.name], self.client_files[job.name] = with_report(job, result), files
        return ended

    def _task(self, job: Job) -> Task:
        if job.spec.system != self.base_client:
            return Task(job, partial(observed, ()))
        # Another machine has its own Python and libraries.
        return Task(job, partial(observed, [one for one in self.search_path if one not in sys.path]), "base")

    def ended(self, job: Job | Batch, future: Future[Any]) -> Any:
        result, self.client_files[job.name] = future.result()
        return result


class Runs:
    """Keeps the runs in ``directory``. Each is cut off at the monotonic time ``until``.

    Several threads may execute runs, which share the ``machine`` with the hunt.
    """

    def __init__(self, pool: Workers, directory: Path, until: float) -> None:
        self.machine = SharedMachine(min(CLUSTERS_MAX, pool.capacity()))
        self.until = until
        self.ended: list[RealRun] = []
        self.pool = pool
        self._directory = directory
        self._numbers = count(1)
        self._starting = Lock()
        self._next_start = 0.0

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
        """Return how many pairs can run at once, if they use as much as these runs. The hunt's limit is the most.

        The first of the runs is the one whose failure is being repeated.
        """
        uses = [run.entry.use for run in ended if isinstance(run, RealRun) and run.entry and run.entry.use]
        if len(uses) < len(ended) or _were_crowded(ended):
            return 1
        # Failed nodes often spin, so the use of failed runs counts only if no run has passed.
        uses_of_passed = [use for use, run in zip(uses, ended, strict=True) if not run.anomalies]
        heaviest = max(uses_of_passed or uses, key=lambda use: use.load)
        clusters = SideBySide(None, heaviest).by_resources
        if not saturates(ended[0].spec):
            if not uses_of_passed:
                clusters = max(clusters, 2 * PAIR)
            if ended[0].is_definite:  # Such a failure shows on a busy machine too.
                clusters *= 2
        clusters = min(clusters, self.pool.capacity(), self.machine.capacity)
        return max(1, clusters // PAIR)

    def execute(
        self, specs: Mapping[str, RunSpec], at_once: int = PAIR, together: int = PAIR
    ) -> list[RealRun]:
        """Execute the named runs side by side, in groups that start ``together`` and take turns at who is first."""
        number = next(self._numbers)
        named = {f"{number:03d}-{name}": spec for name, spec in specs.items()}
        order = list(named.items())[:: -1 if number % 2 else 1]
        groups = [dict(order[first : first + together]) for first in range(0, len(order), together)]
        ended: dict[str, Entry | JobError] = {}
        with (
            ThreadPoolExecutor(max(1, at_once // together), "splitbrain-group") as threads,
            self.stopping_on_error(),
        ):
            for some in threads.map(self._group, groups):
                ended |= some
        found = [self._run(name, spec, ended[name]) for name, spec in named.items()]
        self.ended += found
        return found

    def _group(self, specs: Mapping[str, RunSpec]) -> dict[str, Entry | JobError]:
        with self.machine.guest(min(len(specs), self.pool.capacity())):
            if self.machine.is_closed:
                return dict.fromkeys(specs, JobError("the gate ended before this run", "", cut_off=True))
            delay_s = self._turn_s(sum(spec.time_limit for spec in specs.values()))
            return self.pool.together([self._job(name, spec, delay_s) for name, spec in specs.items()])

    def _turn_s(self, length_s: float) -> float:
        """Return how long a group must wait, whose runs last ``length_s`` together.

        Starts need the most CPU time, so they follow each other.
        """
        with self._starting:
            now = time.monotonic()
            start = max(now, self._next_start)
            self._next_start = start + min(max(GAP_S), GAP_SHARE * length_s)
        return start - now

    def _job(self, name: str, spec: RunSpec, delay_s: float) -> Job:
        within_s = self.until - time.monotonic()
        return standalone_job(spec, self._directory, name, delay_s=delay_s, within_s=within_s)

    def _run(self, name: str, spec: RunSpec, result: Entry | JobError) -> RealRun:
        directory = self._directory / name
        node_data.delete(directory)
        if isinstance(result, Entry):
            run = RealRun.of(result, self._directory)
        elif result.at_start:
            run = RealRun(spec, directory, [NO_START], why=result.message)
        else:
            run = RealRun(spec, directory, unknown=result.message, why=result.message)
        return with_fields(run, client_files=self.pool.client_files.pop(name, frozenset()))


def plain_run(space: SearchSpace, seed: int, time_limit: float) -> RunSpec:
    """Return a run of the most telling workload without faults, at a pace that two clusters at once can keep."""
    base = replace(space.base, seed=seed, workload=telling(space.workloads)[0])
    nodes = max(trial_nodes(base), min(base.nodes, space.system.nodes_min))
    return space.unless_stated(base, nodes=nodes, rate=min(base.rate, RATE_MAX), time_limit=time_limit)
