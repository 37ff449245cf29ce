"""Schedules a hunt on real clusters, where runs are few and slow, so their order and their length matter.

On a busy machine, the hunt runs fewer clusters. With Dask, it multiplies its estimate for one machine by the number
of machines.
"""

from __future__ import annotations

from collections import Counter, deque
from collections.abc import Iterator, Sequence
from contextlib import suppress
from functools import partial
from pathlib import Path
from statistics import median

from msgspec.structs import replace

from checkers.history import read
from harness.campaigns.defining.campaign import Planned
from harness.campaigns.executing.cluster_concurrency import RECENT, saturates
from harness.campaigns.executing.jobs import Batch, Job, JobError
from harness.campaigns.failures.known_failures import families
from harness.campaigns.results.hunt_coverage import FirstPass, Tried
from harness.campaigns.results.journal_entry import Entry
from harness.hunting.display import HuntProgress
from harness.hunting.preparing import large_value_trial
from harness.hunting.preparing.preparation import Prepared, trial_lines
from harness.hunting.preparing.startup_faults import RiskyFaults
from harness.hunting.preparing.workload_trials import Trials, try_pending
from harness.hunting.recipes.long_runs import drawn
from harness.hunting.recipes.real import first_pass, guest_runs, pairs, sweeps
from harness.hunting.recipes.real.maintenance import MaintenanceTurns
from harness.hunting.recipes.real.table import LONGER, RECIPES, due_runs
from harness.hunting.recipes.real_state import PassRun, RealState
from harness.hunting.recipes.recipe import Draft, Generated, Recipe
from harness.hunting.scheduling.scheduler import ANY_FAILURE, Bounds, Goal, Scheduler
from harness.hunting.search_space import load
from harness.hunting.search_space.run_length import Expiry, needed_s, with_granted_ttl
from harness.hunting.search_space.space import AT_START, runnable, tried
from harness.planning.random_streams import Streams
from harness.planning.spec import RunSpec
from harness.planning.upgrades import is_upgrade
from workloads import registry as workloads

TOO_SHORT = 1.5
"""a workload runs again soon if its run should have been this many times as long"""
SKIPS_MAX = 1000
"""how many seeds in a row may be skipped because their faults are not available"""
TOO_LONG_MAX = 10
"""how many seeds are tried for a random run that ends in time"""
TRIALS_AFTER = 6
"""the trials that the preparation put off wait for at most this many runs of the first pass"""
RUNS_PER_LOAD_RUN = 4
"""if the user limits the number of runs, at most one in this many is a load run"""
SECOND_START_S = 60.0
"""how long a cluster has to start under a fault family under which it has failed to start once"""
PASS_SHARE = 1 / 3
"""pairs run beside the first pass only while the rest of it needs at most this share of the time that is left"""
SHORTEST_RUN_S = 3.0
LARGE_VALUES = "large-values"
"""the name of the job that tries them"""


