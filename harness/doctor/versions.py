"""Builds and tries the two versions that a gate would compare."""

from __future__ import annotations

import time
from collections.abc import Callable
from pathlib import Path

from harness.executing.admission import Admission
from harness.gating.budget import Budget
from harness.gating.known_failures import BaseHistory
from harness.gating.real.asking.smoke_runs import FirstRuns
from harness.gating.real.executing.runs import Runs
from harness.gating.real.shared_state import Bench
from harness.gating.real.versions.system_and_budget import Choices, Subject
from harness.gating.real.versions.two_versions import TwoVersions
from harness.gating.scope import scope_of
from harness.gating.versions.changed_files import ChangedFiles
from harness.hunting.preparing.preparation import Prepared
from harness.planning.spec import RunSpec


def subject_of(
    base: str, spec: RunSpec, build: str | None, choices: Choices, store: Path, note: Callable[[str], None]
) -> Subject:
    """Build a system as a gate would, even if the working tree has no change yet. Raises UsageError."""
    outputs = [store.resolve()]
    scope = scope_of(base, [spec], build, choices, outputs, note)
    if spec.simulated:
        return Subject(spec, None, choices)
    if scope.subjects:
        return scope.subjects[0]
    both = TwoVersions(scope.change, scope.commit, ChangedFiles(scope.change, outputs), note)
    return both.subject(spec, build, choices)


def separate(subject: Subject, directory: Path, prepared: Prepared, until: float) -> None:
    """Make a gate's first runs. Raises UsageError if a version runs other files than its own."""
    with Runs(
        Admission(subject.choices.clusters, prepared.space.system), directory / "versions", until
    ) as runs:
        bench = Bench.of(subject, prepared, runs, BaseHistory(), Budget(until - time.monotonic()))
        FirstRuns(bench, subject.spec.seed, lambda _: None).run()
