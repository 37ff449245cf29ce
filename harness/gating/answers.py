"""What each question of the gate returns."""

from __future__ import annotations

import linecache
from collections.abc import Iterable, Sequence
from textwrap import dedent
from typing import Literal

import msgspec

from checkers.result import Verdict
from harness.limitations import Effect, Limitation, having, rank

SOURCE_LINES_MAX = 20
"""A finding quotes the first line of a source range, and at most this many further lines."""


class SourceRange(msgspec.Struct, frozen=True):
    """Consecutive lines of a file in the working tree, from ``first`` to ``last`` inclusive."""

    file: str
    """The path is absolute while a question runs, and relative to the repository in the gate's results."""
    first: int
    last: int


class Finding(msgspec.Struct, kw_only=True):
    """Something that the author of a change must look at. The field names are keys of ``gate.json``."""

    text: str
    """One or two sentences say what was found."""
    level: Literal["failure", "warning", "note"] = "failure"
    """A failure blocks the merge, a warning asks for a review, and a note appears only in the report."""
    symptom: str = ""
    """For a failed run, this says what happened to a node, what a client saw, or which invariant was violated."""
    events: list[str] = []
    """These are the events that the failed run's summary lists, each with its time."""
    anomalies: list[str] = []
    """The checkers reported these anomalies, each written as ``checker:type``."""
    failure: str = ""
    """For a failed run, this is the id of its failure, unless that needs both versions or has been dismissed."""
    title: str = ""
    state: str = ""
    """These are the title of that failure, and a word for its origin, such as "new" or "regression"."""
    seen: str = ""
    """It showed in this many runs, as in "3 of 40 runs"."""
    needs: list[list[str]] | None = None
    faults: list[list[str]] = []
    """These are ``Record.needs``, and the types of faults that its failed run had."""
    may_be_old: bool = False
    """This is true if the failure is or may be one of the base, and nobody has accepted it."""
    is_undecided: bool = False
    """This is true if the gate could not decide whether the change introduced the failure."""
    proof: str = ""
    """One sentence says why the change is blamed."""
    key: str = ""
    """A line in splitbrain-accepted.txt accepts the finding by this word, which is the same for every seed.

    A finding without a key cannot be accepted.
    """
    percent: float | None = None
    """For a slowdown, the metric grew by this percentage."""
    related_keys: list[str] = []
    """The finding also reports the slowdowns with these keys. Each must be accepted separately."""
    details: list[str] = []
    places: list[SourceRange] = []
    """The finding is about these lines of the working tree."""
    run: str = ""
    """This is the directory of a run that shows the finding and has a report."""
    steps: str = ""
    """This is the path of a report whose sequence diagram opens at the step that does the harm."""
    functions: list[str] = []
    """An experiment has shown that the changes to these functions cause the finding."""
    source: str = ""
    """This is the code at ``places``, with line numbers."""
    accepted: str = ""
    """If a line in splitbrain-accepted.txt or a file in splitbrain-known/ accepts the finding, this is its reason."""

    @property
    def stops(self) -> bool:
        """Whether the finding keeps the change from being merged."""
        return self.level == "failure" and not self.accepted

    @property
    def warns(self) -> bool:
        """Whether the finding is a warning that nobody has accepted."""
        return self.level == "warning" and not self.accepted

    @property
    def urgency(self) -> tuple[bool, ...]:
        """A key that is highest for the findings that most need the author's attention."""
        return self.stops, self.is_undecided, self.warns


class Answer(msgspec.Struct, kw_only=True):
    """The answer to one question. The field names are keys of ``gate.json``."""

    summary: str
    """One sentence says what was checked."""
    brief: str = ""
    """If the answer passes, its row in the table of results shows these few words."""
    findings: list[Finding] = []
    limitations: list[Limitation] = []
    """Each limitation says what was not checked, or why the answer is uncertain."""
    table: list[list[str]] = []
    """The report shows these measurements as a table. The first row has the headings."""
    report: str = ""
    """This is the path of the report of the campaign that made the answer's runs."""
    skipped: bool = False
    """This is true if the question was not asked, or nothing was measured. ``summary`` then says why."""
    tolerated: list[str] = []
    """Each line names something that the runs tolerated, such as crashes and restarts."""
    notable: list[str] = []
    """A reviewer should see these tolerated events, because they weaken the verdict or the change has made them more
    frequent. The lines are worded separately from those of ``tolerated``.
    """

    def add_remark(self, sentence: str) -> None:
        self.summary += f" {sentence}"
        self.brief += f" {sentence}"

    def lacking(self, *effects: Effect) -> list[Limitation]:
        """Return the limitations that have one of these effects, the most important first."""
        return sorted(having(self.limitations, *effects), key=rank)

    @property
    def warnings(self) -> list[Limitation]:
        """The limitations of a pass that a reviewer should see. The others appear only in the report."""
        return [lack for lack in self.lacking(Effect.UNTESTED, Effect.WARNING) if lack.rule.needs_review]

    @property
    def undecided(self) -> str:
        """The main reason why the answer is inconclusive, or "" if there is none."""
        reasons = self.lacking(Effect.INCONCLUSIVE)
        return reasons[0].text if reasons else ""

    @property
    def verdict(self) -> Verdict:
        if any(finding.stops for finding in self.findings):
            return "invalid"
        if self.lacking(Effect.INCONCLUSIVE):
            return "unknown"
        return "valid"


def merge_adjacent(places: Iterable[SourceRange]) -> list[SourceRange]:
    """Merge each source range into the one before it, if it begins inside that range or right after it."""
    merged: list[SourceRange] = []
    for place in places:
        if merged and _continues(place, merged[-1]):
            previous = merged.pop()
            merged.append(SourceRange(place.file, previous.first, max(previous.last, place.last)))
        else:
            merged.append(place)
    return merged


def _continues(place: SourceRange, previous: SourceRange) -> bool:
    return place.file == previous.file and previous.first <= place.first <= previous.last + 1


def numbered_lines(places: Sequence[SourceRange]) -> str:
    """Return the code in these source ranges, with line numbers. The paths must be absolute."""
    numbered = []
    for place in places:
        last = min(place.last, place.first + SOURCE_LINES_MAX)
        lines = [linecache.getline(place.file, number).rstrip() for number in range(place.first, last + 1)]
        code = dedent("\n".join(lines))
        for number, line in enumerate(code.split("\n"), place.first):
            numbered.append(f"{number:>5}  {line}")
    return "\n".join(numbered)
