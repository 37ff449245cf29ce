"""The result of a gate, which is stored as ``gate.json`` and from which all its reports are made."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Literal

import msgspec

from checkers.result import Verdict
from harness.gating.answers import Answer
from harness.gating.results.diff import FileDiff
from harness.limitations import WEAKLY, Kind, Limitation

CORRECT = "Is it still correct?"
CHECKED = "Do the base's checks still hold?"
DEPLOYABLE = "Can it be deployed?"
SLOWER = "Did it get slower?"
NOTICED = "Could the gate have noticed a mistake here?"
TESTED = "Was the change tested?"
"""real systems and stored gates of release 0.6.0 have this question in place of ``NOTICED``"""
ANNOTATIONS_MAX = 5
"""how many lines the warnings of ``NOTICED`` mark in a pull request"""
STATEMENTS = {
    CORRECT: "Correct",
    CHECKED: "Checks intact",
    DEPLOYABLE: "Deployable",
    SLOWER: "No slower",
    NOTICED: "Exercised",
    TESTED: "Exercised",
}
"""People read these. The questions name the answers in ``gate.json`` and in JUnit XML."""
DIRECTORIES = {CORRECT: "correct", CHECKED: "hold", DEPLOYABLE: "deployed", SLOWER: "slower"}
"""where the questions about a protocol keep their runs"""
Word = Literal["passed", "warning", "accepted", "not checked", "not measured", "undecided", "failed"]


class Section(msgspec.Struct):
    """One question about one protocol. ``protocol`` is empty if it is about all of them."""

    protocol: str
    question: str
    answer: Answer
    seconds: float = 0.0

    @property
    def statement(self) -> str:
        return STATEMENTS[self.question]

    @property
    def title(self) -> str:
        return f"{self.protocol}: {self.statement}" if self.protocol else self.statement

    @property
    def warns(self) -> bool:
        answer = self.answer
        return bool(answer.weak or answer.warnings or any(finding.warns for finding in answer.findings))

    @property
    def word(self) -> Word:
        """The result of checking the statement."""
        answer = self.answer
        if answer.verdict != "valid":
            return "failed" if answer.verdict == "invalid" else "undecided"
        if answer.skipped and any(one.kind is Kind.LINES_UNMEASURED for one in answer.limitations):
            return "not measured"
        if self.warns:
            return "warning"
        if answer.skipped:
            return "not checked"
        return "accepted" if any(finding.accepted for finding in answer.findings) else "passed"


def agree_on_budget(sections: Sequence[Section]) -> None:
    """Raise each estimate of the needed minutes to the largest, because one flag sets the budget of them all."""
    needed = max((one.minutes or 0 for section in sections for one in section.answer.limitations), default=0)
    for section in sections:
        section.answer.limitations = [
            msgspec.structs.replace(one, minutes=needed) if one.minutes else one
            for one in section.answer.limitations
        ]


class Decision(msgspec.Struct, kw_only=True):
    """Whether a change can be merged. Without ``sections``, the change affects no protocol."""

    format: Literal[1] = 1
    ref: str
    """the base as the user named it"""
    base: str
    """the commit at which the working tree's history left that of ``ref``; empty for a directory or an image"""
    head: str
    is_dirty: bool
    """whether the working tree differs from ``head``"""
    command: str
    """repeats the gate with the same seed"""
    sections: list[Section] = []
    skipped: list[str] = []
    """the changed files, if they are the reason why no real system was run"""
    is_strict: bool = False
    """whether a weak pass is inconclusive"""
    minutes: float = 10.0
    """the longest budget of a system"""
    diff: list[FileDiff] = []
    """the changed files, if the base is a commit"""

    @property
    def verdict(self) -> Verdict:
        return "unknown" if self.is_strict and self.weaknesses else self._of_answers

    @property
    def _of_answers(self) -> Verdict:
        verdicts = {section.answer.verdict for section in self.sections}
        return "invalid" if "invalid" in verdicts else "unknown" if "unknown" in verdicts else "valid"

    @property
    def deciding(self) -> list[Section]:
        """The answers that keep the change from being merged: those that failed, or else those that are open."""
        return [one for one in self.sections if one.answer.verdict == self._of_answers != "valid"]

    @property
    def weaknesses(self) -> list[str]:
        """Why a pass says little."""
        if self._of_answers != "valid":
            return []
        return list(dict.fromkeys(reason for section in self.sections for reason in section.answer.weak))

    @property
    def limitations(self) -> list[Limitation]:
        return [one for section in self.sections for one in section.answer.limitations]

    @property
    def systems(self) -> set[str]:
        return {section.protocol for section in self.sections} - {""}

    @property
    def word(self) -> Word:
        if self.verdict != "valid":
            return "failed" if self.verdict == "invalid" else "undecided"
        return "warning" if any(section.warns for section in self.sections) else "passed"

    @property
    def headline(self) -> str:
        if self.weaknesses and self.is_strict:
            return "Inconclusive: --strict rejects a weak pass"
        how = WEAKLY if self.weaknesses else " with a warning"
        return {
            "passed": "Passed",
            "warning": f"Passed{how}: review before you merge",
            "undecided": "Inconclusive: do not merge yet",
            "failed": "Failed: do not merge",
        }[self.word]

    @property
    def versions(self) -> str:
        if not self.base:
            return f"The working tree, compared with {self.ref}."
        dirty = " with uncommitted changes" if self.is_dirty else ""
        named = "" if self.base.startswith(self.ref) else f" ({self.ref})"
        return f"Commit {self.head[:10]}{dirty}, compared with {self.base[:10]}{named}."
