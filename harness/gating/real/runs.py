"""Executes the gate's own runs on real clusters, in pairs, and keeps the time."""

from __future__ import annotations

import time
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from itertools import count
from pathlib import Path

from msgspec.structs import replace

from harness.campaigns.campaign import Planned
from harness.campaigns.jobs import Failure, Job, Place, results
from harness.campaigns.journal_entry import Entry
from harness.campaigns.side_by_side import GAP_S, SideBySide, is_doubtful
from harness.comparing.sides import figures_of
from harness.diagnosis.identity import Identity
from harness.hunting.first_runs import telling
from harness.hunting.space import LIVE_NODES, SearchSpace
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
class Run:
    """What a run has shown. ``spec`` repeats it with the same schedule."""

    spec: RunSpec
    directory: Path = Path()
    anomalies: Sequence[str] = ()
    """as ``checker:anomaly``, the worst first"""
    unknown: str = ""
    """why it has no verdict; empty if it has one"""
    why: str = ""
    side_effects: Sequence[str] = ()
    """the anomalies that probably follow from a worse one"""
    is_doubtful: bool = False
    """whether a lack of CPU may explain all anomalies"""
    figures: Mapping[str, float] = field(default_factory=dict)
    entry: Entry | None = None
    failures: Sequence[Identity] = ()

    def failure(self, sign: str) -> Identity:
        """Return one of its anomalies, with the reason of the crash that it belongs to, if there was one."""
        return Identity(sign, crash=next((one.crash for one in self.failures if sign in one.signs), ""))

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
            figures_of(parent, entry),
            entry,
            entry.failures,
        )


class Runs:
    """Keeps the runs in ``directory``. Each is cut off at the monotonic time ``until``."""

    def __init__(self, pool: Place, directory: Path, until: float) -> None:
        self.until = until
        self.due = until
        """when the budget ends, and the overrun begins"""
        self.ended: list[Run] = []
        self._pool = pool
        self._directory = directory
        self._numbers = count(1)

    def has_time(self) -> bool:
        return time.monotonic() < self.until

    def is_overdue(self) -> bool:
        return time.monotonic() > self.due

    def pairs_that_fit(self, ended: Sequence[Run]) -> int:
        """Return how many pairs can run at once, if they use as much as these runs, and those had sound verdicts."""
        uses = [run.entry.use for run in ended if run.entry and run.entry.use]
        if len(uses) < len(ended) or any(run.is_doubtful or run.unknown for run in ended):
            return 1
        heaviest = replace(max(uses, key=lambda use: use.load), idle=None)
        clusters = SideBySide(None, heaviest, self._pool.capacity(), nodes=ended[0].spec.nodes)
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

        for job, result in results(self._pool, next_job):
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
            return Run.of(result, self._directory)
        if result.at_start:
            return Run(spec, directory, [NO_START], why=result.message)
        return Run(spec, directory, unknown=result.message, why=result.message)


def plain_run(space: SearchSpace, seed: int, time_limit: float) -> RunSpec:
    """Return a run of the most telling workload without faults, at a pace that two clusters at once can keep."""
    base = replace(space.base, seed=seed, workload=telling(space.workloads)[0])
    nodes = min(base.nodes, max(LIVE_NODES, space.system.nodes_min))
    return space.unless_stated(base, nodes=nodes, rate=min(base.rate, RATE_MAX), time_limit=time_limit)
