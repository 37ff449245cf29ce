"""Schedules a hunt on real clusters, where runs are few and slow, so their order and their length matter.

On a busy machine, the hunt runs fewer clusters. With Dask, it multiplies its estimate for one machine by the number
of machines.
"""

from __future__ import annotations

import math
from collections import Counter, deque
from collections.abc import Iterable
from contextlib import suppress
from functools import partial
from pathlib import Path
from statistics import median

from msgspec.structs import replace

from checkers.history import read
from harness.campaigns.campaign import Planned
from harness.campaigns.hunt_coverage import Tried
from harness.campaigns.jobs import Batch, Failure, Job
from harness.campaigns.journal_entry import Entry
from harness.campaigns.known_failures import families
from harness.campaigns.side_by_side import RECENT
from harness.hunting import load, sweeps
from harness.hunting.display import HuntProgress
from harness.hunting.first_runs import OPENING, isolating, overlooked, telling
from harness.hunting.generate_long_run import drawn, long_run
from harness.hunting.maintenance import MaintenanceTurns
from harness.hunting.preparation import Prepared, trial_lines
from harness.hunting.recipe import Generated
from harness.hunting.run_length import Expiry, needed_s, with_granted_ttl
from harness.hunting.scheduler import Bounds, Scheduler
from harness.hunting.space import runnable, tried
from harness.hunting.trials import Trials, try_pending
from harness.planning.spec import RunSpec
from harness.planning.upgrades import is_upgrade
from workloads import registry as workloads

AT_START = frozenset({"clock", "disk", "power-loss", "step"})
"""Fault families that change how a third-party node starts: under libfaketime, on FUSE, or under a seccomp filter."""
TOO_SHORT = 1.5
"""a workload runs again soon if its run should have been this many times as long"""
SKIPS_MAX = 1000
"""how many seeds in a row may be skipped because their faults are not available"""
RUNS_PER_LOAD_RUN = 4
"""if the user limits the number of runs, at most one in this many is a load run"""
SECOND_START_S = 60.0
"""how long a cluster has to start under a fault family under which it has failed to start once"""
SHORTEST_RUN_S = 3.0
OVERLOOKED = "overlooked"
INSERTED = (load.LOAD, sweeps.SWEEP, sweeps.HOLD_SWEEP, OVERLOOKED)
"""the recipes whose runs are outside the usual order"""


class _RiskyFaults:
    """The fault families under which the system may not start. Each is tried by one run at a time, on its own."""

    def __init__(self, unproven: Iterable[str]) -> None:
        self.unproven = set(unproven)
        """the families under which the system has not started yet"""
        self.dropped: dict[str, str] = {}
        """family -> why it is no longer injected"""
        self.slow: set[str] = set()
        """the families under which one start has failed, perhaps only because it was slow"""
        self._on_trial: dict[int, set[str]] = {}
        """number of a run in progress -> its unproven family"""
        self._dropped_beside_others: set[str] = set()

    def barred(self) -> set[str]:
        """Return the families that no new run may have."""
        return set(self.dropped).union(*self._on_trial.values())

    def allow(self, spec: RunSpec) -> bool:
        """Return whether a run with the faults of ``spec`` may begin."""
        wanted = families(spec)
        return wanted.isdisjoint(self.barred()) and len(wanted & self.unproven) <= 1

    def begin(self, run: Planned) -> None:
        if unproven := families(run.spec) & self.unproven:
            self._on_trial[run.number] = unproven

    def started(self, run: Planned) -> None:
        """Note that the cluster of ``run`` has started."""
        self.unproven -= self._on_trial.pop(run.number, set())

    def drop(self, run: Planned, failure: Failure, *, shared: bool) -> str | None:
        """Return the family that was on trial in a run whose cluster did not start; None if there was none.

        The family is dropped at its second failure. ``shared`` says whether other clusters were running.
        """
        for family in self._on_trial.pop(run.number, ()):
            if family not in self.slow:
                self.slow.add(family)
                return family
            self.dropped[family] = f"the system does not start with these faults enabled: {failure.message}"
            if shared:
                self._dropped_beside_others.add(family)
            return family
        while shared and self._dropped_beside_others:  # it was the other clusters after all
            del self.dropped[self._dropped_beside_others.pop()]
        return None


