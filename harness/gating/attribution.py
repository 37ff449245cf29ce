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
from harness.limitations import Kind, Limitation
from harness.planning.spec import RunSpec
from splitbrain_io.english import count, listing

BASE, CHANGE, MIXED = "base", "change", "mixed"
ALONE, UPGRADING = (BASE, CHANGE), (BASE, CHANGE, MIXED)
"""the arms of an experiment, of which the last has failed"""
WORDS = {BASE: "the base", CHANGE: "the change", MIXED: "both versions together"}
SURE = 0.005
"""the level of Fisher's test, which five failures against none reach"""
SURE_OF_RISE = SURE / 4
"""the level if the base has failed too. Every gate may then meet the failure, and test it in many rounds"""
LEANING = 0.11
"""At this level a failure looks more frequent, as do three against none. It is then neither old nor acceptable."""
ROUNDS_TO_CLEAR = 11
"""a failure that recurs in 30 % of its repetitions stays away from this many in 2 % of the cases"""
CONSTANT_ROUNDS, ROUNDS_PER_PASS = 6, 4
"""A change is not much worse if the base fails this many rounds, and so many more for each one that it passes.
A base that fails half of its runs does that in 3 % of the cases.
"""
OLD_FAILURES = Limitation(
    Kind.OLD_FAILURES,
    "the base's own failures can hide a new one",
    "fix them first, or review the change by hand",
)

Origin = Literal["new", "mixed", "old", "starved", "undecided"]
"""What causes a failure: the change, only both versions together, the base too, a lack of CPU; or it is not known."""


@dataclass(frozen=True)
class ObservedRun:
    """What a run has shown. ``spec`` repeats it with the same schedule."""

    spec: RunSpec
    directory: Path = Path()
    anomalies: Sequence[str] = ()
    """as ``checker:anomaly``, the worst first"""
    unknown: str = ""
    """why it has no verdict; empty if it has one"""
    why: str = ""
    side_effects: Sequence[str] = ()
    """the anomalies that probably follow from a worse one, and so matter only if they recur"""
    is_doubtful: bool = False
    """whether a lack of CPU may explain all anomalies"""
    failures: Sequence[Identity] = ()
    is_checked: bool = False
    """whether the checkers accepted its history, and it has no verdict only because it did less than was planned"""
    repeated_lines: frozenset[str] = frozenset()
    """what nodes kept logging during its outage"""

    @property
    def counts(self) -> bool:
        """Whether it is known to have failed or not, so that it counts in a comparison."""
        return self.is_checked or not self.unknown

    @property
    def is_definite(self) -> bool:
        """Whether its worst failure is a crash or a wrong result, which no slow machine can cause."""
        if not self.anomalies:
            return False
        worst = self.failure(self.anomalies[0])
        return bool(worst.crash) or not declared.of_signature(worst.sign).is_timing

    def failure(self, signature: str) -> Identity:
        """Return one of its anomalies, with the reason of the crash that it belongs to, if there was one."""
        return Identity(
            signature, crash=next((one.crash for one in self.failures if signature in one.signs), "")
        )

    def has(self, failure: Identity) -> bool:
        """Return whether it had this failure. A crash for another reason is another failure."""
        own = map(self.failure, self.anomalies)
        return any(failure.matches(one) for one in own if one.crash or not failure.crash)


Round = Mapping[str, ObservedRun]
"""one run of each arm"""


class RoundLimits(NamedTuple):
    """How many rounds the schedule of a failed run gets."""

    if_known: int
    """if the base has the failure, or a line says so"""
    if_unknown: int
    if_leaning: int
    """if the change looks worse, or the failure has recurred and the base has never had it"""


@dataclass
class RoundTally:
    rounds: int = 0
    failed: Counter[str] = field(default_factory=Counter)

    def p_value(self, arm: str) -> float:
        """Return the chance that an arm which is as good as the base fails this much more often."""
        return fisher(self.failed[BASE], self.failed[arm], (self.rounds, self.rounds))

    def lead(self, arm: str) -> float:
        """Return in which share of the rounds an arm has failed more often than the base."""
        return (self.failed[arm] - self.failed[BASE]) / max(1, self.rounds)

    def may_lean(self, arm: str) -> bool:
        """Return whether further rounds of this schedule may add to the evidence against an arm."""
        return not self.rounds or (self.lead(arm) > 0 and not self.base_always_fails)

    @property
    def base_always_fails(self) -> bool:
        """Whether the base fails so often that the change cannot be much worse."""
        passes = self.rounds - self.failed[BASE]
        return self.rounds >= CONSTANT_ROUNDS + ROUNDS_PER_PASS * passes


