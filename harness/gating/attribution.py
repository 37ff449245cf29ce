"""Decides whose failure it is, by repeating its schedule on each version and comparing how often they fail.

This is the gate's only such experiment. A *round* is one run in each *arm*: on the base, on the change, and for an
upgrade on both together. simulated/failures/repetitions.py executes rounds in the simulator, and
real/failures/repetitions.py on real clusters.
``Experiment.examine`` collects the evidence, and ``Experiment.origin`` draws the conclusion.

The run that found a failure is not counted, because it was chosen for failing. Every failed run is repeated, even if
the base is known to have its anomaly: a new defect often shows as the same anomaly as an old one.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections import Counter
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Literal, NamedTuple

from harness.comparing.significance import fisher
from harness.diagnosis import declared
from harness.diagnosis.identity import Identity
from harness.failures.accepted_lines import names_of
from harness.limitations import Kind, Limitation
from harness.planning.spec import RunSpec
from splitbrain_io.english import count, listing

BASE = "base"
CHANGE = "change"
MIXED = "mixed"
ALONE = (BASE, CHANGE)
"""These arms examine a failure of the change alone. In any sequence of arms, the last is the one that has failed."""
UPGRADING = (BASE, CHANGE, MIXED)
"""These arms examine a failure of an upgrade, in which both versions ran together."""
ARM_NAMES = {BASE: "the base", CHANGE: "the change", MIXED: "both versions together"}
"""A finding calls the arms by these names."""
P_NEW = 0.005
"""A failure is new if Fisher's test gives at most this p-value, as it does for five failures against none."""
P_NEW_IF_BASE_FAILS = P_NEW / 4
"""This stricter level applies if the base has failed too, because every gate may then test the failure many times."""
P_LOOKS_NEW = 0.11
"""At this p-value, which three failures against none reach, a failure is too suspect to count as old or accepted."""
ROUNDS_TO_CLEAR = 11
"""A failure is dismissed if this many rounds pass. One that recurs in 30 % of runs has a 2 % chance of that."""
ALWAYS_FAILS_ROUNDS = 6
"""If the base fails this many rounds and passes none, the change cannot be much worse."""
ROUNDS_PER_PASS = 4
"""Each round that the base passes adds this many to ``ALWAYS_FAILS_ROUNDS``.

A base that fails half of its runs then seems to fail constantly in 3 % of the cases.
"""
OLD_FAILURES = Limitation(
    Kind.OLD_FAILURES,
    "the base's own failures can hide a new one",
    "fix them first, or review the change by hand",
)

Origin = Literal["new", "mixed", "old", "starved", "undecided"]
"""A failure is caused by the change (new), only by both versions together (mixed), by the base too (old), or by a
lack of CPU time (starved). Otherwise its origin is undecided.
"""


@dataclass(frozen=True)
class ObservedRun:
    """What a run has shown. ``spec`` repeats it with the same schedule."""

    spec: RunSpec
    directory: Path = Path()
    anomalies: Sequence[str] = ()
    """Each anomaly is a signature of the form ``checker:anomaly``. The worst comes first."""
    unknown: str = ""
    """This says why the run has no verdict. It is empty if the run has one."""
    why: str = ""
    side_effects: Sequence[str] = ()
    """These anomalies probably follow from a worse one, so they matter only if they recur."""
    is_doubtful: bool = False
    """This is true if a lack of CPU time may explain all anomalies."""
    outlasts_slowdown: bool = False
    """This is true if an outage was far longer than the run's other recoveries, which had the same load."""
    failures: Sequence[Identity] = ()
    is_checked: bool = False
    """This is true if the checkers accepted the history, and the run is unknown only because it did too little."""
    repeated_lines: frozenset[str] = frozenset()
    """Nodes kept logging these lines during the run's outage."""
    passed_alone: int = 0
    """This many repetitions in the failed arm alone have passed, and none has had the failure."""

    @property
    def is_dismissible(self) -> bool:
        """Whether repetitions that pass can put the run's failure down to a lack of CPU time."""
        return self.is_doubtful and not self.outlasts_slowdown

    @property
    def counts(self) -> bool:
        """Whether the run counts in a comparison, which requires knowing whether it has failed."""
        return self.is_checked or not self.unknown

    @property
    def is_definite(self) -> bool:
        """Whether its worst failure is a crash or a wrong result, which no slow machine can cause."""
        if not self.anomalies:
            return False
        worst = self.worst_failure
        return bool(worst.crash) or not declared.of_signature(worst.sign).is_timing

    @property
    def worst_failure(self) -> Identity:
        """The failure of its worst anomaly. Only a run with anomalies has one."""
        return self.failure(self.anomalies[0])

    def failure(self, signature: str) -> Identity:
        """Return one of its anomalies, with the reason of the crash that it belongs to, if there was one."""
        for failure in self.failures:
            if signature in failure.signs:
                return Identity(signature, crash=failure.crash, cause=failure.cause if failure.crash else "")
        return Identity(signature)

    def has(self, failure: Identity) -> bool:
        """Return whether it had this failure. A crash for another reason is another failure."""
        if failure.crash:
            return failure in map(self.failure, self.anomalies)
        return failure.sign in self.anomalies


