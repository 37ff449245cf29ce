"""Runs a hunt: a campaign that generates random runs until its time limit.

Long runs are the campaign's runs. In simulation, most of the time goes into batches of short runs between them.

On a busy machine, the hunt runs fewer real clusters. With Dask, it multiplies its estimate for one machine
by the number of machines. It discards unfinished runs once it is 2% over its time limit, and reserves time for
shrinking only if two runs would fit in that time.
"""

from __future__ import annotations

import shutil
import time
from collections import Counter, deque
from collections.abc import Iterable, Sequence
from contextlib import suppress
from functools import partial
from pathlib import Path
from statistics import median
from typing import Literal

import msgspec
from msgspec.structs import replace

from checkers.history import read
from harness.campaigns.campaign import Campaign, Planned
from harness.campaigns.gate import Gate, Judgement
from harness.campaigns.hunt_coverage import SHORT, CodeCoverage, ShortRuns, Tried
from harness.campaigns.jobs import Batch, Failure, Job, Place
from harness.campaigns.journal_entry import Entry
from harness.campaigns.known_failures import Failure as KnownFailure
from harness.campaigns.known_failures import families, settings
from harness.campaigns.leads import Lead
from harness.campaigns.runner import CampaignRunner
from harness.campaigns.side_by_side import RECENT, SideBySide, most_clusters
from harness.errors import HarnessError
from harness.hunting import code_coverage, execute_short_runs, retries, sweeps
from harness.hunting.display import HuntProgress, lines
from harness.hunting.first_runs import OPENING, overlooked
from harness.hunting.frontier import Frontier
from harness.hunting.generate_long_run import drawn
from harness.hunting.preparation import Prepared, trial_lines
from harness.hunting.run_length import Expiry, needed_s, with_granted_ttl
from harness.hunting.services import without_idle
from harness.hunting.space import SearchSpace, tried
from harness.hunting.trials import Trials, try_pending
from harness.planning.spec import RunSpec
from harness.planning.system_registry import under_test
from harness.storage.store import Store
from workloads import registry as workloads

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
GRACE = 0.02
"""runs on real clusters are cut off when the hunt is overdue by this share of its time"""
AT_START = frozenset({"clock", "power-loss", "step"})
"""Fault families that change how a third-party node starts: under libfaketime, on FUSE, or under a seccomp filter."""
TOO_SHORT = 1.5
"""a workload runs again soon if its run should have been this many times as long"""
SKIPS_MAX = 1000
"""how many seeds in a row may be skipped because their faults are not available"""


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
        self._base = base
        self.differing = 0
        """how many short runs had a step at which ``base`` would have acted differently"""
        prepared = prepared or Prepared(space)
        self._leads = space.leads
        self._retries = retries.Retries()
        self._space = space = replace(space, leads=[])  # workers need none of their evidence
        self._trials, self._untried = prepared.trials, list(prepared.trials.pending)
        self._skipped = prepared.skipped
        self._opening = 0 if space.base.simulated else len(OPENING)
        self._first_space = space
        self._expiries = dict(prepared.trials.expiries)
        self._sweeps = 0
        self._inserted = 0
        """how many runs were sweeps or went to overlooked workloads, outside the usual order"""
        self._overheads_s: deque[float] = deque(maxlen=RECENT)
        """the time that recent runs on real clusters spent outside their main phases"""
        self._unproven = set() if under_test(space.base).has_wal else set(AT_START)
        """the families of ``AT_START`` under which the system has not started yet"""
        self._on_trial: dict[int, set[str]] = {}
        """number of a run in progress -> its unproven family"""
        self._dropped: dict[str, str] = {}
        self._dropped_beside_others: set[str] = set()
        self._seed = seed
        self._stated = frozenset(stated)
        self._bounds = bounds
        self._display = progress
        self._until = time.monotonic() + bounds.seconds
        self._numbered = self._long = self._drawn = 1
        self._long_done, self._long_s, self._short_s = 0, 0.0, 0.0
        self._short_max = bounds.short_runs if space.base.simulated else 0
        if self._short_max is None and bounds.runs:
            self._short_max = SHORT_PER_LONG * bounds.runs
        self._short_begun = 0
        """how many short runs belong to the series that have begun"""
        self._series: deque[tuple[range, Frontier | None]] = deque()
        """the series that wait for a worker, as their remaining seeds and their frontier"""
        self._continued: dict[str, range] = {}
        """the name of a batch in progress -> the seeds of its series after it"""
        self._batches = 0
        self.short = ShortRuns()
        self._repeats: deque[RunSpec] = deque()
        """the failed short runs that wait to be repeated with files"""
        self._kept: Counter[tuple[str, bool]] = Counter()
        self._arcs: code_coverage.Arcs = {}
        self._measured = 0
        self._code: CodeCoverage | None = None
        self._failed = self.interrupted = False
        campaign = Campaign(name=f"hunt-{space.base.name}", baseline=False)
        first = Planned(
            0, 1, "", "valid", self._long_enough(drawn(space, seed, self._stated), bounds.seconds)
        )
        super().__init__(campaign, [first], "hunt", store, progress, known)
        self._begun = Counter([first.spec.workload])
        """the number of long runs of each workload"""
        self.clusters = SideBySide(
            1 if space.base.simulated else bounds.clusters,
            prepared.use,
            most_clusters(space.base),
            self._trials.start_s,
            first.spec.nodes,
        )
        self._on_trial[first.number] = families(first.spec) & self._unproven
        if bounds.runs == 0 or self._leads:  # the first run then only gives the campaign its seed
            self._lane_by_number[first.number].waiting.remove(first)
        if self._leads:  # it is drawn again after them
            self._numbered = self._long = self._drawn = 0
            self._begun.clear()
            self._on_trial.clear()

    def run(self, jobs: int | Place) -> Judgement:
        """Execute runs until a limit is reached or the user presses Ctrl-C, and evaluate the completed ones."""
        if why := sweeps.obstacle(self._space):
            self.progress.note(f"no sweeps over crash points: {why}")
        self._follow(self._leads)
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
        if (self._bounds.first and (self._failed or self._doubtful)) or self._search_s() < 0:
            return None
        if self._retries.is_measuring:
            return None
        if retry := self._retries.take(self._numbered):
            return self._planned(retries.GROUP, self._long_enough(retry, self._search_s()))
        left = bool(self._series) or self._short_max is None or self._short_begun < self._short_max
        if self._long_is_due(short_left=left):
            return self._long_run()
        return self._batch() if left else None

    def _follow(self, leads: Iterable[Lead]) -> None:
        for line in self._retries.add(leads, self.folder):
            self.progress.note(line)

    def _settle_retry(self, job: Job, entry: Entry) -> bool:
        """Learn from a run that repeats a failure of the preparation, and return whether the run counts.

        It does not if the cluster was only slower than the run assumed. Later runs get the time that it needed.
        """
        late_s = self._retries.late_recovery_s(entry, Path(job.folder))
        self._retries.settle(entry, recovered=late_s is not None)
        if late_s is None:
            return True
        base = replace(self._space.base, recovery_s=max(late_s, self._space.base.recovery_s or 0.0))
        self._space = replace(self._space, base=base)
        self._first_space = replace(self._first_space, base=base)
        self.progress.note(
            f"this time the cluster served again after {late_s:.1f} s; recovery time: {base.recovery_s:.1f} s"
        )
        if retries.is_only_late(entry):
            shutil.rmtree(job.folder, ignore_errors=True)
            self._forget(job, "")
            return False
        return True

    def _remaining_trials(self) -> Batch | None:
        """Return the job that tries the pending workloads, or None if it is under way."""
        if not self._trials.pending:
            return None
        trials, self._trials = self._trials, replace(self._trials, pending=[])
        trials.left_out = {}  # they have been reported
        base = self._space.base
        return Batch(
            "trials", partial(try_pending, base, trials, self._search_s(), self.clusters.wait_s()), base
        )

    def _long_run(self) -> Planned | Batch | None:
        """Return the next long run or the trials that must precede it; None if it would not end in time.

        A fault family under which the system may not start is tried by one run at a time, and on its own.
        """
        barred = set(self._dropped).union(*self._on_trial.values())
        for number in range(self._drawn, self._drawn + SKIPS_MAX):
            # Workloads that are found later must not change the order of the first runs.
            position = number - self._inserted
            space = self._first_space if position < self._opening else self._space
            spec = self._sweep(number, barred) or drawn(space, self._seed + number, self._stated, position)
            names = [] if spec.simulated else [*self._space.workloads, *self._untried]
            if (other := overlooked(names, self._begun, spec.workload)) is not None:
                ready = overlooked(self._space.workloads, self._begun, spec.workload)
                if ready is None:
                    return self._remaining_trials()
                space = replace(self._space, workloads=[ready])
                spec = drawn(space, self._seed + number, self._stated, self._inserted + number - self._drawn)
            if barred.isdisjoint(families(spec)) and len(families(spec) & self._unproven) <= 1:
                break
        else:
            return None
        if not spec.simulated and self.clusters.wait_s() + self._expected_s(spec) > self._search_s():
            return None
        run = self._planned("", self._long_enough(spec, self._search_s() - self.clusters.wait_s()))
        self._begun[spec.workload] += 1
        self._sweeps += sweeps.is_sweep(spec)
        self._inserted += other is not None or sweeps.is_sweep(spec)
        self._long, self._drawn = self._long + 1, number + 1
        if unproven := families(spec) & self._unproven:
            self._on_trial[run.number] = unproven
        # Keep only the first and the latest run: ``campaign.json`` records just the range of seeds.
        self.planned = [self.planned[0], run]
        return run

    def _sweep(self, number: int, barred: set[str]) -> RunSpec | None:
        """Return a run that sweeps over crash points, if one is due. It is shortened to end in time."""
        if "step" in barred or not sweeps.is_due(self._space, self._long, self._sweeps):
            return None
        power = "power-loss" not in barred | self._unproven
        spec = sweeps.sweep_run(self._space, self._seed + number, self._stated, self._sweeps, power=power)
        spare_s = self._search_s() - self.clusters.wait_s() - self._expected_s(spec) - 1
        if spare_s >= 0:
            return spec
        is_worthwhile = "time_limit" not in self._stated and spec.time_limit + spare_s >= sweeps.LAST_S
        return replace(spec, time_limit=round(spec.time_limit + spare_s)) if is_worthwhile else None

    def _long_enough(self, spec: RunSpec, within_s: float) -> RunSpec:
        """Extend a run on a real cluster until its locks and leases can expire, as far as ``within_s`` allows.

        Extend its request timeout too, if the system was slow in the trials.
        """
        if spec.simulated:
            return spec
        if "op_timeout" not in self._stated:
            spec = replace(spec, op_timeout=max(spec.op_timeout, self._trials.patience_s))
        expiry = self._expiries.get(spec.workload, Expiry())
        spec = with_granted_ttl(spec, expiry)
        if "time_limit" in self._stated:
            return spec
        room_s = round(spec.time_limit + within_s - self._expected_s(spec), 3)
        return replace(spec, time_limit=max(spec.time_limit, min(needed_s(spec, expiry), room_s)))

    def _learn_expiry(self, job: Job) -> None:
        """Note how long a run's locks and leases lasted. If the run was too short for them, it does not count."""
        spec, before = job.spec, self._expiries.get(job.spec.workload, Expiry())
        with suppress(OSError, ValueError):  # a run that ended with an error may have no history
            self._expiries[spec.workload] = now = before.updated(read(Path(job.folder) / "history.jsonl"))
            wanted_s = TOO_SHORT * max(spec.time_limit, needed_s(spec, before))
            if "time_limit" not in self._stated and needed_s(spec, now) > wanted_s:
                self._begun[spec.workload] = 0

    def _expected_s(self, spec: RunSpec) -> float:
        """Estimate how long a run on a real cluster takes."""
        guess_s = self._trials.start_s + max(spec.quiet, spec.recovery_s or 0.0)
        return spec.time_limit + median(self._overheads_s or [guess_s])

    def _search_s(self) -> float:
        """Return the time left for new runs. Confirming a timing anomaly and shrinking a failure need some too."""
        base, shrink_s = self.planned[0].spec, self._bounds.shrink_s
        # Shrinking on a real cluster gets nowhere without time for a few runs.
        shrinks = self._failed and (base.simulated or shrink_s > 2 * self._expected_s(base))
        confirm_s = max((self._expected_s(job.spec) for job, _ in self._doubtful.values()), default=0.0)
        return self._until - time.monotonic() - confirm_s - (shrink_s if shrinks else 0.0)

    def drawing(self) -> RunSpec | None:
        return None if self._space.base.simulated else self._space.base

    def is_over(self) -> bool:
        return self._bounds.first and self._failed

    def fits(self, spec: RunSpec) -> bool:
        return self._expected_s(spec) < self.within_s()

    def within_s(self) -> float:
        return self._until + GRACE * self._bounds.seconds - time.monotonic()

    def excuse(self, job: Job, failure: Failure, shared: bool) -> str:
        """Drop the fault family that was on trial in a run whose cluster did not start."""
        for family in self._on_trial.pop(job.planned.number, ()):
            self._long -= 1
            self._dropped[family] = f"the system does not start with these faults enabled: {failure.message}"
            self._dropped_beside_others |= {family} if shared else set()
            return f"stopped injecting {family} faults because {self._dropped[family]}"
        while shared and self._dropped_beside_others:  # it was the other clusters after all
            del self._dropped[self._dropped_beside_others.pop()]
        return ""

    def _ended(self, job: Job | Batch, result: object) -> None:
        if isinstance(job, Job) and not (isinstance(result, Failure) and result.at_start):
            self._unproven -= self._on_trial.pop(job.planned.number, set())
        if isinstance(job, Job) and isinstance(result, Entry) and not job.spec.simulated:
            self._overheads_s.append(max(0.0, result.elapsed_s - job.spec.time_limit))
            self._learn_expiry(job)
        if isinstance(job, Job) and isinstance(result, Failure):
            self._retries.abandon(job.planned.number)
        super()._ended(job, result)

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
            first=self._bounds.first and not self._kept,  # after an unwanted failure, more will come
            measure=self._base is None and self._batches % MEASURED == 1,
            base=self._base,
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
            if isinstance(result, Trials):
                self._admit(result)
                return
            assert isinstance(result, execute_short_runs.Made)
            self._add(result)
            if seeds := self._continued.pop(job.name):
                self._series.append((seeds, result.frontier))
            return
        if isinstance(result, Entry) and not self._settle_retry(job, result):
            return
        super()._finished(job, result)
        if isinstance(result, Entry) and result.number >= 0 and result.group != SHORT:
            self._long_done += 1
            self._long_s += result.elapsed_s
            self._failed |= result.verdict == "invalid" and self.is_wanted(job.spec, result.sign)
            self._space = without_idle(self._space, result)

    def _admit(self, trials: Trials) -> None:
        """Add the workloads that later trials have found to the search space."""
        served = [name for name in workloads.names() if name in trials.served]
        self._space = replace(self._space, workloads=served)
        self._untried, self._trials.latency_s = trials.pending, trials.latency_s
        self._expiries = trials.expiries | self._expiries
        for line in trial_lines(replace(trials, pending=[])):
            self.progress.note(line)
        self._follow(trials.leads)

    def _add(self, made: execute_short_runs.Made) -> None:
        self.short.add(made.totals)
        self._short_s += made.elapsed_s
        self._measured += made.measured
        for name, arcs in made.arcs.items():
            self._arcs.setdefault(name, set()).update(arcs)
        self.differing += made.differing
        for spec, sign in made.failed:
            is_wanted = self.is_wanted(spec, sign)
            self._failed |= is_wanted
            self._kept[sign, is_wanted] += 1
            if self._kept[sign, is_wanted] <= (1 if self._bounds.first else KEPT):
                self._repeats.append(spec)
        self._display.counted(self.short)

    def is_wanted(self, spec: RunSpec, sign: str) -> bool:
        """Return whether a failure is one that the hunt looks for. Overridden by the ``gate`` command."""
        del spec, sign
        return True

    def _write(self, state: Literal["running", "finished"]) -> Judgement:
        if state == "finished" and self._arcs:
            self._code = code_coverage.analysed(
                code_coverage.sources(self._space.base), self._arcs, self._measured
            )
        return super()._write(state)

    def _remaining(self) -> int:
        """Return the number of planned runs left, which is always 0 because runs are generated on demand."""
        return 0

    @property
    def runs(self) -> int:
        """How many long and short runs have ended."""
        return self._long_done + self.short.runs

    def gate(self) -> Gate:
        """Return the pass criteria: no run may be invalid, and at most half may be unknown."""
        return Gate(unknown=self.runs // 2)

    def tried(self) -> Tried:
        """Count how often each workload and fault has been tested so far."""
        space = replace(self._space, workloads=[*self._space.workloads, *self._untried])
        found = tried(space, self._runs(), self.short)
        found.code, found.dropped, found.skipped = self._code, dict(self._dropped), self._skipped
        found.unconfirmed = self._retries.unconfirmed()
        found.points = sweeps.coverage(space, self.folder)
        return found

    def overview(self) -> list[str]:
        return lines(self._runs(), self.tried(), together=True)

    def asks(self, failure: RunSpec) -> bool:
        """Return whether the search space includes the workload, faults and checker options of ``failure``."""
        space = self._space
        judged = {setting for setting in settings(failure) if setting.startswith("checker.")}
        return (
            failure.workload in space.workloads
            and families(failure) <= space.faults.keys()
            # Only checker options must match; other settings are randomized.
            and judged <= set(settings(space.base))
        )
