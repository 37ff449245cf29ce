"""The result of a gate, which is stored as ``gate.json`` and from which all its reports are made."""

from __future__ import annotations

from typing import Literal

import msgspec

from checkers.result import Verdict
from harness.gating.answers import Answer
from nemeses.phrases import listing

CORRECT = "Is it still correct?"
CHECKED = "Do the base's checks still hold?"
DEPLOYABLE = "Can it be deployed?"
SLOWER = "Did it get slower?"
NOTICED = "Could the gate have noticed a mistake here?"
TESTED = "Was the change tested?"
"""real systems and stored gates of release 0.6.0 have this question in place of ``NOTICED``"""
ANNOTATIONS_MAX = 5
"""how many lines the warnings of ``NOTICED`` mark in a pull request"""
SKIPPED_MAX = 10
_WORDS = {
    CORRECT: ("yes", "no"),
    CHECKED: ("yes", "no"),
    DEPLOYABLE: ("yes", "no"),
    SLOWER: ("no", "yes"),
    NOTICED: ("yes", "no"),
    TESTED: ("yes", "no"),
}
"""question -> the answer that passes, and the one that fails"""
HEADLINES = {
    "valid": "The change can be merged",
    "invalid": "The change cannot be merged",
    "unknown": "Inconclusive: the change has not passed",
}


class Section(msgspec.Struct):
    """One question about one protocol. ``protocol`` is empty if it is about all of them."""

    protocol: str
    question: str
    answer: Answer
    seconds: float = 0.0

    @property
    def title(self) -> str:
        return f"{self.protocol}: {self.question}" if self.protocol else self.question

    @property
    def word(self) -> str:
        """The answer in a word or two."""
        passes, fails = _WORDS[self.question]
        if self.answer.verdict != "valid":
            return fails if self.answer.verdict == "invalid" else "inconclusive"
        if self.answer.skipped:
            return "not checked"
        if any(finding.accepted and finding.level == "failure" for finding in self.answer.findings):
            return f"{fails}, but accepted"
        if self.question == NOTICED and (self.answer.findings or self.answer.is_partial):
            return "not every one"
        if self.answer.findings:
            return "not all of it" if self.question == TESTED else f"{passes}, with a warning"
        return f"{passes}, on weak evidence" if self.answer.weak else passes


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
        """Why a pass says little. A reason names its protocols, unless it applies to all."""
        if self._of_answers != "valid":
            return []
        everyone = {section.protocol for section in self.sections} - {""}
        protocols: dict[str, set[str]] = {}
        for section in self.sections:
            for reason in section.answer.weak:
                protocols.setdefault(reason, set()).update({section.protocol} - {""} or everyone)
        return [
            reason if names == everyone else f"{reason} ({', '.join(sorted(names))})"
            for reason, names in protocols.items()
        ]

    @property
    def headline(self) -> str:
        if self.skipped and not self.sections:
            return f"Nothing was run, because the change edits only {listing(self.skipped, SKIPPED_MAX)}"
        if not self.sections:
            return "The change affects no system under test, so nothing was run"
        if self.weaknesses:
            why = "because --strict rejects a weak pass" if self.is_strict else "but the pass is weak"
            return f"{HEADLINES[self.verdict]}, {why}: {'; '.join(self.weaknesses)}"
        return HEADLINES[self.verdict]

    @property
    def versions(self) -> str:
        if not self.base:
            return f"The working tree, compared with {self.ref}."
        dirty = " with uncommitted changes" if self.is_dirty else ""
        named = "" if self.base.startswith(self.ref) else f" ({self.ref})"
        return f"Commit {self.head[:10]}{dirty}, compared with {self.base[:10]}{named}."