Round = Mapping[str, ObservedRun]
"""A round maps each arm to its run."""


class RoundLimits(NamedTuple):
    """How many rounds the schedule of a failed run gets."""

    if_known: int
    """This limit applies if the base has the failure, or a checked-in line says that it has."""
    if_unknown: int
    """This limit applies if the base is not known to have the failure."""
    if_leaning: int
    """This limit applies if the change looks worse, or the failure has recurred and the base has never had it."""


@dataclass
class RoundTally:
    """A number of rounds, and in how many of them each arm had one particular failure."""

    rounds: int = 0
    failed: Counter[str] = field(default_factory=Counter)

    def p_value(self, arm: str) -> float:
        """Return the chance that an arm which is as good as the base fails this much more often."""
        return fisher(self.failed[BASE], self.failed[arm], (self.rounds, self.rounds))

    def lead(self, arm: str) -> float:
        """Return by which share of the rounds an arm has failed more often than the base."""
        return (self.failed[arm] - self.failed[BASE]) / max(1, self.rounds)

    def may_lean(self, arm: str) -> bool:
        """Return whether further rounds of this schedule may add to the evidence against an arm."""
        if not self.rounds:
            return True
        return self.lead(arm) > 0 and not self.base_always_fails

    @property
    def base_always_fails(self) -> bool:
        """Whether the base fails so often that the change cannot be much worse."""
        passes = self.rounds - self.failed[BASE]
        return self.rounds >= ALWAYS_FAILS_ROUNDS + ROUNDS_PER_PASS * passes


@dataclass(eq=False)
class FailureCase:
    """All failures with one anomaly and crash reason, and how often each arm had it in their repetitions."""

    failure: Identity
    arms: Sequence[str]
    shown: dict[str, ObservedRun] = field(default_factory=dict)
    """This maps each arm to its latest run with the failure."""
    total: RoundTally = field(default_factory=RoundTally)
    """This counts the rounds of all schedules."""
    schedules: list[RoundTally] = field(default_factory=list)
    """Each failed run's schedule is also counted apart, so that an old failure does not dilute a new one."""
    is_starved: bool = True
    """This is true if a lack of CPU time may explain every failed run that was examined for this case."""
    passed_alone: int = 0
    """This many repetitions passed without a run of the base. They can clear a failure, but prove none new."""
    is_new: bool = False
    """This is true once the change is known to cause the failure, alone or in an upgrade."""

    @property
    def failed_arm(self) -> str:
        """The arm in which the failure was found."""
        return self.arms[-1]

    @property
    def run(self) -> ObservedRun:
        """The latest run of the failed arm that had the failure."""
        return self.shown[self.failed_arm]

    def see(self, runs: Round) -> list[str]:
        """Note the runs that have the failure, and return their arms."""
        failed_runs = {arm: run for arm, run in runs.items() if run.has(self.failure)}
        self.shown |= failed_runs
        return list(failed_runs)

    def count(self, runs: Round, schedule: RoundTally) -> None:
        """Count a round in the total and in ``schedule``. Skip it unless all its runs have a known outcome."""
        failed_arms = self.see(runs)
        if not all(run.counts for run in runs.values()):
            return
        if not schedule.rounds:
            self.schedules.append(schedule)
        for tally in (self.total, schedule):
            tally.rounds += 1
            tally.failed.update(failed_arms)
        level = P_NEW_IF_BASE_FAILS if self.total.failed[BASE] else P_NEW
        if self.is_more_frequent(self.failed_arm, level):
            self.is_new = True

    def is_more_frequent(self, arm: str, level: float) -> bool:
        """Return whether an arm fails significantly more often than the base, in all rounds or under one schedule.

        Each further schedule is a further test. It needs a stricter level, so that false positives do not add up.
        """
        level_of_total = level / max(1, len(self.schedules))
        if self.total.p_value(arm) <= level_of_total:
            return True
        for number, schedule in enumerate(self.schedules, 1):
            level_of_schedule = level / number**2
            if schedule.p_value(arm) <= level_of_schedule:
                return True
        return False

    @property
    def looks_new(self) -> bool:
        """Whether the rounds so far speak against the failed arm, even if they prove nothing yet."""
        is_far_ahead = any(schedule.lead(self.failed_arm) > 1 / 2 for schedule in self.schedules)
        return is_far_ahead or self.is_more_frequent(self.failed_arm, P_LOOKS_NEW)

    @property
    def evidence(self) -> str:
        """A sentence that says how often each arm had the failure.

        It names a side effect, because a finding describes the run's worst anomaly, whose counts may differ.
        """
        signature = self.failure.sign
        subject = f"the side effect {signature}" if signature in self.run.side_effects else "the failure"
        counts = [f"{ARM_NAMES[arm]} in {self.total.failed[arm]}" for arm in reversed(self.arms)]
        return f"Of {count(self.total.rounds, 'repetition')}, {subject} occurred with {listing(counts)}."


