"""What a hunt has tested and what it has not, as stored in ``campaign.json``."""

from __future__ import annotations

from collections.abc import Mapping

import msgspec

from harness.campaigns.results.starvation import Starvation
from harness.executing.entries.verdict_counts import RunTally
from harness.executing.entries.workload_totals import WorkloadTotals, add_totals
from harness.limitations import Kind, Limitation
from splitbrain_io.english import count, listing

SHORT = "short"
"""the group of the journal entries of failed short runs"""
POINT_FAULTS = ("drop", "delay", "duplicate", "isolate", "pause", "kill", "power-loss")
"""A *message point* is one of these faults at one type of message, written as ``drop vote``."""
INTERRUPTED = Limitation(
    Kind.NO_VERDICT, "the hunt was interrupted", "let it finish, or give it fewer --minutes"
)


def add_counts(into: dict[str, int], counts: Mapping[str, int]) -> None:
    for name, number in counts.items():
        into[name] = into.get(name, 0) + number


class Reason(msgspec.Struct):
    """Why some runs were unknown: their number, and the seed and the reason of the first."""

    runs: int
    seed: int
    why: str


class ShortRuns(msgspec.Struct, kw_only=True):
    """Totals of short runs. They have no journal entries, except for the first failures of each kind.

    ``failures`` counts the invalid runs by their worst anomaly, and ``unknowns`` the unknown ones by checker.
    ``accepted`` counts the invalid runs that had only accepted failures.
    ``telling`` counts the runs in which a fault took effect and a write was acknowledged. ``messages`` counts what
    was sent of each type, ``points`` the faults at each message point, and ``recipes`` the runs of each recipe.
    ``settings`` counts the runs in which each of the protocol's settings differed from its default.
    ``examples`` has, for the key of each failure, the seed and the explanation of its first run.
    """

    valid: int = 0
    failures: dict[str, int] = {}
    accepted: int = 0
    unknowns: dict[str, Reason] = {}
    telling: int = 0
    operations: int = 0
    leader_changes: int = 0
    cpu_s: float = 0.0
    workloads: dict[str, int] = {}
    shapes: dict[str, int] = {}
    messages: dict[str, int] = {}
    points: dict[str, int] = {}
    recipes: dict[str, int] = {}
    by_workload: dict[str, WorkloadTotals] = {}
    settings: dict[str, int] = {}
    examples: dict[str, str] = {}

    @property
    def unvaried(self) -> list[str]:
        """The settings that kept their defaults in all runs."""
        return [name for name, runs in self.settings.items() if not runs]

    @property
    def invalid(self) -> int:
        return sum(self.failures.values())

    @property
    def unknown(self) -> int:
        return sum(reason.runs for reason in self.unknowns.values())

    @property
    def runs(self) -> int:
        return self.valid + self.invalid + self.unknown

    @property
    def verdicts(self) -> str:
        return f"{count(self.runs, 'short run')}: {self.tally}"

    @property
    def tally(self) -> RunTally:
        return RunTally(self.valid, self.invalid - self.accepted, self.unknown, accepted=self.accepted)

    @property
    def untried(self) -> dict[str, list[str]]:
        """For each type of message that was sent, the faults that never hit it, if there are any."""
        sent = (tag for tag, number in self.messages.items() if number)
        missed = {tag: [f for f in POINT_FAULTS if f"{f} {tag}" not in self.points] for tag in sent}
        return {tag: names for tag, names in missed.items() if names}

    @property
    def points_summary(self) -> str:
        """How many message points were tried; "" if no message was sent."""
        types = sum(map(bool, self.messages.values()))
        known = types * len(POINT_FAULTS)
        tried = known - sum(map(len, self.untried.values()))
        kinds = f"{len(POINT_FAULTS)} faults at each of {count(types, 'message type')}"
        return f"tried {tried} of the {known} message points seen ({kinds})" if types else ""

    def count_unknown(self, checker: str, reason: Reason) -> None:
        first = self.unknowns.setdefault(checker, Reason(0, reason.seed, reason.why))
        first.runs += reason.runs

    def add(self, other: ShortRuns) -> None:
        for name in ("valid", "telling", "operations", "leader_changes", "cpu_s"):
            setattr(self, name, getattr(self, name) + getattr(other, name))
        for name in ("failures", "workloads", "shapes", "messages", "points", "recipes", "settings"):
            add_counts(getattr(self, name), getattr(other, name))
        self.examples = other.examples | self.examples
        add_totals(self.by_workload, other.by_workload)
        for checker, reason in other.unknowns.items():
            self.count_unknown(checker, reason)


class Unreached(msgspec.Struct):
    """The ``lines`` of a function that no run executed, and the lines of its ``branches`` that went only one way."""

    file: str
    function: str
    lines: list[int]
    branches: list[int]

    @property
    def where(self) -> str:
        parts = (("line", self.lines), ("branch at", self.branches))
        return "; ".join(f"{what} {ranges(lines)}" for what, lines in parts if lines)


