"""Schedules a simulated hunt: batches of short runs take most of the time, with long runs between them."""

from __future__ import annotations

import math
from collections import Counter, deque
from collections.abc import Collection
from functools import partial
from pathlib import Path

from harness.campaigns.defining.campaign import Planned
from harness.campaigns.executing.jobs import Batch, Job
from harness.campaigns.results.hunt_coverage import SHORT, Tried
from harness.campaigns.results.journal_entry import Entry
from harness.hunting.display import HuntProgress
from harness.hunting.preparing.preparation import Prepared
from harness.hunting.recipes.corpus import Corpus
from harness.hunting.recipes.long_runs import long_run
from harness.hunting.recipes.recipe import Generated
from harness.hunting.scheduling.scheduler import ANY_FAILURE, Bounds, Goal, Scheduler
from harness.hunting.search_space.space import tried
from harness.hunting.simulating import code_coverage, execute_short_runs
from nemeses.aiming import aim

BATCH = 50
"""short runs in one job for a worker"""
RUNS_MIN = 2 * BATCH
"""A hunt with fewer short runs finishes its batches even if its time is up, so that it can give a verdict."""
SERIES = 100_000
"""short runs in a series, whose batches follow one another and share a corpus"""
SERIES_AT_ONCE = 8
"""a stated number of short runs is divided into this many series, so that several workers can take part"""
SERIES_MIN = 500
"""the least length of such a series"""
LONG_SHARE = 0.2
"""the share of the time that goes into long runs"""
DIRECTED_BATCH, DIRECTED_LONG_SHARE = 25, 0.1
"""the same in a hunt of a change, whose short runs are slower, and are the only ones that aim at it"""
SHORT_PER_LONG = 25
"""short runs for each long one, if only the long runs are limited in number"""
MEASURED = 20
"""code coverage is measured in one of this many batches"""
FIRST_MEASURED = 4
"""the first of these in a hunt that only time limits. Measuring halves the speed, and most failures come earlier"""
LAST_BATCH_S = 30
"""A batch that begins with less time left may be the last, so it is measured if none has been."""
KEPT = 3
"""how many failed short runs of each kind are repeated with files; the others are only counted"""
UNLIMITED_JOBS = 1 << 30


