"""Spends the time for backlogs and leaks on the setups that execute the change."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from functools import partial

from harness.gating import unexecuted_statements
from harness.gating.answers import Finding
from harness.gating.costs.results import WORSE
from harness.gating.simulated.costs.resource_decision import LongTrial
from harness.gating.simulated.costs.stress_escalation import measure_stress
from harness.gating.simulated.costs.stress_setups import StressSetups
from harness.gating.simulated.measuring.stress_faults import BACKLOGS
from harness.gating.versions.edits import TOP_LEVEL, Edit
from splitbrain_io.english import count


class StressTrials:
    """The setups' trials. The statements of ``changed`` must have probes. Without edits, all usual setups run."""

    def __init__(
        self, setups: StressSetups, changed: Sequence[Edit], tolerances: Mapping[str, float]
    ) -> None:
        self.all = [
            LongTrial(setup, measure_stress, tolerances, is_optional=True, suffix=f" of setup {number}")
            for number, setup in enumerate((*setups.usual, *setups.further))
        ]
        self._usual = self.all[: len(setups.usual)]
        self._statements = len(unexecuted_statements.statements(changed))
        # A constant or a deletion has an effect although no changed statement runs.
        self._is_traceable = bool(changed) and not any(
            edit.function == TOP_LEVEL or edit.gaps or edit.is_deleted for edit in changed
        )
        self.update()

    def _ignored(self, trial: LongTrial) -> set[int] | None:
        """Return the changed statements that are no reason to compare a setup; None if it needs no reason."""
        if trial.pairs:
            return None
        if trial in self._usual:
            return set() if self._is_traceable else None
        return self._executed(self._alike(trial))

    def update(self) -> None:
        """Tell each trial what the pairs so far have executed, and give up those that can add nothing."""
        for trial in self.all:
            trial.measure = partial(measure_stress, ignored=self._ignored(trial))
            if not trial.begun and self._is_needless(trial):
                trial.wanted = 0

    def _is_needless(self, trial: LongTrial) -> bool:
        """Return whether one of its kind has failed, or no statement is left for it."""
        alike = self._alike(trial)
        has_failed = any(result.outcome == WORSE for one in alike for result in one.results.values())
        return has_failed or (trial not in self._usual and len(self._executed(alike)) >= self._statements)

    @property
    def unfinished(self) -> list[LongTrial]:
        """The trials that were needed but have no pair, for lack of time or because of an error."""
        return [trial for trial in self.all if (trial.wanted or trial.error) and not trial.pairs]

    def errors(self) -> list[Finding]:
        """Warn of the setups whose first pair ended in an error."""
        details = [f"{trial.setup}: {trial.error}" for trial in self.unfinished if trial.error]
        text = f"An error ended {count(len(details), 'setup')} with faults before costs were measured."
        return [Finding(text=text, level="warning", details=details)] if details else []

    def _alike(self, trial: LongTrial) -> list[LongTrial]:
        return [
            one for one in self.all if (one.setup.scenario in BACKLOGS) == (trial.setup.scenario in BACKLOGS)
        ]

    @staticmethod
    def _executed(trials: Sequence[LongTrial]) -> set[int]:
        return {number for trial in trials for _, new in trial.pairs.values() for number in new.executed}
