"""Decides whose failure it is. This is the gate's only such rule, for hunts and upgrades on both back ends.

A *known* failure gets one comparison, under the failed run's schedule and its reproducer. It is new if the change
fails clearly more often, and stops being known if its reproducer no longer fails on the base. Any other failure is
new unless the base shows it, under the failed schedule or a stronger one.

The base *shows* a failure only if it needs no further types of faults for that. So an old loss after a power loss
does not excuse a wrong read after a plain kill, although both have one identity.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from threading import Lock
from typing import Literal

from msgspec.structs import replace

from harness.comparing.significance import fisher
from harness.diagnosis.fault_types import is_setting, types_in
from harness.diagnosis.identity import Identity
from harness.failures.needs import NeedsSearch, split_off
from harness.failures.record import Record, implied_by
from harness.failures.repeating import attempt
from harness.failures.varied_schedules import with_only
from harness.gating.base_trials import BaseTrials
from harness.gating.budget import KNOWN, RISING, UNKNOWN, Allowance, Budget
from harness.gating.known_failures import KnownFailures, Sighting
from harness.gating.rounds import (
    ALONE,
    BASE,
    CHANGE,
    P_LEANS,
    ROUNDS_MIN,
    Backend,
    ObservedRun,
    Round,
    RoundTally,
    TriedSchedule,
)
from harness.planning.plan import make_plan
from harness.planning.spec import RunSpec
from splitbrain_io.english import count

P_ABSENT = 0.005
"""The base need not be asked further at this p-value of Fisher's test, which five failures against none reach."""
P_RISE = P_ABSENT / 4
"""The change fails clearly more often at this level. It is strict, because it is tested after every round."""
P_RISE_AT_END = 0.01
"""This level applies once, if a comparison has used up its rounds or its time."""
ROUNDS_TO_CLEAR = 16
"""A failure that a lack of CPU time may explain is dismissed if it does not recur in this many rounds."""
FREQUENCY_FACTOR = 3
"""A known failure is compared again if its share of the runs is clearly this many times that of its record."""

Origin = Literal["new", "mixed", "old", "starved", "undecided"]
"""A failure is put down to the change (new), to both versions together (mixed), to the base too (old), or to a lack
of CPU time (starved). It is undecided only if the base has it, but has not run as itself.
"""


@dataclass(eq=False)
class FailureCase:
    """One failure, and what its runs and their repetitions have shown."""

    failure: Identity
    arms: Sequence[str]
    shown: dict[str, ObservedRun]
    """This maps each arm to a run with the failure."""
    is_known: bool
    is_doubtful: bool
    """This is true while a lack of CPU time may explain all its runs."""
    is_side_effect: bool = False
    """This is true for a further anomaly of an old failure, unless it followed a further type of fault.

    It is reported only if the change has brought it.
    """
    runs: int = 0
    """This many runs have had it, not counting repetitions."""
    compared_at: int = 0
    """It had this many ``runs`` when it was last compared."""
    total: RoundTally = field(default_factory=RoundTally)
    is_worse: bool = False
    """This is true if the failed arm has it clearly more often than the base."""

    @property
    def failed_arm(self) -> str:
        return self.arms[-1]

    @property
    def run(self) -> ObservedRun:
        return self.shown[self.failed_arm]

    def is_in(self, run: ObservedRun) -> bool:
        """Return whether a repetition has the failure. The reproducer of a known one may have other faults."""
        return any(
            other.includes(self.failure.key) if self.is_known else _explains(other, self.failure)
            for other in run.failures
        )


