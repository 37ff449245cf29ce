"""What the questions about one real system share."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field

from harness.gating.attribution import ALONE, FailureCase
from harness.gating.real.executing.runs import RealRun, Runs
from harness.gating.real.failures.repetitions import Attribution
from harness.gating.real.versions.subject import Subject
from harness.hunting.preparing.preparation import Prepared
from harness.planning.spec import RunSpec


@dataclass
class Bench:
    """The two versions, the means to run them, and the failures of the new version so far."""

    subject: Subject
    prepared: Prepared
    runs: Runs
    attribution: Attribution
    counts_syncs: bool = False
    cases: list[FailureCase] = field(default_factory=list)
    """the failures that need no node of the base"""
    without_faults: list[tuple[RealRun, RealRun]] = field(default_factory=list)
    """pairs of runs that show the costs"""
    under_kills: list[tuple[RealRun, RealRun]] = field(default_factory=list)
    """pairs of runs in which nodes were killed, which show the time to fail over"""
    base_failure: RealRun | None = None
    """the base's first run, if the base fails without faults"""
    is_rejected: bool = False
    """whether an answer has a finding that stops the change"""

    @property
    def has_failed(self) -> bool:
        """Whether further runs cannot make the change pass."""
        is_stuck = self.base_failure is not None and any(map(self.attribution.is_open, self.cases))
        return self.is_rejected or self.has_new_failure or is_stuck

    @property
    def has_new_failure(self) -> bool:
        return any(case.is_new for case in self.cases)

    def pair(self, spec: RunSpec) -> tuple[RealRun, RealRun]:
        """Execute a run on each version alone, at the same time."""
        specs = {"base": self.subject.on_base(spec), "change": self.subject.on_change(spec)}
        base, change = self.runs.execute(specs)
        self.compare(base, change)
        return base, change

    def compare(self, base: RealRun, change: RealRun) -> None:
        """Examine a failure of the change, unless the base has it too and so proves it old."""
        self.attribution.saw_on_base(base)
        if self.attribution.shared or not all(
            base.has(change.failure(signature)) for signature in change.anomalies
        ):
            self.examine(change)

    def observe(self, runs: Sequence[RealRun]) -> None:
        """Note what these runs have used. Raises UsageError if a version did not run its own code."""
        if evidence := self.subject.evidence:
            evidence.add(runs)
            evidence.check_copies()
            if any(run.is_valid and run.spec.upgrade_from is None for run in runs):
                evidence.check_use()
            self.attribution.shared = [*self.subject.shared, *evidence.shared()]

    def examine(self, run: RealRun) -> None:
        """Attribute the failures of a run of the change, if it has any."""
        if not run.anomalies:
            return
        self.cases.extend(self.attribute(run, ALONE))
        self.stop_if_failed()

    def attribute(self, run: RealRun, arms: Sequence[str]) -> list[FailureCase]:
        """Repeat a failed run. A new failure of another run ends that, and makes its result needless."""
        cases = [] if self.has_new_failure else self.attribution.examine(run, arms)
        return [] if self.has_new_failure else cases

    def stop_if_failed(self) -> None:
        """End the runs of all questions if they can no longer make the change pass."""
        if self.has_failed:
            self.runs.stop()
