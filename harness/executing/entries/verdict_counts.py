"""Counts runs as a campaign's gate does: a run that is meant to fail is never counted as invalid."""

from __future__ import annotations

from typing import Literal

import msgspec

Standing = Literal["valid", "invalid", "accepted", "unknown", "expected", "missed"]
"""A run that should pass is counted by its verdict, unless all its failures are ``accepted``. One that should fail is
``expected`` or ``missed``.
"""
LABELS: dict[Standing, str] = {
    "valid": "valid",
    "invalid": "invalid",
    "accepted": "with accepted failures",
    "unknown": "unknown",
    "expected": "failed as expected",
    "missed": "without the expected failure",
}
"""Each standing is shown with this text, and in this order."""
ALWAYS_SHOWN: tuple[Standing, ...] = ("valid", "invalid", "unknown")
"""The full text of a tally has these standings even if no run has them."""


class RunTally(msgspec.Struct):
    """The number of runs of each standing. ``valid``, ``invalid`` and ``unknown`` count runs that should pass."""

    valid: int = 0
    invalid: int = 0
    unknown: int = 0
    expected: int = 0
    missed: int = 0
    accepted: int = 0

    def add(self, name: Standing, runs: int = 1) -> None:
        setattr(self, name, self._count(name) + runs)

    @property
    def runs(self) -> int:
        return sum(msgspec.structs.astuple(self))

    @property
    def parts(self) -> dict[Standing, str]:
        """The standings that occur, each with a text such as ``2 failed as expected``."""
        return {name: self._text(name) for name in LABELS if self._count(name)}

    @property
    def brief(self) -> str:
        """The counts without those that are zero."""
        return ", ".join(self.parts.values())

    def __str__(self) -> str:
        """Return the counts, as in ``2 valid, 0 invalid, 1 unknown, 2 failed as expected``."""
        shown = [name for name in LABELS if name in ALWAYS_SHOWN or self._count(name)]
        return ", ".join(self._text(name) for name in shown)

    def _count(self, name: Standing) -> int:
        runs: int = getattr(self, name)
        return runs

    def _text(self, name: Standing) -> str:
        return f"{self._count(name):,} {LABELS[name]}"
