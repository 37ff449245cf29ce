"""Executes the gate's own runs on real clusters, in pairs, and keeps the time."""

from __future__ import annotations

import time
from collections.abc import Mapping, Sequence
from concurrent.futures import Future
from dataclasses import dataclass, field
from dataclasses import replace as with_fields
from functools import partial
from itertools import count
from pathlib import Path
from typing import Any

from msgspec.structs import replace

from harness.campaigns.campaign import Planned
from harness.campaigns.jobs import Batch, Failure, Job, results
from harness.campaigns.journal_entry import Entry
from harness.campaigns.side_by_side import GAP_S, SideBySide, is_doubtful
from harness.campaigns.worker_pool import LocalPool
from harness.comparing.sides import figures_of
from harness.gating.attribution import Outcome
from harness.gating.real.client_files import observed
from harness.hunting.first_runs import telling
from harness.hunting.space import SearchSpace, trial_nodes
from harness.planning.spec import RunSpec
from harness.running.replay import SCHEDULE_FILE, load_spec
from harness.storage import node_data
from nemeses.schedule import Schedule

NO_START = "startup:failed"
"""stands for an anomaly if the cluster did not start"""
RATE_MAX = 100.0
GAP_SHARE = 0.1
"""the time between the starts of two pairs, as a share of their length"""


@dataclass(frozen=True)
class Run(Outcome):
    """What a run on a real cluster has shown."""

    figures: Mapping[str, float] = field(default_factory=dict)
    entry: Entry | None = None
    client_files: frozenset[Path] = frozenset()
    """what its worker has imported or opened"""

    @property
    def is_valid(self) -> bool:
        return not (self.anomalies or self.unknown)

    @classmethod
    def of(cls, entry: Entry, parent: Path) -> Run:
        """Read a run that has ended below the directory ``parent``."""
        directory = parent / entry.folder
        spec, _ = load_spec(directory)
        is_starved = is_doubtful(entry, spec)
        if spec.heal == "all":  # else the seed has to give the schedule
            spec = replace(
                spec, nemesis=[], swarm=0, faults=list(Schedule.load(directory / SCHEDULE_FILE).faults)
            )
        anomalies = sorted(entry.anomalies, key=lambda sign: sign != entry.sign)
        return cls(
            spec,
            directory,
            anomalies if entry.verdict == "invalid" else (),
            entry.brief if entry.verdict == "unknown" else "",
            entry.why,
            [sign for failure in entry.failures for sign in failure.also],
            is_starved,
            entry.failures,
            figures_of(parent, entry),
            entry,
        )


class Workers(LocalPool):
    """Observes the files of the client. The base's own client gets other workers, because modules stay imported."""

    def __init__(self, runs: int) -> None:
        super().__init__(runs)
        self.base_client = ""
        self.search_path: Sequence[str] = ()
        """from where that client imports"""
        self.client_files: dict[str, frozenset[Path]] = {}
        """the name of a job that has ended -> what its worker has read"""
        self._of_base = LocalPool(runs)

    def __exit__(self, *error: object) -> None:
        self._of_base.__exit__(*error)
        super().__exit__(*error)

    def begin(self, job: Job | Batch) -> Future[Any]:
        assert isinstance(job, Job)
        if job.spec.system == self.base_client:
            return self._of_base.begin(Batch(job.name, partial(observed, job, self.search_path), job.spec))
        return super().begin(Batch(job.name, partial(observed, job, ()), job.spec))

    def ended(self, job: Job | Batch, future: Future[Any]) -> Any:
        result, self.client_files[job.name] = future.result()
        return result


class Runs:
    """Keeps the runs in ``directory``. Each is cut off at the monotonic time ``until``."""

    def __init__(self, pool: Workers, directory: Path, until: float) -> None:
        self.until = until
        self.ended: list[Run] = []
        self.pool = pool
        self._directory = directory
        self._numbers = count(1)

    def has_time(self) -> bool:
        return time.monotonic() < self.until

    def pairs_that_fit(self, ended: Sequence[Outcome]) -> int:
        """Return how many pairs can run at once, if they use as much as these runs, and those had sound verdicts."""
        uses = [run.entry.use for run in ended if isinstance(run, Run) and run.entry and run.entry.use]
        if len(uses) < len(ended) or any(run.is_doubtful or run.unknown for run in ended):
            return 1
        heaviest = replace(max(uses, key=lambda use: use.load), idle=None)
        clusters = SideBySide(None, heaviest, self.pool.capacity(), nodes=ended[0].spec.nodes)
        return max(1, clusters.limit // 2)

    def execute(self, specs: Mapping[str, RunSpec], at_once: int = 2) -> list[Run]:
        """Execute the named runs side by side, if the pool has room. They take turns at starting first."""
        number = next(self._numbers)
        named = {f"{number:03d}-{name}": spec for name, spec in specs.items()}
        waiting = list(reversed(named) if number % 2 else named)
        ended: dict[str, Entry | Failure] = {}

        def next_job() -> Job | None:
            running = len(named) - len(waiting) - len(ended)
            if not waiting or running >= at_once:
                return None
            name = waiting.pop()
            # Starts need the most CPU time, so each pair begins a little after the one before it.
            gap_s = min(max(GAP_S), GAP_SHARE * named[name].time_limit)
            return replace(self._job(name, named[name]), delay_s=running // 2 * gap_s)

        for job, result in results(self.pool, next_job):
            ended[job.name] = result
        found = [self._run(name, spec, ended[name]) for name, spec in named.items()]
        self.ended += found
        return found

    def _job(self, name: str, spec: RunSpec) -> Job:
        planned = Planned(0, 0, "", "valid", spec)
        return Job(planned, str(self._directory / name), name, "all", within_s=self.until - time.monotonic())

    def _run(self, name: str, spec: RunSpec, result: Entry | Failure) -> Run:
        directory = self._directory / name
        node_data.delete(directory)
        if isinstance(result, Entry):
            run = Run.of(result, self._directory)
        elif result.at_start:
            run = Run(spec, directory, [NO_START], why=result.message)
        else:
            run = Run(spec, directory, unknown=result.message, why=result.message)
        return with_fields(run, client_files=self.pool.client_files.pop(name, frozenset()))


def plain_run(space: SearchSpace, seed: int, time_limit: float) -> RunSpec:
    """Return a run of the most telling workload without faults, at a pace that two clusters at once can keep."""
    base = replace(space.base, seed=seed, workload=telling(space.workloads)[0])
    nodes = max(trial_nodes(base), min(base.nodes, space.system.nodes_min))
    return space.unless_stated(base, nodes=nodes, rate=min(base.rate, RATE_MAX), time_limit=time_limit)
