"""Schedules a hunt on real clusters, where runs are few and slow, so their order and their length matter."""

from __future__ import annotations

import math
from collections import Counter, defaultdict, deque
from collections.abc import Iterator, Sequence
from contextlib import suppress
from functools import partial
from pathlib import Path
from statistics import median

from msgspec.structs import replace

from checkers.history import read
from harness.campaigns.failures.reruns import families
from harness.campaigns.results.hunt_coverage import Tried
from harness.executing.capacity import UNLIMITED_RATE, saturates
from harness.executing.entries.journal_entry import Entry
from harness.executing.jobs import Batch, Job, JobError
from harness.executing.planned_run import Planned
from harness.failures.systems import config_of
from harness.hunting.display import HuntProgress
from harness.hunting.preparing import large_value_trial
from harness.hunting.preparing.preparation import Prepared, trial_lines
from harness.hunting.preparing.startup_faults import RiskyFaults
from harness.hunting.preparing.workload_trials import Trials, try_pending
from harness.hunting.recipes.long_runs import drawn
from harness.hunting.recipes.real import fault_pairs, first_pass, guest_runs, sweeps
from harness.hunting.recipes.real.maintenance import MaintenanceTurns, operations_in
from harness.hunting.recipes.real.recipe_time_shares import LONGER, RECIPES, due_runs
from harness.hunting.recipes.real_hunt_state import PassRun, RealState
from harness.hunting.recipes.recipe import Draft, Generated, Recipe
from harness.hunting.scheduling.scheduler import ANY_FAILURE, PLANNING_S, Bounds, Goal, Scheduler
from harness.hunting.scheduling.undecided_runs import UndecidedRuns, is_decided
from harness.hunting.search_space import load
from harness.hunting.search_space.earlier_hunts import PAIR, RECIPE, VARIANT
from harness.hunting.search_space.run_length_for_leases import Expiry, needed_s
from harness.hunting.search_space.space import AT_START, SearchSpace, runnable, tried
from harness.hunting.search_space.steering import NO_DETOUR, Detour
from harness.hunting.search_space.varied_settings import ListedValues
from harness.limitations import Kind, Limitation
from harness.planning.maintenance import is_maintenance
from harness.planning.random_streams import Streams
from harness.planning.spec import RunSpec
from harness.planning.upgrades import is_upgrade
from workloads import registry as workloads

