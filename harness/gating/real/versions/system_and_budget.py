"""A system that the gate runs on real clusters, in the versions before and after a change."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field

from msgspec.structs import replace

from harness.gating.known_failures import restart_if_upgrade
from harness.gating.real.changed_lines.breakpoints import LineBreakpoints
from harness.gating.real.changed_lines.python_marks import Marks
from harness.gating.real.versions.used_files import Evidence
from harness.gating.results.minimum_work import FAULT_RUNS, MinimumWork
from harness.gating.versions.builds import Build, Order
from harness.planning.spec import RunSpec
from harness.planning.versions import is_stack

MINUTES = 10.0
"""This is the default budget for a real system."""
STACK_MINUTES = 30.0
"""This is the default budget for a Compose stack."""


@dataclass(frozen=True)
class Choices:
    """What the user has fixed for the runs on real clusters."""

    stated: frozenset[str] = frozenset()
    """The user has set these fields of ``RunSpec``."""
    workloads: Sequence[str] = ()
    nemesis: Sequence[str] = ()
    clusters: int | None = None
    minutes: float | None = None
    min_runs: int | None = None
    min_fault_runs: int | None = None


@dataclass
class Subject:
    """The two versions of a real system, and the means to observe what their runs use."""

    spec: RunSpec
    """This runs the new version."""
    base: str | None
    """This is the old version as a value for ``upgrade_from``, or None if the images or services are the same."""
    choices: Choices = field(default_factory=Choices)
    marks: Marks = field(default_factory=Marks)
    """These marks show which changed lines of Python the nodes execute."""
    marked_version: str | None = None
    """This is the new version with the ``marks``, if there are any."""
    unmeasured: Sequence[str] = ()
    """The gate cannot measure which lines of these changed files are executed."""
    watch: LineBreakpoints = field(default_factory=LineBreakpoints)
    """These breakpoints show which changed lines of compiled programs the nodes execute."""
    is_runtime: bool = False
    """This is true if the change is to Splitbrain's own host for protocols."""
    evidence: Evidence | None = None
    """This collects the files that each version has used. It is None unless both come from the repository."""
    shared: Sequence[str] = ()
    """These parts of a stack differ between the versions, but the base's runs take them from the working tree."""
    base_client: str = ""
    """This is the base's own client file, if the change edits something that the client uses."""
    builds: Sequence[tuple[Order, Build]] = ()
    """With these orders, other machines can repeat the builds of the versions. A stack has none."""
    original_file: str = ""
    """If ``spec`` names a copy of a Compose file, this is the one in the working tree."""

    @property
    def minimum_work(self) -> MinimumWork:
        """The budget, and the work that a pass needs."""
        default_minutes = STACK_MINUTES if is_stack(self.spec) else MINUTES
        minutes = self.choices.minutes or default_minutes
        chosen_fault_runs = self.choices.min_fault_runs
        return MinimumWork(
            runs=self.choices.min_runs or 0,
            fault_runs=FAULT_RUNS if chosen_fault_runs is None else chosen_fault_runs,
            budget_s=60 * minutes,
        )

    @property
    def seconds(self) -> float:
        """The budget in seconds."""
        return self.minimum_work.budget_s

    def marked(self, run: RunSpec) -> RunSpec:
        """Return a run that shows which changed lines it executes."""
        return self.watch.added_to(replace(run, version=self.marked_version or self.spec.version))

    def unmarked(self, run: RunSpec) -> RunSpec:
        """Return a run with the new version as it was built, without marks or breakpoints."""
        return self.watch.removed_from(replace(run, version=self.spec.version))

    def on_change(self, run: RunSpec) -> RunSpec:
        """Return a run for the new version alone. Its nodes restart where they would have changed their version."""
        faults = [restart_if_upgrade(fault) for fault in run.faults]
        return replace(self.unmarked(run), upgrade_from=None, faults=faults)

    def on_base(self, run: RunSpec) -> RunSpec:
        """Return a run for the base alone. Its nodes start on the old version, and stay on it."""
        return replace(self.on_change(run), upgrade_from=self.base, system=self.base_client or run.system)

    def on_both(self, run: RunSpec, prefix: str = "") -> dict[str, RunSpec]:
        """Return the two runs of a pair by their names, of which the base's is the first."""
        return {f"{prefix}base": self.on_base(run), f"{prefix}change": self.on_change(run)}
