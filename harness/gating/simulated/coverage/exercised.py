"""Decides from what the simulated runs have shown whether they exercised a change."""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from pathlib import Path
from typing import NamedTuple

from harness.gating.answers import Answer, Finding, Inquiry, SourceRange
from harness.gating.results.decision import ANNOTATIONS_MAX
from harness.gating.simulated.coverage import timing, untested
from harness.gating.simulated.coverage.cases import CoverageCase
from harness.gating.simulated.failures.correctness import DIFFERING_MIN, ChangeHunter
from harness.gating.versions.edits import Edit
from harness.limitations import Kind, Limitation
from harness.sim.probes import Statement
from harness.sim.triggers import Sightings, Trigger
from splitbrain_io.english import count, listing

LINES_MAX = 3
REMEDY = "Work through that case by hand, write a test for it, or bring it within reach with `small`."


class Compared(NamedTuple):
    """The comparison of one protocol with the base."""

    protocol: str
    edits: Sequence[Edit]
    """those to the code of its nodes"""
    cases: Sequence[CoverageCase]
    differing: int | None
    """how many runs differed; None if the base lacks the protocol, or uses something that the change edits"""


def differing_runs(inquiry: Inquiry, hunter: ChangeHunter) -> int | None:
    """Count the runs of a hunt that differed from the base. If few did, look for a difference in timing."""
    if not hunter.origins.base_is_complete:
        return None
    differing = hunter.scheduler.differing
    if differing >= DIFFERING_MIN:
        return differing
    retimed = timing.retimed_runs(hunter.scheduler.space, inquiry.base, inquiry.seed, DIFFERING_MIN)
    return max(differing, retimed)


class Reach:
    """The comparisons of all protocols with the base, which the user calls ``ref``."""

    def __init__(self, ref: str) -> None:
        self._ref = ref
        self._compared: list[Compared] = []
        self._reached: set[Trigger] = set()
        self._met: set[Trigger] = set()

    def add(self, compared: Compared, sightings: Mapping[Trigger, Sightings]) -> None:
        self._compared.append(compared)
        self._reached.update(trigger for trigger, seen in sightings.items() if seen.is_reached)
        self._met.update(trigger for trigger, seen in sightings.items() if seen.is_met)

    def add_to(self, answer: Answer, executed: Collection[Statement]) -> None:
        """Complete an answer that lists the statements that never ran. Unless exercised, the pass is weak."""
        doubtful = [one for one in self._compared if not self._is_exercised(one, executed)]
        answer.findings[:0] = self._findings()
        for one in doubtful:
            if one.differing or not any(finding.warns for finding in answer.findings):
                untested.add_barely_reached(answer, one.edits, one.differing or 0)
        uncompared = [one for one in doubtful if one.differing is None]
        few = [one for one in doubtful if one.differing is not None]
        if uncompared:
            answer.limitations.append(self._not_compared(uncompared, answer))
        if few:
            answer.limitations.append(self._few_differed(few, answer))
        if self._compared and not doubtful:
            self._say_exercised(answer)

    def _is_exercised(self, compared: Compared, executed: Collection[Statement]) -> bool:
        if compared.differing is None:
            return False
        if compared.differing:
            return compared.differing >= DIFFERING_MIN
        all_ran = all(statement in executed for statement in untested.statements(compared.edits))
        return all_ran and all(case.trigger in self._met for case in compared.cases)

    def _findings(self) -> list[Finding]:
        """Return a warning for each line with an untested case. If runs differed, only its own conditions count."""
        by_line: dict[SourceRange, CoverageCase] = {}
        for one in self._compared:
            for case in one.cases:
                if self._is_untested(case) and (case.is_own_condition or one.differing == 0):
                    by_line.setdefault(case.place, case)
        distinct: dict[tuple[str, str], CoverageCase] = {}
        firsts: dict[str, CoverageCase] = {}
        for case in by_line.values():
            distinct.setdefault((case.function, case.lack), case)
            firsts.setdefault(case.function, case)
        # Each function gets its first warning before any gets a second.
        ordered = list(dict.fromkeys([*firsts.values(), *distinct.values()]))
        return [_warning(case) for case in ordered[:ANNOTATIONS_MAX]]

    def _is_untested(self, case: CoverageCase) -> bool:
        """A condition that was never evaluated needs no warning, because what precedes it has one."""
        if case.trigger in self._met:
            return False
        return case.trigger is None or case.trigger.when == "executed" or case.trigger in self._reached

    def _few_differed(self, few: Sequence[Compared], answer: Answer) -> Limitation:
        most = max(one.differing or 0 for one in few)
        runs = f"only {count(most, 'compared run')}" if most else "no compared run"
        subject = f"{runs}{self._of(few)} behaved differently from {self._ref}"
        advice = f"If you meant to change behaviour, that was {'barely' if most else 'not'} tested;"
        return _by_hand(Kind.NOT_EXERCISED, subject, advice, _lines(answer, few))

    def _not_compared(self, uncompared: Sequence[Compared], answer: Answer) -> Limitation:
        subject = f"the runs{self._of(uncompared)} could not be compared with {self._ref}"
        advice = "It lacks the protocol, or shares a changed library or file, so --strict cannot pass;"
        if any(edit.statements for one in uncompared for edit in one.edits):
            advice += " gate the edits to the code apart from such a file, or"
        return _by_hand(Kind.NOT_COMPARED, subject, advice, _lines(answer, uncompared))

    def _of(self, some: Sequence[Compared]) -> str:
        return f" of {listing([one.protocol for one in some])}" if len(self._compared) > 1 else ""

    def _say_exercised(self, answer: Answer) -> None:
        if differing := sum(one.differing or 0 for one in self._compared):
            answer.brief = (
                f"At least {count(differing, 'run')} reached behaviour that differs from {self._ref}."
            )
        elif any(one.edits for one in self._compared):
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


def _by_hand(kind: Kind, subject: str, advice: str, lines: Sequence[str]) -> Limitation:
    """Return a limitation whose remedy ends with the first few of the ``lines`` to check."""
    named = lines if len(lines) <= LINES_MAX else lines[: LINES_MAX - 1]
    remedy = f"{advice} check {listing(lines, LINES_MAX) or 'the change'} by hand"
    return Limitation(kind, subject, remedy, names=tuple(named))


def _lines(answer: Answer, compared: Sequence[Compared]) -> list[str]:
    """Name the lines that have a warning, and then the first one of each other edit."""
    lines = [(place.file, place.first) for one in answer.findings if one.warns for place in one.places[:1]]
    edits = (edit for one in compared for edit in one.edits)
    in_functions_first = sorted(edits, key=lambda edit: not edit.function)
    lines += [(edit.file, first) for edit in in_functions_first for first, _ in edit.statements[:1]]
    return [f"{Path(file).name}:{line}" for file, line in dict.fromkeys(lines)]
