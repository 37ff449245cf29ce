"""A system that the gate runs on real clusters, in the versions before and after a change."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field

from msgspec.structs import replace

from harness.gating.real.changed_lines.breakpoints import LineBreakpoints
from harness.gating.real.changed_lines.python_marks import Marks
from harness.gating.real.versions.used_files import Evidence
from harness.gating.results.minimum_work import FAULT_RUNS, MinimumWork
from harness.gating.versions.builds import Build, Order
from harness.planning.spec import RunSpec
from harness.planning.upgrades import is_upgrade
from harness.planning.versions import is_stack
from nemeses.fault import Fault

MINUTES, STACK_MINUTES = 10.0, 30.0
HUNT_SHARE = 0.5
"""the least share of the budget in which the hunt has clusters"""


@dataclass(frozen=True)
class Choices:
    """What the user has fixed for the runs on real clusters."""

    stated: frozenset[str] = frozenset()
    """fields of ``RunSpec``"""
    workloads: Sequence[str] = ()
    nemesis: Sequence[str] = ()
    clusters: int | None = None
    minutes: float | None = None
    min_runs: int | None = None
    min_fault_runs: int | None = None


@dataclass
class Subject:
    """``spec`` runs the new version, and ``base`` is the old one as a value for ``upgrade_from``.

    ``base`` is None if both versions have the same image, or the same services.
    """

    spec: RunSpec
    base: str | None
    choices: Choices = field(default_factory=Choices)
    marks: Marks = field(default_factory=Marks)
    marked_version: str | None = None
    """the new version with the ``marks``, if there are any"""
    unmeasured: Sequence[str] = ()
    """the changed files in which executed lines are not measured"""
    watch: LineBreakpoints = field(default_factory=LineBreakpoints)
    """observes the changed lines of compiled programs"""
    is_runtime: bool = False
    """whether the change is to Splitbrain's own host for protocols"""
    evidence: Evidence | None = None
    """None unless both versions come from the repository"""
    shared: Sequence[str] = ()
    """what differs between two versions of a stack, although the base's runs take it from the working tree"""
    base_client: str = ""
    """the base's own client file, if the change edits something that the client uses"""
    builds: Sequence[tuple[Order, Build]] = ()
    """how other machines can make its versions; empty for a stack"""

    @property
    def floor(self) -> MinimumWork:
        usual = STACK_MINUTES if is_stack(self.spec) else MINUTES
        minutes = self.choices.minutes or usual
        fault_runs = self.choices.min_fault_runs
        return MinimumWork(
            runs=self.choices.min_runs or 0,
            fault_runs=FAULT_RUNS if fault_runs is None else fault_runs,
            budget_s=60 * minutes,
            requires_runs=True,
            requires_fault_runs=fault_runs is not None or minutes >= usual,
            hunt_share=HUNT_SHARE,
        )

    @property
    def seconds(self) -> float:
        return self.floor.budget_s

    def marked(self, run: RunSpec) -> RunSpec:
        """Return a run that shows which changed lines it executes."""
        return self.watch.added_to(replace(run, version=self.marked_version or self.spec.version))

    def unmarked(self, run: RunSpec) -> RunSpec:
        return self.watch.removed_from(replace(run, version=self.spec.version))

    def on_change(self, run: RunSpec) -> RunSpec:
        """Return a run for the new version alone. Its nodes restart where they would have changed their version."""
        return replace(self.unmarked(run), upgrade_from=None, faults=list(map(_without_upgrade, run.faults)))

    def on_base(self, run: RunSpec) -> RunSpec:
        """Return that run for the base alone: its nodes start on the old version, and stay on it."""
        return replace(self.on_change(run), upgrade_from=self.base, system=self.base_client or run.system)


def _without_upgrade(fault: Fault) -> Fault:
    return replace(fault, family="restart", shape="explicit") if is_upgrade(fault.family) else fault
