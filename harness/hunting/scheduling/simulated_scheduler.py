"""Schedules a simulated hunt: batches of short runs take most of the time, with long runs between them.

A batch is one job for a worker. A series is a range of seeds whose batches run one after another, because each batch
passes its corpus, which records what the series has shown so far, on to the next. Several series can run at once.
"""

from __future__ import annotations

import math
from collections import Counter, deque
from collections.abc import Collection, Iterator, Sequence
from functools import partial
from pathlib import Path

from harness.campaigns.results.hunt_coverage import SHORT, Tried
from harness.diagnosis.identity import Identity
from harness.executing.entries.journal_entry import Entry
from harness.executing.jobs import Batch, Job
from harness.executing.planned_run import Planned
from harness.hunting.display import HuntProgress
from harness.hunting.preparing.preparation import Prepared
from harness.hunting.recipes.long_runs import long_run
from harness.hunting.recipes.rare_behaviours import Corpus
from harness.hunting.recipes.recipe import Generated, on_detour
from harness.hunting.scheduling.scheduler import ANY_FAILURE, PLANNING_S, Bounds, Goal, Scheduler
from harness.hunting.search_space.space import tried
from harness.hunting.search_space.steering import NO_DETOUR
from harness.hunting.simulating import code_coverage, execute_short_runs
from harness.limitations import Kind, Limitation
from nemeses.aiming import aim

BATCH_RUNS = 50
"""A batch has this many short runs."""
RUNS_MIN = 2 * BATCH_RUNS
"""The first pass has this many runs, long or short. Until then, batches finish even if the time is up."""
SERIES_RUNS_MAX = 100_000
"""A series has at most this many short runs."""
SERIES_AT_ONCE = 8
"""A stated number of short runs is divided into this many series, so that several workers can take part."""
SERIES_RUNS_MIN = 500
"""When short runs are divided into series, each but the last gets at least this many."""
LONG_SHARE = 0.2
"""This share of the time goes into long runs."""
DIRECTED_BATCH_RUNS = 25
"""In a hunt of a change, a batch has only this many short runs, because they are slower."""
DIRECTED_LONG_SHARE = 0.1
"""In a hunt of a change, long runs get only this share of the time, because they do not aim at the change."""
SHORT_PER_LONG = 25
"""If only the long runs are limited in number, there are this many short runs for each."""
COVERAGE_INTERVAL = 20
"""Code coverage is measured in one of this many batches."""
FIRST_COVERAGE_BATCH = 4
"""If only time limits a hunt, code coverage is first measured in the batch with this number.

Measuring halves the speed, and most failures are found in earlier batches.
"""
LAST_BATCH_S = 30
"""A batch that begins with less time left may be the last, so it measures coverage if no batch has."""
REPEATED_PER_KIND = 3
"""This many failed short runs of each kind are repeated with files. The others are only counted."""
BROKEN = Identity("")
"""This stands for the failure of a short run in which the harness raised an error."""
UNLIMITED_JOBS = 1 << 30
"""This stands for the number of jobs in a hunt whose long runs are not limited in number."""