class RealScheduler(Scheduler):
    """Chooses the runs of a hunt on real clusters, and tries the workloads for which the preparation had no time."""

    def __init__(
        self,
        prepared: Prepared,
        seed: int,
        bounds: Bounds,
        progress: HuntProgress,
        goal: Goal = ANY_FAILURE,
        recipes: Sequence[Recipe] = RECIPES,
    ) -> None:
        super().__init__(prepared, seed, bounds, progress, goal)
        self._recipes = recipes
        self._trials = prepared.trials
        self._untried = list(prepared.trials.pending)
        self._large_values_s = prepared.large_values_s
        self._guest = guest_runs.Speed()
        self._risky = RiskyFaults(() if self.space.system.has_wal else AT_START)
        self._next_seed = seed
        """the seed of the next run, unless its faults are not available"""
        self._overheads_s: deque[float] = deque(maxlen=RECENT)
        """the time that recent runs spent outside their main phases"""
        self._turns: Counter[tuple[str, bool]] = Counter()
        """the number of runs of each workload. Those that saturate count apart, so that they get every contention"""
        self._maintenance = MaintenanceTurns()
        self._state = RealState(expiries=dict(prepared.trials.expiries), unproven=self._risky.unproven)
        self._state.is_saturated = not goal.may_saturate()
        if bounds.runs is not None:
            self._state.load_runs_max = bounds.runs // RUNS_PER_LOAD_RUN
        self._pass = first_pass.FirstPassProgress(self.space, self._state.waiting)
        run = self._opening_run()
        self.first = self._first_run(self._completed(run.recipe, self._shortened(run.spec), bounds.seconds))
        if self._long_begun:
            self._count(self.first)

    def _opening_run(self) -> Generated:
        """Return the first run that is due, but no load run that would leave no time for faults."""
        runs = self._due_runs(self._seed)
        run = next(runs)
        following = next(runs, run) if run.recipe == load.LOAD else run
        return run if self._bounds.seconds > 2 * self.expected_s(following.spec) else following

    def _due_runs(self, seed: int) -> Iterator[Generated]:
        number = self._long_begun
        draft = Draft(
            self.space, Streams(seed), lambda space, _: drawn(space, seed, number), hunt=self._state
        )
        return due_runs(self._recipes, draft)

    def _shortened(self, spec: RunSpec) -> RunSpec:
        """Shorten the first run if the hunt has too little time for it."""
        spare_s = self._bounds.seconds - self.expected_s(spec)
        if spare_s >= 0 or "time_limit" in self.space.stated:
            return spec
        shorter = replace(spec, time_limit=round(max(SHORTEST_RUN_S, spec.time_limit + spare_s), 3))
        fitting = [fault for fault in spec.faults if fault.end_ms <= 1000 * shorter.time_limit]
        shorter.faults = fitting or spec.faults[:1]
        return shorter if runnable(shorter) else spec

    def start(self, directory: Path) -> None:
        if why := sweeps.obstacle(self.space):
            self.progress.note(f"no sweeps over crash points: {why}")
        if self.space.base.traits.is_guest:
            self.progress.note("no runs under load in the guest; they need --env process")
        super().start(directory)

    def new_work(self, search_s: float) -> Planned | Batch | None:
        """Return the next run or the trials that must precede it; None if it would not end in time."""
        if self._bounds.runs is not None and self._long_begun >= self._bounds.runs:
            return None
        state = self._state
        if self._trials.pending and (not state.waiting or state.runs[first_pass.RECIPE] >= TRIALS_AFTER):
            return self._remaining_trials(search_s)
        if self._large_values_s and not state.waiting:
            return self._large_value_trial(search_s)
        room_s = search_s - self.clusters.wait_s()
        state.barred = self._risky.barred()
        state.is_saturated = self.clusters.is_saturated or not self._goal.may_saturate()
        state.spare_s = lambda spec: room_s - self.expected_s(spec)
        state.has_spare_time = self._bounds.runs is None and self._pass_s() <= PASS_SHARE * room_s
        self._pass.prefer(self._can_begin)
        for seed in range(self._next_seed, self._next_seed + SKIPS_MAX):
            is_barred = False
            for run in self._due_runs(seed):
                is_barred = not self._risky.allow(run.spec)
                if not is_barred and state.spare_s(run.spec) >= 0:
                    planned = self._planned(self._completed(run.recipe, run.spec, room_s))
                    self._count(planned)
                    return planned
            if not is_barred and seed >= self._next_seed + TOO_LONG_MAX:
                break
        return None

    def _pass_s(self) -> float:
        """Estimate the time for the runs of the first pass that have not begun."""
        specs = (first_pass.spec_of(self.space, run, self._next_seed) for run in self._state.waiting)
        return sum(map(self.expected_s, specs)) / self.clusters.limit

    def _can_begin(self, run: PassRun) -> bool:
        spec = first_pass.spec_of(self.space, run, self._next_seed)
        return self._risky.allow(spec) and self._state.spare_s(spec) >= 0

    def _count(self, run: Planned) -> None:
        spec, state = run.spec, self._state
        self._turns[spec.workload, saturates(spec)] += 1
        state.workloads[run.recipe].append(spec.workload)
        state.variants.update(spec.disturbances(), first_pass.aimed_variants(self.space, spec))
        state.spent_s[run.recipe] += self.expected_s(spec)
        if saturates(spec):
            state.spent_s[run.recipe] += spec.time_limit * (self.clusters.limit - 1)
        if run.recipe == first_pass.RECIPE:
            self._pass.begin(run.number)
        elif run.recipe == pairs.RECIPE:
            state.pairs.update(pairs.planned_in(self.space, spec))
        elif run.recipe == LONGER:
            state.too_short.remove(spec.workload)
        self._next_seed = spec.seed + 1
        self._risky.begin(run)

    def _completed(self, recipe: str, spec: RunSpec, room_s: float) -> Generated:
        """Choose a new run's keys and maintenance, and give it the time that the system needs."""
        spec = load.contended(spec, self._seed, self._turns[spec.workload, saturates(spec)])
        spec = guest_runs.paced(self.space, spec)
        if not any(
            map(is_upgrade, spec.disturbances())
        ):  # else load runs and sweeps would test the old version
            spec = replace(spec, upgrade_from=None)
        spec = self._maintenance.added_to(spec, recipe, self.space)
        if not self._risky.slow.isdisjoint(families(spec)):
            spec = replace(spec, options={"init_timeout_s": SECOND_START_S, **spec.options})
        is_brief = recipe in (load.LOAD, first_pass.RECIPE)
        return Generated(recipe, self._long_enough(spec, 0.0 if is_brief else room_s))

    def _remaining_trials(self, search_s: float) -> Batch:
        """Return the job that tries the pending workloads."""
        trials = self._trials
        self._trials = replace(trials, pending=[])
        trials.left_out = {}  # they have been reported
        base = self.space.base
        return Batch("trials", partial(try_pending, base, trials, search_s, self.clusters.wait_s()), base)

    def _large_value_trial(self, search_s: float) -> Batch:
        within_s = min(self._large_values_s, search_s)
        self._large_values_s = 0.0
        base = self.space.base
        return Batch(
            LARGE_VALUES, partial(large_value_trial.obstacle, base, within_s, self._trials.start_s), base
        )

    def _long_enough(self, spec: RunSpec, within_s: float) -> RunSpec:
        """Extend a run until its locks and leases can expire, as far as ``within_s`` allows.

        Extend its request timeout too, if the system was slow in the trials.
        """
        spec = self.space.unless_stated(spec, op_timeout=max(spec.op_timeout, self._trials.patience_s))
        expiry = self._state.expiries.get(spec.workload, Expiry())
        spec = with_granted_ttl(spec, expiry)
        if "time_limit" in self.space.stated:
            return spec
        room_s = round(spec.time_limit + within_s - self.expected_s(spec), 3)
        return replace(spec, time_limit=max(spec.time_limit, min(needed_s(spec, expiry), room_s)))

    def expected_s(self, spec: RunSpec) -> float:
        if spec.traits.is_guest:
            return self._guest.expected_s(guest_runs.paced(self.space, spec))
        guess_s = self._trials.start_s + max(spec.quiet, spec.recovery_s or 0.0)
        return self._main_s(spec) + median(self._overheads_s or [guess_s])

    def _main_s(self, spec: RunSpec) -> float:
        """Return how long the main phase of a run should take."""
        return spec.time_limit + first_pass.waiting_s(spec)

    def attempt_ended(self, job: Job, result: object, *, shared: bool) -> str:
        super().attempt_ended(job, result, shared=shared)
        if isinstance(result, JobError) and result.at_start:
            return self._excuse(job, result, shared)
        self._risky.started(job.planned)
        if isinstance(result, Entry) and not job.spec.simulated:  # a known failure may be simulated
            self._overheads_s.append(max(0.0, result.elapsed_s - self._main_s(job.spec)))
            self._guest.observe(job.spec, result.elapsed_s)
            self._learn_expiry(job)
        return ""

    def run_ended(self, job: Job, entry: Entry) -> bool:
        self._pass.end(entry)
        if entry.use and not saturates(job.spec):  # that was counted when it began
            self._state.spent_s[job.planned.recipe] += self.clusters.displaced_s(entry.use)
        effective = [name for name, faults in entry.shapes.items() if faults.effective]
        aimed = first_pass.aimed_variants(self.space, job.spec)
        effective += [name for name, variant in aimed.items() if variant in effective]
        self._state.count_variants([*job.spec.disturbances(), *aimed], effective)
        return super().run_ended(job, entry)

    def _learn_expiry(self, job: Job) -> None:
        """Note how long a run's locks and leases lasted. If the run was too short for them, a longer one follows."""
        spec = job.spec
        before = self._state.expiries.get(spec.workload, Expiry())
        with suppress(OSError, ValueError):  # a run that ended with an error may have no history
            now = before.updated(read(Path(job.folder) / "history.jsonl"))
            self._state.expiries[spec.workload] = now
            wanted_s = TOO_SHORT * max(spec.time_limit, needed_s(spec, before))
            if "time_limit" not in self.space.stated and needed_s(spec, now) > wanted_s:
                self._state.too_short.append(spec.workload)

    def _excuse(self, job: Job, failure: JobError, shared: bool) -> str:
        family = self._risky.drop(job.planned, failure, shared=shared)
        if family is None:
            return ""
        self._long_begun -= 1
        self._pass.put_back(job.planned.number, dropped=self._risky.dropped)
        if family not in self._risky.dropped:
            return f"the cluster did not start with {family} faults enabled; the next try has more time"
        return f"stopped injecting {family} faults because {self._risky.dropped[family]}"

    def batch_ended(self, batch: Batch, result: object) -> None:
        """Add what later trials have found to the search space."""
        if batch.name == LARGE_VALUES:
            self.space = large_value_trial.with_outcome(self.space, str(result), self.progress.note)
            return
        assert isinstance(result, Trials)
        served = [name for name in workloads.names() if name in result.served]
        self.space = replace(self.space, workloads=served)
        self._pass.add_workloads(self.space)
        self._untried = result.pending
        self._trials.latency_s = result.latency_s
        self._state.expiries = result.expiries | self._state.expiries
        for line in trial_lines(replace(result, pending=[])):
            self.progress.note(line)
        self._follow(result.observed_failures)

    def coverage(self, runs: list[Entry], *, is_final: bool) -> Tried:  # noqa: ARG002
        space = replace(self.space, workloads=[*self.space.workloads, *self._untried])
        found = tried(space, runs, self.short, self._risky.dropped)
        found.points = sweeps.coverage(space, self.directory)
        if (left := self._pass.unfinished) and not self.has_failed and self._bounds.runs is None:
            specs = [first_pass.spec_of(self.space, run, self._seed) for run in left]
            total = self._pass.tried + sum(len(run.faults) for run in left)
            found.first_pass = FirstPass(self._pass.tried, total, self._needed_minutes(specs))
        return found
