"""Runs a hunt: a campaign that generates random runs until its time limit.

Long runs are the campaign's runs. In simulation, most of the time goes into batches of short runs between them.
"""

from __future__ import annotations

import time
from collections import Counter, deque
from collections.abc import Iterable, Sequence
from functools import partial
from typing import Literal

import msgspec

from harness.campaigns.campaign import Campaign, Planned
from harness.campaigns.gate import Gate, Judgement
from harness.campaigns.hunt_coverage import SHORT, CodeCoverage, ShortRuns, Tried
from harness.campaigns.jobs import Batch, Failure, Job, Place
from harness.campaigns.journal_entry import Entry
from harness.campaigns.known_failures import Failure as KnownFailure
from harness.campaigns.known_failures import families, settings
from harness.campaigns.runner import Conductor
from harness.errors import HarnessError
from harness.hunting import code_coverage, execute_short_runs
from harness.hunting.display import HuntProgress
from harness.hunting.frontier import Frontier
from harness.hunting.generate_long_run import drawn
from harness.hunting.space import SearchSpace, tried
from harness.planning.spec import RunSpec
from harness.storage.store import Store

BATCH = 50
"""short runs in one job for a worker"""
SERIES, SERIES_MIN, SERIES_AT_ONCE = 100_000, 500, 8
"""The batches of a series follow one another, and share a frontier. A series has ``SERIES`` short runs. A stated
number of short runs is divided into ``SERIES_AT_ONCE`` series instead, so that several workers can take part.
"""
LONG_SHARE = 0.2
"""the share of a simulated hunt's time that goes into long runs"""
SHORT_PER_LONG = 25
"""short runs for each long one, if only the long runs are limited in number"""
MEASURED = 20
"""code coverage is measured in one of this many batches"""
KEPT = 3
"""how many failed short runs of each kind are repeated with files; the others are only counted"""


class Bounds(msgspec.Struct, frozen=True):
    """The limits of a search: it stops after ``seconds``, after ``runs`` long and ``short_runs`` short runs, or at
    the first failure if ``first`` is set.
    """

    seconds: float
    runs: int | None = None
    first: bool = False
    short_runs: int | None = None