class CodeCoverage(msgspec.Struct, kw_only=True):
    """How much of the protocol's code a sample of ``runs`` runs executed."""

    runs: int
    statements: int = 0
    statements_reached: int = 0
    branches: int = 0
    branches_reached: int = 0
    unreached: list[Unreached] = []

    @property
    def summary(self) -> str:
        return (
            f"a sample of {count(self.runs, 'run')} executed {self.statements_reached:,} of the protocol's "
            f"{self.statements:,} statements and {self.branches_reached:,} of its {self.branches:,} branches"
        )


class CrashPoints(msgspec.Struct):
    """How many crash points the sweeps saw, at how many they crashed a node, and how often."""

    seen: int
    tried: int
    crashes: int

    @property
    def summary(self) -> str:
        crashes = count(self.crashes, "crash", "crashes")
        return f"tried {self.tried:,} of the {count(self.seen, 'crash point')} seen, in {crashes}"


class AllHunts(msgspec.Struct, kw_only=True):
    """The totals of a hunt and the earlier ones of its system. Of its ``variants``, ``effective`` took effect."""

    hunts: int
    runs: int
    variants: int
    effective: int
    pairs: int
    points_seen: int
    points_tried: int

    @property
    def summary(self) -> str:
        totals = [
            count(self.runs, "run"),
            f"{self.effective} of {count(self.variants, 'fault variant')} took effect",
        ]
        if self.pairs:
            totals.append(f"{count(self.pairs, 'pair')} of faults tried")
        if self.points_seen:
            totals.append(f"{self.points_tried:,} of {count(self.points_seen, 'crash point')} tried")
        return f"all {self.hunts:,} hunts: {', '.join(totals)}"


class FirstPass(msgspec.Struct):
    """How far a hunt on real clusters got with its likeliest faults, and how long a hunt needs for all of them."""

    tried: int
    faults: int
    needed_minutes: int

    @property
    def summary(self) -> str:
        return (
            f"the first pass is unfinished: {self.tried} of its {self.faults} faults were tried, "
            f"and all need about --minutes {self.needed_minutes}"
        )


class Tried(msgspec.Struct, kw_only=True):
    """The coverage that ``splitbrain hunt`` achieved, with long and short runs together.

    ``workloads`` counts the runs with a verdict, per workload.
    ``shapes`` counts the faults that had an observed effect, per variant of fault, such as ``kill:leader``.
    ``limitations`` has the work that was not done, the workloads and faults that were never tested,
    and ``unreached`` the text of its notes.
    ``dropped`` has the reason for each fault family under which the system did not start.
    ``skipped`` has the reason for each workload that was left out because it could not be checked.
    ``unconfirmed`` describes the failures during preparation or CPU starvation that no run confirmed or cleared.
    ``by_workload`` has each workload's operations, the guarantees that held, and what was tolerated.
    ``first_pass`` is set only before 0.10.0, when a hunt could pass without having finished it.
    """

    workloads: dict[str, int]
    shapes: dict[str, int]
    leader_changes: int = 0
    unreached: list[str] = []
    short: ShortRuns | None = None
    code: CodeCoverage | None = None
    points: CrashPoints | None = None
    all_hunts: AllHunts | None = None
    dropped: dict[str, str] = {}
    skipped: dict[str, str] = {}
    unconfirmed: list[str] = []
    by_workload: dict[str, WorkloadTotals] = {}
    first_pass: FirstPass | None = None
    starvation: Starvation | None = None
    limitations: list[Limitation] = []

    @property
    def summary(self) -> str:
        """What was exercised, in one sentence, and in another for all hunts together."""
        checked = sum(map(bool, self.workloads.values()))
        effective = sum(map(bool, self.shapes.values()))
        achievements = [
            f"{checked} of {count(len(self.workloads), 'workload')} got a definite verdict in at least one run",
            f"{effective} of {count(len(self.shapes), 'fault variant')} took effect",
        ]
        if self.leader_changes:
            achievements.append(f"the leader changed {count(self.leader_changes, 'time')}")
        if self.short and self.short.points_summary:
            achievements.append(f"short runs {self.short.points_summary}")
        if self.points:
            achievements.append(f"sweeps {self.points.summary}")
        totals = f" In {self.all_hunts.summary}." if self.all_hunts else ""
        return f"{listing(achievements)}.{totals}"


def ranges(lines: list[int]) -> str:
    """Format sorted line numbers, as in ``3-5, 9``."""
    spans: list[list[int]] = []
    for line in lines:
        if spans and spans[-1][1] == line - 1:
            spans[-1][1] = line
        else:
            spans.append([line, line])
    return ", ".join(str(first) if first == last else f"{first}-{last}" for first, last in spans)