class Experiment(ABC):
    """Finds the origins of one system's failures. A subclass executes the rounds.

    ``accepted`` has the names of the failures that the base has according to checked-in lines.
    """

    limits: RoundLimits
    is_exact = False
    """This is true if a failed run is certain to fail again. Its failure is then new if the base never has it."""

    def __init__(self, accepted: Collection[str] = ()) -> None:
        self._accepted = accepted
        self._cases: dict[tuple[str, Sequence[str]], FailureCase] = {}
        """Each case is stored under the name of its failure and its arms."""
        self._failed_base_runs: list[ObservedRun] = []

    @abstractmethod
    def repeat(self, run: ObservedRun, arms: Sequence[str], done: int) -> Sequence[Round]:
        """Execute and return one or more rounds that follow the first ``done``. Return none if the time is up."""

    def saw_on_base(self, run: ObservedRun) -> None:
        """Remember the failures of a run of the base."""
        if run.anomalies:
            self._failed_base_runs.append(run)

    def base_has(self, failure: Identity) -> bool:
        """Return whether any run of the base had this failure, under whichever schedule."""
        return any(run.has(failure) for run in self._failed_base_runs)

    def is_accepted(self, case: FailureCase) -> bool:
        return self.name_of(case.failure) in self._accepted

    def name_of(self, failure: Identity) -> str:
        """Return a failure's name, as a checked-in line spells it if one accepts the failure."""
        names = names_of(failure)
        return next((name for name in names if name in self._accepted), names[0])

    def examine(
        self, run: ObservedRun, arms: Sequence[str] = ALONE, same: Mapping[str, ObservedRun] = {}
    ) -> list[FailureCase]:
        """Repeat a run until each of its anomalies is decided, one is new, or the time is up.

        ``same`` maps the other arms to their results for exactly this run. A failure that the base has there
        needs no repetition.
        The result is the first new case if there is one, and otherwise all cases that are worth a finding.
        """
        return self._compare_arms(run, arms, same, is_suspect=False)

    def _compare_arms(
        self, run: ObservedRun, arms: Sequence[str], same: Round, *, is_suspect: bool
    ) -> list[FailureCase]:
        """Do what ``examine`` describes, under the schedule of this one run.

        A run ``is_suspect`` if its failure may have another cause than the base's failures under other schedules.
        Only failures of the base under this schedule then reduce the number of rounds.
        """
        failures = [run.failure(signature) for signature in run.anomalies]
        main_failures = [failure for failure in failures if failure.sign not in run.side_effects]
        main_cases = [self._add_to_case(failure, run, arms) for failure in main_failures]
        side_effects = [self._add_to_case(Identity(signature), run, arms) for signature in run.side_effects]
        # The reason of a crash may vary from run to run, so its anomaly is also counted without it.
        crash_signatures = [case.failure.sign for case in main_cases if case.failure.crash]
        crashes = [self._add_to_case(Identity(signature), run, arms) for signature in crash_signatures]
        cases = list(dict.fromkeys([*main_cases, *side_effects, *crashes]))

        self._see_base_runs([same])
        tallies: dict[FailureCase, RoundTally] = {}
        for case in cases:
            failed_arms = case.see(same)
            if BASE not in failed_arms:
                tallies[case] = RoundTally()

        rounds_done = 0
        while not any(case.is_new for case in cases):
            rounds_by_case = [
                self._rounds_needed(run, case, tally, is_main=case in main_cases, is_suspect=is_suspect)
                for case, tally in tallies.items()
            ]
            rounds_needed = max(rounds_by_case, default=0)
            if self._unexplained_side_effects(main_cases, side_effects):
                rounds_needed = max(rounds_needed, ROUNDS_TO_CLEAR)
            if rounds_done >= rounds_needed:
                break
            rounds = self.repeat(run, arms, rounds_done)
            if not rounds:
                break
            self._count_rounds(rounds, tallies)
            rounds_done += len(rounds)

        if self.is_exact:  # The failed run is proof enough, however seldom other seeds fail.
            for case in main_cases:
                if not self.base_has(case.failure):
                    case.is_new = True
        return self._cases_to_report(cases, main_cases, side_effects)

    def _add_to_case(self, failure: Identity, run: ObservedRun, arms: Sequence[str]) -> FailureCase:
        """Add a failed run to the case of one of its failures, and return that case. The first run creates it."""
        case = self._cases.setdefault((f"{failure.sign} {failure.key}", arms), FailureCase(failure, arms))
        case.shown.setdefault(case.failed_arm, run)
        case.passed_alone = max(case.passed_alone, run.passed_alone)
        if not run.is_dismissible:
            case.is_starved = False
        return case

    def _see_base_runs(self, rounds: Iterable[Round]) -> None:
        for runs in rounds:
            if BASE in runs:
                self.saw_on_base(runs[BASE])

    def _rounds_needed(
        self, run: ObservedRun, case: FailureCase, schedule: RoundTally, *, is_main: bool, is_suspect: bool
    ) -> int:
        """Return the total number of rounds that a schedule needs for one failure, judging by its rounds so far."""
        limits = self.limits
        if case.looks_new and schedule.may_lean(case.failed_arm):
            return limits.if_leaning

        recurrences = schedule.failed[case.failed_arm]
        base_failures = schedule.failed[BASE]
        base_has_failure = base_failures > 0 if is_suspect else self.base_has(case.failure)
        cannot_be_worse = schedule.base_always_fails or (base_has_failure and case.total.base_always_fails)
        if not is_main or cannot_be_worse:
            return 1

        recurs_without_base = recurrences > 0 and not base_has_failure
        if recurs_without_base and not self.is_exact:
            return limits.if_leaning
        is_known = base_has_failure or self.is_accepted(case)
        if not is_known:
            repetitions = ROUNDS_TO_CLEAR if case.is_starved else limits.if_unknown
            return repetitions - run.passed_alone

        # The change may still have made a known failure more frequent.
        has_always_recurred = recurrences == schedule.rounds
        if has_always_recurred:
            return limits.if_leaning
        return limits.if_unknown if recurrences > base_failures else limits.if_known

    def _unexplained_side_effects(
        self, main_cases: Sequence[FailureCase], side_effects: Sequence[FailureCase]
    ) -> list[FailureCase]:
        """Return the side effects that the base lacks, although it has the failures that would explain them."""
        # A case has ``schedules`` once one of its rounds has been counted.
        main_cases_are_old = all(self.base_has(case.failure) and case.schedules for case in main_cases)
        if not main_cases_are_old:
            return []
        return [case for case in side_effects if not self.base_has(case.failure)]

    def _count_rounds(self, rounds: Sequence[Round], tallies: Mapping[FailureCase, RoundTally]) -> None:
        """Count rounds of one schedule. ``tallies`` has that schedule's tally for each case."""
        self._see_base_runs(rounds)
        for runs in rounds:
            for case, tally in tallies.items():
                case.count(runs, tally)

    def _cases_to_report(
        self,
        cases: Sequence[FailureCase],
        main_cases: Sequence[FailureCase],
        side_effects: Sequence[FailureCase],
    ) -> list[FailureCase]:
        """Return the first new case alone. Without one, return the main cases and others that may be new."""
        for case in cases:
            if case.is_new:
                return [case]
        unexplained = self._unexplained_side_effects(main_cases, side_effects)
        recurring = [case for case in unexplained if case.total.failed]
        return [case for case in cases if case in main_cases or case in recurring or case.looks_new]

    def origin(self, case: FailureCase) -> Origin:
        """Return a case's origin according to all runs so far."""
        if case.is_new:
            return "new" if self._change_fails_alone(case) else "mixed"
        if case.looks_new:
            return "undecided"
        if self.base_has(case.failure):
            return "old"
        has_recurred = bool(case.total.failed)
        passes = case.total.rounds + case.passed_alone
        is_cleared = case.is_starved and not has_recurred and passes >= ROUNDS_TO_CLEAR
        return "starved" if is_cleared else "undecided"

    def _change_fails_alone(self, case: FailureCase) -> bool:
        """Return whether a new failure needs no node of the base."""
        if case.arms == ALONE or case.is_more_frequent(CHANGE, P_LOOKS_NEW):
            return True
        return CHANGE in case.shown and not self.base_has(case.failure)
