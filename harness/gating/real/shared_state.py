"""What the questions about one real system share."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass, field

from msgspec.structs import replace

from harness.gating.attribution import Attribution
from harness.gating.budget import Budget
from harness.gating.known_failures import BaseHistory, KnownFailures
from harness.gating.real.executing.runs import RealRun, Runs
from harness.gating.real.repetitions import RealBackend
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
    without_faults: list[tuple[RealRun, RealRun]] = field(default_factory=list)
    """These pairs of runs show the costs. In each pair, the base's run comes first."""
    under_kills: list[tuple[RealRun, RealRun]] = field(default_factory=list)
    """Nodes were killed in these pairs of runs, so they show the time to fail over."""
    base_failure: RealRun | None = None
    """If the base fails without faults, this is its first run."""
    is_rejected: bool = False
    """This is true once a failed upgrade or a slowdown stops the change."""

    @classmethod
    def of(
        cls,
        subject: Subject,
        prepared: Prepared,
        runs: Runs,
        history: BaseHistory,
        budget: Budget,
        note: Callable[[str], None] = lambda _: None,
    ) -> Bench:
        """Return a bench whose failures have the names that a hunt of the working tree gives them."""
        setup = replace(prepared.space.base, system=subject.original_file or subject.spec.system)
        attribution = Attribution(
            RealBackend(subject, runs), KnownFailures(setup, history), budget, runs.directory, note
        )
        return cls(subject, prepared, runs, attribution)

    @property
    def has_failed(self) -> bool:
        """Whether further runs cannot make the change pass."""
        return self.is_rejected or self.attribution.is_decided

    @property
    def has_new_failure(self) -> bool:
        """Whether the change alone has a failure that the base lacks, and that has ended the gate."""
        attribution = self.attribution
        return attribution.is_decided and any(map(attribution.is_new, attribution.cases))

    def pair(self, spec: RunSpec) -> tuple[RealRun, RealRun]:
        """Execute a run on each version alone, at the same time, and compare their failures."""
        base, change = self.runs.execute(self.subject.on_both(spec))
        self.compare(base, change)
        return base, change

    def compare(self, base: RealRun, change: RealRun) -> None:
        """Take a run of each version."""
        self.attribution.saw_on_base(base)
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
        self.attribution.backend.shared = [*self.subject.shared, *evidence.shared()]

    def examine(self, run: RealRun) -> None:
        """Attribute the failures of a run of the change, if it has any."""
        self.attribution.examine(run)
        self.stop_if_failed()

    def stop_if_failed(self) -> None:
        """End the runs of all questions if they can no longer make the change pass."""
        if self.has_failed:
            self.runs.stop()