TOO_SHORT_FACTOR = 1.5
"""A workload soon runs again if its run should have been more than this many times as long."""
SKIPPED_SEEDS_MAX = 1000
"""At most this many seeds in a row are skipped because their faults are not available."""
TOO_LONG_SEEDS_MAX = 10
"""At most this many further seeds are tried to find a random run that ends in time."""
RUNS_BEFORE_TRIALS = 6
"""The trials that the preparation put off wait for at most this many runs of the first pass."""
RUNS_PER_LOAD_RUN = 4
"""If the user limits the number of runs, at most one in this many is a load run."""
SECOND_START_S = 60.0
"""If a cluster has failed to start with a fault type enabled, later clusters with that type get this long."""
FIRST_PASS_SHARE = 1 / 3
"""Pairs of faults are tried during the first pass only if its rest needs at most this share of the time left."""
SHORTEST_RUN_S = 3.0
"""The first run is not shortened below this length, however little time the hunt has."""
LARGE_VALUES = "large-values"
"""This is the name of the job that tries whether the system stores large values."""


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
        self._untried_workloads = list(prepared.trials.pending)
        self._large_values_s = prepared.large_values_s
        """The trial of large values may take this long. It is zero if no such trial is pending."""
        self._guest_speed = guest_runs.Speed()
        may_prevent_start = () if self.space.system.has_wal else AT_START
        self._startup_faults = RiskyFaults(may_prevent_start)
        """This tracks the fault types that may keep a cluster from starting, and bars runs from using them."""
        self._next_seed = seed
        """The next run has this seed, unless the seed's faults are not available."""
        self._overheads_s: deque[float] = deque(maxlen=guest_runs.RECENT)
        """Recent runs spent these times outside their main phases."""
        self._runs_by_workload: Counter[tuple[str, bool]] = Counter()
        """This counts the runs by their workload and by whether their rate is unlimited.

        The count selects a run's level of contention. Runs under full load count apart, so that they get every level.
        """
        self._maintenance = MaintenanceTurns()
        self._state = RealState(
            expiries=dict(prepared.trials.expiries),
            unproven=self._startup_faults.unproven,
            earlier=prepared.earlier.tries,
        )
        self._state.is_saturated = not goal.may_saturate()
        if bounds.runs is not None:
            self._state.load_runs_max = bounds.runs // RUNS_PER_LOAD_RUN
        self._first_pass = first_pass.FirstPassProgress(
            self.space, self._state.waiting, prepared.earlier.tries, self._share_of_hunt
        )
        self._undecided = UndecidedRuns()
        self._listed_values = ListedValues(self.space)
        self._spent_s = {False: self._state.spent_s, True: defaultdict(float)}
        """The usual runs and those on a detour each divide their own time among the recipes. A usual run without a
        failure counts for both, so that a detour begins with the recipes whose runs have been spoiled.
        """
        self._spent_s_by_run: dict[int, defaultdict[str, float]] = {}

        opening = self._opening_run()
        opening_spec = self._shortened_to_fit(opening.spec)
        self.first = self._first_run(
            self._with_final_settings(opening._replace(spec=opening_spec), bounds.seconds)
        )
        begins_with_it = self._long_begun > 0
        if begins_with_it:
            self._record_begun(self.first)

    def _opening_run(self) -> Generated:
        """Return the first run that is due. Skip a load run if it would leave no time for a run with faults."""
        runs = self._due_runs(self.space, self._seed)
        first = next(runs)
        alternative = next(runs, first) if first.recipe == load.LOAD else first
        has_time_for_both = self._bounds.seconds > 2 * self.expected_s(alternative.spec)
        return first if has_time_for_both else alternative

    def _due_runs(self, space: SearchSpace, seed: int) -> Iterator[Generated]:
        """Yield a run with this seed from each recipe that is due, in the order of the recipes."""
        number = self._long_begun

        def random_run(space: SearchSpace, _streams: Streams) -> RunSpec:
            return drawn(space, seed, number)

        draft = Draft(space, Streams(seed), random_run, hunt=self._state)
        return due_runs(self._recipes, draft)

    def _shortened_to_fit(self, spec: RunSpec) -> RunSpec:
        """Shorten the first run if the hunt has too little time for it."""
        excess_s = self.expected_s(spec) - self._bounds.seconds
        if excess_s <= 0 or "time_limit" in self.space.stated:
            return spec
        time_limit = round(max(SHORTEST_RUN_S, spec.time_limit - excess_s), 3)
        shorter = replace(spec, time_limit=time_limit)
        fitting_faults = [fault for fault in spec.faults if fault.end_ms <= 1000 * time_limit]
        shorter.faults = fitting_faults or spec.faults[:1]
        return shorter if runnable(shorter) else spec

    def start(self, directory: Path) -> None:
        if obstacle := sweeps.obstacle(self.space):
            self.progress.note(f"no sweeps over crash points: {obstacle}")
        if self.space.base.traits.is_guest:
            self.progress.note("no runs under load in the guest; they need --env process")
        super().start(directory)

    def new_work(self, search_s: float) -> Planned | Batch | None:
        """Return the next run or the trials that must precede it; None if it would not end in time."""
        if self._bounds.runs is not None and self._long_begun >= self._bounds.runs:
            return None
        first_pass_has_begun_all = not self._state.waiting
        trials_are_due = first_pass_has_begun_all or self._state.runs[first_pass.RECIPE] >= RUNS_BEFORE_TRIALS
        if self._trials.pending and trials_are_due:
            return self._remaining_trials(search_s)
        if self._large_values_s and first_pass_has_begun_all:
            return self._large_value_trial(search_s)
        self._update_state(search_s)
        return self._plan_next_run(search_s)

    def _update_state(self, room_s: float) -> None:
        """Tell the recipes what is possible now, when the next run must end within ``room_s``."""
        state = self._state
        state.barred = self._startup_faults.barred()
        state.is_saturated = self.admission.is_saturated or not self._goal.may_saturate()
        state.has_one_cluster = self.admission.most(self.space.base) == 1
        state.spare_s = lambda spec: room_s - self.expected_s(spec)
        is_limited_by_time = self._bounds.runs is None
        state.has_spare_time = (
            is_limited_by_time and self._rest_of_first_pass_s() <= FIRST_PASS_SHARE * room_s
        )
        self._first_pass.prefer(self._can_begin)

    def _plan_next_run(self, room_s: float) -> Planned | None:
        """Plan the first due run whose faults are available and that ends in time. Skip seeds that give none.

        The first pass needs all faults and workloads, so until then a detour leaves out only settings.
        """
        detour = self._detour().of_settings() if self._state.waiting else self._detour()
        space = detour.narrowed(self.space)
        self._state.spent_s = self._spent_s[bool(detour.triggers) and not self._state.waiting]
        for seed in range(self._next_seed, self._next_seed + SKIPPED_SEEDS_MAX):
            last_run_is_barred = False
            for run in self._due_runs(space, seed):
                last_run_is_barred = not self._startup_faults.allow(run.spec)
                if not last_run_is_barred and self._ends_in_time(run.spec):
                    planned = self._planned(self._with_final_settings(run, room_s, detour))
                    self._record_begun(planned)
                    return planned
            # Many seeds are tried to avoid a barred fault, but only a few to find a run that ends in time.
            if not last_run_is_barred and seed >= self._next_seed + TOO_LONG_SEEDS_MAX:
                break
        return None

    def _rest_of_first_pass_s(self) -> float:
        """Estimate the time for the runs of the first pass that have not begun."""
        total_s = sum(self.expected_s(spec) for spec in self._specs_of(self._state.waiting))
        return total_s / self._clusters

    def _share_of_hunt(self, run: PassRun) -> float:
        """Estimate how much of the hunt's time a run of the first pass takes, or of its runs if that is more."""
        run_s = self.expected_s(first_pass.spec_of(self.space, run, self._next_seed))
        share_of_time = run_s / self._clusters / max(1.0, self._bounds.seconds)
        return max(share_of_time, 1 / self._bounds.runs if self._bounds.runs else 0.0)

    def _specs_of(self, runs: Sequence[PassRun]) -> list[RunSpec]:
        return [first_pass.spec_of(self.space, run, self._next_seed) for run in runs]

    def _is_first_pass_over(self) -> bool:
        return not self._first_pass.unfinished and not self._untried_workloads

    def _first_pass_s(self) -> float:
        if not self._state.waiting and not self._trials.pending:
            return -math.inf
        return self._runs_s(self._specs_of(self._state.waiting)) + PLANNING_S

    def _undone(self, runs: list[Entry]) -> Iterator[Limitation]:
        if not self._is_first_pass_over():
            left = [
                *self._first_pass.unfinished,
                *first_pass.workload_runs(self.space, self._untried_workloads),
            ]
            done = self._first_pass.tried
            progress = f"{done} of its {done + sum(len(run.faults) for run in left)} faults were tried"
            yield self._unfinished_pass(progress, self._specs_of(left))
        yield from self._undecided.limitations(runs)

    def _can_begin(self, run: PassRun) -> bool:
        spec = first_pass.spec_of(self.space, run, self._next_seed)
        return self._startup_faults.allow(spec) and self._ends_in_time(spec)

    def _ends_in_time(self, spec: RunSpec) -> bool:
        return self._state.spare_s(spec) >= 0

    def _record_begun(self, run: Planned) -> None:
        """Note what a run covers and what it costs, so that later runs choose something else."""
        spec = run.spec
        state = self._state
        self._runs_by_workload[spec.workload, spec.rate >= UNLIMITED_RATE] += 1
        state.workloads[run.recipe].append(spec.workload)
        state.variants.update(spec.disturbances(), first_pass.aimed_variants(self.space, spec))
        self._spent_s_by_run[run.number] = state.spent_s
        state.spent_s[run.recipe] += self.expected_s(spec)
        if saturates(spec):  # Its main phase takes the CPU time of all other clusters too.
            other_clusters = self._clusters - 1
            state.spent_s[run.recipe] += spec.time_limit * other_clusters
        if run.recipe == first_pass.RECIPE:
            self._first_pass.begin(run.number)
        elif run.recipe == fault_pairs.RECIPE:
            state.pairs.update(fault_pairs.planned_in(self.space, spec))
        elif run.recipe == LONGER:
            state.too_short.remove(spec.workload)
        self._next_seed = spec.seed + 1
        self._startup_faults.begin(run)

    def _with_final_settings(self, run: Generated, room_s: float, detour: Detour = NO_DETOUR) -> Generated:
        """Choose a new run's settings, keys and maintenance, and give it the time that the system needs."""
        recipe, spec = run.recipe, self._listed_values.added_to(run.spec, detour)
        earlier_runs = self._runs_by_workload[spec.workload, spec.rate >= UNLIMITED_RATE]
        spec = load.contended(spec, self._seed, earlier_runs)
        spec = guest_runs.paced(self.space, spec)
        has_upgrade = any(is_upgrade(name) for name in spec.disturbances())
        if not has_upgrade:  # Nodes start in the old version, so load runs and sweeps would test only that.
            spec = replace(spec, upgrade_from=None)
        spec = self._maintenance.added_to(spec, recipe, self.space)
        may_start_slowly = not self._startup_faults.slow.isdisjoint(families(spec))
        if may_start_slowly:
            spec = replace(spec, options={"init_timeout_s": SECOND_START_S, **spec.options})
        must_stay_brief = recipe in (load.LOAD, first_pass.RECIPE)
        within_s = 0.0 if must_stay_brief else room_s
        spec = self._long_enough(spec, within_s)
        steered = detour.applied(self.space, spec)
        if steered:
            self._left_out.update(detour.reasons)
        return Generated(recipe, steered or spec)

    def _remaining_trials(self, search_s: float) -> Batch:
        """Return the job that tries the pending workloads, which are then no longer pending."""
        trials = self._trials
        self._trials = replace(trials, pending=[])
        trials.left_out = {}  # These workloads have already been reported.
        base = self.space.base
        within_s = self.within_s() if self._awaits_first_pass else search_s
        try_workloads = partial(try_pending, base, trials, within_s)
        return Batch("trials", try_workloads, base)

    def _large_value_trial(self, search_s: float) -> Batch:
        """Return the job that tries whether the system stores large values, which is then no longer pending."""
        within_s = min(self._large_values_s, search_s)
        self._large_values_s = 0.0
        base = self.space.base
        try_large_values = partial(large_value_trial.obstacle, base, within_s, self._trials.start_s)
        return Batch(LARGE_VALUES, try_large_values, base)

    def _long_enough(self, spec: RunSpec, within_s: float) -> RunSpec:
        """Extend a run until its locks and leases can expire, as far as ``within_s`` allows.

        Extend its request timeout too, if the system was slow in the trials.
        """
        spec = self.space.unless_stated(spec, op_timeout=max(spec.op_timeout, self._trials.patience_s))
        if "time_limit" in self.space.stated:
            return spec
        expiry = self._state.expiries.get(spec.workload, Expiry())
        longest_s = round(spec.time_limit + within_s - self.expected_s(spec), 3)
        extended_s = min(needed_s(spec, expiry), longest_s)
        return replace(spec, time_limit=max(spec.time_limit, extended_s))

    def expected_s(self, spec: RunSpec) -> float:
        if spec.traits.is_guest:
            return self._guest_speed.expected_s(guest_runs.paced(self.space, spec))
        if self._overheads_s:
            overhead_s = median(self._overheads_s)
        else:
            overhead_s = self._trials.start_s + max(spec.quiet, spec.recovery_s or 0.0)
        return self._main_phase_s(spec) + overhead_s

    def _main_phase_s(self, spec: RunSpec) -> float:
        """Return how long the main phase of a run should take."""
        return spec.time_limit + first_pass.waiting_s(spec)

    def attempt_ended(self, job: Job, result: object, *, shared: bool) -> str:
        super().attempt_ended(job, result, shared=shared)
        if isinstance(result, JobError) and result.at_start:
            return self._handle_failed_start(job, result, shared)
        self._startup_faults.started(job.planned)
        if isinstance(result, Entry) and not job.spec.simulated:  # A known failure may be simulated.
            self._overheads_s.append(max(0.0, result.elapsed_s - self._main_phase_s(job.spec)))
            self._guest_speed.observe(job.spec, result.elapsed_s)
            self._learn_expiry(job)
        return ""

    def run_ended(self, job: Job, entry: Entry) -> bool:
        passed = self._first_pass.end(entry, self._undecided.must_repeat)
        spent_s = self._spent_s_by_run.pop(entry.number, self._state.spent_s)
        if entry.use and not saturates(job.spec):  # A saturating run was charged in full when it began.
            spent_s[job.planned.recipe] += self.admission.displaced_s(self.space.base, entry.use)
        if spent_s is self._spent_s[False] and not entry.failures:
            self._spent_s[True][job.planned.recipe] += entry.elapsed_s
        effective_variants = [variant for variant, faults in entry.shapes.items() if faults.effective]
        aimed = first_pass.aimed_variants(self.space, job.spec)
        effective_aimed = [name for name, variant in aimed.items() if variant in effective_variants]
        self._state.count_variants(
            planned=[*job.spec.disturbances(), *aimed], effective=[*effective_variants, *effective_aimed]
        )
        if is_decided(entry):
            self._listed_values.note_checked(self.space.system.with_first_values(config_of(job.spec)))
            self._tries[RECIPE, job.planned.recipe] += 1
            self._tries.update(
                (VARIANT, name) for name in {*job.spec.disturbances(), *aimed, *effective_variants}
            )
            if job.planned.recipe == fault_pairs.RECIPE:
                self._tries.update((PAIR, *pair) for pair in fault_pairs.planned_in(self.space, job.spec))
            self._tries += passed
        return super().run_ended(job, entry)

    def _observe(self, job: Job, entry: Entry) -> None:
        has_maintenance = any(map(is_maintenance, entry.nemesis))
        operations = operations_in(Path(job.folder)) if has_maintenance else set()
        self._steering.observe(self.space, job.spec, entry.failures, operations)

    def _learn_expiry(self, job: Job) -> None:
        """Note how long a run's locks and leases lasted. If the run was too short for them, a longer one follows."""
        spec = job.spec
        old_expiry = self._state.expiries.get(spec.workload, Expiry())
        with suppress(OSError, ValueError):  # A run that ended with an error may have no history.
            history = read(Path(job.folder) / "history.jsonl")
            new_expiry = old_expiry.updated(history)
            self._state.expiries[spec.workload] = new_expiry
            assumed_s = max(spec.time_limit, needed_s(spec, old_expiry))
            may_extend = "time_limit" not in self.space.stated
            if may_extend and needed_s(spec, new_expiry) > TOO_SHORT_FACTOR * assumed_s:
                self._state.too_short.append(spec.workload)

    def _handle_failed_start(self, job: Job, failure: JobError, shared: bool) -> str:
        """If one of a run's fault types may have kept the cluster from starting, take the run back.

        Return what the hunt does about that fault type, or an empty string if none explains the failure.
        """
        family = self._startup_faults.drop(job.planned, failure, shared=shared)
        if family is None:
            return ""
        self._long_begun -= 1
        self._first_pass.put_back(job.planned.number, dropped=self._startup_faults.dropped)
        if family not in self._startup_faults.dropped:
            return f"the cluster did not start with {family} faults enabled; the next try has more time"
        return f"stopped injecting {family} faults because {self._startup_faults.dropped[family]}"

    def batch_ended(self, batch: Batch, result: object) -> None:
        """Add what later trials have found to the search space."""
        if batch.name == LARGE_VALUES:
            self.space = large_value_trial.with_outcome(self.space, str(result), self.progress.note)
            return
        assert isinstance(result, Trials)
        served = [name for name in workloads.names() if name in result.served]
        self.space = replace(self.space, workloads=served)
        self._first_pass.add_workloads(self.space)
        self._untried_workloads = result.pending
        self._trials.latency_s = result.latency_s
        self._state.expiries = result.expiries | self._state.expiries
        for line in trial_lines(replace(result, pending=[])):
            self.progress.note(line)
        self._queue_retries(result.observed_failures)

    def coverage(self, runs: list[Entry], *, is_final: bool) -> Tried:  # noqa: ARG002
        space = replace(self.space, workloads=[*self.space.workloads, *self._untried_workloads])
        coverage = tried(space, runs, self.short, self._startup_faults.dropped)
        if untried := self._listed_values.untried():
            note = Limitation(Kind.UNREACHED, f"settings: {', '.join(untried)}", names=tuple(untried))
            coverage.limitations.append(note)
            coverage.unreached.append(note.text)
        coverage.points = sweeps.coverage(space, self.directory)
        return coverage
