"""The result of ``splitbrain bisect``, as a failure's record stores it."""

from __future__ import annotations

from typing import Literal

import msgspec

type Outcome = Literal["found", "range", "older", "absent"]
"""``found``: one commit brought the failure. ``range``: one of several did. ``older``: the good commit has it too,
or one of its ancestors. ``absent``: no run of the bad commit showed it."""


class Counts(msgspec.Struct, omit_defaults=True):
    """What the runs of one commit showed about one failure."""

    failed: int = 0
    passed: int = 0
    """the runs that were checked to their end without this failure. They may have had others"""
    ended_by: dict[str, int] = {}
    """the id of another failure -> the runs that it ended early"""
    unknown: int = 0
    """the runs that had an error, or no verdict"""
    problem: str = ""
    """why the commit does not build, or else the last reason for an unknown run"""

    @property
    def runs(self) -> int:
        return self.failed + self.passed + sum(self.ended_by.values()) + self.unknown

    def add(self, more: Counts) -> None:
        self.failed += more.failed
        self.passed += more.passed
        self.unknown += more.unknown
        self.problem = more.problem or self.problem
        for failure, runs in more.ended_by.items():
            self.ended_by[failure] = self.ended_by.get(failure, 0) + runs


class Commit(msgspec.Struct, omit_defaults=True):
    hash: str
    subject: str = ""
    counts: Counts | None = None
    """None if the commit was not tried"""


class Bisection(msgspec.Struct, kw_only=True):
    outcome: Outcome
    good: Commit
    bad: Commit
    suspects: list[Commit] = []
    """the commits that may have brought the failure, newest first. The first has it"""
    cleared: list[Commit] = []
    """the newest commits before them, which lack it. If there is one suspect, these are its parents"""
    merge: Commit | None = None
    """the merge that brought the first suspect to the bad commit's branch, if it was made on another"""
    is_complete: bool = True
    """False if the search was stopped before it ended"""
