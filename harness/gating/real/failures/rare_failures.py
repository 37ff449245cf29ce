"""Looks for a schedule under which a failure is frequent, because only then can a few runs compare two versions.

It runs only the version that has failed. These runs choose the schedule, so none of them counts in the comparison.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass
from itertools import count

from msgspec.structs import replace

from harness.errors import UsageError
from harness.gating.attribution import ObservedRun
from harness.gating.real.failures.stronger_schedules import LENGTH_MS, stronger_schedules
from harness.planning.guest import with_timing
from harness.planning.spec import RunSpec
from harness.shrinking.real_candidates import Failure, proof_of

ENOUGH = 3
"""The search ends once a schedule has failed this often, or all together have so many more failures than passes."""
RUNS_MAX = 30
STARVED_RUNS_MAX = 8
"""the most runs without a failure, if a lack of CPU time may explain the first one"""
FIRST_TIMING = 1 << 32
"""In the guest, the comparison has the timings below this one."""
USUAL_S = 1.5 * LENGTH_MS / 1000
"""A longer schedule must fail more often to be worth its time."""


@dataclass
class Candidate:
    spec: RunSpec
    begun: int = 0
    failed: int = 0
    shown: ObservedRun | None = None
    """its latest run with the failure"""

    @property
    def promise(self) -> float:
        """The estimated chance that it fails, for its time. A run that has not ended counts as passed."""
        chance = (self.failed + 0.5) / (self.begun + 1)
        return chance / max(1.0, self.spec.time_limit / USUAL_S)


class FrequencySearch:
    """Tries stronger schedules for one anomaly of a run. ``shows`` says whether a run has that failure."""

    def __init__(self, run: ObservedRun, signature: str, shows: Callable[[ObservedRun], bool]) -> None:
        self._shows = shows
        self._is_doubtful = run.is_doubtful
        self._candidates = [Candidate(spec) for spec in stronger_schedules(*_suspects(run, signature))]
        self._running: list[Candidate] = []
        self._timings = count(FIRST_TIMING)

    @property
    def has_begun(self) -> bool:
        return any(candidate.begun for candidate in self._candidates)

    @property
    def is_over(self) -> bool:
        failures = [candidate.failed for candidate in self._candidates]
        runs = sum(candidate.begun for candidate in self._candidates)
        passes = runs - sum(failures)
        most = STARVED_RUNS_MAX if self._is_doubtful and not any(failures) else RUNS_MAX
        return max(failures) >= ENOUGH or sum(failures) - passes >= ENOUGH or runs >= most

    @property
    def best(self) -> Candidate | None:
        """The most promising schedule that has shown the failure."""
        failing = [candidate for candidate in self._candidates if candidate.failed]
        return max(failing, key=lambda candidate: candidate.failed * candidate.promise, default=None)

    def propose(self, runs: int) -> list[RunSpec]:
        """Return so many runs to execute together. ``record`` must get their outcomes, in this order."""
        self._running = []
        for _ in range(runs):
            candidate = max(self._candidates, key=lambda one: one.promise)
            candidate.begun += 1
            self._running.append(candidate)
        return [with_timing(candidate.spec, next(self._timings)) for candidate in self._running]

    def record(self, outcomes: Sequence[ObservedRun]) -> None:
        for candidate, outcome in zip(self._running, outcomes, strict=True):
            if self._shows(outcome):
                candidate.failed += 1
                candidate.shown = outcome


def _suspects(run: ObservedRun, signature: str) -> tuple[RunSpec, list[int]]:
    """Return the run with each suspect aimed at the role that it has hit, and the positions of the suspects.

    Without a record, as after a failed start, the latest fault is the likeliest cause.
    """
    faults = list(run.spec.faults)
    with suppress(UsageError, OSError):
        if faults and (
            suspects := Failure(run.spec, run.directory, proof_of(run.directory, signature)).suspects()
        ):
            for number, fault in suspects.items():
                faults[number] = fault
            return replace(run.spec, faults=faults), list(suspects)
    return run.spec, list(reversed(range(len(faults))))
