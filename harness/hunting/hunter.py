"""Executes the runs of a hunt until it reaches a limit. A scheduler chooses them.

The hunt discards unfinished runs once it is 2% over its time limit, except for its first run on a real cluster. It
reserves time for shrinking only if two runs would fit in that time.
"""

from __future__ import annotations

import shutil
import time
from collections.abc import Iterable, Sequence
from typing import Literal

from harness.campaigns.campaign import Campaign, Planned
from harness.campaigns.gate import Gate, Judgement
from harness.campaigns.hunt_coverage import SHORT, ShortRuns, Tried
from harness.campaigns.jobs import Batch, Failure, Job, Place
from harness.campaigns.journal_entry import Entry
from harness.campaigns.known_failures import Failure as KnownFailure
from harness.campaigns.known_failures import families, settings
from harness.campaigns.runner import CampaignRunner
from harness.errors import HarnessError
from harness.hunting.application_scheduler import ApplicationScheduler
from harness.hunting.display import HuntProgress, lines
from harness.hunting.preparation import OVERTIME_S, Prepared
from harness.hunting.real_scheduler import RealScheduler
from harness.hunting.scheduler import Bounds, Scheduler
from harness.hunting.simulated_scheduler import SimulatedScheduler
from harness.hunting.space import SearchSpace
from harness.planning.spec import RunSpec
from harness.storage.store import Store

GRACE = 0.02
"""runs on real clusters are cut off when the hunt is overdue by this share of its time"""