@dataclass(eq=False)
class FailureCase:
    """All failures with one anomaly and crash reason, and how often each arm had it in their repetitions."""

    failure: Identity
    arms: Sequence[str]
    shown: dict[str, ObservedRun] = field(default_factory=dict)
    """for each arm, its latest run with the failure"""
    total: RoundTally = field(default_factory=RoundTally)
    schedules: list[RoundTally] = field(default_factory=list)
    """the part of ``total`` that each failed run has led to, so that an old failure does not dilute a new one"""
    is_starved: bool = True
    """whether a lack of CPU may explain each of those runs"""
    is_new: bool = False
    """whether the change is known to cause it, alone or in an upgrade"""

    @property
    def run(self) -> ObservedRun:
        return self.shown[self.arms[-1]]

    def see(self, runs: Round) -> list[str]:
        """Note the runs that have the failure, and return their arms."""
        failed = {arm: run for arm, run in runs.items() if run.has(self.failure)}
        self.shown |= failed
        return list(failed)

    def count(self, runs: Round, schedule: RoundTally) -> None:
        """Count a round of one of the ``schedules``, unless it is open whether one of its runs has failed."""
        failed = self.see(runs)
        if not all(run.counts for run in runs.values()):
            return
        if not schedule.rounds:
            self.schedules.append(schedule)
        for tally in (self.total, schedule):
            tally.rounds += 1
            tally.failed.update(failed)
        level = SURE_OF_RISE if self.total.failed[BASE] else SURE
        self.is_new |= self.is_more_frequent(self.arms[-1], level)

    def is_more_frequent(self, arm: str, level: float) -> bool:
        """Test all rounds together, and each schedule. Later ones need more, so that chance does not add up."""
        if self.total.p_value(arm) <= level / max(1, len(self.schedules)):
            return True
        numbered = enumerate(self.schedules, 1)
        return any(tally.p_value(arm) <= level / number**2 for number, tally in numbered)

    @property
    def looks_new(self) -> bool:
        arm = self.arms[-1]
        is_ahead = any(tally.lead(arm) > 1 / 2 for tally in self.schedules)
        return is_ahead or self.is_more_frequent(arm, LEANING)

    @property
    def evidence(self) -> str:
        counts = [f"{WORDS[arm]} in {self.total.failed[arm]}" for arm in reversed(self.arms)]
        return f"Of {count(self.total.rounds, 'repetition')}, the failure occurred with {listing(counts)}."


