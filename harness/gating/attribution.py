"""Decides whose failure it is, by repeating its schedule on each version and comparing how often they fail.

This is the gate's only such experiment. A *round* is one run in each *arm*: on the base, on the change, and for an
upgrade on both together. origin.py executes rounds in the simulator, and real/attribution.py on real clusters.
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
from harness.diagnosis.identity import Identity
from harness.limitations import Kind, Limitation
from harness.planning.spec import RunSpec
from nemeses.phrases import count, listing

BASE, CHANGE, MIXED = "base", "change", "mixed"
ALONE, UPGRADING = (BASE, CHANGE), (BASE, CHANGE, MIXED)
"""the arms of an experiment, of which the last has failed"""
WORDS = {BASE: "the base", CHANGE: "the change", MIXED: "both versions together"}
SURE = 0.005
"""the level of Fisher's test, which five failures against none reach"""
LEANING = 0.11
"""At this level a failure looks more frequent, as do three against none. It is then neither old nor acceptable."""
ROUNDS_TO_CLEAR = 10
"""a failure that recurs in 30 % of its repetitions stays away from this many in 3 % of the cases"""
OLD_FAILURES = Limitation(
    Kind.OLD_FAILURES,
    "the base's own failures can hide a new one",
    "fix them first, or review the change by hand",
)

Origin = Literal["new", "mixed", "old", "starved", "undecided"]
"""What causes a failure: the change, only both versions together, the base too, a lack of CPU; or it is not known."""


@dataclass(frozen=True)
class Outcome:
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

    def failure(self, sign: str) -> Identity:
        """Return one of its anomalies, with the reason of the crash that it belongs to, if there was one."""
        return Identity(sign, crash=next((one.crash for one in self.failures if sign in one.signs), ""))

    def has(self, failure: Identity) -> bool:
        """Return whether it had this failure. A crash for another reason is another failure."""
        own = map(self.failure, self.anomalies)
        return any(failure.matches(one) for one in own if one.crash or not failure.crash)


Round = Mapping[str, Outcome]
"""one run of each arm"""


class Limits(NamedTuple):
    """How many rounds the schedule of a failed run gets."""

    if_known: int
    """if the base has the failure, or a line says so"""
    if_unknown: int
    if_leaning: int


@dataclass
class Tally:
    rounds: int = 0
    failed: Counter[str] = field(default_factory=Counter)

    def p_value(self, arm: str) -> float:
        """Return the chance that an arm which is as good as the base fails this much more often."""
        return fisher(self.failed[BASE], self.failed[arm], (self.rounds, self.rounds))


@dataclass(eq=False)
class Case:
    """All failures with one anomaly and crash reason, and how often each arm had it in their repetitions."""

    failure: Identity
    arms: Sequence[str]
    shown: dict[str, Outcome] = field(default_factory=dict)
    """for each arm, its latest run with the failure"""
    total: Tally = field(default_factory=Tally)
    schedules: list[Tally] = field(default_factory=list)
    """the part of ``total`` that each failed run has led to, so that an old failure does not dilute a new one"""
    is_starved: bool = True
    """whether a lack of CPU may explain each of those runs"""
    is_new: bool = False
    """whether the change is known to cause it, alone or in an upgrade"""

    @property
    def run(self) -> Outcome:
        return self.shown[self.arms[-1]]

    def see(self, runs: Round) -> list[str]:
        """Note the runs that have the failure, and return their arms."""
        failed = {arm: run for arm, run in runs.items() if run.has(self.failure)}
        self.shown |= failed
        return list(failed)

    def count(self, runs: Round) -> None:
        """Count a round of the latest schedule, unless one of its runs has no verdict."""
        failed = self.see(runs)
        if any(run.unknown for run in runs.values()):
            return
        for tally in (self.total, self.schedules[-1]):
            tally.rounds += 1
            tally.failed.update(failed)
        self.is_new |= self.is_more_frequent(self.arms[-1], SURE)

    def is_more_frequent(self, arm: str, level: float) -> bool:
        """Test all rounds together, and each schedule. Later ones need more, so that chance does not add up."""
        if self.total.p_value(arm) <= level / max(1, len(self.schedules)):
            return True
        numbered = enumerate(self.schedules, 1)
        return any(tally.p_value(arm) <= level / number**2 for number, tally in numbered)

    @property
    def looks_new(self) -> bool:
        if not self.schedules:
            return False
        latest = self.schedules[-1]
        excess = latest.failed[self.arms[-1]] - latest.failed[BASE]
        return 2 * excess > latest.rounds or self.is_more_frequent(self.arms[-1], LEANING)

    @property
    def evidence(self) -> str:
        counts = [f"{WORDS[arm]} in {self.total.failed[arm]}" for arm in reversed(self.arms)]
        return f"Of {count(self.total.rounds, 'repetition')}, the failure occurred with {listing(counts)}."