class RealScheduler(Scheduler):
    """Chooses the runs of a hunt on real clusters, and tries the workloads for which the preparation had no time."""

    def __init__(self, prepared: Prepared, seed: int, bounds: Bounds, progress: HuntProgress) -> None:
        super().__init__(prepared, seed, bounds, progress)
        self._trials = prepared.trials
        self._untried = list(prepared.trials.pending)
        self._expiries = dict(prepared.trials.expiries)
        self._risky = _RiskyFaults(() if self.space.system.has_wal else AT_START)
        self._next_offset = 0
        """how far the next run's seed is from the first, unless its faults are not available"""
        self._recipes: Counter[str] = Counter()
        """the number of runs of each recipe"""
        self._overheads_s: deque[float] = deque(maxlen=RECENT)
        """the time that recent runs spent outside their main phases"""
        self._begun: Counter[str] = Counter()
        """the number of runs of each workload, without load runs and sweeps"""
        self._turns: Counter[str] = Counter()
        """the number of runs of any kind of each workload"""
        self._maintenance = MaintenanceTurns()
        self._chooses_load = load.is_possible(self.space)
        self._load_runs = load.LoadRuns(self._most_load_runs())
        run = self._usual_run(0)
        if bounds.seconds > 2 * self.expected_s(run.spec):
            run = self._load_run(run.spec.workload, 0) or run
        self.first = self._first_run(self._completed(run.recipe, self._shortened(run.spec), bounds.seconds))
        if self._long_begun:
            self._count(self.first, 0)

    @property
    def _inserted(self) -> int:
        return sum(self._recipes[recipe] for recipe in INSERTED)

    def _most_load_runs(self) -> float:
        if not self._chooses_load or self.space.nemesis:
            return 0
        return math.inf if self._bounds.runs is None else self._bounds.runs // RUNS_PER_LOAD_RUN

    def _shortened(self, spec: RunSpec) -> RunSpec:
        """Shorten the first run if the hunt has too little time for it."""
        spare_s = self._bounds.seconds - self.expected_s(spec)
        if spare_s >= 0 or "time_limit" in self.space.stated:
            return spec
        shorter = replace(spec, time_limit=round(max(SHORTEST_RUN_S, spec.time_limit + spare_s), 3))
        return shorter if runnable(shorter) else spec

    def start(self, directory: Path) -> None:
        if why := sweeps.obstacle(self.space):
            self.progress.note(f"no sweeps over crash points: {why}")
        super().start(directory)

    def new_work(self, search_s: float) -> Planned | Batch | None:
        """Return the next run or the trials that must precede it; None if it would not end in time."""
        if self._bounds.runs is not None and self._long_begun >= self._bounds.runs:
            return None
        room_s = search_s - self.clusters.wait_s()
        for offset in range(self._next_offset, self._next_offset + SKIPS_MAX):
            run = self._holds(offset, room_s) or self._sweep(offset, room_s) or self._usual_run(offset)
            names = [*self.space.workloads, *self._untried]
            if run.recipe not in INSERTED and overlooked(names, self._begun, run.spec.workload) is not None:
                ready = overlooked(self.space.workloads, self._begun, run.spec.workload)
                if ready is None:
                    return self._remaining_trials(search_s)
                run = self._run_of(ready, offset)
            if not self.clusters.is_saturated and (loaded := self._load_run(run.spec.workload, offset)):
                return self._begin(loaded, offset, room_s)
            if self._risky.allow(run.spec):
                return self._begin(run, offset, room_s)
        return None

    def _usual_run(self, offset: int) -> Generated:
        # Workloads that are found later must not change the order of the first runs.
        position = offset - self._inserted
        known = self._prepared.space if position < len(OPENING) else self.space
        space = replace(self.space, workloads=known.workloads)
        run = long_run(space, self._seed + offset, position)
        is_heavy = self._chooses_load and position % load.HEAVY_ONE_IN == load.HEAVY_ONE_IN - 1
        return Generated(run.recipe, load.heavy(space, run.spec)) if is_heavy else run

    def _load_run(self, wanted: str, offset: int) -> Generated | None:
        """Return the load run that is due before a run of the workload ``wanted``, if there is one."""
        names = self.space.workloads
        due = self._load_runs.due(wanted, isolating(names), telling(names))
        return Generated(load.LOAD, load.load_run(self.space, self._seed + offset, *due)) if due else None

    def _run_of(self, workload: str, offset: int) -> Generated:
        """Return a run of a workload that the usual order has overlooked."""
        space = replace(self.space, workloads=[workload])
        position = self._inserted + offset - self._next_offset
        return Generated(OVERLOOKED, drawn(space, self._seed + offset, position))

    def _sweep(self, offset: int, room_s: float) -> Generated | None:
        """Return a run that sweeps over crash points, if one is due. It is shortened to end in time."""
        number = self._recipes[sweeps.SWEEP]
        barred = self._risky.barred()
        if "step" in barred or not sweeps.is_due(self.space, self._runs_with_faults(), number):
            return None
        power = "power-loss" not in barred | self._risky.unproven
        spec = sweeps.sweep_run(self.space, self._seed + offset, number, power=power)
        spare_s = room_s - self.expected_s(spec) - 1
        if spare_s < 0:
            if "time_limit" in self.space.stated or spec.time_limit + spare_s < sweeps.LAST_S:
                return None
            spec = replace(spec, time_limit=round(spec.time_limit + spare_s))
        return Generated(sweeps.SWEEP, spec)

    def _runs_with_faults(self) -> int:
        return self._begun.total() + self._recipes[sweeps.SWEEP] + self._recipes[sweeps.HOLD_SWEEP]

    def _holds(self, offset: int, room_s: float) -> Generated | None:
        """Return a run that holds threads at points, if one is due and would end in time.

        Like a load run, it saturates the machine, so there is only one of them at a time, beside the lighter runs.
        """
        number = self._recipes[sweeps.HOLD_SWEEP]
        others = math.ceil((self._runs_with_faults() - number) / self.clusters.limit)
        is_due = sweeps.are_holds_due(self.space, others + number, number)
        if not is_due or self.clusters.is_saturated or "step" in self._risky.barred():
            return None
        spec = sweeps.holds_run(self.space, self._seed + offset, number)
        return Generated(sweeps.HOLD_SWEEP, spec) if self.expected_s(spec) <= room_s else None

    def _begin(self, run: Generated, offset: int, room_s: float) -> Planned | None:
        """Plan and count a run, unless it would take longer than ``room_s``."""
        if self.expected_s(run.spec) > room_s:
            return None
        planned = self._planned(self._completed(run.recipe, run.spec, room_s))
        self._count(planned, offset)
        return planned

    def _count(self, run: Planned, offset: int) -> None:
        spec = run.spec
        self._begun[spec.workload] += run.recipe != load.LOAD and not sweeps.is_sweep(spec)
        self._turns[spec.workload] += 1
        self._recipes[run.recipe] += 1
        self._load_runs.count(run, self.expected_s(spec), self.clusters.limit)
        self._next_offset = offset + 1
        self._risky.begin(run)

    def _completed(self, recipe: str, spec: RunSpec, room_s: float) -> Generated:
        """Choose a new run's keys and maintenance, and give it the time that the system needs."""
        spec = load.contended(spec, self._seed, self._turns[spec.workload])
        if not any(
            map(is_upgrade, spec.disturbances())
        ):  # else load runs and sweeps would test the old version
            spec = replace(spec, upgrade_from=None)
        spec = self._maintenance.added_to(spec, recipe, self.space)
        if not self._risky.slow.isdisjoint(families(spec)):
            spec = replace(spec, options={"init_timeout_s": SECOND_START_S, **spec.options})
        return Generated(recipe, self._long_enough(spec, 0.0 if recipe == load.LOAD else room_s))

    def _remaining_trials(self, search_s: float) -> Batch | None:
        """Return the job that tries the pending workloads, or None if it is under way."""
        trials = self._trials
        if not trials.pending:
            return None
        self._trials = replace(trials, pending=[])
        trials.left_out = {}  # they have been reported
        base = self.space.base
        return Batch("trials", partial(try_pending, base, trials, search_s, self.clusters.wait_s()), base)

    def _long_enough(self, spec: RunSpec, within_s: float) -> RunSpec:
        """Extend a run until its locks and leases can expire, as far as ``within_s`` allows.

        Extend its request timeout too, if the system was slow in the trials.
        """
        spec = self.space.unless_stated(spec, op_timeout=max(spec.op_timeout, self._trials.patience_s))
        expiry = self._expiries.get(spec.workload, Expiry())
        spec = with_granted_ttl(spec, expiry)
        if "time_limit" in self.space.stated:
            return spec
        room_s = round(spec.time_limit + within_s - self.expected_s(spec), 3)
        return replace(spec, time_limit=max(spec.time_limit, min(needed_s(spec, expiry), room_s)))

    def expected_s(self, spec: RunSpec) -> float:
        guess_s = self._trials.start_s + max(spec.quiet, spec.recovery_s or 0.0)
        return spec.time_limit + median(self._overheads_s or [guess_s])

    def attempt_ended(self, job: Job, result: object, *, shared: bool) -> str:
        super().attempt_ended(job, result, shared=shared)
        if isinstance(result, Failure) and result.at_start:
            return self._excuse(job, result, shared)
        self._risky.started(job.planned)
        if isinstance(result, Entry) and not job.spec.simulated:  # a known failure may be simulated
            self._overheads_s.append(max(0.0, result.elapsed_s - job.spec.time_limit))
            self._learn_expiry(job)
        return ""

    def _learn_expiry(self, job: Job) -> None:
        """Note how long a run's locks and leases lasted. If the run was too short for them, it does not count."""
        spec = job.spec
        before = self._expiries.get(spec.workload, Expiry())
        with suppress(OSError, ValueError):  # a run that ended with an error may have no history
            now = before.updated(read(Path(job.folder) / "history.jsonl"))
            self._expiries[spec.workload] = now
            wanted_s = TOO_SHORT * max(spec.time_limit, needed_s(spec, before))
            if "time_limit" not in self.space.stated and needed_s(spec, now) > wanted_s:
                self._begun[spec.workload] = 0

    def _excuse(self, job: Job, failure: Failure, shared: bool) -> str:
        family = self._risky.drop(job.planned, failure, shared=shared)
        if family is None:
            return ""
        self._long_begun -= 1
        if family not in self._risky.dropped:
            return f"the cluster did not start with {family} faults enabled; the next try has more time"
        return f"stopped injecting {family} faults because {self._risky.dropped[family]}"

    def batch_ended(self, batch: Batch, result: object) -> None:
        """Add the workloads that later trials have found to the search space."""
        del batch
        assert isinstance(result, Trials)
        served = [name for name in workloads.names() if name in result.served]
        self.space = replace(self.space, workloads=served)
        self._untried = result.pending
        self._trials.latency_s = result.latency_s
        self._expiries = result.expiries | self._expiries
        for line in trial_lines(replace(result, pending=[])):
            self.progress.note(line)
        self._follow(result.leads)

    def coverage(self, runs: list[Entry], *, is_final: bool) -> Tried:  # noqa: ARG002
        space = replace(self.space, workloads=[*self.space.workloads, *self._untried])
        found = tried(space, runs, self.short)
        found.dropped = dict(self._risky.dropped)
        found.points = sweeps.coverage(space, self.directory)
        return found
