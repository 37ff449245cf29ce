"""The result of a gate, which is stored as ``gate.json`` and from which all its reports are made."""

from __future__ import annotations

from typing import Literal

import msgspec

from checkers.result import Verdict
from harness.gating.answers import Answer
from harness.gating.results.diff import FileDiff
from harness.limitations import Effect

# These are the gate's questions. Their text identifies an answer in gate.json and in JUnit XML.
CORRECT = "Is it still correct?"
CHECKED = "Do the base's checks still hold?"
DEPLOYABLE = "Can it be deployed?"
SLOWER = "Did it get slower?"
EXERCISED = "Could the gate have noticed a mistake here?"
TESTED = "Was the change tested?"
"""This question replaces ``EXERCISED`` for real systems, and in results that release 0.6.0 stored."""

STATEMENTS = {
    CORRECT: "Correct",
    CHECKED: "Checks intact",
    DEPLOYABLE: "Deployable",
    SLOWER: "No slower",
    EXERCISED: "Exercised",
    TESTED: "Exercised",
}
"""Reports label each question with a short statement, which is true if the answer passes."""
DIRECTORIES = {CORRECT: "correct", CHECKED: "hold", DEPLOYABLE: "deployed", SLOWER: "slower"}
"""Each question about a protocol stores its runs in a directory with this name."""
ANNOTATIONS_MAX = 5
"""Warnings about code that was not exercised mark at most this many places in a pull request."""
SHORT_HASH_LENGTH = 10
"""A commit's hash is abbreviated to this many characters."""

Word = Literal["passed", "warning", "accepted", "not checked", "not tested", "undecided", "failed"]
"""Reports show the result of an answer, or of the whole gate, as one of these words."""
HEADLINES = {
    "passed": "Passed",
    "warning": "Passed with a warning: review before you merge",
    "not tested": "Not tested",
    "undecided": "Inconclusive: do not merge yet",
    "failed": "Failed: do not merge",
}


class Section(msgspec.Struct):
    """One question about one system, with its answer."""

    protocol: str
    """This is the name of the protocol or real system. It is empty if the question is about all protocols."""
    question: str
    answer: Answer
    seconds: float = 0.0

    @property
    def statement(self) -> str:
        """The question's label in reports, such as "No slower"."""
        return STATEMENTS[self.question]

    @property
    def title(self) -> str:
        return f"{self.protocol}: {self.statement}" if self.protocol else self.statement

    @property
    def warns(self) -> bool:
        """Whether the answer has something that a reviewer should check."""
        return bool(self.answer.warnings) or any(finding.warns for finding in self.answer.findings)

    @property
    def word(self) -> Word:
        """The answer's result, as reports show it."""
        answer = self.answer
        if answer.verdict == "invalid":
            return "failed"
        if answer.verdict == "unknown":
            return "undecided"
        if answer.lacking(Effect.UNTESTED):
            return "not tested"
        if self.warns:
            return "warning"
        if answer.skipped:
            return "not checked"
        if any(finding.accepted for finding in answer.findings):
            return "accepted"
        return "passed"


class Decision(msgspec.Struct, kw_only=True):
    """Whether a change can be merged, and why. The field names are keys of ``gate.json``."""

    format: Literal[2] = 2
    ref: str
    """This is the base as the user named it."""
    base: str
    """This is the merge base of ``ref`` and ``head``. It is empty if ``ref`` is a directory or an image."""
    head: str
    """This is the hash of the checked-out commit, or "" if ``ref`` is a directory or an image."""
    is_dirty: bool
    """This is true if the working tree has uncommitted changes."""
    command: str
    """This command repeats the gate with the same seed."""
    sections: list[Section] = []
    """There are no sections if the change affects no system."""
    skipped: list[str] = []
    """If nothing was run because all changed files are exempt, these are the files."""
    is_strict: bool = False
    """With ``--strict``, a change that was not tested has the exit code of an inconclusive one."""
    minutes: float = 10.0
    """This is the longest time budget that any of the systems had."""
    diff: list[FileDiff] = []
    """The report shows these changed files. There are none unless the base is a commit."""

    @property
    def verdict(self) -> Verdict:
        """The verdict that gives the exit code. ``--strict`` demands no runs for files that are exempt."""
        if self.blocking_sections:
            return self.blocking_sections[0].answer.verdict
        return "unknown" if self.is_strict and not (self.is_tested or self.skipped) else "valid"

    @property
    def blocking_sections(self) -> list[Section]:
        """The sections that block the merge: the failed ones, or the inconclusive ones if none has failed."""
        failed = [section for section in self.sections if section.word == "failed"]
        return failed or [section for section in self.sections if section.word == "undecided"]

    @property
    def is_tested(self) -> bool:
        """Whether a system was run, and was not seen to leave out all changed lines."""
        answers = [section.answer for section in self.sections if section.question in (EXERCISED, TESTED)]
        return any(not answer.lacking(Effect.UNTESTED) for answer in answers)

    @property
    def systems(self) -> set[str]:
        """The names of the protocols and real systems that have a section."""
        return {section.protocol for section in self.sections if section.protocol}

    @property
    def word(self) -> Word:
        """The gate's result, as reports show it."""
        if self.blocking_sections:
            return self.blocking_sections[0].word
        if not self.is_tested:
            return "not tested"
        if any(section.warns for section in self.sections):
            return "warning"
        return "passed"

    @property
    def headline(self) -> str:
        if self.word == "not tested" and self.verdict == "unknown":
            return "Not tested, which --strict rejects"
        return HEADLINES[self.word]

    @property
    def versions(self) -> str:
        """A sentence that names the two versions that were compared."""
        if not self.base:
            return f"The working tree, compared with {self.ref}."
        head = self.head[:SHORT_HASH_LENGTH]
        if self.is_dirty:
            head += " with uncommitted changes"
        base = self.base[:SHORT_HASH_LENGTH]
        if not self.base.startswith(self.ref):  # The user gave a name, such as a branch, and not the hash.
            base += f" ({self.ref})"
        return f"Commit {head}, compared with {base}."