class Experiment(ABC):
    """The origins of one system's failures. Checked-in lines say that the base has those named in ``accepted``."""

    limits: Limits
    is_exact = False
    """whether a run that has failed is certain to fail again, so that it is new if the base never fails"""

    def __init__(self, accepted: Collection[str] = ()) -> None:
        self._accepted = accepted
        self._cases: dict[tuple[str, Sequence[str]], Case] = {}
        self._of_base: list[Outcome] = []

    @abstractmethod
    def repeat(self, run: Outcome, arms: Sequence[str], done: int) -> Sequence[Round]:
        """Execute one or more rounds after the first ``done``; none if the time is up."""

    def saw_on_base(self, run: Outcome) -> None:
        if run.anomalies:
            self._of_base.append(run)

    def base_has(self, failure: Identity) -> bool:
        """Return whether any run of the base had this failure, under whichever schedule."""
        return any(run.has(failure) for run in self._of_base)

    def is_accepted(self, case: Case) -> bool:
        return case.failure.name in self._accepted

    def examine(
        self, run: Outcome, arms: Sequence[str] = ALONE, same: Mapping[str, Outcome] = {}
    ) -> list[Case]:
        """Repeat a run until each of its anomalies is decided, one is new, or the time is up.

        ``same`` has exactly this run in the other arms. What the base fails there needs no repetition.
        """
        failures = [run.failure(sign) for sign in run.anomalies]
        main = [self._case(one, run, arms) for one in failures if one.sign not in run.side_effects]
        side_effects = [self._case(Identity(sign), run, arms) for sign in run.side_effects]
        # The reason of a crash may vary from run to run, so its anomaly is also counted without it.
        crashes = [self._case(Identity(case.failure.sign), run, arms) for case in main if case.failure.crash]
        cases = list(dict.fromkeys([*main, *side_effects, *crashes]))
        self._see_base([same])
        repeated = [case for case in cases if BASE not in case.see(same)]
        for case in repeated:
            case.schedules.append(Tally())
        done = 0
        while not any(case.is_new for case in cases):
            wanted = max((self._rounds_for(case, is_main=case in main) for case in repeated), default=0)
            if self._unexplained(main, side_effects):
                wanted = max(wanted, ROUNDS_TO_CLEAR)
            rounds = self.repeat(run, arms, done) if done < wanted else []
            if not rounds:
                break
            self._see_base(rounds)
            for runs in rounds:
                for case in repeated:
                    case.count(runs)
            done += len(rounds)
        if self.is_exact:  # the failed run is proof enough, however seldom other seeds fail
            for case in main:
                case.is_new |= not self.base_has(case.failure)
        if new := [case for case in cases if case.is_new]:
            return new[:1]
        recurring = [case for case in self._unexplained(main, side_effects) if case.total.failed]
        return [case for case in cases if case in main or case in recurring or case.looks_new]

    def _unexplained(self, main: Sequence[Case], side_effects: Sequence[Case]) -> list[Case]:
        """Return the side effects that the base lacks, although it has the failures that would explain them."""
        is_old = all(self.base_has(case.failure) and case.schedules for case in main)
        return [case for case in side_effects if is_old and not self.base_has(case.failure)]

    def _case(self, failure: Identity, run: Outcome, arms: Sequence[str]) -> Case:
        case = self._cases.setdefault((failure.name, arms), Case(failure, arms))
        case.shown[arms[-1]] = run
        case.is_starved &= run.is_doubtful
        return case

    def _see_base(self, rounds: Iterable[Round]) -> None:
        for runs in rounds:
            if BASE in runs:
                self.saw_on_base(runs[BASE])

    def _rounds_for(self, case: Case, *, is_main: bool) -> int:
        if case.looks_new:
            return max(self.limits.if_leaning, self.limits.if_unknown)
        if not is_main:
            return 1
        base_always_fails = case.total.rounds > 1 and case.total.failed[BASE] == case.total.rounds
        if base_always_fails:  # the change cannot fail more often
            return 1
        if self.base_has(case.failure) or self.is_accepted(case):
            latest = case.schedules[-1].failed
            return self.limits.if_unknown if latest[case.arms[-1]] > latest[BASE] else self.limits.if_known
        return ROUNDS_TO_CLEAR if case.is_starved else self.limits.if_unknown

    def _change_fails_alone(self, case: Case) -> bool:
        """Return whether a new failure needs no node of the base."""
        if case.arms == ALONE or case.is_more_frequent(CHANGE, LEANING):
            return True
        return CHANGE in case.shown and not self.base_has(case.failure)

    def origin(self, case: Case) -> Origin:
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
