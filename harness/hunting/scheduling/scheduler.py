"""The limits of a hunt, and what its schedulers share: they supply the campaign runner with work until a limit.

The hunt cuts off unfinished runs once it is 2% over its time limit, except for its first run on a real cluster and
the reruns that confirm failures. It reserves time for shrinking only if two runs would fit in that time.

A hunt passes only if its *first pass* is complete. Each scheduler says what that is.
"""

from __future__ import annotations

import math
import time
from abc import ABC, abstractmethod
from collections import Counter, deque
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from pathlib import Path

import msgspec
from msgspec.structs import replace

from harness.campaigns.calibration.observed_failures import ObservedFailure
from harness.campaigns.criteria.pass_criteria import Gate
from harness.campaigns.failures.campaign_failures import CampaignFailures
from harness.campaigns.failures.reruns import families, settings
from harness.campaigns.results.hunt_coverage import INTERRUPTED, SHORT, ShortRuns, Tried
from harness.campaigns.results.starvation import LoadAccount
from harness.campaigns.scheduling.work_source import Summary, WorkSource
from harness.executing.admission import Admission
from harness.executing.entries.journal_entry import Entry
from harness.executing.jobs import Batch, Job, JobError
from harness.executing.planned_run import Planned
from harness.failures.known import Known
from harness.hunting.display import HuntProgress
from harness.hunting.preparing.preparation import OVERTIME_S, Prepared
from harness.hunting.recipes.recipe import Generated
from harness.hunting.scheduling.preparation_failure_retries import GROUP, Retries, is_only_late
from harness.hunting.search_space.earlier_hunts import RUNS, Tries
from harness.hunting.search_space.steering import NO_DETOUR, USUAL_ONE_IN, Detour, Steering, in_words
from harness.limitations import MORE_TIME, Kind, Limitation
from harness.planning.rounds import rounds_of
from harness.planning.spec import RunSpec
from harness.running.faults.crash_point_counts import PointTally, tally_file
from harness.running.verdict import unused_versions
from splitbrain_io.english import count

GRACE_SHARE = 0.02
"""Runs on real clusters are cut off when the hunt is overdue by this share of its time."""
PASS_MARGIN = 1.5
"""A first pass takes this many times as long as its own runs, because others run between them."""
PLANNING_S = 5.0
"""When a hunt extends its time for a run, it adds this much for planning it."""
UNFINISHED = "the first pass is unfinished"


class Bounds(msgspec.Struct, frozen=True):
    """The limits of a search."""

    seconds: float
    """The search stops after this time."""
    runs: int | None = None
    """If this is set, the search generates at most this many long runs."""
    first: bool = False
    """If this is true, the search stops at its first failure."""
    short_runs: int | None = None
    """If this is set, the search generates at most this many short runs."""
    shrink_s: float = 0.0
    """Once a run has failed, this much of ``seconds`` is left for shrinking."""
    clusters: int | Admission | None = 1
    """This many real clusters run at once. None means as many as fit. A gate shares its own admission."""
    completes_first_pass: bool = False
    """If this is true, ``seconds`` grows until the first pass is complete or a run has failed."""


class Goal(msgspec.Struct, frozen=True):
    """What a hunt looks for."""

    base: str | None = None
    """If this is set, short runs are directed at the code that has changed since this version."""
    may_saturate: Callable[[], bool] = lambda: True
    """This says whether a run on a real cluster may now take all the CPU time that it gets."""
    usual_one_in: int = USUAL_ONE_IN
    """One in this many runs does not steer around the hunt's frequent failures."""


ANY_FAILURE = Goal()
USUAL_IN_A_GATE = 2
"""A gate steers fewer runs, because a change's failure may need the same faults as an old one."""


