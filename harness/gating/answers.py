"""What the gate asks about one protocol, and what each of its questions returns."""

from __future__ import annotations

import time
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from functools import cached_property
from pathlib import Path
from typing import Literal

import msgspec

from checkers.result import Verdict
from harness.campaigns.dask_copies import Copies, CopyPool
from harness.campaigns.worker_pool import LocalPool
from harness.diagnosis.console import run_headline
from harness.errors import UsageError
from harness.planning.spec import RunSpec
from harness.planning.system_registry import under_test
from harness.planning.system_under_test import SystemUnderTest

HEADLINE_MAX = 2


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


class Place(msgspec.Struct, frozen=True):
    """Lines of a file in the working tree."""

    file: str
    """an absolute path while the gate runs; relative to the repository in its results"""
    first: int
    last: int


class Finding(msgspec.Struct, kw_only=True):
    """Something that the author of a change must look at."""

    text: str
    """one or two sentences"""
    level: Literal["failure", "warning"] = "failure"
    key: str = ""
    """One word by which a checked-in line can accept the finding, the same for every seed. Empty if none can."""
    percent: float | None = None
    """for a slowdown: by how much the metric grew"""
    details: list[str] = []
    places: list[Place] = []
    run: str = ""
    """the directory of a run that shows it, with a report"""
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


class Answer(msgspec.Struct, kw_only=True):
    """The answer to one question."""

    summary: str
    """one sentence that says what was checked"""
    findings: list[Finding] = []
    undecided: str = ""
    """why all or part of the question is still open; empty if it is not"""
    table: list[list[str]] = []
    """measurements; the first row has the headings"""
    report: str = ""
    """the report of the campaign behind the answer"""
    skipped: bool = False
    """whether the question was not asked, or nothing was measured; ``summary`` then says why"""
    is_partial: bool = False
    """whether the answer is yes only in part, even if nothing needs a warning"""
    weak: list[str] = []
    """why a pass says little, as phrases for the headline"""
    tolerated: list[str] = []
    """lines that say what the runs let pass, such as crashes and restarts"""

    @property
    def verdict(self) -> Verdict:
        if any(found.stops for found in self.findings):
            return "invalid"
        return "unknown" if self.undecided else "valid"


def headline(run: Path) -> list[str]:
    """Return the first lines of a stored run's diagnosis, for the details of a finding."""
    with suppress(UsageError, OSError, msgspec.MsgspecError):
        return run_headline(run)[:HEADLINE_MAX]
    return []
