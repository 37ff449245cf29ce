"""Counts runs as a campaign's gate does: a run that is meant to fail is never counted as invalid."""

from __future__ import annotations

from typing import Literal

import msgspec

Standing = Literal["valid", "invalid", "unknown", "expected", "missed"]
LABELS: dict[Standing, str] = {
    "valid": "valid",
    "invalid": "invalid",
    "unknown": "unknown",
    "expected": "failed as expected",
    "missed": "without the expected failure",
}


class RunTally(msgspec.Struct):
    """The number of runs of each standing. ``valid``, ``invalid`` and ``unknown`` count runs that should pass."""

    valid: int = 0
    invalid: int = 0
    unknown: int = 0
    expected: int = 0
    missed: int = 0

    def add(self, name: Standing, runs: int = 1) -> None:
        setattr(self, name, getattr(self, name) + runs)

    @property
    def runs(self) -> int:
        return sum(msgspec.structs.astuple(self))

    @property
    def parts(self) -> dict[Standing, str]:
        """The standings that occur, each with a text such as ``2 failed as expected``."""
        return {name: self._text(name) for name in LABELS if getattr(self, name)}

    @property
    def brief(self) -> str:
        """The counts without those that are zero."""
        return ", ".join(self.parts.values())

    def __str__(self) -> str:
        """Return the counts, as in ``2 valid, 0 invalid, 1 unknown, 2 failed as expected``."""
        always: tuple[Standing, ...] = ("valid", "invalid", "unknown")
        return ", ".join(self._text(name) for name in LABELS if name in always or getattr(self, name))

    def _text(self, name: Standing) -> str:
        return f"{getattr(self, name):,} {LABELS[name]}"
