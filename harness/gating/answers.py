"""What the gate asks about one protocol, and what each of its questions returns."""

from __future__ import annotations

import linecache
import time
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass
from functools import cached_property
from pathlib import Path
from textwrap import dedent
from typing import Literal

import msgspec

from checkers.result import Verdict
from harness.campaigns.dask.project_copies import Copies, CopyPool
from harness.campaigns.executing.worker_pool import LocalPool
from harness.limitations import Effect, Limitation, having, rank
from harness.planning.spec import RunSpec
from harness.planning.system_registry import under_test
from harness.planning.system_under_test import SystemUnderTest

SOURCE_LINES_MAX = 20


@dataclass(frozen=True)
class Inquiry:
    """One protocol in two versions, and the resources for one question about it."""

    spec: RunSpec
    """names the protocol of the working tree, with the user's options; all other fields have their defaults"""
    base: str
    """the version before the change, as a value for ``RunSpec.version`` and ``RunSpec.upgrade_from``"""
    seed: int
    jobs: int
    directory: Path
    """where the question keeps its runs; it may not exist yet"""
    until: float
    """the value of ``time.monotonic`` by which the answer is due"""
    note: Callable[[str], None]
    """shows a line of progress"""
    copies: Copies | None = None
    """the two versions on Dask workers, if the gate has any"""

    def pool(self) -> LocalPool | CopyPool:
        """Return new workers for simulated runs."""
        return LocalPool(self.jobs) if self.copies is None else CopyPool(self.copies, self.jobs)

    @cached_property
    def systems(self) -> tuple[SystemUnderTest, SystemUnderTest]:
        """The system before and after the change. Raises UsageError if a version cannot be loaded."""
        return under_test(msgspec.structs.replace(self.spec, version=self.base)), under_test(self.spec)

    def left_s(self) -> float:
        return self.until - time.monotonic()


class SourceRange(msgspec.Struct, frozen=True):
    """Lines of a file in the working tree."""

    file: str
    """an absolute path while the gate runs; relative to the repository in its results"""
    first: int
    last: int


class Finding(msgspec.Struct, kw_only=True):
    """Something that the author of a change must look at."""

    text: str
    """one or two sentences"""
    level: Literal["failure", "warning", "note"] = "failure"
    """A warning is something that a reviewer can act on. A note is only for the report."""
    symptom: str = ""
    """for a failed run: what happened to a node, what a client saw, or which invariant was violated"""
    events: list[str] = []
    """the events of that run's summary, each with its time"""
    anomalies: list[str] = []
    """what the checkers call it, as ``checker:type``"""
    cause: str = ""
    """the same word for the findings that one crash, error or run explains"""
    is_undecided: bool = False
    """whether it is a failure that may be new"""
    proof: str = ""
    """one sentence that says why the change is blamed"""
    key: str = ""
    """One word by which a checked-in line can accept the finding, the same for every seed. Empty if none can."""
    percent: float | None = None
    """for a slowdown: by how much the metric grew"""
    related_keys: list[str] = []
    """those of the other slowdowns or anomalies that it reports, each of which needs its own line"""
    details: list[str] = []
    places: list[SourceRange] = []
    run: str = ""
    """the directory of a run that shows it, with a report"""
    steps: str = ""
    """the report whose sequence diagram opens at the step that does the harm"""
    functions: list[str] = []
    """the changed functions that an experiment has shown to cause it"""
    source: str = ""
    """the numbered lines of ``places``"""
    accepted: str = ""
    """the reason in the line that accepts it"""

    @property
    def stops(self) -> bool:
        """Whether it keeps the change from being merged."""
        return self.level == "failure" and not self.accepted

    @property
    def warns(self) -> bool:
        return self.level == "warning" and not self.accepted


class Answer(msgspec.Struct, kw_only=True):
    """The answer to one question."""

    summary: str
    """one sentence that says what was checked"""
    brief: str = ""
    """what a pass has shown, in a few words for its row"""
    conclusion: str = ""
    """a sentence for the verdict, if the whole gate passes without a warning"""
    findings: list[Finding] = []
    limitations: list[Limitation] = []
    """what the answer lacks"""
    table: list[list[str]] = []
    """measurements; the first row has the headings"""
    report: str = ""
    """the report of the campaign behind the answer"""
    skipped: bool = False
    """whether the question was not asked, or nothing was measured; ``summary`` then says why"""
    tolerated: list[str] = []
    """lines that say what the runs let pass, such as crashes and restarts"""
    notable: list[str] = []
    """lines on those of these things that the change has more often than the base, or that weaken the verdict"""

    def lacking(self, *effects: Effect) -> list[Limitation]:
        """Return the limitations with these effects, the most important first."""
        return sorted(having(self.limitations, *effects), key=rank)

    @property
    def warnings(self) -> list[Limitation]:
        """The warnings that a reviewer should see. The others are only for the report."""
        return [one for one in self.lacking(Effect.WARNING) if one.rule.needs_review]

    @property
    def undecided(self) -> str:
        """Why all or part of the question is still open; empty if it is not."""
        return next((one.text for one in self.lacking(Effect.INCONCLUSIVE)), "")

    @property
    def weak(self) -> tuple[str, ...]:
        """Why a pass says little."""
        return tuple(one.text for one in self.lacking(Effect.WEAK))

    @property
    def verdict(self) -> Verdict:
        if any(found.stops for found in self.findings):
            return "invalid"
        return "unknown" if self.lacking(Effect.INCONCLUSIVE) else "valid"


def joined(places: Iterable[SourceRange]) -> list[SourceRange]:
    """Merge each place with the one before it, if their lines touch."""
    found: list[SourceRange] = []
    for place in places:
        if found and found[-1].file == place.file and found[-1].first <= place.first <= found[-1].last + 1:
            found[-1] = SourceRange(place.file, found[-1].first, max(found[-1].last, place.last))
        else:
            found.append(place)
    return found


def numbered_lines(places: Sequence[SourceRange]) -> str:
    """Return the code at these places, whose paths are still absolute."""
    lines = []
    for place in places:
        numbers = range(place.first, min(place.last, place.first + SOURCE_LINES_MAX) + 1)
        code = dedent("\n".join(linecache.getline(place.file, number).rstrip() for number in numbers))
        lines += [f"{number:>5}  {line}" for number, line in enumerate(code.split("\n"), place.first)]
    return "\n".join(lines)


def one_per_cause(findings: Sequence[Finding]) -> list[Finding]:
    """Merge the findings with the same cause into the gravest of them. Accepted ones stay apart from the others."""

    def gravity(one: Finding) -> tuple[bool, ...]:
        return one.stops, one.stops and not one.key, one.is_undecided, one.warns

    alike: dict[object, list[Finding]] = {}
    for place, one in enumerate(findings):
        alike.setdefault((one.cause, bool(one.accepted)) if one.cause else place, []).append(one)
    merged = []
    for some in alike.values():
        first = max(some, key=gravity)
        keys = [one.key for one in some if first.key and one.key and gravity(one) == gravity(first)]
        related = [key for key in dict.fromkeys([*first.related_keys, *keys]) if key != first.key]
        anomalies = list(dict.fromkeys(signature for one in (first, *some) for signature in one.anomalies))
        merged.append(msgspec.structs.replace(first, related_keys=related, anomalies=anomalies))
    return merged