class Experiment(ABC):
    """The origins of one system's failures. Checked-in lines say that the base has those named in ``accepted``."""

    limits: RoundLimits
    is_exact = False
    """whether a run that has failed is certain to fail again, so that it is new if the base never fails"""

    def __init__(self, accepted: Collection[str] = ()) -> None:
        self._accepted = accepted
        self._cases: dict[tuple[str, Sequence[str]], FailureCase] = {}
        self._of_base: list[ObservedRun] = []

    @abstractmethod
    def repeat(self, run: ObservedRun, arms: Sequence[str], done: int) -> Sequence[Round]:
        """Execute one or more rounds after the first ``done``; none if the time is up."""

    def is_suspect(self) -> bool:
        """Return whether the run under examination may have another cause than the base's failures elsewhere."""
        return False

    def saw_on_base(self, run: ObservedRun) -> None:
        if run.anomalies:
            self._of_base.append(run)

    def base_has(self, failure: Identity) -> bool:
        """Return whether any run of the base had this failure, under whichever schedule."""
        return any(run.has(failure) for run in self._of_base)

    def is_accepted(self, case: FailureCase) -> bool:
        return case.failure.name in self._accepted

    def examine(
        self, run: ObservedRun, arms: Sequence[str] = ALONE, same: Mapping[str, ObservedRun] = {}
    ) -> list[FailureCase]:
        """Repeat a run until each of its anomalies is decided, one is new, or the time is up.

        ``same`` has exactly this run in the other arms. What the base fails there needs no repetition.
        """
        failures = [run.failure(signature) for signature in run.anomalies]
        main = [self._case(one, run, arms) for one in failures if one.sign not in run.side_effects]
        side_effects = [self._case(Identity(signature), run, arms) for signature in run.side_effects]
        # The reason of a crash may vary from run to run, so its anomaly is also counted without it.
        crashes = [self._case(Identity(case.failure.sign), run, arms) for case in main if case.failure.crash]
        cases = list(dict.fromkeys([*main, *side_effects, *crashes]))
        self._see_base([same])
        repeated = {case: RoundTally() for case in cases if BASE not in case.see(same)}
        done = 0
        while not any(case.is_new for case in cases):
            needs = (self._rounds_for(case, tally, is_main=case in main) for case, tally in repeated.items())
            wanted = max(needs, default=0)
            if self._unexplained(main, side_effects):
                wanted = max(wanted, ROUNDS_TO_CLEAR)
            rounds = self.repeat(run, arms, done) if done < wanted else []
            if not rounds:
                break
            self._see_base(rounds)
            for runs in rounds:
                for case, tally in repeated.items():
                    case.count(runs, tally)
            done += len(rounds)
        if self.is_exact:  # the failed run is proof enough, however seldom other seeds fail
            for case in main:
                case.is_new |= not self.base_has(case.failure)
        if new := [case for case in cases if case.is_new]:
            return new[:1]
        recurring = [case for case in self._unexplained(main, side_effects) if case.total.failed]
        return [case for case in cases if case in main or case in recurring or case.looks_new]

    def _unexplained(
        self, main: Sequence[FailureCase], side_effects: Sequence[FailureCase]
    ) -> list[FailureCase]:
        """Return the side effects that the base lacks, although it has the failures that would explain them."""
        is_old = all(self.base_has(case.failure) and case.schedules for case in main)
        return [case for case in side_effects if is_old and not self.base_has(case.failure)]

    def _case(self, failure: Identity, run: ObservedRun, arms: Sequence[str]) -> FailureCase:
        case = self._cases.setdefault((failure.name, arms), FailureCase(failure, arms))
        case.shown.setdefault(arms[-1], run)
        case.is_starved &= run.is_doubtful
        return case

    def _see_base(self, rounds: Iterable[Round]) -> None:
        for runs in rounds:
            if BASE in runs:
                self.saw_on_base(runs[BASE])

    def _rounds_for(self, case: FailureCase, schedule: RoundTally, *, is_main: bool) -> int:
        """Return how many rounds a schedule needs for one of its failures, given those that it has had."""
        limits, arm = self.limits, case.arms[-1]
        if case.looks_new and schedule.may_lean(arm):
            return limits.if_leaning
        is_of_base = bool(schedule.failed[BASE]) if self.is_suspect() else self.base_has(case.failure)
        if not is_main or schedule.base_always_fails or (is_of_base and case.total.base_always_fails):
            return 1
        if schedule.failed[arm] and not (is_of_base or self.is_exact):
            return limits.if_leaning
        if is_of_base or self.is_accepted(case):
            if schedule.failed[arm] == schedule.rounds:
                return limits.if_leaning
            return limits.if_unknown if schedule.failed[arm] > schedule.failed[BASE] else limits.if_known
        return ROUNDS_TO_CLEAR if case.is_starved else limits.if_unknown

    def _change_fails_alone(self, case: FailureCase) -> bool:
        """Return whether a new failure needs no node of the base."""
        if case.arms == ALONE or case.is_more_frequent(CHANGE, LEANING):
            return True
        return CHANGE in case.shown and not self.base_has(case.failure)

    def origin(self, case: FailureCase) -> Origin:
        """Return a case's origin by all runs so far."""
        if case.is_new:
            return "new" if self._change_fails_alone(case) else "mixed"
        if case.looks_new:
            return "undecided"
        if self.base_has(case.failure):
            return "old"
        has_recurred = bool(case.total.failed)
        is_cleared = case.is_starved and not has_recurred and case.total.rounds >= ROUNDS_TO_CLEAR
        return "starved" if is_cleared else "undecided"
