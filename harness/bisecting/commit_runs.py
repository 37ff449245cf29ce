"""Builds commits, and repeats a failure's reproducer on them."""

from __future__ import annotations

import shutil
from dataclasses import replace as replace_fields

from msgspec.structs import replace

from harness.bisecting.history import History
from harness.bisecting.search import Search
from harness.errors import UsageError
from harness.failures.record import Record
from harness.failures.repeating import Trial, Trials, attempt
from harness.gating.versions.commit_builds import at_version
from harness.planning import versions
from harness.planning.plan import make_plan
from harness.planning.spec import RunSpec
from harness.planning.system_registry import under_test
from harness.storage.bisection import Counts

SIMULATED_RATE_MAX = 0.05
"""Simulated runs are cheap, and often fail much more rarely with other seeds than their record suggests."""
REAL_RATE_MIN = 0.2
"""Real runs are slow, and a reproducer often fails far more often than the random runs that its record counts."""
AHEAD_MAX = 4
"""Free clusters make up to this many times the runs that the search has asked for. More would only slow those."""


def search_for(record: Record, spec: RunSpec, history: History) -> Search:
    """Return a search for a failure whose reproducer is ``spec``."""
    failed, runs = record.rate
    rate = (failed + 1) / (runs + 2)
    expected = min(rate, SIMULATED_RATE_MAX) if spec.simulated else max(rate, REAL_RATE_MIN)
    return Search(history, expected, lowest_rate=rate)


class CommitRuns:
    """``spec`` is the reproducer for the working tree, whose client and checks test every commit."""

    def __init__(self, trials: Trials, spec: RunSpec) -> None:
        self._trials, self._spec = trials, spec
        self._built: dict[str, tuple[RunSpec, Trials]] = {}

    def build(self, commit: str) -> None:
        """Raises UsageError if the commit does not build, or cannot show the failure."""
        spec = at_version(self._spec, commit, lambda _: None)
        if under_test(
            spec
        ).can_simulate:  # With its own invariants, the commit that added one would be blamed.
            spec = replace(spec, checks_from=str(versions.root_of(versions.source_of(spec))))
            if (key := self._trials.record.key) in _invariants(self._spec) - _invariants(spec):
                raise UsageError(f"the {key} does not fit this commit's code")
        make_plan(spec)
        directory = self._trials.directory / versions.label(commit)
        self._built[commit] = spec, replace_fields(self._trials, directory=directory)

    def run(self, commit: str, done: int, runs: int) -> Counts:
        """Make ``runs`` more runs of a commit that is built and has had ``done``. Stop early after a failure."""
        spec, trials = self._built[commit]
        counts, at_once = Counts(), min(trials.at_once(spec), AHEAD_MAX * runs)
        for first in range(done, done + runs, at_once):
            if trials.is_over or counts.failed:
                break
            for trial in trials.run([attempt(spec, number) for number in range(first, first + at_once)]):
                if trial.result != "unclear" or not trials.is_over:
                    counts.add(_counted(trial))
                if trial.result == "absent" and trial.directory:
                    shutil.rmtree(trial.directory, ignore_errors=True)
        return counts


def _invariants(spec: RunSpec) -> set[str]:
    """Return the keys of the failures that a protocol's invariants can report."""
    system = under_test(spec)
    invariants = (*system.invariants, *system.step_invariants)
    return {
        f"invariant {getattr(invariant, '__name__', type(invariant).__name__)}" for invariant in invariants
    }


def _counted(trial: Trial) -> Counts:
    """After a crash or a total outage, the rest of a run may not reach the failure."""
    if trial.result == "shown":
        return Counts(failed=1)
    for other in trial.failures:
        if other.crash or other.is_total_outage or trial.spec.stop_on_violation:
            return Counts(ended_by={other.id: 1})
    return Counts(passed=1) if trial.result == "absent" else Counts(unknown=1, problem=trial.why)