class SimulatedScheduler(Scheduler):
    """Chooses the long and short runs of a simulated hunt."""

    def __init__(
        self, prepared: Prepared, seed: int, bounds: Bounds, progress: HuntProgress, goal: Goal = ANY_FAILURE
    ) -> None:
        super().__init__(prepared, seed, bounds, progress, goal)
        self._differing_seeds: set[int] = set()
        """In the short runs with these seeds, the goal's ``base`` would have acted differently."""
        self._batch_runs = BATCH_RUNS if goal.base is None else DIRECTED_BATCH_RUNS
        self._long_share = LONG_SHARE if goal.base is None else DIRECTED_LONG_SHARE
        self._short_s = 0.0
        """The batches that have ended took this long in total."""
        self._short_max = self._short_runs_allowed()
        self._short_begun = 0
        """This many short runs belong to the series that have begun."""
        self._waiting_series: deque[tuple[range, Corpus]] = deque()
        """These series wait for a worker. Each is given by its remaining seeds and its corpus."""
        self._seeds_after_batch: dict[str, range] = {}
        """This maps the name of each batch in progress to the seeds that remain in its series."""
        self._batches = 0
        self._first_coverage_batch = FIRST_COVERAGE_BATCH
        self._short_failures: Counter[str] = Counter()
        """This counts the failed short runs by the ids of their failures."""
        self._arcs: code_coverage.Arcs = {}
        """This maps each source file to the (from, to) pairs of lines that short runs have executed."""
        self._measured = 0
        self.first = self._first_run(long_run(self.space, seed))
        self._postponed: deque[Planned] = deque()
        """The first long run waits here until a batch has ended, because a batch finds most failures sooner."""
        if self._short_max is None and self._mandatory_runs:
            self._postponed.append(self._mandatory_runs.pop())
        if bounds.runs:
            batches = (self._short_max or 0) // BATCH_RUNS
            self.simulated_jobs = bounds.runs + batches
        else:
            self.simulated_jobs = UNLIMITED_JOBS

    def _short_runs_allowed(self) -> int | None:
        """Return the most short runs that the hunt may have, or None if only time limits them."""
        faults = self.space.nemesis
        all_lengths_are_stated = all(aim(name, self.space.places).length_ms for name in faults)
        if faults and all_lengths_are_stated:
            return 0  # A short run chooses the lengths of its faults itself.
        if self._bounds.short_runs is None and self._bounds.runs:
            return SHORT_PER_LONG * self._bounds.runs
        return self._bounds.short_runs

    @property
    def differing(self) -> int:
        """In how many short runs the goal's ``base`` would have acted differently. Branches of one run count once."""
        return len(self._differing_seeds)

    @property
    def cpu_share(self) -> float:
        """The share of their time in which the batches had a core. They wait for nothing else."""
        return self.short.cpu_s / self._short_s if self._short_s else 1.0

    def start(self, directory: Path) -> None:
        super().start(directory)
        # A hunt makes one run however little time it has. That is the retry of an observed failure, if any.
        if retry := self._next_retry(0.0):
            self._mandatory_runs.append(retry)

    def next(self, doubtful: Collection[tuple[Job, Entry]]) -> Planned | Batch | None:
        work = super().next(doubtful)
        if work is None and self._postponed and not self.is_over():  # the time is up
            return self._postponed.pop()
        return work

    def new_work(self, search_s: float) -> Planned | Batch | None:
        has_batch_ended = self._short_s > 0
        if self._postponed and has_batch_ended:
            return self._postponed.pop()
        if self._long_is_due():
            return self._next_long_run()
        if self._has_short_runs_left():
            return self._next_batch(search_s)
        return None

    def _next_long_run(self) -> Planned:
        """A detour depends on which runs have ended, so a hunt that states a number of runs takes none."""
        run = long_run(self.space, self._seed + self._long_begun)
        is_limited_by_time = self._bounds.runs is None and self._bounds.short_runs is None
        detour = self._detour() if is_limited_by_time else NO_DETOUR
        steered = on_detour(self.space, detour, run, partial(long_run, self.space))
        if steered:
            self._left_out.update(detour.reasons)
        return self._planned(steered or run)

    def _has_short_runs_left(self) -> bool:
        if self._waiting_series or self._short_max is None:
            return True
        return self._short_begun < self._short_max

    def _long_is_due(self) -> bool:
        """Return whether the next job should be a long run."""
        if self._bounds.runs is not None:
            # A stated number of long runs comes first, so that short ones never take their time.
            return self._long_begun < self._bounds.runs
        if not self._has_short_runs_left():
            # A hunt ends with its last short run. If it has none at all, long runs take all its time.
            return self._short_max == 0
        if not self.long_ended:
            return False  # it is not yet known how long one takes
        # Long runs that are still under way are assumed to take the mean time.
        long_s = self._long_begun * self._long_s / self.long_ended
        short_share = 1 - self._long_share
        return long_s * short_share < self._short_s * self._long_share

    def _next_batch(self, search_s: float) -> Batch:
        """Return the next batch of a series that waits, or the first batch of a new series."""
        if self._waiting_series:
            seeds, corpus = self._waiting_series.popleft()
        else:
            seeds, corpus = self._new_series(), Corpus(self._new_steering())
        name = f"{SHORT} runs from seed {seeds[0]}"
        self._seeds_after_batch[name] = seeds[self._batch_runs :]
        self._batches += 1
        may_be_last = self._short_max is not None or search_s < LAST_BATCH_S
        if may_be_last:
            self._first_coverage_batch = min(self._first_coverage_batch, self._batches)
        measures_coverage = (
            self._goal.base is None and self._batches % COVERAGE_INTERVAL == self._first_coverage_batch
        )
        # If the hunt goes on after a failure, that one was not wanted, and more of its kind will come.
        stops_at_failure = self._bounds.first and not self._short_failures
        work = partial(
            execute_short_runs.batch,
            self.space,
            seeds[: self._batch_runs],
            corpus,
            first=stops_at_failure,
            measure=measures_coverage,
            base=self._goal.base,
            limit_s=search_s if self.short.runs >= RUNS_MIN else math.inf,
        )
        return Batch(name, work, self.space.base)

    def _new_series(self) -> range:
        """Return the seeds of the next series. Its runs depend on them alone, not on the number of workers."""
        length = SERIES_RUNS_MAX
        if self._short_max is not None:
            share = max(SERIES_RUNS_MIN, self._short_max // SERIES_AT_ONCE)
            remaining = self._short_max - self._short_begun
            length = min(SERIES_RUNS_MAX, share, remaining)
        first_seed = self._seed + self._short_begun
        self._short_begun += length
        return range(first_seed, first_seed + length)

    def batch_ended(self, batch: Batch, result: object) -> None:
        assert isinstance(result, execute_short_runs.Made)
        self.short.add(result.totals)
        self.failures.count_short_runs(result.totals.runs)
        self._short_s += result.elapsed_s
        self._measured += result.measured
        self._differing_seeds |= result.differing
        self._left_out += result.left_out
        for name, arcs in result.arcs.items():
            self._arcs.setdefault(name, set()).update(arcs)
        for run, failures in result.failed:
            self.short_run_failed(run, failures)
        self.progress.counted(self.short)
        remaining_seeds = self._seeds_after_batch.pop(batch.name)
        if remaining_seeds:
            self._waiting_series.append((remaining_seeds, result.corpus))

    def short_run_failed(self, run: Generated, failures: Sequence[Identity]) -> None:
        """Count a failed short run, and queue it to be repeated with files unless enough of its kind have been."""
        failures = self.failures.add_short_run(run.spec, failures)
        is_accepted = bool(failures) and all(failure.is_accepted for failure in failures)
        self.short.accepted += is_accepted
        self.has_failed |= not is_accepted
        kinds = [failure.id for failure in failures or [BROKEN]]
        self._short_failures.update(kinds)
        repeated_max = 1 if self._bounds.first or is_accepted else REPEATED_PER_KIND
        if any(self._short_failures[kind] <= repeated_max for kind in kinds):
            self._mandatory_runs.append(self._planned(run, SHORT))

    def _is_first_pass_over(self) -> bool:
        return self.runs >= RUNS_MIN

    def _first_pass_s(self) -> float:
        return PLANNING_S

    def _undone(self, runs: list[Entry]) -> Iterator[Limitation]:
        # Such a run may be stuck in an invariant or a checker, and would have failed later.
        if short := self.short.unknowns.get(execute_short_runs.ABORTED):
            yield Limitation(Kind.NO_VERDICT, f"{short.why} (the short run with seed {short.seed})")
        for run in runs:
            if run.verdict == "unknown" and not run.undecided and not run.has_error:
                yield Limitation(Kind.NO_VERDICT, f"{run.why} (see {run.folder})")
        if not self._is_first_pass_over():
            yield self._too_few_runs()

    def _too_few_runs(self) -> Limitation:
        progress = f"{self.runs} of its {RUNS_MIN} runs were made"
        may_begin_more = self._has_short_runs_left() or self._long_is_due()
        if may_begin_more or self.is_interrupted:
            run_s = (self._short_s + self._long_s) / max(1, self.runs)
            return self._lacks_time(progress, run_s * (RUNS_MIN - self.runs))
        return self._lacks_runs(progress, "--short-runs" if self._short_max else "--runs", RUNS_MIN)

    def coverage(self, runs: list[Entry], *, is_final: bool) -> Tried:
        coverage = tried(self.space, runs, self.short)
        if is_final and self._arcs:  # the analysis is too slow to repeat after every run
            sources = code_coverage.sources(self.space)
            coverage.code = code_coverage.analysed(sources, self._arcs, self._measured)
        return coverage
