"""The minimum number of runs that a pass needs, and how far the budget may be exceeded for them."""

from __future__ import annotations

import math
from dataclasses import dataclass

from harness.gating.budget import HUNT_SHARE
from harness.limitations import MORE_TIME, Kind, Limitation

PROTOCOL_RUNS = 300
"""This is the default of ``--min-runs`` for a protocol."""
FAULT_RUNS = 1
"""This is the default of ``--min-fault-runs``."""
MINUTES_MAX = 10_000
"""This is the largest value that ``--minutes`` accepts."""
EXTRA_SHARE = 0.5
"""To reach a decision, the gate may exceed its time budget by this share."""
EXTRA_MIN_S = 300.0
"""However short its time budget is, the gate may exceed it by this many seconds."""
BUDGET_GROWTH_MIN = 1.5
"""A recommended time budget is at least this many times the budget that was too short."""


@dataclass(frozen=True)
class MinimumWork:
    """The work that the hunt on one system must do before it can pass, and the time budget of that system."""

    runs: int = 0
    """A pass needs this many valid runs."""
    fault_runs: int = 0
    """On real clusters, a pass needs this many runs with each fault type that applies."""
    budget_s: float = 0.0
    """All questions about the system share this many seconds."""

    @property
    def extra_s(self) -> float:
        """The seconds by which the gate may exceed the budget."""
        return max(EXTRA_SHARE * self.budget_s, EXTRA_MIN_S)

    def shortfall(self, subject: str, share_done: float, hunted_s: float) -> Limitation:
        """Return the limitation of a hunt that did only ``share_done`` of its minimum work in ``hunted_s`` seconds.

        ``subject`` says what is missing. The limitation recommends a budget in which the hunt would do all of it.
        """
        budget_needed_s = BUDGET_GROWTH_MIN * self.budget_s
        if share_done > 0:
            hunt_needed_s = hunted_s / share_done
            budget_needed_s = max(budget_needed_s, hunt_needed_s / HUNT_SHARE)
        minutes = min(math.ceil(budget_needed_s / 60), MINUTES_MAX)
        return Limitation(Kind.TOO_FEW_RUNS, subject, MORE_TIME, minutes=minutes)

    def lack_of_runs(self, valid_runs: int, hunted_s: float, at_least: int = 0) -> list[Limitation]:
        """Return one limitation if a hunt made fewer valid runs than ``runs`` or ``at_least``, and none otherwise."""
        needed = max(self.runs, at_least)
        if valid_runs >= needed:
            return []
        subject = f"the search made only {valid_runs} of the required {needed} valid runs"
        return [self.shortfall(subject, valid_runs / needed, hunted_s)]
