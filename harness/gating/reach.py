"""Says whether the simulated runs reached a change: whether they behaved differently from the base."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path

from harness.gating.answers import Answer
from harness.gating.correctness import DIFFERING_MIN, ChangeHunter
from harness.gating.edits import Edit
from nemeses.phrases import count, listing

LINES_MAX = 3


class Reach:
    """The comparisons of all protocols with the base, which the user calls ``ref``."""

    def __init__(self, ref: str) -> None:
        self._ref = ref
        self._runs = 0
        self._differing: dict[str, int] = {}
        """protocol -> how many of its runs differed; a refactoring in which none did is left out"""

    def add(self, protocol: str, hunter: ChangeHunter, *, has_new_logic: bool) -> None:
        if hunter.origins.base_is_complete:
            self._runs += hunter.short.runs
            if has_new_logic or hunter.scheduler.differing:
                self._differing[protocol] = hunter.scheduler.differing

    def add_to(self, answer: Answer, risky: Sequence[Edit]) -> None:
        """Make a pass weak if few runs reached the new logic, which is in the edits ``risky``."""
        few = {name: runs for name, runs in self._differing.items() if runs < DIFFERING_MIN}
        if few:
            most = max(few.values())
            runs = f"only {count(most, 'run')}" if most else "no run"
            which = f" of {listing([*few])}" if len(self._differing) > 1 else ""
            answer.weak.append(
                f"{runs}{which} behaved differently from {self._ref}. If you meant to change behaviour, "
                f"that was {'barely' if most else 'not'} tested; check {_lines(answer, risky)} by hand"
            )
        elif self._differing:
            runs = count(sum(self._differing.values()), "run")
            answer.brief = f"At least {runs} reached behaviour that differs from {self._ref}."
        elif self._runs:
            answer.brief = "The edits only restate the nodes' logic."
            answer.conclusion = f"Behaved like {self._ref} in all compared runs."


def _lines(answer: Answer, risky: Sequence[Edit]) -> str:
    """Name the lines that have a warning, and then the first one of each other edit."""
    lines = [(place.file, place.first) for one in answer.findings if one.warns for place in one.places[:1]]
    in_functions_first = sorted(risky, key=lambda edit: not edit.function)
    lines += [(edit.file, first) for edit in in_functions_first for first, _ in edit.statements[:1]]
    names = [f"{Path(file).name}:{line}" for file, line in dict.fromkeys(lines)]
    return listing(names, LINES_MAX) if names else "the change"
