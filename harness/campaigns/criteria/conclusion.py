"""The result of a campaign in one word, and the criteria that decided it. All summaries and pages begin with it."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Literal

import msgspec

from checkers.result import Verdict
from harness.errors import INVALID, OK

# The stored line of each criterion begins with one of these prefixes.
MET = "met: "
NOT_MET = "NOT MET: "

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
    """The runs in these directories violated the criterion."""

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
        return [criterion for criterion in self.criteria if criterion.code != OK]

    @property
    def reason(self) -> str:
        """The criterion that decided the result, with the number of further ones that are not met."""
        if not self.unmet:
            return "every criterion was met" if self.code == OK else "no criterion was recorded"
        deciding, *others = self.unmet
        return f"{deciding.text}, and {len(others)} more not met" if others else deciding.text


def conclude(code: int, lines: Sequence[str], codes: Sequence[int], runs: Sequence[list[str]]) -> Conclusion:
    """Combine a campaign's exit code with the line, the exit code and the runs of each criterion."""
    deciding, other_unmet, met = [], [], []
    for line, line_code, violating_runs in zip(lines, codes, runs, strict=True):
        prefix = MET if line_code == OK else NOT_MET
        criterion = Criterion(line.removeprefix(prefix), line_code, violating_runs)
        if line_code == OK:
            met.append(criterion)
        elif line_code == code:
            deciding.append(criterion)
        else:
            other_unmet.append(criterion)
    return Conclusion(code, [*deciding, *other_unmet, *met])


class StoredGate(msgspec.Struct, frozen=True):
    """The field ``gate`` of a ``campaign.json`` from any release: whether it passed, and a line per criterion."""

    passed: bool = False
    lines: list[str] = []
    codes: list[int] = []
    """Each line has the exit code that its criterion alone would cause."""
    runs: list[list[str]] = []
    """Each line has the directories of the runs that violated its criterion."""
    weak: list[str] = []
    """Before 0.10.0, a hunt could pass weakly. These are the reasons and their remedies."""

    def conclusion(self, code: int | None) -> Conclusion:
        """Return the campaign's conclusion. ``code`` is its stored exit code, if there is one.

        Releases before 0.6.0 stored no ``codes``. Each criterion that is not met then gets the campaign's code.
        Releases before 0.8.0 stored no ``runs``.
        """
        if code is None:
            code = OK if self.passed else INVALID
        lines, codes, runs = self.lines, self.codes, self.runs
        if len(codes) != len(lines):
            codes = [code if line.startswith(NOT_MET) else OK for line in lines]
        if len(runs) != len(lines):
            runs = [[] for _ in lines]
        return conclude(code, lines, codes, runs)
