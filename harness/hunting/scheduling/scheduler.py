"""The limits of a hunt, and what its schedulers share: they supply the campaign runner with work until a limit.

The hunt discards unfinished runs once it is 2% over its time limit, except for its first run on a real cluster and
the reruns that confirm failures. It reserves time for shrinking only if two runs would fit in that time.
"""

from __future__ import annotations

import math
import time
from abc import ABC, abstractmethod
from collections import deque
from collections.abc import Callable, Collection, Iterable
from pathlib import Path

import msgspec
from msgspec.structs import replace

from harness.campaigns.calibration.observed_failures import ObservedFailure
from harness.campaigns.criteria.pass_criteria import Gate
from harness.campaigns.defining.campaign import Planned
from harness.campaigns.executing.cluster_concurrency import SideBySide, is_spoiled, most_clusters
from harness.campaigns.executing.jobs import Batch, Job, JobError
from harness.campaigns.executing.work_source import Summary, WorkSource
from harness.campaigns.failures.known_failures import families, settings
from harness.campaigns.results.hunt_coverage import SHORT, ShortRuns, Tried
from harness.campaigns.results.journal_entry import Entry
from harness.campaigns.results.starvation import LoadAccount
from harness.hunting.display import HuntProgress, lines
from harness.hunting.preparing.preparation import OVERTIME_S, Prepared
from harness.hunting.recipes.recipe import Generated
from harness.hunting.scheduling.retries import GROUP, Retries, is_only_late
from harness.planning.rounds import rounds_of
from harness.planning.spec import RunSpec
from harness.planning.traits import traits_of
from harness.running.verdict import unused_versions

GRACE = 0.02
"""runs on real clusters are cut off when the hunt is overdue by this share of its time"""


class Bounds(msgspec.Struct, frozen=True):
    """The limits of a search: it stops after ``seconds``, after ``runs`` long and ``short_runs`` short runs, or at
    the first failure if ``first`` is set.

    Once a run has failed, the last ``shrink_s`` of ``seconds`` are left for shrinking. ``clusters`` is the number of
    real clusters at once; None: as many as the machine has room for.
    """

    seconds: float
    runs: int | None = None
    first: bool = False
    short_runs: int | None = None
    shrink_s: float = 0.0
    clusters: int | None = 1


class Goal(msgspec.Struct, frozen=True):
    """What a hunt looks for. With the version ``base``, short runs are directed at what has changed since then."""

    base: str | None = None
    is_wanted: Callable[[RunSpec, str], bool] = lambda _spec, _signature: True
    """whether a run that fails with this anomaly is such a failure"""
    stops: Callable[[Job | Batch, object], bool] = lambda _job, _result: False
    """is given the result of every run and every batch of short runs, and says whether to generate no more"""
    may_saturate: Callable[[], bool] = lambda: True
    """whether a run on a real cluster may now take all the CPU time that it gets"""


ANY_FAILURE = Goal()


