"""Measures how late a run's faults began, and counts how many of them took effect."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from checkers.faults import PHASE, faults
from checkers.history import NEMESIS, Op
from checkers.result import Result
from harness.planning.spec import MS, SECOND
from nemeses.crash_points import is_at_points
from nemeses.schedule import Schedule
from nemeses.types import upgrade
from nemeses.types.restart import GRACEFUL

FAULT_EFFECT_CHECKER = "bite"
"""The checker with this name reports whether each fault took effect."""


def late_s(schedule: Schedule, ops: Sequence[Op]) -> float:
    """Return the longest delay of a fault behind its schedule, in seconds.

    Faults that wait for an event or for a crash point have no fixed time, and are ignored. The time that nodes
    take to shut down gracefully belongs to their faults, and delays the later ones.
    """
    nemesis_ops = [op for op in ops if op.process == NEMESIS]
    main_phase_began_ns = next((op.time for op in nemesis_ops if op.f == PHASE), 0)
    began_ns = {
        op.value["fault"]: op.time
        for op in nemesis_ops
        if isinstance(op.value, dict) and op.value.get("phase") == "start"
    }
    shutdowns = [
        (fault.start.time, fault.start.time - fault.since)
        for fault in faults(nemesis_ops)
        if fault.start is not None and fault.family in (*GRACEFUL, upgrade.NAME)
    ]
    delays_s = []
    for number, fault in enumerate(schedule.faults):
        if fault.waits_for_service:
            break  # Such a fault delays the rest of the schedule on purpose.
        if number in began_ns and fault.trigger is None and not is_at_points(fault):
            planned_ns = main_phase_began_ns + fault.start_ms * MS
            planned_ns += sum(took_ns for ended_ns, took_ns in shutdowns if ended_ns <= began_ns[number])
            delays_s.append((began_ns[number] - planned_ns) / SECOND)
    return max([0.0, *delays_s])


def effect_counts(results: Sequence[Result], by: str) -> dict[str, Any]:
    """Return how many faults had an effect, had none, or were never triggered.

    The counts are grouped by fault type if ``by`` is "families", or by variant if it is "shapes".
    """
    for result in results:
        if result.checker == FAULT_EFFECT_CHECKER:
            counts: dict[str, Any] = result.coverage.get(by, {})
            return counts
    return {}