class Hunter(CampaignRunner):
    """A campaign runner that generates random runs with consecutive seeds, starting at ``seed``.

    ``stated`` names the settings that the user fixed, which are not randomized. With the version ``base``, the short
    runs are directed at what has changed since then.
    """

    def __init__(
        self,
        space: SearchSpace,
        seed: int,
        stated: Iterable[str],
        bounds: Bounds,
        store: Store,
        progress: HuntProgress,
        known: Sequence[KnownFailure] = (),
        prepared: Prepared | None = None,
        base: str | None = None,
    ) -> None:
        prepared = prepared or Prepared(space)
        self._skipped = prepared.skipped
        self._bounds = bounds
        self._until = time.monotonic() + bounds.seconds
        self.interrupted = False
        self._has_attempted = False
        self.scheduler: Scheduler
        if space.base.simulated:
            self.scheduler = SimulatedScheduler(space, seed, stated, bounds, progress, self.is_wanted, base)
        elif space.turns:
            self.scheduler = ApplicationScheduler(space, seed, stated, bounds, progress, prepared)
        else:
            self.scheduler = RealScheduler(space, seed, stated, bounds, progress, prepared)
        first = self.scheduler.first
        campaign = Campaign(name=f"hunt-{space.base.name}", baseline=False)
        super().__init__(campaign, [first], "hunt", store, progress, known)
        self.clusters = self.scheduler.clusters
        if not self.scheduler.begins_with_first:  # the first run then only gives the campaign its seed
            self._lane_by_number[first.number].waiting.remove(first)

    def run(self, jobs: int | Place) -> Judgement:
        """Execute runs until a limit is reached or the user presses Ctrl-C, and evaluate the completed ones."""
        self.scheduler.start(self.folder)
        try:
            return super().run(jobs)
        except KeyboardInterrupt:
            self.interrupted = True
            return self._write("finished")

    def more(self) -> Planned | Batch | None:
        """Return the next run or batch, or None if the hunt has reached a limit."""
        if (repeat := self.scheduler.next_repeat()) is not None:
            return repeat
        search_s = self._search_s()
        if self.is_over() or (self._bounds.first and self._doubtful) or search_s < 0:
            return None
        work = self.scheduler.next_work(search_s)
        if isinstance(work, Planned) and not work.group:
            # Keep only the first and the latest run: ``campaign.json`` records just the range of seeds.
            self.planned = [self.scheduler.first, work]
        return work

    def _search_s(self) -> float:
        """Return the time left for new runs. Confirming a timing anomaly and shrinking a failure need some too."""
        expected_s = self.scheduler.expected_s
        repeats_s = (self.scheduler.repeating_s(job.spec, entry) for job, entry in self._doubtful.values())
        reserved_s = max(repeats_s, default=0.0)
        # Shrinking gets nowhere without time for a few runs.
        shrink_s = self.scheduler.shrinking_s() if self._bounds.shrink_s else 0.0
        if self.scheduler.has_failed and shrink_s > 2 * expected_s(self.scheduler.first.spec):
            reserved_s += shrink_s
        return self._until - time.monotonic() - reserved_s

    def simulated(self) -> int:
        return self.scheduler.simulated_jobs()

    def drawing(self) -> RunSpec | None:
        base = self.scheduler.space.base
        return None if base.simulated else base

    def is_over(self) -> bool:
        return self._bounds.first and self.scheduler.has_failed

    def fits(self, spec: RunSpec) -> bool:
        return self.scheduler.expected_s(spec) < self.within_s()

    def within_s(self) -> float:
        left_s = self._until + GRACE * self._bounds.seconds - time.monotonic()
        is_first = self.drawing() is not None and not self._has_attempted
        return max(0.0, left_s) + OVERTIME_S if is_first else left_s

    def excuse(self, job: Job, failure: Failure, shared: bool) -> str:
        return self.scheduler.excuse(job, failure, shared)

    def _ended(self, job: Job | Batch, result: object) -> None:
        if isinstance(job, Job):
            self._has_attempted = True
            self.scheduler.attempt_ended(job, result)
        super()._ended(job, result)

    def _finished(self, job: Job | Batch, result: object) -> None:
        if isinstance(job, Batch):
            if isinstance(result, Failure):
                raise HarnessError(f"{job.name}: {result.message}")
            self.scheduler.batch_ended(job, result)
            return
        if isinstance(result, Entry) and not self.scheduler.accept(job, result):
            shutil.rmtree(job.folder, ignore_errors=True)
            self._forget(job, "")
            return
        super()._finished(job, result)
        if isinstance(result, Entry) and result.number >= 0 and result.group != SHORT:
            self.scheduler.long_run_ended(result)
            if result.verdict == "invalid" and self.is_wanted(job.spec, result.sign):
                self.scheduler.has_failed = True

    def is_wanted(self, spec: RunSpec, sign: str) -> bool:
        """Return whether a failure is one that the hunt looks for. Overridden by the ``gate`` command."""
        del spec, sign
        return True

    def _write(self, state: Literal["running", "finished"]) -> Judgement:
        if state == "finished":
            self.scheduler.finish()
        return super()._write(state)

    def _remaining(self) -> int:
        """Return the number of planned runs left, which is always 0 because runs are generated on demand."""
        return 0

    @property
    def short(self) -> ShortRuns:
        """The totals of the short runs."""
        return self.scheduler.short

    @property
    def runs(self) -> int:
        """How many long and short runs have ended."""
        return self.scheduler.long_ended + self.short.runs

    @property
    def differing(self) -> int:
        """How many short runs had a step at which the version ``base`` would have acted differently."""
        return self.scheduler.differing if isinstance(self.scheduler, SimulatedScheduler) else 0

    def gate(self) -> Gate:
        """Return the pass criteria: no run may be invalid, and at most half may be unknown."""
        return Gate(unknown=self.runs // 2)

    def tried(self) -> Tried:
        """Count how often each workload and fault has been tested so far."""
        found = self.scheduler.coverage(self._runs())
        found.skipped = self._skipped
        found.unconfirmed = self.scheduler.retries.unconfirmed()
        return found

    def overview(self) -> list[str]:
        return lines(self._runs(), self.tried(), together=True)

    def asks(self, failure: RunSpec) -> bool:
        """Return whether the search space includes the workload, faults and checker options of ``failure``."""
        space = self.scheduler.space
        judged = {setting for setting in settings(failure) if setting.startswith("checker.")}
        return (
            failure.workload in space.workloads
            and families(failure) <= space.faults.keys()
            # Only checker options must match; other settings are randomized.
            and judged <= set(settings(space.base))
        )
