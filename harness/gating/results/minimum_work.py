"""The least work on which a pass may rest, and the extra time in which a hunt may reach it."""

from __future__ import annotations

import math
from dataclasses import dataclass

from harness.hunting.scheduling.scheduler import Scheduler
from harness.limitations import MORE_TIME, Kind, Limitation

PROTOCOL_RUNS, FAULT_RUNS = 300, 1
"""the defaults of ``--min-runs`` for a protocol, and of ``--min-fault-runs``"""
MINUTES_MAX = 10_000
"""the largest value of ``--minutes``"""
EXTRA_SHARE, EXTRA_MIN_S = 0.5, 300.0
"""by how much the gate may exceed its budget in order to decide"""
HUNT_SHARE_MIN = 0.3
"""the hunt gets at least this share of any budget"""
FIRST_TURN_SHARE = 0.25
"""the share of the budget for which the hunt runs before another question can end the gate"""


@dataclass(frozen=True)
class Floor:
    """The work that one system's hunt must do."""

    runs: int = 0
    """valid runs"""
    fault_runs: int = 0
    """on real clusters, runs with each fault type that applies"""
    budget_s: float = 0.0
    requires_runs: bool = False
    requires_fault_runs: bool = False
    """Whether less is inconclusive. Less only makes a pass weak if a default meets a shortened budget."""
    hunt_share: float = HUNT_SHARE_MIN
    """the least share of the budget that the hunt gets"""

    @property
    def extra_s(self) -> float:
        return max(EXTRA_SHARE * self.budget_s, EXTRA_MIN_S)

    def shortfall(self, what: str, share: float, hunted_s: float, *, is_required: bool = True) -> Limitation:
        """Return the limitation of a hunt that has done only this ``share`` of its work. ``what`` is lacking."""
        needed_s = max(hunted_s / share / self.hunt_share if share else 0.0, 1.5 * self.budget_s)
        kind = Kind.TOO_FEW_RUNS if is_required else Kind.BELOW_FLOOR
        return Limitation(kind, what, MORE_TIME, minutes=min(math.ceil(needed_s / 60), MINUTES_MAX))

    def lack_of_runs(self, valid: int, hunted_s: float) -> list[Limitation]:
        """Return the limitation of a hunt with so many ``valid`` runs, if these are too few."""
        if valid >= self.runs:
            return []
        what = f"the search made only {valid} of the required {self.runs} valid runs"
        return [self.shortfall(what, valid / self.runs, hunted_s, is_required=self.requires_runs)]


@dataclass
class ExtraTime:
    """Extends a hunt for as long as it lacks some work."""

    scheduler: Scheduler
    granted_s: float = 0.0

    def adjust(self, extra_s: float, next_run_s: float) -> None:
        """Grant ``extra_s`` once the next run may not fit into the hunt's own time. Zero takes it back."""
        is_ending = self.scheduler.within_s() - self.granted_s < next_run_s
        wanted_s = extra_s if is_ending else 0.0
        self.scheduler.extend(wanted_s - self.granted_s)
        self.granted_s = wanted_s
