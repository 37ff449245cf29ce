"""Says how far the simulated runs have exercised a change, and warns of the cases that none of them had."""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from typing import NamedTuple

from harness.gating import unexecuted_statements
from harness.gating.answers import Answer, Finding, SourceRange
from harness.gating.results.decision import ANNOTATIONS_MAX
from harness.gating.simulated.coverage import timing_changes
from harness.gating.simulated.coverage.required_cases import CoverageCase
from harness.gating.simulated.failures.correctness import DIFFERING_MIN, ChangeHunter
from harness.gating.simulated.inquiry import Inquiry
from harness.gating.versions.edits import Edit
from harness.sim.probes import Statement
from harness.sim.triggers import Sightings, Trigger
from splitbrain_io.english import count

REMEDY = "Work through that case by hand, write a test for it, or bring it within reach with `small`."


class ProtocolComparison(NamedTuple):
    """The comparison of one protocol with the base."""

    cases: Sequence[CoverageCase]
    """The runs should reach these cases, such as both outcomes of a condition. A case's trigger watches for it."""
    differing: int | None
    """This many runs differed from the base.

    It is None if the base lacks the protocol, or uses something that the change edits.
    """

    def demands(self, case: CoverageCase) -> bool:
        """Return whether a run should have had this case. The fewer runs differed, the more cases count."""
        if case.is_own_condition or self.differing == 0:
            return True
        return case.trigger is not None and self.differing is not None and self.differing < DIFFERING_MIN


def differing_runs(inquiry: Inquiry, hunter: ChangeHunter) -> int | None:
    """Count the runs of a hunt that differed from the base. If few did, look for a difference in timing."""
    if not inquiry.has_base:
        return None
    differing = hunter.scheduler.differing
    if differing >= DIFFERING_MIN:
        return differing
    retimed = timing_changes.retimed_runs(hunter.scheduler.space, inquiry.base, inquiry.seed, DIFFERING_MIN)
    return max(differing, retimed)


class ExerciseEvidence:
    """Collects the comparisons of all protocols with the base. ``ref`` is the base as the user named it."""

    def __init__(self, ref: str) -> None:
        self._ref = ref
        self._comparisons: list[ProtocolComparison] = []
        self._evaluated_triggers: set[Trigger] = set()
        """Some run has evaluated the conditions of these triggers."""
        self._met_triggers: set[Trigger] = set()
        """Some run has had the case that each of these triggers waits for."""

    def add(self, compared: ProtocolComparison, sightings: Mapping[Trigger, Sightings]) -> None:
        """Take the comparison of one protocol, and what its runs have seen of each trigger."""
        self._comparisons.append(compared)
        self._evaluated_triggers.update(trigger for trigger, seen in sightings.items() if seen.is_reached)
        self._met_triggers.update(trigger for trigger, seen in sightings.items() if seen.is_met)

    def add_to(self, answer: Answer, edits: Sequence[Edit], executed: Collection[Statement]) -> None:
        """Add how far the runs exercised the ``edits`` to an answer that lists the statements that never ran."""
        statements = set(unexecuted_statements.statements(edits))
        never_ran = statements.difference(executed)
        answer.findings = [*self._untested_case_warnings(never_ran), *answer.findings]
        counts = [compared.differing for compared in self._comparisons if compared.differing is not None]
        if any(counts):
            answer.summary += f" At least {count(sum(counts), 'run')} differed from {self._ref}."
        elif (statements and never_ran == statements) or all(edit.is_requirement for edit in edits):
            answer.limitations.append(unexecuted_statements.NO_LINE_RAN)
        elif counts:
            answer.summary += f" No run differed from {self._ref}."
        else:
            answer.summary += f" The runs could not be compared with {self._ref}."

    def _untested_case_warnings(self, never_ran: Collection[Statement]) -> list[Finding]:
        """Return a warning for each line with an untested case."""
        first_of_line: dict[SourceRange, CoverageCase] = {}
        for compared in self._comparisons:
            for case in compared.cases:
                if compared.demands(case) and self._needs_warning(case, never_ran):
                    first_of_line.setdefault(case.place, case)
        first_of_function: dict[str, CoverageCase] = {}
        first_of_wording: dict[tuple[str, str], CoverageCase] = {}
        for case in first_of_line.values():
            first_of_function.setdefault(case.function, case)
            first_of_wording.setdefault((case.function, case.lack), case)
        # Each function gets its first warning before any gets a second.
        ordered = list(dict.fromkeys([*first_of_function.values(), *first_of_wording.values()]))
        return [_warning(case) for case in ordered[:ANNOTATIONS_MAX]]

    def _needs_warning(self, case: CoverageCase, never_ran: Collection[Statement]) -> bool:
        """Return whether no run had this case, and no other warning covers it."""
        if case.trigger in self._met_triggers:
            return False
        if case.trigger is None:
            return (case.place.file, case.place.first) not in never_ran
        # A condition that was never evaluated needs no warning, because what precedes it has one.
        return case.trigger.when == "executed" or case.trigger in self._evaluated_triggers


def _warning(case: CoverageCase) -> Finding:
    consequence = ", so no run tested that case" if case.trigger else ""
    return Finding(
        text=f"Check {case.function or 'this line'} by hand: {case.lack}{consequence}.",
        level="warning",
        details=[REMEDY],
        places=[case.place],
    )
