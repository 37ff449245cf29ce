"""Decides whether a failure is gone, by repeating its reproducer as often as its rate requires."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, field

from harness.failures.repeating import Trial, Trials, attempt
from harness.planning.spec import RunSpec

UNCLEAR_MAX = 10
"""The search gives up after this many runs that could not tell, and this many more for each that has passed."""


@dataclass
class Verification:
    """The runs so far, of which ``needed`` must pass."""

    needed: int
    trials: list[Trial] = field(default_factory=list)

    def having(self, result: str) -> list[Trial]:
        return [trial for trial in self.trials if trial.result == result]

    @property
    def passed(self) -> int:
        return len(self.having("absent"))

    @property
    def is_gone(self) -> bool:
        return self.passed >= self.needed and not self.having("shown")


def verify(trials: Trials, spec: RunSpec, note: Callable[[str], None]) -> Verification:
    """Repeat the reproducer ``spec`` until the failure recurs, enough runs have passed, or the time is up."""
    found = Verification(trials.record.clearing_runs)
    while not (found.is_gone or found.having("shown") or trials.is_over):
        if len(found.having("unclear")) >= UNCLEAR_MAX + UNCLEAR_MAX * found.passed:
            break
        note(f"{found.passed} of {found.needed} runs have passed")
        first, runs = len(found.trials), min(trials.at_once(spec), found.needed - found.passed)
        found.trials += trials.run([attempt(spec, number) for number in range(first, first + runs)])
    return found