class Hunter(Conductor):
    """A campaign runner that generates random runs with consecutive seeds, starting at ``seed``.

    ``stated`` names the settings that the user fixed, which are not randomized.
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
    ) -> None:
        self._space = space
        self._seed = seed
        self._stated = frozenset(stated)
        self._bounds = bounds
        self._display = progress
        self._until = time.monotonic() + bounds.seconds
        self._numbered = self._long = 1
        self._long_done, self._long_s, self._short_s = 0, 0.0, 0.0
        self._short_max = bounds.short_runs if space.base.simulated else 0
        if self._short_max is None and bounds.runs:
            self._short_max = SHORT_PER_LONG * bounds.runs
        self._short_begun = 0
        """how many short runs belong to the series that have begun"""
        self._series: deque[tuple[range, Frontier | None]] = deque()
        """the series that wait for a worker, as their remaining seeds and their frontier"""
        self._continued: dict[str, range] = {}
        """the name of a batch that is under way -> the seeds of its series after it"""
        self._batches = 0
        self.short = ShortRuns()
        self._repeats: deque[RunSpec] = deque()
        """the failed short runs that wait to be repeated with files"""
        self._kept: Counter[str] = Counter()
        self._arcs: code_coverage.Arcs = {}
        self._measured = 0
        self._code: CodeCoverage | None = None
        self._failed = self.interrupted = False
        campaign = Campaign(name=f"hunt-{space.base.name}", baseline=False)
        first = Planned(0, 1, "", "valid", drawn(space, seed, self._stated))
        super().__init__(campaign, [first], "hunt", store, progress, known)
        if bounds.runs == 0:  # the first run then only gives the campaign its seed
            self._lane_by_number[first.number].waiting.remove(first)

    def run(self, jobs: int | Place) -> Judgement:
        """Execute runs until a limit is reached or the user presses Ctrl-C, and judge the completed ones."""
        try:
            return super().run(jobs)
        except KeyboardInterrupt:
            self.interrupted = True
            return self._write("finished")

    def simulated(self) -> int:
        """Return the maximum number of simulated jobs: 2**30 if unlimited, 0 if the hunt uses a real cluster."""
        jobs = self._bounds.runs + (self._short_max or 0) // BATCH if self._bounds.runs else 1 << 30
        return jobs if self._space.base.simulated else 0

    def more(self) -> Planned | Batch | None:
        """Generate the next run or batch, or return None if the hunt has reached a limit."""
        if self._repeats:
            return self._planned(SHORT, self._repeats.popleft())
        if (self._bounds.first and self._failed) or time.monotonic() > self._until:
            return None
        left = bool(self._series) or self._short_max is None or self._short_begun < self._short_max
        if self._long_is_due(short_left=left):
            run = self._planned("", drawn(self._space, self._seed + self._long, self._stated, self._long))
            self._long += 1
            # Keep only the first and the latest run: ``campaign.json`` records just the range of seeds.
            self.planned = [self.planned[0], run]
            return run
        return self._batch() if left else None

    def _batch(self) -> Batch:
        """Return the next batch of a series that waits, or the first of a new one."""
        seeds, frontier = self._series.popleft() if self._series else (self._new_series(), None)
        name = f"{SHORT} runs from seed {seeds[0]}"
        self._continued[name] = seeds[BATCH:]
        self._batches += 1
        work = partial(
            execute_short_runs.batch,
            self._space,
            self._stated,
            seeds[:BATCH],
            frontier,
            first=self._bounds.first,
            measure=self._batches % MEASURED == 1,
        )
        return Batch(name, work, self._space.base)

    def _new_series(self) -> range:
        """Return the seeds of the next series. Its runs depend on them alone, not on the number of workers."""
        begun, most = self._short_begun, self._short_max
        length = (
            SERIES if most is None else min(SERIES, max(SERIES_MIN, most // SERIES_AT_ONCE), most - begun)
        )
        self._short_begun += length
        return range(self._seed + begun, self._seed + begun + length)

    def _long_is_due(self, *, short_left: bool) -> bool:
        if self._bounds.runs is not None:
            # A stated number of long runs comes first, so that short ones never take their time.
            return self._long < self._bounds.runs
        if not short_left:
            return self._short_max == 0
        spent_s = self._long * self._long_s / self._long_done if self._long_done else float("inf")
        return spent_s * (1 - LONG_SHARE) < self._short_s * LONG_SHARE

    def _planned(self, group: str, spec: RunSpec) -> Planned:
        self._numbered += 1
        return Planned(self._numbered - 1, self._numbered, group, "valid", spec)

    def _finished(self, job: Job | Batch, result: object) -> None:
        if isinstance(job, Batch):
            if isinstance(result, Failure):
                raise HarnessError(f"{job.name}: {result.message}")
            assert isinstance(result, execute_short_runs.Made)
            self._add(result)
            if seeds := self._continued.pop(job.name):
                self._series.append((seeds, result.frontier))
            return
        super()._finished(job, result)
        if isinstance(result, Entry) and result.number >= 0 and result.group != SHORT:
            self._long_done += 1
            self._long_s += result.elapsed_s
            self._failed |= result.verdict == "invalid"

    def _add(self, made: execute_short_runs.Made) -> None:
        self.short.add(made.totals)
        self._short_s += made.elapsed_s
        self._measured += made.measured
        for name, arcs in made.arcs.items():
            self._arcs.setdefault(name, set()).update(arcs)
        for spec, sign in made.failed:
            self._failed = True
            self._kept[sign] += 1
            if self._kept[sign] <= (1 if self._bounds.first else KEPT):
                self._repeats.append(spec)
        self._display.counted(self.short)

    def _write(self, state: Literal["running", "finished"]) -> Judgement:
        if state == "finished" and self._arcs:
            self._code = code_coverage.analysed(
                code_coverage.sources(self._space.base), self._arcs, self._measured
            )
        return super()._write(state)

    def _remaining(self) -> int:
        """Return the number of planned runs left, which is always 0 because runs are generated on demand."""
        return 0

    def gate(self) -> Gate:
        """Return the pass criteria: no run may be invalid, and at most half may be unknown."""
        return Gate(unknown=(self._long_done + self.short.runs) // 2)

    def tried(self) -> Tried:
        """Count how often each workload and fault has been tested so far."""
        found = tried(self._space, self._runs(), self.short)
        found.code = self._code
        return found

    def asks(self, failure: RunSpec) -> bool:
        """Return whether the search space includes the workload, faults and checker options of the failed run
        ``failure``.
        """
        space = self._space
        judged = {setting for setting in settings(failure) if setting.startswith("checker.")}
        return (
            failure.workload in space.workloads
            and families(failure) <= space.faults.keys()
            # Only checker options must match; other settings are randomized.
            and judged <= set(settings(space.base))
        )