class Scheduler(WorkSource, ABC):
    """Chooses the runs of a hunt, learns from their results, and keeps the time.

    Long runs have consecutive seeds, starting at ``seed``. Before them, the failures that the preparation saw
    (``space.observed_failures``) are repeated.
    """

    first: Planned
    """This is the first long run."""
    admission: Admission
    overtime_s = OVERTIME_S

    def __init__(
        self, prepared: Prepared, seed: int, bounds: Bounds, progress: HuntProgress, goal: Goal = ANY_FAILURE
    ) -> None:
        self._prepared = prepared
        # The space is sent to the workers, which do not need the histories of the observed failures.
        self.space = replace(prepared.space, observed_failures=[])
        self.real_base = None if self.space.base.simulated else self.space.base
        clusters = bounds.clusters
        self.admission = (
            clusters if isinstance(clusters, Admission) else Admission(clusters, self.space.system)
        )
        self.admission.start_s = prepared.trials.start_s
        if prepared.use is not None:
            self.admission.capacity.add_use(self.space.base, prepared.use)
        self.seeds = (seed,)
        self.retries = Retries()
        self.short = ShortRuns()
        """These are the totals of the short runs, which only the simulator has."""
        self.failures = CampaignFailures(Known())
        """The hunt's runner replaces this with its own."""
        self.directory = Path()
        """Once the hunt has started, it keeps its files in this directory."""
        self.long_ended = 0
        self.has_failed = False
        """This is true once a run has had a failure that is not accepted."""
        self.is_interrupted = False
        self._goal = goal
        self.is_stopped = False
        """Whoever takes the results sets this if no more runs are needed."""
        self._seed = seed
        self._bounds = bounds
        self.progress = progress
        self._long_begun = 0
        self._long_s = 0.0
        """The long runs that have ended took this long in total."""
        self._planned_runs = 0
        self._began = time.monotonic()
        self._until = self._began + bounds.seconds
        self._has_attempted = False
        real = self.real_base
        self._load = None if real is None else LoadAccount(has_containers=real.traits.has_containers)
        self._mandatory_runs: deque[Planned] = deque()
        """These runs are executed even if the hunt has reached a limit."""
        self._tries: Tries = Counter()
        """The next hunt learns of these."""
        self._steering = Steering()
        """This sees the long runs. Each series of short runs has its own."""
        self._left_out: Counter[tuple[str, str]] = Counter()
        """This counts the runs that have left out each of a detour's ``reasons``."""

    @property
    def runs(self) -> int:
        """How many long and short runs have ended."""
        return self.long_ended + self.short.runs

    def next(self, doubtful: Collection[tuple[Job, Entry]]) -> Planned | Batch | None:
        """Return the next work, if any. The ``doubtful`` runs have failed, but a rerun must still confirm that."""
        if self._mandatory_runs:
            return self._mandatory_runs.popleft()
        if self._awaits_first_pass:
            self.extend(max(0.0, self._first_pass_s() - self._search_s(doubtful)))
        search_s = self._search_s(doubtful)
        # If the rerun confirms a doubtful failure, a hunt for the first failure needs no further run.
        may_be_over = self._bounds.first and bool(doubtful)
        if self.is_over() or may_be_over or search_s < 0 or self.retries.is_measuring:
            return None
        return self._next_retry(search_s) or self.new_work(search_s)

    @property
    def _awaits_first_pass(self) -> bool:
        """Whether the time limit must give way to the first pass."""
        return self._bounds.completes_first_pass and not self.has_failed and not self._is_first_pass_over()

    @abstractmethod
    def _is_first_pass_over(self) -> bool:
        """Return whether all the work of the first pass has ended."""

    @abstractmethod
    def _first_pass_s(self) -> float:
        """Return how much time must be left so that the rest of the first pass can begin."""

    @abstractmethod
    def _undone(self, runs: list[Entry]) -> Iterator[Limitation]:
        """Yield the work that a pass needs, but that these runs and the short runs have not done."""

    def _search_s(self, doubtful: Iterable[tuple[Job, Entry]]) -> float:
        """Return the time left for new runs. Confirming a timing anomaly and shrinking a failure need some too."""
        reserved_s = sum(self.repeating_s(job.spec, entry) for job, entry in doubtful)
        shrink_s = self.shrinking_s() if self._bounds.shrink_s else 0.0
        # Shrinking gets nowhere unless more than two runs fit in its time.
        if self.has_failed and shrink_s > 2 * self.expected_s(self.first.spec):
            reserved_s += shrink_s
        return self.left_s() - reserved_s

    def _next_retry(self, search_s: float) -> Planned | None:
        """Plan the next run that repeats an observed failure, if one is due."""
        spec = self.retries.take(self._planned_runs)
        if spec is None:
            return None
        extended = self._long_enough(spec, search_s)
        return self._planned(Generated(GROUP, extended), GROUP)

    @abstractmethod
    def new_work(self, search_s: float) -> Planned | Batch | None:
        """Return the next run or batch, or None if there is none now. ``search_s`` is the time left for new runs."""

    @abstractmethod
    def coverage(self, runs: list[Entry], *, is_final: bool) -> Tried:
        """Count how often each workload and fault has been tested by ``runs`` and the short runs."""

    def start(self, directory: Path) -> None:
        self.directory = directory
        self._steering = self._new_steering()
        earlier_tries = [replace(line, is_earlier=True) for line in self._prepared.earlier.points if line.how]
        self._point_tally().add_all(earlier_tries)
        self._queue_retries(self._prepared.space.observed_failures)

    def _point_tally(self) -> PointTally:
        tally = PointTally(tally_file(self.directory, self.space.base.system))
        tally.refresh()
        return tally

    def _new_steering(self) -> Steering:
        system = self.failures.system_of(self.space.base)
        accepted = {
            record.key: None if record.needs is None else {name for types in record.needs for name in types}
            for record in self.failures.known.records.values()
            if record.state == "accepted" and record.system == system
        }
        return Steering(accepted, self._goal.usual_one_in)

    def _detour(self) -> Detour:
        """Return what the next long run leaves out."""
        return NO_DETOUR if self._steering.is_usual(self._long_begun) else self._steering.detour(self.space)

    def _observe(self, job: Job, entry: Entry) -> None:
        """Show a long run to the steering."""
        self._steering.observe(self.space, job.spec, entry.failures)

    def less_tested(self) -> Iterator[Limitation]:
        """Yield what each failure has kept most runs from testing. Guesses that were soon given up are omitted."""
        failures = {seen.failure.key: seen.failure for seen in self.failures.sightings.by_id.values()}
        for key, failure in failures.items():
            runs = {trigger: number for (of, trigger), number in self._left_out.most_common() if of == key}
            most = max(runs.values(), default=0)
            if names := [trigger for trigger, number in runs.items() if 2 * number > most]:
                subject = f"{count(most, 'run')} left out {in_words(names)}"
                subject += f" to get past failure {failure.id}"
                yield Limitation(Kind.UNTRIED, subject, extent=f" ({failure.title})", names=tuple(names))

    def _queue_retries(self, failures: Iterable[ObservedFailure]) -> None:
        """Queue retries of failures that were observed outside the hunt's runs, and tell the user."""
        for line in self.retries.add(failures, self.directory):
            self.progress.note(line)

    def run_ended(self, job: Job, entry: Entry) -> bool:
        counts = self._settle_retry(job, entry)
        if not counts:
            return False
        is_long_run = entry.number >= 0 and entry.group != SHORT  # known failures have negative numbers
        if is_long_run:
            self.long_ended += 1
            self._long_s += entry.elapsed_s
            if entry.verdict != "unknown":
                self._observe(job, entry)
            if not all(failure.is_accepted for failure in entry.failures):
                self.has_failed = True
        return True

    def _settle_retry(self, job: Job, entry: Entry) -> bool:
        """Settle the observed failure that a run has retried, if any, and return whether the run counts.

        A retry does not count if the cluster only recovered more slowly than was assumed. Later runs then allow
        for the longer recovery time.
        """
        late_s = self.retries.late_recovery_s(entry, Path(job.folder))
        self.retries.settle(entry, recovered=late_s is not None)
        if late_s is None:
            return True
        recovery_s = max(late_s, self.space.base.recovery_s or 0.0)
        base = replace(self.space.base, recovery_s=recovery_s)
        self.space = replace(self.space, base=base)
        self.progress.note(
            f"this time the cluster served again after {late_s:.1f} s; recovery time: {recovery_s:.1f} s"
        )
        return not is_only_late(entry)

    def attempt_ended(self, job: Job, result: object, *, shared: bool) -> str:
        self._has_attempted = True
        if isinstance(result, JobError):
            self.retries.abandon(job.planned.number)
        return super().attempt_ended(job, result, shared=shared)

    def extend(self, seconds: float) -> None:
        """Give the hunt more time, because its goal has used some or its first pass needs it."""
        self._until += seconds
        self.progress.extend(seconds)

    def left_s(self) -> float:
        """Return the seconds until the hunt's time limit."""
        return self._until - time.monotonic()

    def time_limit_s(self) -> int:
        return round(self._bounds.seconds) if math.isfinite(self._bounds.seconds) else 0

    def is_over(self) -> bool:
        return self.is_stopped or (self._bounds.first and self.has_failed)

    def within_s(self) -> float:
        left_s = self.left_s() + GRACE_SHARE * self._bounds.seconds
        if self._awaits_first_pass:
            return max(0.0, left_s) + self._bounds.seconds
        is_first_real_run = self.real_base is not None and not self._has_attempted
        if is_first_real_run:
            return max(0.0, left_s) + OVERTIME_S
        return left_s

    def repeating_s(self, spec: RunSpec, failed: Entry) -> float:
        """Estimate the real time that the repetition of a failed run takes."""
        del failed
        return self.expected_s(spec)

    def shrinking_s(self) -> float:
        """Return the time that shrinking should get for the failures so far."""
        return self._bounds.shrink_s

    def covers(self, failure: RunSpec) -> bool:
        checker_options = {setting for setting in settings(failure) if setting.startswith("checker.")}
        # The first pass sets this option, which cannot be the cause of a failure.
        checker_options.discard("checker.any_fault=True")
        if failure.workload not in self.space.workloads:
            return False
        if not families(failure).issubset(self.space.faults):
            return False
        # Rounds inject faults of many types, so a hunt that is limited to some has no such runs.
        if self.space.nemesis and rounds_of(failure):
            return False
        # Only checker options must match; other settings are randomized.
        return checker_options.issubset(settings(self.space.base))

    def summary(self, runs: list[Entry], *, is_final: bool) -> Summary:
        """A hunt passes if its work is done, no run is invalid or unconfirmed, and at most half are unknown."""
        tried = self.coverage(runs, is_final=is_final)
        tried.skipped = self._prepared.space.excluded | self._prepared.skipped
        tried.unconfirmed = self._unconfirmed_failures(runs)
        stopped_at_failure = self._bounds.first and any(run.standing == "invalid" for run in runs)
        if not stopped_at_failure:
            tried.limitations = [*self._undone(runs), *tried.limitations]
        tried.limitations += self.less_tested()
        if is_final and self.runs:
            tries = self._tries + Counter({(RUNS,): self.runs})
            tried.all_hunts = self._prepared.earlier.add(
                self.directory, tried, tries, self._point_tally().lines
            )
        if self.is_interrupted:
            tried.limitations.insert(0, INTERRUPTED)
        if self._load is not None:
            uses = [run.use for run in runs if run.use is not None]
            tried.starvation = self._load.starvation(uses)
        has_unused_version = any(run.undecided == unused_versions.NAME for run in runs)
        unknown_max = 0 if has_unused_version else self.runs // 2
        return Summary(Gate(unknown=unknown_max), tried)

    def _unconfirmed_failures(self, runs: list[Entry]) -> list[str]:
        """Describe each possible failure that the hunt could neither confirm nor rule out."""
        stopped_at_first = self._bounds.first and any(run.standing == "invalid" for run in runs)
        remedy = "omit --first" if stopped_at_first else "allow more --minutes"
        not_retried = self.retries.unconfirmed(remedy)
        starved = [run for run in runs if run.undecided == "starved"]
        # The system may be the reason for an early end: its data can make a client raise, and it can exhaust a guest.
        ended_early = [run for run in runs if run.undecided == "run"]
        undecided = [f"{run.why} (see {run.folder})" for run in starved + ended_early[:1]]
        return not_retried + undecided

    @property
    def _clusters(self) -> int:
        """How many real clusters are expected to run at once."""
        return self.admission.at_once(self.space.base)

    def _runs_s(self, specs: Iterable[RunSpec]) -> float:
        """Estimate the time for these runs. They share the clusters, but take at least as long as the longest."""
        runs_s = [self.expected_s(spec) for spec in specs]
        return max([sum(runs_s) / self._clusters, *runs_s])

    def _unfinished_pass(self, progress: str, left: Sequence[RunSpec], other_s: float = 0.0) -> Limitation:
        """Say which limit has kept the first pass on real clusters from its runs that are ``left``."""
        bounds = self._bounds
        if bounds.runs is not None and self._long_begun + len(left) > bounds.runs:
            return self._lacks_runs(
                progress, "--runs", math.ceil(PASS_MARGIN * (self._long_begun + len(left)))
            )
        return self._lacks_time(progress, PASS_MARGIN * self._runs_s(left) + other_s)

    def _lacks_runs(self, progress: str, flag: str, runs: int) -> Limitation:
        return Limitation(Kind.TOO_FEW_RUNS, f"{UNFINISHED}: {progress}", f"raise {flag} to {runs}")

    def _lacks_time(self, progress: str, left_s: float) -> Limitation:
        """Name the minutes that the first pass needs: the time so far, and ``left_s``."""
        subject = f"{UNFINISHED}: {progress}"
        if self._bounds.completes_first_pass:  # A failure or an interruption has ended it.
            return Limitation(Kind.TOO_FEW_RUNS, subject)
        preparation_s = self._prepared.use.elapsed_s if self._prepared.use else self._prepared.trials.start_s
        needed_s = preparation_s + time.monotonic() - self._began + left_s
        remedy = f"omit --minutes, or {MORE_TIME}"
        return Limitation(Kind.TOO_FEW_RUNS, subject, remedy, minutes=math.ceil(needed_s / 60))

    def _long_enough(self, spec: RunSpec, within_s: float) -> RunSpec:
        """Extend a run as far as the system needs and ``within_s`` allows."""
        del within_s
        return spec

    def _first_run(self, run: Generated) -> Planned:
        """Plan the first long run.

        The run is queued only if the hunt begins with it. Otherwise it is generated again when it is due.
        """
        begins_with_it = self._bounds.runs != 0 and not self._prepared.space.observed_failures
        if not begins_with_it:
            return Planned(number=0, cell=1, group="", expect="valid", spec=run.spec)
        planned = self._planned(run)
        self._mandatory_runs.append(planned)
        return planned

    def _planned(self, run: Generated, group: str = "") -> Planned:
        """Give a run the next number, and a cell of its own. A run without a ``group`` is a new long run."""
        number = self._planned_runs
        self._planned_runs += 1
        if not group:
            self._long_begun += 1
            self.seeds = (self._seed, run.spec.seed)
        return Planned(number, cell=number + 1, group=group, expect="valid", spec=run.spec, recipe=run.recipe)
