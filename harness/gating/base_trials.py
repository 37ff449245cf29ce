"""Lets the search for a failure's needs (failures/needs.py) make its runs on the base."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from pathlib import Path

from harness.failures.known import Known, shown_in
from harness.failures.record import Record
from harness.failures.repeating import Trial, Trials
from harness.gating.budget import KNOWN, Budget
from harness.gating.rounds import BASE, Backend, ObservedRun
from harness.planning.spec import RunSpec


class BaseTrials(Trials):
    """Runs of the base that may show one failure. ``on_run`` gets each of them."""

    def __init__(
        self,
        known: Known,
        record: Record,
        backend: Backend,
        budget: Budget,
        directory: Path,
        on_run: Callable[[ObservedRun], None],
    ) -> None:
        self.known, self.record, self.directory = known, record, directory
        self.until = budget.repetitions_until(KNOWN)
        self._backend, self._budget, self._on_run = backend, budget, on_run

    @property
    def is_over(self) -> bool:
        return self._budget.now() >= self.until

    def at_once(self, spec: RunSpec) -> int:
        return self._backend.at_once(spec)

    def run(self, specs: Sequence[RunSpec]) -> list[Trial]:
        rounds = self._backend.execute(specs, [BASE])
        if not rounds:
            return [Trial("unclear", spec) for spec in specs]
        return [self._trial_of(spec, runs[BASE]) for spec, runs in zip(specs, rounds, strict=True)]

    def _trial_of(self, spec: RunSpec, run: ObservedRun) -> Trial:
        self._on_run(run)
        failures = self.known.identified(self.record.system, run.failures)
        if shown_in(self.record, failures):
            return Trial("shown", spec, failures)
        return Trial("absent" if run.counts else "unclear", spec, failures, run.unknown)
