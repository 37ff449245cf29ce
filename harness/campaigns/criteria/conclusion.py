"""The result of a campaign in one word, and the criteria that decided it. All summaries and pages begin with it."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Literal

import msgspec

from checkers.result import Verdict
from harness.errors import INVALID, OK

MET, NOT_MET = "met: ", "NOT MET: "
"""how the line of a criterion begins"""
Result = Literal["passed", "failed", "inconclusive"]
WORDS: dict[Verdict, Result] = {"valid": "passed", "invalid": "failed", "unknown": "inconclusive"}


def verdict_of(code: int) -> Verdict:
    """Return what an exit code says about the system. An error of the harness or of the input says nothing."""
    if code == OK:
        return "valid"
    return "invalid" if code == INVALID else "unknown"


class Criterion(msgspec.Struct, frozen=True):
    """One pass criterion with its measured value. ``code`` is the exit code that it alone would cause."""

    text: str
    code: int
    runs: list[str] = []
    """the directories of the runs that broke it"""

    @property
    def verdict(self) -> Verdict:
        return verdict_of(self.code)


class Conclusion(msgspec.Struct, frozen=True):
    """A campaign's exit code and its criteria: first those that decided the code, and last those that are met."""

    code: int
    criteria: list[Criterion]

    @property
    def verdict(self) -> Verdict:
        return verdict_of(self.code)

    @property
    def word(self) -> Result:
        return WORDS[self.verdict]

    @property
    def unmet(self) -> list[Criterion]:
        return [one for one in self.criteria if one.code != OK]

    @property
    def reason(self) -> str:
        """The criterion that decided the result, with the number of further ones that are not met."""
        unmet = [one.text for one in self.unmet]
        if not unmet:
            return "every criterion was met" if self.code == OK else "no criterion was recorded"
        return unmet[0] if len(unmet) == 1 else f"{unmet[0]}, and {len(unmet) - 1} more not met"


def conclude(
    code: int, lines: Sequence[str], codes: Sequence[int], runs: Sequence[list[str]] = ()
) -> Conclusion:
    """Combine a campaign's exit code with the line, the exit code and the runs of each criterion.

    Releases before 0.6.0 stored no ``codes``. Each criterion that is not met then gets the campaign's code.
    Releases before 0.8.0 stored no ``runs``.
    """
    if len(codes) != len(lines):
        codes = [code if line.startswith(NOT_MET) else OK for line in lines]
    if len(runs) != len(lines):
        runs = [[] for _ in lines]
    criteria = [
        Criterion(line.removeprefix(MET if own == OK else NOT_MET), own, blamed)
        for line, own, blamed in zip(lines, codes, runs, strict=True)
    ]
    return Conclusion(code, sorted(criteria, key=lambda one: (one.code == OK, one.code != code)))


class StoredGate(msgspec.Struct, frozen=True):
    """The field ``gate`` of a ``campaign.json`` from any release: whether it passed, and a line per criterion."""

    passed: bool = False
    lines: list[str] = []
    codes: list[int] = []
    """for each line, the exit code that its criterion alone would cause"""
    runs: list[list[str]] = []
    """for each line, the directories of the runs that broke its criterion"""
    weak: list[str] = []
    """why a pass is weak, with the remedies"""

    def conclusion(self, code: int | None) -> Conclusion:
        """Return the campaign's conclusion. ``code`` is its stored exit code, if there is one."""
        if code is None:
            code = OK if self.passed else INVALID
        return conclude(code, self.lines, self.codes, self.runs)