class Attribution:
    """Finds the origins of one system's failures. Several threads may use it."""

    def __init__(
        self,
        backend: Backend,
        known: KnownFailures,
        budget: Budget,
        directory: Path = Path(),
        note: Callable[[str], None] = lambda _: None,
    ) -> None:
        self.backend = backend
        self.known = known
        self.budget = budget
        self.cases: list[FailureCase] = []
        """A case is listed once it has been compared."""
        self.runs = 0
        """The change has had this many runs with a verdict, not counting repetitions."""
        self._directory = directory
        self._note = note
        self._failed_on_base: list[ObservedRun] = []
        self._lock = Lock()

    def saw_on_base(self, run: ObservedRun) -> None:
        if run.failures:
            self._failed_on_base.append(run)

    def on_base(self, failure: Identity) -> Iterator[tuple[ObservedRun, Identity]]:
        """Yield the runs of the base that have shown a failure, under whichever schedule."""
        for run in tuple(self._failed_on_base):
            yield from ((run, other) for other in run.failures if _explains(other, failure))

    def base_has(self, failure: Identity) -> bool:
        return any(self.on_base(failure))

    def origin(self, case: FailureCase) -> Origin:
        """Return a case's origin according to all runs so far."""
        if not case.is_worse:
            if case.is_known:
                return "old"
            if self.base_has(case.failure):
                return "old" if self.backend.has_base and not self.backend.shared else "undecided"
            if case.is_doubtful and not self.has_recurred(case):
                return "starved"
        fails_alone = CHANGE in case.shown and not self.base_has(case.failure)
        return (
            "new" if case.arms == ALONE or fails_alone or case.total.p_value(CHANGE) <= P_LEANS else "mixed"
        )

    def has_recurred(self, case: FailureCase) -> bool:
        in_repetitions = any(failures for arm, failures in case.total.failed.items() if arm != BASE)
        return self.backend.is_exact or in_repetitions or (case.runs > 1 and not case.is_doubtful)

    def is_new(self, case: FailureCase) -> bool:
        return self.origin(case) in ("new", "mixed")

    @property
    def is_decided(self) -> bool:
        """Whether the change alone has a failure after which no further run can make it pass.

        After one that has recurred nowhere, the hunt goes on, because the base may yet show it.
        """
        origins = [(self.origin(case), case) for case in tuple(self.cases) if case.arms == ALONE]
        if not self.backend.has_base:
            return any(origin in ("new", "undecided") for origin, _ in origins)
        return any(origin == "new" and self.has_recurred(case) for origin, case in origins)

    def examine(
        self, run: ObservedRun, arms: Sequence[str] = ALONE, *, is_repetition: bool = False
    ) -> list[FailureCase]:
        """Take a run of the last of the ``arms``. Return the cases of its own and its repetitions' failures."""
        self.runs += run.counts and not is_repetition
        if not run.failures:
            return []
        cases: list[FailureCase] = []
        with self._lock:
            waiting = [(run, arms, is_repetition)]
            while waiting and not (self.is_decided and cases):
                run, arms, is_repetition = waiting.pop(0)
                for case, failure in self._cases_of(run, arms):
                    cases.append(case)
                    case.runs += not is_repetition
                    waiting += [(*other, True) for other in self._add_run(case, run, failure)]
        return [case for case in dict.fromkeys(cases) if case in self.cases and self.is_reported(case)]

    def is_reported(self, case: FailureCase) -> bool:
        return case.is_worse or not case.is_side_effect

    def _cases_of(self, run: ObservedRun, arms: Sequence[str]) -> Iterator[tuple[FailureCase, Identity]]:
        """Yield each failure of a run with its case, unknown ones first. The caller compares each before the next."""
        for failure in self.known.identified(run.failures):
            self._find_needs(failure)
        for failure in sorted(self.known.identified(run.failures), key=self.known.is_known):
            case = self._case_of(failure, run, arms)
            yield case, failure
            if self.origin(case) == "old" and not (failure.crash or failure.is_accepted):
                further = (failure.further([anomaly]) for anomaly in failure.anomalies[1:])
                lacking = [other for other in further if not self.base_has(other)]
                later = [other for other in lacking if other.key not in failure.consequences]
                for other in self.known.identified((later or lacking)[:1]):
                    yield self._case_of(other, run, arms, is_side_effect=not later), other

    def _case_of(
        self, failure: Identity, run: ObservedRun, arms: Sequence[str], *, is_side_effect: bool = False
    ) -> FailureCase:
        for case in self.cases:
            is_same = case.failure.id == failure.id and case.failure == failure
            if is_same and case.arms == arms and case.is_side_effect == is_side_effect:
                return case
        is_known = is_side_effect or self.known.is_known(failure)
        return FailureCase(failure, arms, {arms[-1]: run}, is_known, run.is_doubtful, is_side_effect)

    def _find_needs(self, failure: Identity) -> None:
        """Find out what an old failure needs, if that alone decides whether this one is the same."""
        record = self.known.record_of(failure)
        if self.base_has(failure) or (record and (record.needs is not None or record.state == "fixed")):
            return
        for case in self.cases:
            if case.failure.id == failure.id and not case.is_known and self.origin(case) == "old":
                record = self._open_on_base(case.failure)
        faults = self.known.faults_on_base.get(failure.id)
        if record is None or faults is None or implied_by(failure.faults).issuperset(faults):
            return
        record.needs = [faults]
        spec = self.known.reproducer_of(record)
        if spec is not None and self.backend.has_base and not self.is_decided:
            self._note(f"finding out which faults the failure {record.id} needs")
            directory = self._directory / f"needs-{record.id}"
            trials = BaseTrials(
                self.known.known, record, self.backend, self.budget, directory, self.saw_on_base
            )
            search = NeedsSearch(trials, self.backend.in_arm(spec, BASE))
            with self.budget.repeating():
                search.run(is_brief=True)
            if not search.has_recurred:
                record.needs = [faults]
        if other := split_off(self.known.known, record):
            # Its runs may be those of any version, so it does not inherit the history of the base.
            self.known.known.records[other.id] = replace(other, first=None, last=None)

    def _open_on_base(self, failure: Identity) -> Record:
        """Record a failure of the base with its run that had the fewest types of faults."""
        runs = [(run, shown.faults_before(failure.key)) for run, shown in self.on_base(failure)]
        run, faults = min(runs, key=lambda found: len(found[1]))
        return self.known.open(replace(failure, faults=faults), run.spec, is_on_base=True)

    def _add_run(
        self, case: FailureCase, run: ObservedRun, failure: Identity
    ) -> list[tuple[ObservedRun, Sequence[str]]]:
        """Compare the versions if a run of a case calls for that. Return the repetitions that had other failures."""
        is_first = case not in self.cases
        if run.has_files and (case.is_doubtful or not case.run.has_files):
            case.shown[case.failed_arm] = run
        was_dismissed = self.origin(case) == "starved"
        case.is_doubtful &= run.is_doubtful
        if self.is_decided or not (is_first or was_dismissed or self._is_far_more_frequent(case)):
            return []
        case.failure, case.compared_at = failure, case.runs
        with self.budget.repeating():
            rounds = self._compare(case, run) if self.backend.has_base else []
        if is_first and not self.backend.is_stopped:
            self.cases.append(case)
        return [
            (other, ALONE if arm == CHANGE else case.arms)
            for runs in rounds
            for arm, other in runs.items()
            if arm != BASE and not other.is_doubtful
            if not all(self._is_of(case, shown) for shown in other.failures)
        ]

    def _is_of(self, case: FailureCase, failure: Identity) -> bool:
        """Return whether a repetition's failure needs no case of its own. With fewer faults, it may not be old."""
        if failure != case.failure:
            return False
        return self.origin(case) != "old" or self.base_has(failure) or _explains(case.failure, failure)

    def _is_far_more_frequent(self, case: FailureCase) -> bool:
        record = self.known.record_of(case.failure)
        if record is None or not record.runs or case.runs < FREQUENCY_FACTOR * max(1, case.compared_at):
            return False
        runs = (record.runs, max(self.runs, case.runs))
        failed_before = min(record.failed_runs, record.runs)
        is_far = case.runs * runs[0] >= FREQUENCY_FACTOR * failed_before * runs[1]
        return is_far and fisher(failed_before, case.runs, runs) <= P_RISE

    def _compare(self, case: FailureCase, run: ObservedRun) -> list[Round]:
        """Repeat a failed run until its origin is clear, or its rounds or its time are used up."""
        backend, budget = self.backend, self.budget
        until = {allowance: budget.repetitions_until(allowance) for allowance in (KNOWN, UNKNOWN, RISING)}
        if backend.is_exact:
            for runs in backend.execute([run.spec], case.arms[:-1]):
                self._see(case, runs)
        schedules = self._schedules(case, run)
        rounds: list[Round] = []
        turn_s = 0.0
        while not case.is_worse and (turn := self._next_turn(case, schedules)):
            began = budget.now()
            is_late = began + turn_s > until[self._allowance(case, schedules)]
            if is_late and not self._is_owed_a_turn(case, len(rounds)):
                break
            self._note(
                f"repeating the failure {case.failure.id} on both versions ({count(len(rounds), 'time')} so far)"
            )
            ended = backend.execute([spec for _, spec in turn], case.arms)
            if not ended:
                break
            for (schedule, _), runs in zip(turn, ended, strict=True):
                self._count(case, schedule, runs)
            rounds += ended
            turn_s = budget.now() - began
            self._test(case, schedules, P_ABSENT if self._awaits_base(case) else P_RISE)
        if not self._awaits_base(case) and any(
            schedule.may_show_rise(case.failed_arm) for schedule in schedules
        ):
            self._test(case, schedules, P_RISE_AT_END)
        return rounds

    def _is_owed_a_turn(self, case: FailureCase, rounds: int) -> bool:
        """Return whether the verdict would otherwise rest on too few rounds, because the time is used up."""
        if any(map(self.is_new, self.cases)):
            return False
        if self._awaits_base(case):
            return rounds < ROUNDS_MIN
        total, arm = case.total, case.failed_arm
        is_far_ahead = not total.failed[BASE] and 2 * total.failed[arm] > total.rounds
        return is_far_ahead and total.p_value(arm) > P_RISE_AT_END

    def _schedules(self, case: FailureCase, run: ObservedRun) -> list[TriedSchedule]:
        """Return the run's own schedule, the stronger ones, and last the reproducer of a known failure."""
        own = _before(run.spec, case.failure)
        others = [_before(spec, case.failure) for spec in self.backend.stronger(run, case.failure)]
        schedules = [TriedSchedule(spec=own, has_failed_before=True)]
        for spec in others:
            if bool(spec.faults) == bool(own.faults) and all(spec != other.spec for other in schedules):
                schedules.append(TriedSchedule(spec=spec))
        reproducer = self.known.reproducer_of(self.known.record_of(case.failure))
        if reproducer and case.is_known and not case.is_side_effect:
            schedules.append(TriedSchedule(spec=reproducer, has_failed_before=True, first_attempt=0))
        return schedules

    def _awaits_base(self, case: FailureCase) -> bool:
        """Return whether the question is still whether the base has the failure at all."""
        return not (case.is_known or self.base_has(case.failure))

    def _allowance(self, case: FailureCase, schedules: Sequence[TriedSchedule]) -> Allowance:
        if self._awaits_base(case):
            return UNKNOWN
        return RISING if any(schedule.leans(case.failed_arm) for schedule in schedules) else KNOWN

    def _next_turn(
        self, case: FailureCase, schedules: Sequence[TriedSchedule]
    ) -> list[tuple[TriedSchedule, RunSpec]]:
        """Return the rounds to execute together. A schedule is chosen for failures of any arm, which favours none."""
        turn = []
        for _ in range(max(1, self.backend.at_once(schedules[0].spec) // len(case.arms))):
            if schedule := self._next_schedule(case, schedules):
                turn.append((schedule, attempt(schedule.spec, schedule.first_attempt + schedule.begun)))
                schedule.begun += 1
        return turn

    def _next_schedule(self, case: FailureCase, schedules: Sequence[TriedSchedule]) -> TriedSchedule | None:
        most = self.backend.rounds_max(schedules[0].spec)
        reproducer = schedules[-1] if schedules[-1].first_attempt == 0 else None
        needed = self._rounds_to_miss(case) if reproducer else 0
        if reproducer and 0 < needed <= reproducer.rounds:
            case.is_known = False
        if self._awaits_base(case):
            asked = [schedule for schedule in schedules if schedule is not reproducer]
            limit = min(most, ROUNDS_TO_CLEAR) if self.origin(case) == "starved" else most
            has_rounds = sum(schedule.begun for schedule in asked) < limit
            return max(asked, key=lambda schedule: schedule.promise) if has_rounds else None
        leaning = [
            other for other in schedules if other.begun < most and other.may_show_rise(case.failed_arm)
        ]
        if reproducer and 0 < needed <= 2 * most and reproducer.begun < 2 * most:
            leaning = [reproducer] if schedules[0].begun >= ROUNDS_MIN else [*leaning, reproducer]
        return min(leaning, key=lambda schedule: schedule.begun, default=None)

    def _rounds_to_miss(self, case: FailureCase) -> int:
        """Return how often the base must pass the reproducer to be rid of a failure; 0 if it cannot be.

        If the change passes it too, the reproducer may only have become weaker, so it gets twice as many runs.
        """
        record = self.known.record_of(case.failure)
        if record is None or not record.rate[0] or BASE in case.shown or self.base_has(case.failure):
            return 0
        return record.clearing_runs * (1 if case.total.failed[case.failed_arm] else 2)

    def _see(self, case: FailureCase, runs: Round) -> list[str]:
        """Note the runs of a round that have a case's failure, and return their arms."""
        self.saw_on_base(runs[BASE])
        failed = {arm: run for arm, run in runs.items() if case.is_in(run)}
        case.shown |= {arm: run for arm, run in failed.items() if run.has_files or arm not in case.shown}
        return list(failed)

    def _count(self, case: FailureCase, schedule: TriedSchedule, runs: Round) -> None:
        failed_arms = self._see(case, runs)
        if all(run.counts for run in runs.values()):
            for tally in (case.total, schedule):
                tally.rounds += 1
                tally.failed.update(failed_arms)

    def _test(self, case: FailureCase, schedules: Sequence[TriedSchedule], level: float) -> None:
        case.is_worse |= any(tally.p_value(case.failed_arm) <= level for tally in (case.total, *schedules))

    def remember(self) -> None:
        """Record the failures that either version has alone in the store."""
        seen = []
        for case in filter(self.is_reported, self.cases):
            origin = self.origin(case)
            if origin in ("mixed", "starved"):
                continue
            is_on_base = origin == "old" and self.base_has(case.failure)
            if is_on_base:
                self._open_on_base(case.failure)
            run = case.shown.get(CHANGE, case.run)
            directory = run.directory if run.has_files else None
            seen.append(Sighting(case.failure, run.spec, directory, case.runs, is_on_base))
        self.known.remember(seen, self.runs, self._directory)


def _explains(shown: Identity, failure: Identity) -> bool:
    """Return whether ``shown`` is this failure, and followed no type of fault that the failure's run lacked."""
    key = failure.key
    return shown.includes(key) and implied_by(failure.faults).issuperset(shown.faults_before(key))


def _before(spec: RunSpec, failure: Identity) -> RunSpec:
    """Return a run without the types of faults that began only after a failure, and so cannot have caused it."""
    if spec.nemesis and spec.heal == "all":
        spec = replace(spec, nemesis=[], swarm=0, faults=make_plan(spec).schedule.faults)
    types = {name for name in failure.faults if not is_setting(name)}
    return with_only(spec, types) if types <= set(types_in(spec.faults)) else spec