class Scheduler(WorkSource, ABC):
    """Chooses the runs of a hunt, learns from their results, and keeps the time.

    Long runs have consecutive seeds, starting at ``seed``. Before them, the failures that the preparation saw
    (``space.observed_failures``) are repeated.
    """

    first: Planned
    """the first long run"""
    clusters: SideBySide
    overtime_s = OVERTIME_S

    def __init__(
        self, prepared: Prepared, seed: int, bounds: Bounds, progress: HuntProgress, goal: Goal = ANY_FAILURE
    ) -> None:
        self._prepared = prepared
        self.space = replace(prepared.space, observed_failures=[])  # workers need none of their evidence
        self.real_base = None if self.space.base.simulated else self.space.base
        self.seeds = (seed,)
        self.retries = Retries()
        self.short = ShortRuns()
        """the totals of the short runs, which only the simulator has"""
        self.directory = Path()
        """the directory of the hunt, once it has started"""
        self.long_ended = 0
        self.has_failed = False
        """whether a run has had a failure that the hunt looks for"""
        self._goal = goal
        self._is_stopped = False
        self._seed = seed
        self._bounds = bounds
        self.progress = progress
        self._long_begun = 0
        self._long_s = 0.0
        self._planned_runs = 0
        self._until = time.monotonic() + bounds.seconds
        self._has_attempted = False
        self._load = None if self.real_base is None else LoadAccount()
        self._owed: deque[Planned] = deque()
        """the runs that are executed even if the hunt has reached a limit"""

    @property
    def runs(self) -> int:
        """How many long and short runs have ended."""
        return self.long_ended + self.short.runs

    def next(self, doubtful: Collection[tuple[Job, Entry]]) -> Planned | Batch | None:
        if self._owed:
            return self._owed.popleft()
        search_s = self._search_s(doubtful)
        if self.is_over() or (self._bounds.first and doubtful) or search_s < 0 or self.retries.is_measuring:
            return None
        return self._retry(search_s) or self.new_work(search_s)

    def _search_s(self, doubtful: Iterable[tuple[Job, Entry]]) -> float:
        """Return the time left for new runs. Confirming a timing anomaly and shrinking a failure need some too."""
        reserved_s = sum(self.repeating_s(job.spec, entry) for job, entry in doubtful)
        # Shrinking gets nowhere without time for a few runs.
        shrink_s = self.shrinking_s() if self._bounds.shrink_s else 0.0
        if self.has_failed and shrink_s > 2 * self.expected_s(self.first.spec):
            reserved_s += shrink_s
        return self._until - time.monotonic() - reserved_s

    def _retry(self, search_s: float) -> Planned | None:
        if spec := self.retries.take(self._planned_runs):
            return self._planned(Generated(GROUP, self._long_enough(spec, search_s)), GROUP)
        return None

    @abstractmethod
    def new_work(self, search_s: float) -> Planned | Batch | None:
        """Return the next run or batch, or None if there is none now. ``search_s`` is the time left for new runs."""

    @abstractmethod
    def coverage(self, runs: list[Entry], *, is_final: bool) -> Tried:
        """Count how often each workload and fault has been tested by ``runs`` and the short runs."""

    def start(self, directory: Path) -> None:
        self.directory = directory
        self._follow(self._prepared.space.observed_failures)

    def _follow(self, failures: Iterable[ObservedFailure]) -> None:
        for line in self.retries.add(failures, self.directory):
            self.progress.note(line)

    def run_ended(self, job: Job, entry: Entry) -> bool:
        if not self._counts(job, entry):
            return False
        if entry.number >= 0 and entry.group != SHORT:
            self.long_ended += 1
            self._long_s += entry.elapsed_s
            self.has_failed |= any(self._goal.is_wanted(job.spec, one.sign) for one in entry.failures)
        self._is_stopped |= self._goal.stops(job, entry)
        return True

    def _counts(self, job: Job, entry: Entry) -> bool:
        """Settle the observed failure that a run has retried, if any, and return whether the run counts.

        A run that repeats a failure of the preparation does not count if the cluster was only slower than the run
        assumed. Later runs get the time that it needed.
        """
        late_s = self.retries.late_recovery_s(entry, Path(job.folder))
        self.retries.settle(entry, recovered=late_s is not None)
        if late_s is None:
            return True
        recovery_s = max(late_s, self.space.base.recovery_s or 0.0)
        self.space = replace(self.space, base=replace(self.space.base, recovery_s=recovery_s))
        self.progress.note(
            f"this time the cluster served again after {late_s:.1f} s; recovery time: {recovery_s:.1f} s"
        )
        return not is_only_late(entry)

    def attempt_ended(self, job: Job, result: object, *, shared: bool) -> str:
        self._has_attempted = True
        if isinstance(result, JobError):
            self.retries.abandon(job.planned.number)
        elif isinstance(result, Entry):
            self.clusters.count(spoiled=shared and is_spoiled(result, job.spec))
        return super().attempt_ended(job, result, shared=shared)

    def extend(self, seconds: float) -> None:
        """Give the hunt more time, because its goal has used some."""
        self._until += seconds
        self.progress.extend(seconds)

    def is_over(self) -> bool:
        return self._is_stopped or (self._bounds.first and self.has_failed)

    def within_s(self) -> float:
        left_s = self._until + GRACE * self._bounds.seconds - time.monotonic()
        is_first = self.real_base is not None and not self._has_attempted
        return max(0.0, left_s) + OVERTIME_S if is_first else left_s

    def repeating_s(self, spec: RunSpec, failed: Entry) -> float:
        """Estimate the real time that the repetition of a failed run takes."""
        del failed
        return self.expected_s(spec)

    def shrinking_s(self) -> float:
        """Return the time that shrinking should get for the failures so far."""
        return self._bounds.shrink_s

    def covers(self, failure: RunSpec) -> bool:
        judged = {setting for setting in settings(failure) if setting.startswith("checker.")}
        judged.discard("checker.any_fault=True")  # the first pass sets it, and it makes no run invalid
        return (
            failure.workload in self.space.workloads
            and families(failure) <= self.space.faults.keys()
            # Rounds inject faults of many types, so a hunt that is limited to some has no such runs.
            and not (self.space.nemesis and rounds_of(failure))
            # Only checker options must match; other settings are randomized.
            and judged <= set(settings(self.space.base))
        )

    def summary(self, runs: list[Entry], *, is_final: bool) -> Summary:
        """A hunt passes if no run is invalid or awaits confirmation, and at most half are unknown."""
        tried = self.coverage(runs, is_final=is_final)
        tried.skipped = self._prepared.skipped
        is_stopped = self._bounds.first and any(run.verdict == "invalid" for run in runs)
        tried.unconfirmed = self.retries.unconfirmed("omit --first" if is_stopped else "allow more --minutes")
        tried.unconfirmed += [f"{run.why} (see {run.folder})" for run in runs if run.undecided == "starved"]
        # A program that spins or takes all memory ends its guest, where it would otherwise have failed a check.
        tried.unconfirmed += [
            f"{run.why} (see {run.folder})"
            for run in runs
            if run.undecided == "run" and traits_of(run.env).is_guest
        ]
        if self._load is not None:
            tried.starvation = self._load.starvation([run.use for run in runs if run.use is not None])
        overview = lines(runs, tried, together=True) if is_final else []
        is_other_version = any(run.undecided == unused_versions.NAME for run in runs)
        return Summary(Gate(unknown=0 if is_other_version else self.runs // 2), tried, tuple(overview))

    def _needed_minutes(self, left: Iterable[RunSpec]) -> int:
        """Estimate how long a hunt needs for its first pass: the time so far, and the runs that are ``left``."""
        runs_s = [self.expected_s(spec) for spec in left]
        left_s = max(sum(runs_s) / self.clusters.limit, *runs_s)
        preparation_s = self._prepared.use.elapsed_s if self._prepared.use else self._prepared.trials.start_s
        searched_s = time.monotonic() - (self._until - self._bounds.seconds)
        return math.ceil((preparation_s + searched_s + left_s) / 60)

    def _long_enough(self, spec: RunSpec, within_s: float) -> RunSpec:
        """Extend a run as far as the system needs and ``within_s`` allows."""
        del within_s
        return spec

    def _first_run(self, run: Generated) -> Planned:
        """Plan the first long run. If the hunt does not begin with it, it is generated again when it is due.

        Its size also decides how many clusters fit side by side.
        """
        most = most_clusters(self.real_base, self.space.system) if self.real_base else 1
        use, start_s = self._prepared.use, self._prepared.trials.start_s
        self.clusters = SideBySide(self._bounds.clusters, use, most, start_s, run.spec.nodes)
        if self._bounds.runs == 0 or self._prepared.space.observed_failures:
            return Planned(0, 1, "", "valid", run.spec)
        self._owed.append(self._planned(run))
        return self._owed[0]

    def _planned(self, run: Generated, group: str = "") -> Planned:
        """Give a run the next number, and a cell of its own. One without a ``group`` is a new long run."""
        number = self._planned_runs
        self._planned_runs += 1
        if not group:
            self._long_begun += 1
            self.seeds = (self._seed, run.spec.seed)
        return Planned(number, number + 1, group, "valid", run.spec, recipe=run.recipe)
