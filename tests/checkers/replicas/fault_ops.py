"""Faults as operations of a history."""

from __future__ import annotations

from typing import Any

from checkers.history import Op
from tests.checkers.histories import History


def ops(*faults: tuple[str, list[str], int, int], end: int = 60_000) -> list[Op]:
    """Return faults (family, targets, start, stop) in order of time, and a last op."""
    h = History()
    marks: list[tuple[int, str, dict[str, Any]]] = []
    for number, (family, targets, start, stop) in enumerate(faults):
        marks.append((start, family, {"fault": number, "phase": "start", "targets": targets}))
        marks.append((stop, family, {"fault": number, "phase": "stop", "targets": targets}))
    for at, family, value in sorted(marks, key=lambda mark: mark[0]):
        h.nemesis(family, value, at_ms=at)
    h.invoke(1, "read", at_ms=end)
    return h.ops
