"""Decides from what the simulated runs have shown whether they exercised a change."""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from pathlib import Path
from typing import NamedTuple

from harness.gating.answers import Answer, Finding, Inquiry, SourceRange
from harness.gating.results.decision import ANNOTATIONS_MAX
from harness.gating.simulated.coverage import timing_changes, unexecuted_statements
from harness.gating.simulated.coverage.required_cases import CoverageCase
from harness.gating.simulated.failures.correctness import DIFFERING_MIN, ChangeHunter
from harness.gating.versions.edits import Edit
from harness.limitations import Kind, Limitation
from harness.sim.probes import Statement
from harness.sim.triggers import Sightings, Trigger
from splitbrain_io.english import count, listing

LINES_MAX = 3
"""The remedy of a limitation names at most this many lines of code."""
REMEDY = "Work through that case by hand, write a test for it, or bring it within reach with `small`."


class ProtocolComparison(NamedTuple):
    """The comparison of one protocol with the base."""

    protocol: str
    edits: Sequence[Edit]
    """These are the edits to the code that the protocol's nodes run."""
    cases: Sequence[CoverageCase]
    """The runs should reach these cases, such as both outcomes of a condition. A case's trigger watches for it."""
    differing: int | None
    """This many runs differed from the base.

    It is None if the base lacks the protocol, or uses something that the change edits.
    """


def differing_runs(inquiry: Inquiry, hunter: ChangeHunter) -> int | None:
    """Count the runs of a hunt that differed from the base. If few did, look for a difference in timing."""
    if not hunter.has_base:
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

    def add_to(self, answer: Answer, executed: Collection[Statement]) -> None:
        """Say in ``answer`` whether the change was exercised. It already lists the statements that never ran.

        If the change was not exercised, the answer gets a limitation, which makes a pass weak.
        """
        unexercised = [
            compared for compared in self._comparisons if not self._is_exercised(compared, executed)
        ]
        answer.findings = [*self._untested_case_warnings(), *answer.findings]
        for compared in unexercised:
            has_warning = any(finding.warns for finding in answer.findings)
            if compared.differing or not has_warning:
                unexecuted_statements.add_barely_reached(answer, compared.edits, compared.differing or 0)
        uncompared = [compared for compared in unexercised if compared.differing is None]
        rarely_differing = [compared for compared in unexercised if compared.differing is not None]
        if uncompared:
            answer.limitations.append(self._not_compared(uncompared, answer))
        if rarely_differing:
            answer.limitations.append(self._few_differed(rarely_differing, answer))
        if self._comparisons and not unexercised:
            self._say_exercised(answer)

    def _is_exercised(self, compared: ProtocolComparison, executed: Collection[Statement]) -> bool:
        """Return whether enough runs differed from the base, or none did although they covered the whole change."""
        if compared.differing is None:
            return False
        if compared.differing:
            return compared.differing >= DIFFERING_MIN
        all_ran = all(statement in executed for statement in unexecuted_statements.statements(compared.edits))
        return all_ran and all(case.trigger in self._met_triggers for case in compared.cases)

    def _untested_case_warnings(self) -> list[Finding]:
        """Return a warning for each line with an untested case.

        If all runs of a protocol behaved like the base, every case counts. Otherwise only the change's own
        conditions do.
        """
        first_of_line: dict[SourceRange, CoverageCase] = {}
        for compared in self._comparisons:
            for case in compared.cases:
                matters = case.is_own_condition or compared.differing == 0
                if matters and self._needs_warning(case):
                    first_of_line.setdefault(case.place, case)
        first_of_function: dict[str, CoverageCase] = {}
        first_of_wording: dict[tuple[str, str], CoverageCase] = {}
        for case in first_of_line.values():
            first_of_function.setdefault(case.function, case)
            first_of_wording.setdefault((case.function, case.lack), case)
        # Each function gets its first warning before any gets a second.
        ordered = list(dict.fromkeys([*first_of_function.values(), *first_of_wording.values()]))
        return [_warning(case) for case in ordered[:ANNOTATIONS_MAX]]

    def _needs_warning(self, case: CoverageCase) -> bool:
        """Return whether no run had this case, and no other warning covers it."""
        if case.trigger in self._met_triggers:
            return False
        if case.trigger is None or case.trigger.when == "executed":
            return True
        # A condition that was never evaluated needs no warning, because what precedes it has one.
        return case.trigger in self._evaluated_triggers

    def _few_differed(self, comparisons: Sequence[ProtocolComparison], answer: Answer) -> Limitation:
        """Return the limitation for protocols of which too few runs differed from the base."""
        most_differing = max(compared.differing or 0 for compared in comparisons)
        if most_differing:
            runs = f"only {count(most_differing, 'compared run')}"
            advice = "If you meant to change behaviour, that was barely tested;"
        else:
            runs = "no compared run"
            advice = "If you meant to change behaviour, that was not tested;"
        subject = f"{runs}{self._of_protocols(comparisons)} behaved differently from {self._ref}"
        return _check_by_hand(Kind.NOT_EXERCISED, subject, advice, _lines_to_check(answer, comparisons))

    def _not_compared(self, comparisons: Sequence[ProtocolComparison], answer: Answer) -> Limitation:
        """Return the limitation for protocols whose runs could not be compared with the base."""
        subject = f"the runs{self._of_protocols(comparisons)} could not be compared with {self._ref}"
        advice = "It lacks the protocol, or shares a changed library or file, so --strict cannot pass;"
        if any(edit.statements for compared in comparisons for edit in compared.edits):
            advice += " gate the edits to the code apart from such a file, or"
        return _check_by_hand(Kind.NOT_COMPARED, subject, advice, _lines_to_check(answer, comparisons))

    def _of_protocols(self, comparisons: Sequence[ProtocolComparison]) -> str:
        """Return words such as " of raft", or "" if the gate has only one protocol."""
        if len(self._comparisons) <= 1:
            return ""
        protocols = [compared.protocol for compared in comparisons]
        return f" of {listing(protocols)}"

    def _say_exercised(self, answer: Answer) -> None:
        differing = sum(compared.differing or 0 for compared in self._comparisons)
        if differing:
            runs = count(differing, "run")
            answer.brief = f"At least {runs} reached behaviour that differs from {self._ref}."
        elif any(compared.edits for compared in self._comparisons):
            answer.brief = "Every changed statement ran, and its conditions took both values."
            answer.conclusion = f"Behaved like {self._ref} in all compared runs."
        else:
            answer.brief = "The change edits no code that the nodes run."


