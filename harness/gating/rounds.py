"""Runs of one schedule on several versions, and how often each version has failed in them.

A *round* is one run in each *arm*: on the base, on the change, and for an upgrade on both together. A ``Backend``
executes rounds, in the simulator or on real clusters.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path

from harness.comparing.significance import fisher
from harness.diagnosis.identity import Identity
from harness.planning.spec import RunSpec

BASE = "base"
CHANGE = "change"
MIXED = "mixed"
ALONE = (BASE, CHANGE)
"""These arms examine a failure of the change alone. In any sequence of arms, the last is the one that has failed."""
UPGRADING = (BASE, CHANGE, MIXED)
"""These arms examine a failure of an upgrade, in which both versions ran together."""
P_LEANS = 0.11
"""At this p-value, which three failures against none reach, a comparison is worth all its rounds."""
ROUNDS_MIN = 3
ROUNDS_IF_AHEAD = 8
"""A schedule gets this many rounds if the change has failed more often than the base, however slightly."""
ALWAYS_FAILS_ROUNDS = 7
"""If the base fails this many rounds and passes none, the change cannot be much worse."""
ROUNDS_PER_PASS = 4
"""Each round that the base passes adds this many to ``ALWAYS_FAILS_ROUNDS``.

A base that fails half of its runs then seems to fail constantly in 1 % of the cases.
"""
USUAL_S = 30.0
"""A schedule that lasts longer than this must fail more often to be worth its time."""


@dataclass(frozen=True)
class ObservedRun:
    """What a run has shown. ``spec`` repeats it with the same schedule."""

    spec: RunSpec
    directory: Path = Path()
    failures: Sequence[Identity] = ()
    """The worst comes first."""
    unknown: str = ""
    """This says why the run has no verdict. It is empty if the run has one."""
    why: str = ""
    is_doubtful: bool = False
    """This is true if a lack of CPU time may explain all failures."""
    is_checked: bool = False
    """This is true if the checkers accepted the history, and the run is unknown only because it did too little."""

    @property
    def counts(self) -> bool:
        """Whether the run counts in a comparison, which requires knowing whether it has failed."""
        return self.is_checked or not self.unknown

    @property
    def has_files(self) -> bool:
        return self.directory != Path()


Round = Mapping[str, ObservedRun]
"""A round maps each arm to its run."""


class Backend(ABC):
    """Executes runs on the versions of one system."""

    is_exact = False
    """This is true if a failed run is certain to fail again."""
    has_base = True
    """This is false if the base cannot be run, or fails without faults. Nothing is repeated then."""
    shared: Sequence[str] = ()
    """The change edits these files, but the base uses them too. A failure of the base then proves nothing."""

    @property
    def is_stopped(self) -> bool:
        """Whether the change has failed for another reason, which has cut off all runs."""
        return False

    @abstractmethod
    def in_arm(self, spec: RunSpec, arm: str) -> RunSpec:
        """Return the same run on the versions of an arm."""

    @abstractmethod
    def execute(self, specs: Sequence[RunSpec], arms: Sequence[str]) -> list[Round]:
        """Execute a round of each run. Return none if the gate's time is up."""

    @abstractmethod
    def rounds_max(self, spec: RunSpec) -> int:
        """Return how many rounds a failed run gets at most."""

    def at_once(self, spec: RunSpec) -> int:
        """Return how many such runs are best executed together."""
        del spec
        return 1

    def stronger(self, run: ObservedRun, failure: Identity) -> list[RunSpec]:
        """Return other schedules under which a run's failure may be more frequent, the most promising first."""
        del run, failure
        return []


@dataclass(eq=False)
class RoundTally:
    """A number of rounds, and in how many of them each arm had one particular failure."""

    rounds: int = 0
    failed: Counter[str] = field(default_factory=Counter)

    def leans(self, arm: str) -> bool:
        """Return whether an arm has two failures more than the base, or one more while either is constant."""
        is_constant = self.failed[arm] == self.rounds or not self.failed[BASE]
        return self.failed[arm] - self.failed[BASE] >= (1 if is_constant else 2)

    def p_value(self, arm: str) -> float:
        """Return the chance that an arm which is as good as the base fails this much more often."""
        if self.failed[arm] <= self.failed[BASE]:
            return 1.0
        return fisher(self.failed[BASE], self.failed[arm], (self.rounds, self.rounds))


@dataclass(eq=False, kw_only=True)
class TriedSchedule(RoundTally):
    """The rounds of one schedule. Each is counted apart, so that an old failure does not dilute a new one."""

    spec: RunSpec
    has_failed_before: bool = False
    """This is true for the failed run's own schedule and for a reproducer, which are always compared."""
    first_attempt: int = 1
    """The attempt 0 repeats the run exactly, where that is possible."""
    begun: int = 0

    @property
    def promise(self) -> float:
        """The estimated chance that any version fails, reduced if the schedule is long."""
        failures = max(self.failed.values(), default=0) + (1.0 if self.has_failed_before else 0.5)
        return failures / (self.begun + 1) / max(1.0, self.spec.time_limit / USUAL_S)

    def may_show_rise(self, arm: str) -> bool:
        """Return whether further rounds may show that an arm fails more often than a base that fails too."""
        passes_of_base = self.rounds - self.failed[BASE]
        if self.rounds >= ALWAYS_FAILS_ROUNDS + ROUNDS_PER_PASS * passes_of_base:
            return False
        if self.has_failed_before and self.begun < ROUNDS_MIN:
            return True
        lead = self.failed[arm] - self.failed[BASE]
        if self.rounds and self.failed[arm] == self.rounds:
            return True
        return lead > 0 and (self.rounds < ROUNDS_IF_AHEAD or self.p_value(arm) <= P_LEANS)