class SimulatedScheduler(Scheduler):
    """Chooses the long and short runs of a simulated hunt."""

    def __init__(
        self, prepared: Prepared, seed: int, bounds: Bounds, progress: HuntProgress, goal: Goal = ANY_FAILURE
    ) -> None:
        super().__init__(prepared, seed, bounds, progress, goal)
        space = self.space
        self._differing: set[int] = set()
        self._batch_runs = BATCH if goal.base is None else DIRECTED_BATCH
        self._long_share = LONG_SHARE if goal.base is None else DIRECTED_LONG_SHARE
        self._short_s = 0.0
        self._short_max = bounds.short_runs
        if space.nemesis and all(aim(name, space.places).length_ms for name in space.nemesis):
            self._short_max = 0  # a short run chooses the lengths of its faults itself
        elif self._short_max is None and bounds.runs:
            self._short_max = SHORT_PER_LONG * bounds.runs
        self._short_begun = 0
        """how many short runs belong to the series that have begun"""
        self._series: deque[tuple[range, Corpus | None]] = deque()
        """the series that wait for a worker, as their remaining seeds and their corpus"""
        self._continued: dict[str, range] = {}
        """the name of a batch in progress -> the seeds of its series after it"""
        self._batches = 0
        self._first_measured = FIRST_MEASURED
        self._kept: Counter[tuple[str, bool]] = Counter()
        self._arcs: code_coverage.Arcs = {}
        self._measured = 0
        self.first = self._first_run(long_run(space, seed))
        self._postponed: deque[Planned] = deque()
        """the first long run, while it waits for the end of a batch, which finds most failures sooner"""
        if self._short_max is None and self._owed:
            self._postponed.append(self._owed.pop())
        self.simulated_jobs = bounds.runs + (self._short_max or 0) // BATCH if bounds.runs else UNLIMITED_JOBS

    @property
    def differing(self) -> int:
        """In how many short runs the goal's ``base`` would have acted differently. Branches of one run count once."""
        return len(self._differing)

    @property
    def cpu_share(self) -> float:
        """The share of their time in which the batches of short runs had a core. They wait for nothing else."""
        return self.short.cpu_s / self._short_s if self._short_s else 1.0

    def start(self, directory: Path) -> None:
        super().start(directory)
        # A hunt makes one run however little time it has. That is the retry of an observed failure, if any.
        if retry := self._retry(0.0):
            self._owed.append(retry)

    def next(self, doubtful: Collection[tuple[Job, Entry]]) -> Planned | Batch | None:
        work = super().next(doubtful)
        if work is None and self._postponed and not self.is_over():  # the time is up
            return self._postponed.pop()
        return work

    def new_work(self, search_s: float) -> Planned | Batch | None:
        if self._postponed and self._short_s:
            return self._postponed.pop()
        if self._long_is_due():
            return self._planned(long_run(self.space, self._seed + self._long_begun))
        return self._batch(search_s) if self._has_short_runs_left() else None

    def _has_short_runs_left(self) -> bool:
        return bool(self._series) or self._short_max is None or self._short_begun < self._short_max

    def _long_is_due(self) -> bool:
        if self._bounds.runs is not None:
            # A stated number of long runs comes first, so that short ones never take their time.
            return self._long_begun < self._bounds.runs
        if not self._has_short_runs_left():
            return self._short_max == 0
        spent_s = self._long_begun * self._long_s / self.long_ended if self.long_ended else math.inf
        return spent_s * (1 - self._long_share) < self._short_s * self._long_share

    def _batch(self, search_s: float) -> Batch:
        """Return the next batch of a series that waits, or the first of a new one."""
        seeds, corpus = self._series.popleft() if self._series else (self._new_series(), None)
        name = f"{SHORT} runs from seed {seeds[0]}"
        self._continued[name] = seeds[self._batch_runs :]
        self._batches += 1
        if self._short_max is not None or search_s < LAST_BATCH_S:
            self._first_measured = min(self._first_measured, self._batches)
        work = partial(
            execute_short_runs.batch,
            self.space,
            seeds[: self._batch_runs],
            corpus,
            first=self._bounds.first and not self._kept,  # after an unwanted failure, more will come
            measure=self._goal.base is None and self._batches % MEASURED == self._first_measured,
            base=self._goal.base,
            limit_s=search_s if self.short.runs >= RUNS_MIN else math.inf,
        )
        return Batch(name, work, self.space.base)

    def _new_series(self) -> range:
        """Return the seeds of the next series. Its runs depend on them alone, not on the number of workers."""
        length = SERIES
        if self._short_max is not None:
            share = max(SERIES_MIN, self._short_max // SERIES_AT_ONCE)
            length = min(SERIES, share, self._short_max - self._short_begun)
        first = self._seed + self._short_begun
        self._short_begun += length
        return range(first, first + length)

    def batch_ended(self, batch: Batch, result: object) -> None:
        assert isinstance(result, execute_short_runs.Made)
        self.short.add(result.totals)
        self._short_s += result.elapsed_s
        self._measured += result.measured
        self._differing |= result.differing
        for name, arcs in result.arcs.items():
            self._arcs.setdefault(name, set()).update(arcs)
        for run, signature in result.failed:
            self.short_run_failed(run, signature)
        self._is_stopped |= self._goal.stops(batch, result)
        self.progress.counted(self.short)
        if seeds := self._continued.pop(batch.name):
            self._series.append((seeds, result.corpus))

    def short_run_failed(self, run: Generated, signature: str) -> None:
        """Have a run repeated with files, unless enough of its kind have been."""
        is_wanted = self._goal.is_wanted(run.spec, signature)
        self.has_failed |= is_wanted
        self._kept[signature, is_wanted] += 1
        if self._kept[signature, is_wanted] <= (1 if self._bounds.first else KEPT):
            self._owed.append(self._planned(run, SHORT))

    def coverage(self, runs: list[Entry], *, is_final: bool) -> Tried:
        found = tried(self.space, runs, self.short)
        if is_final and self._arcs:  # the analysis is too slow to repeat after every run
            found.code = code_coverage.analysed(code_coverage.sources(self.space), self._arcs, self._measured)
        return found