def _warning(case: CoverageCase) -> Finding:
    consequence = ", so no run tested that case" if case.trigger else ""
    return Finding(
        text=f"Check {case.function or 'this line'} by hand: {case.lack}{consequence}.",
        level="warning",
        details=[REMEDY],
        places=[case.place],
    )


def _check_by_hand(kind: Kind, subject: str, advice: str, lines: Sequence[str]) -> Limitation:
    """Return a limitation whose remedy ends with the first few of the ``lines`` to check."""
    # If there are too many lines, the listing's last item says how many more there are.
    named = lines if len(lines) <= LINES_MAX else lines[: LINES_MAX - 1]
    to_check = listing(lines, LINES_MAX) or "the change"
    return Limitation(kind, subject, f"{advice} check {to_check} by hand", names=tuple(named))


def _lines_to_check(answer: Answer, comparisons: Sequence[ProtocolComparison]) -> list[str]:
    """Name the lines that have a warning, and then the first line of each other edit."""
    lines = []
    for finding in answer.findings:
        if finding.warns and finding.places:
            place = finding.places[0]
            lines.append((place.file, place.first))
    edits = [edit for compared in comparisons for edit in compared.edits]
    in_functions = [edit for edit in edits if edit.function]
    outside_functions = [edit for edit in edits if not edit.function]
    for edit in in_functions + outside_functions:
        if edit.statements:
            first_line, _ = edit.statements[0]
            lines.append((edit.file, first_line))
    return [f"{Path(file).name}:{line}" for file, line in dict.fromkeys(lines)]
