"""What the questions about one real system share."""

from __future__ import annotations

from dataclasses import dataclass, field

from harness.gating.real.attribution import Attribution, Case
from harness.gating.real.runs import Run, Runs
from harness.gating.real.subject import Subject
from harness.hunting.preparation import Prepared
from harness.planning.spec import RunSpec


@dataclass
class Bench:
    """The two versions, the means to run them, and the failures of the new version so far."""

    subject: Subject
    prepared: Prepared
    runs: Runs
    attribution: Attribution
    counts_syncs: bool = False
    cases: list[Case] = field(default_factory=list)
    """the failures that need no node of the base"""
    without_faults: list[tuple[Run, Run]] = field(default_factory=list)
    """pairs of runs that show the costs"""
    under_kills: list[tuple[Run, Run]] = field(default_factory=list)
    """pairs of runs in which nodes were killed, which show the time to fail over"""
    is_rejected: bool = False
    """whether an answer has a finding that stops the change"""

    @property
    def has_failed(self) -> bool:
        return self.is_rejected or self.has_new_failure

    @property
    def has_new_failure(self) -> bool:
        return any(case.is_new for case in self.cases)

    def pair(self, spec: RunSpec) -> tuple[Run, Run]:
        """Execute a run on each version alone, at the same time. Examine a failure that only the change has."""
        specs = {"base": self.subject.on_base(spec), "change": self.subject.on_change(spec)}
        base, change = self.runs.execute(specs)
        self.attribution.saw_on_base(base)
        old = [base.failure(sign) for sign in base.anomalies]
        if not all(any(map(change.failure(sign).matches, old)) for sign in change.anomalies):
            self.examine(change)
        return base, change

    def examine(self, run: Run) -> None:
        if not self.has_new_failure:
            self.cases += self.attribution.examine(run)
