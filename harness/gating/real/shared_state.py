"""What the questions about one real system share."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field

from harness.gating.attribution import ALONE, FailureCase
from harness.gating.real.executing.runs import RealRun, Runs
from harness.gating.real.failures.repetitions import Attribution
from harness.gating.real.versions.system_and_budget import Subject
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
    """This is true if the runs that measure costs count the nodes' syncs."""
    cases: list[FailureCase] = field(default_factory=list)
    """The new version had these failures in clusters without any node of the base."""
    without_faults: list[tuple[RealRun, RealRun]] = field(default_factory=list)
    """These pairs of runs show the costs. In each pair, the base's run comes first."""
    under_kills: list[tuple[RealRun, RealRun]] = field(default_factory=list)
    """Nodes were killed in these pairs of runs, so they show the time to fail over."""
    base_failure: RealRun | None = None
    """If the base fails without faults, this is its first run."""
    is_rejected: bool = False
    """This is true once a failed upgrade or a slowdown stops the change."""

    @property
    def has_failed(self) -> bool:
        """Whether further runs cannot make the change pass."""
        has_undecidable_failure = False
        if self.base_failure is not None:  # Without a base that works, an open case stays open.
            has_undecidable_failure = any(self.attribution.is_open(case) for case in self.cases)
        return self.is_rejected or self.has_new_failure or has_undecidable_failure

    @property
    def has_new_failure(self) -> bool:
        return any(case.is_new for case in self.cases)

    def pair(self, spec: RunSpec) -> tuple[RealRun, RealRun]:
        """Execute a run on each version alone, at the same time, and compare their failures."""
        specs = {"base": self.subject.on_base(spec), "change": self.subject.on_change(spec)}
        base, change = self.runs.execute(specs)
        self.compare(base, change)
        return base, change

    def compare(self, base: RealRun, change: RealRun) -> None:
        """Examine a failure of the change, unless the base has it too and so proves it old."""
        self.attribution.saw_on_base(base)
        # If the base's runs use changed files too, its failures prove nothing.
        is_base_separate = not self.attribution.shared
        is_proven_old = is_base_separate and all(
            base.has(change.failure(signature)) for signature in change.anomalies
        )
        if not is_proven_old:
            self.examine(change)

    def observe(self, runs: Sequence[RealRun]) -> None:
        """Note which files these runs have used. Raises UsageError if a version did not run its own code."""
        evidence = self.subject.evidence
        if evidence is None:
            return
        evidence.add(runs)
        evidence.check_copies()
        change_has_worked = any(run.is_valid and run.spec.upgrade_from is None for run in runs)
        if change_has_worked:
            evidence.check_use()
        self.attribution.shared = [*self.subject.shared, *evidence.shared()]

    def examine(self, run: RealRun) -> None:
        """Attribute the failures of a run of the change, if it has any."""
        if not run.anomalies:
            return
        self.cases.extend(self.attribute(run, ALONE))
        self.stop_if_failed()

    def attribute(self, run: RealRun, arms: Sequence[str]) -> list[FailureCase]:
        """Repeat a failed run on the ``arms``, and return a case for each of its failures.

        There are no cases if another run has shown a new failure, because the gate then needs no further result.
        """
        if self.has_new_failure:
            return []
        cases = self.attribution.examine(run, arms)
        if (
            self.has_new_failure
        ):  # Another thread has found it meanwhile, and has cut these repetitions short.
            return []
        return cases

    def stop_if_failed(self) -> None:
        """End the runs of all questions if they can no longer make the change pass."""
        if self.has_failed:
            self.runs.stop()
