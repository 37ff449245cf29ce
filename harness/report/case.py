"""The input of a report page: a history, the checkers' results, and metadata about the run."""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path
from typing import Any

import msgspec

from checkers.columns import NIL, History
from checkers.result import Result
from harness.diagnosis import words
from harness.report.operations import Operations, last_time
from nodes.description import LED, Roles


class Smallest(msgspec.Struct):
    """The result of shrinking a failed run: its data, its report's URL, and its replay command."""

    case: Case
    page: str
    command: str


class Case(msgspec.Struct, kw_only=True):
    """Everything that one report displays: a history, the checkers' results, and metadata about the run.

    ``rows`` maps each process to its row in the timeline. ``commands`` lists (description, shell command) pairs that
    reproduce the run. ``notes`` are warnings about missing or truncated files.
    """

    title: str
    operations: Operations
    results: list[Result]
    verdict: str
    rows: Mapping[str, int]
    nodes: list[str]
    commands: list[tuple[str, str]]
    facts: list[tuple[str, str]]
    notes: list[str]
    place: str = ""
    """the name of the run or history, and when it was made, as the top of the page shows them"""
    spares: int = 0
    """how many more nodes run outside the cluster, ready to join it"""
    trace: Path | None = None
    roles: Roles = LED
    """the roles that members of the system can have; by default those of Raft"""
    schedule: list[dict[str, Any]] = []
    means: dict[str, str] = {}
    """Maps each fault family to the mechanism that injected it, such as ``netem``."""
    is_shrunk: bool = False
    """True if this run is the result of shrinking, even if the search did not finish."""
    is_smallest: bool = False
    """True if shrinking verified that the failure disappears when any one of the faults is removed."""
    smallest: Smallest | None = None
    defect: str = ""
    """the bug that was planted in the system, in words"""
    is_led: bool = False
    """whether members pass requests on to the leader, which decides on the answer"""
    is_run: bool = True
    """True for a run made by the harness, False for an imported history."""
    is_timed: bool = True
    """whether the history has real times; otherwise each op counts as one second"""

    @property
    def history(self) -> History:
        return self.operations.history

    @property
    def size(self) -> str:
        """Return the run's size, as in ``3 operations, 2 nodes and no fault``."""
        faults = words.count(len(self.schedule), "fault") if self.schedule else "no fault"
        spares = f" (plus {words.count(self.spares, 'spare')})" if self.spares else ""
        return words.listing(
            [
                words.count(len(self.operations), "operation"),
                words.count(len(self.nodes), "node") + spares,
                faults,
            ]
        )

    @property
    def has_keys(self) -> bool:
        return bool((self.history.key.kind != NIL).any())

    @property
    def begin(self) -> int:
        """Return the start time of the report's timeline, in ns."""
        return 0 if self.is_run or not len(self.history) else int(self.history.time.min())

    @property
    def end(self) -> int:
        """Return the time of the last op in ns."""
        return last_time(self.history)
