"""Says whether the simulated runs reached a change: whether they behaved differently from the base."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path

from harness.gating import timing
from harness.gating.answers import Answer, Inquiry
from harness.gating.correctness import DIFFERING_MIN, ChangeHunter
from harness.gating.edits import Edit
from nemeses.phrases import count, listing

LINES_MAX = 3
RARE_SHARE = 0.03
"""a change that differs from the base in a smaller share of the runs needs a reviewer"""


class Reach:
    """The comparisons of all protocols with the base, which the user calls ``ref``."""

    def __init__(self, ref: str) -> None:
        self._ref = ref
        self._is_compared = False
        self.is_reached = False
        """whether a protocol's new logic made a difference in many of its runs"""
        self._differing: dict[str, int] = {}
        """protocol -> how many of its runs differed; a refactoring in which none did is left out"""

    def add(self, protocol: str, inquiry: Inquiry, hunter: ChangeHunter, *, has_new_logic: bool) -> None:
        """Count the runs of a hunt that differed. If few did, look for a difference in timing."""
        if not hunter.origins.base_is_complete:
            return
        self._is_compared = True
        differing = hunter.scheduler.differing
        is_common = differing >= max(DIFFERING_MIN, RARE_SHARE * hunter.scheduler.runs)
        if not is_common:
            retimed = timing.retimed_runs(hunter.scheduler.space, inquiry.base, inquiry.seed, DIFFERING_MIN)
            differing, is_common = max(differing, retimed), retimed >= DIFFERING_MIN
        self.is_reached |= is_common and has_new_logic
        if has_new_logic or differing:
            self._differing[protocol] = differing

    @property
    def rare_differences(self) -> int | None:
        """How many runs differed from the base, if new logic was compared and these were few or none."""
        return sum(self._differing.values()) if self._differing and not self.is_reached else None

    def add_to(self, answer: Answer, risky: Sequence[Edit]) -> None:
        """Make a pass weak if few runs reached the new logic, which is in the edits ``risky``."""
        few = {name: runs for name, runs in self._differing.items() if runs < DIFFERING_MIN}
        if few:
            most = max(few.values())
            runs = f"only {count(most, 'compared run')}" if most else "no compared run"
            which = f" of {listing([*few])}" if len(self._differing) > 1 else ""
            answer.weak.insert(  # the first reason is the one in the row and the verdict
                0,
                f"{runs}{which} behaved differently from {self._ref}. If you meant to change behaviour, "
                f"that was {'barely' if most else 'not'} tested; check {_lines(answer, risky)} by hand",
            )
        elif self._differing:
            runs = count(sum(self._differing.values()), "run")
            answer.brief = f"At least {runs} reached behaviour that differs from {self._ref}."
        elif self._is_compared:
            answer.brief = "The edits only restate the nodes' logic."
            answer.conclusion = f"Behaved like {self._ref} in all compared runs."


def _lines(answer: Answer, risky: Sequence[Edit]) -> str:
    """Name the lines that have a warning, and then the first one of each other edit."""
    lines = [(place.file, place.first) for one in answer.findings if one.warns for place in one.places[:1]]
    in_functions_first = sorted(risky, key=lambda edit: not edit.function)
    lines += [(edit.file, first) for edit in in_functions_first for first, _ in edit.statements[:1]]
    names = [f"{Path(file).name}:{line}" for file, line in dict.fromkeys(lines)]
    return listing(names, LINES_MAX) if names else "the change"
