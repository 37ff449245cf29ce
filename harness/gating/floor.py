"""The least work on which a pass may rest, and the extra time in which a hunt may reach it."""

from __future__ import annotations

import math
from dataclasses import dataclass

from harness.gating.answers import Answer
from harness.hunting.scheduler import Scheduler

PROTOCOL_RUNS = 300
"""the default of ``--min-runs`` for a protocol; on one core, the slowest built-in ones need some extra time"""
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
    is_required: bool = False
    """whether less is inconclusive; if the user has shortened the budget, it only makes a pass weak"""

    @property
    def extra_s(self) -> float:
        return max(EXTRA_SHARE * self.budget_s, EXTRA_MIN_S)

    def advice(self, share: float, hunted_s: float) -> str:
        """Say how long a gate needs whose hunt has done only this ``share`` of its work."""
        needed_s = max(hunted_s / share / HUNT_SHARE_MIN if share else 0.0, 1.5 * self.budget_s)
        return f"allow more --minutes, about {math.ceil(needed_s / 60)}"

    def missed(self, answer: Answer, what: str, share: float, hunted_s: float) -> None:
        """Note that a hunt stayed below the floor. ``what`` says what it lacks."""
        text = f"{what}; {self.advice(share, hunted_s)}"
        if self.is_required:
            answer.undecided = answer.undecided or text
        else:
            answer.weak.append(text)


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
