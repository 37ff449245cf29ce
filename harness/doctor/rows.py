"""The rows of the doctor's table, and the exit code that follows from them."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from enum import StrEnum
from typing import NamedTuple

from harness.errors import INVALID, OK, UNKNOWN


class Status(StrEnum):
    OK = "ok"
    NOTE = "note"
    WARNING = "warning"
    """it works, but needs a look"""
    MISSING = "missing"
    """it cannot run here, which rules out a pass if it applies"""
    UNTRIED = "untried"
    """time ran out before anything was known"""
    PROBLEM = "problem"


class Row(NamedTuple):
    """What was found about one part of the setup. ``text`` includes the remedy; ``details`` are further lines."""

    part: str
    status: Status
    text: str
    details: Sequence[str] = ()


def has_problem(rows: Iterable[Row]) -> bool:
    return any(row.status is Status.PROBLEM for row in rows)


def conclusion(rows: Sequence[Row], *, has_system: bool) -> tuple[int, str]:
    """Return the exit code and the last line."""
    found = {row.status for row in rows}
    if Status.PROBLEM in found:
        return INVALID, "Not ready: correct the first problem above, and run this command again."
    if Status.UNTRIED in found:
        return UNKNOWN, "Inconclusive: time ran out before any fault was tried."
    if Status.MISSING in found and has_system:
        return (
            UNKNOWN,
            "Inconclusive: no hunt or gate can pass until you enable the missing faults, or skip them.",
        )
    if Status.MISSING in found:
        return OK, "Ready for systems that need nothing that is missing."
    return OK, "Ready, with warnings." if Status.WARNING in found else "Ready."
