"""The limits of a hunt, and the interface of the schedulers that choose its runs."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Iterable
from pathlib import Path

import msgspec
from msgspec.structs import replace

from harness.campaigns.campaign import Planned
from harness.campaigns.hunt_coverage import ShortRuns, Tried
from harness.campaigns.jobs import Batch, Failure, Job
from harness.campaigns.journal_entry import Entry
from harness.campaigns.leads import Lead
from harness.campaigns.side_by_side import SideBySide
from harness.hunting.display import HuntProgress
from harness.hunting.retries import GROUP, Retries, is_only_late
from harness.hunting.space import SearchSpace
from harness.planning.spec import RunSpec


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


class Scheduler(ABC):
    """Chooses the runs of a hunt, and learns from their results. The ``Hunter`` executes them and keeps the time.

    Long runs have consecutive seeds, starting at ``seed``. ``stated`` names the fields that the user fixed, which are
    not randomized. Before them, the failures that the preparation saw (``space.leads``) are repeated.
    """

    first: Planned
    """the first long run"""
    clusters: SideBySide
    """decides how many real clusters run at once"""

    def __init__(
        self, space: SearchSpace, seed: int, stated: Iterable[str], bounds: Bounds, progress: HuntProgress
    ) -> None:
        self._leads = space.leads
        self.space = replace(space, leads=[])  # workers need none of their evidence
        self.retries = Retries()
        self.short = ShortRuns()
        """the totals of the short runs, which only the simulator has"""
        self.begins_with_first = bounds.runs != 0 and not self._leads
        """whether the hunt executes ``first`` before it asks for work"""
        self.directory = Path()
        """the directory of the hunt, once it has started"""
        self.long_ended = 0
        self.has_failed = False
        """whether a run has had a failure that the hunt looks for"""
        self._seed = seed
        self._stated = frozenset(stated)
        self._bounds = bounds
        self._progress = progress
        self._long_begun = 0
        self._planned_runs = 0

    def next_work(self, search_s: float) -> Planned | Batch | None:
        """Return the next run or batch, or None if there is none now. ``search_s`` is the time left for new runs."""
        if self.retries.is_measuring:
            return None
        if retry := self.retries.take(self._planned_runs):
            return self._planned(self._long_enough(retry, search_s), GROUP)
        return self._new_work(search_s)

    @abstractmethod
    def _new_work(self, search_s: float) -> Planned | Batch | None:
        """Generate the next run or batch, as for ``next_work``."""

    @abstractmethod
    def batch_ended(self, batch: Batch, result: object) -> None:
        """Take the result of a batch from ``next_work``."""

    @abstractmethod
    def coverage(self, runs: list[Entry]) -> Tried:
        """Count how often each workload and fault has been tested by ``runs`` and the short runs."""

    def start(self, directory: Path) -> None:
        """Note that the hunt is about to execute its first run, and keeps its files in ``directory``."""
        self.directory = directory
        self._follow(self._leads)

    def _follow(self, leads: Iterable[Lead]) -> None:
        for line in self.retries.add(leads, self.directory):
            self._progress.note(line)

    def accept(self, job: Job, entry: Entry) -> bool:
        """Take the final result of a run, and return whether it counts. If not, the run is discarded.

        A run that repeats a failure of the preparation does not count if the cluster was only slower than the run
        assumed. Later runs get the time that it needed.
        """
        late_s = self.retries.late_recovery_s(entry, Path(job.folder))
        self.retries.settle(entry, recovered=late_s is not None)
        if late_s is None:
            return True
        recovery_s = max(late_s, self.space.base.recovery_s or 0.0)
        self._set_recovery_s(recovery_s)
        self._progress.note(
            f"this time the cluster served again after {late_s:.1f} s; recovery time: {recovery_s:.1f} s"
        )
        return not is_only_late(entry)

    def _set_recovery_s(self, recovery_s: float) -> None:
        self.space = replace(self.space, base=replace(self.space.base, recovery_s=recovery_s))

    def next_repeat(self) -> Planned | None:
        """Return a failed run that must be repeated with files, even if the hunt has reached a limit."""
        return None

    def long_run_ended(self, entry: Entry) -> None:
        """Take the result of a long run that counts for the verdict."""
        del entry
        self.long_ended += 1

    def attempt_ended(self, job: Job, result: object) -> None:
        """Take the result of any attempt at a run, including one that will be repeated or discarded."""
        if isinstance(result, Failure):
            self.retries.abandon(job.planned.number)

    def excuse(self, job: Job, failure: Failure, shared: bool) -> str:
        """Return why a cluster's failure to start does not count, or "" if it does."""
        del job, failure, shared
        return ""

    def expected_s(self, spec: RunSpec) -> float:
        """Estimate the real time that must be left for a run to begin."""
        del spec
        return 0.0

    def repeating_s(self, spec: RunSpec, failed: Entry) -> float:
        """Estimate the real time that the repetition of a failed run takes."""
        del failed
        return self.expected_s(spec)

    def shrinking_s(self) -> float:
        """Return the time that shrinking should get for the failures so far."""
        return self._bounds.shrink_s

    def simulated_jobs(self) -> int:
        """Return the greatest number of simulated jobs that the hunt can have."""
        return 0

    def finish(self) -> None:  # noqa: B027 (only the simulator needs it)
        """Do the analysis that is too slow to repeat after every run."""

    def _long_enough(self, spec: RunSpec, within_s: float) -> RunSpec:
        """Extend a run as far as the system needs and ``within_s`` allows."""
        del within_s
        return spec

    def _first_run(self, spec: RunSpec) -> Planned:
        """Plan the first long run. If the hunt does not begin with it, it is generated again when it is due."""
        if not self.begins_with_first:
            return Planned(0, 1, "", "valid", spec)
        self._long_begun = 1
        return self._planned(spec)

    def _planned(self, spec: RunSpec, group: str = "") -> Planned:
        """Give a run the next number, and a cell of its own."""
        number = self._planned_runs
        self._planned_runs += 1
        return Planned(number, number + 1, group, "valid", spec)
