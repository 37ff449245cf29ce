"""Keeps a checker that examined nothing from passing a run."""

from __future__ import annotations

from checkers.result import Result


def vacuous(result: Result) -> Result:
    """Downgrade a ``valid`` result to ``unknown`` if the checker examined no operations or events."""
    counts = [result.coverage[name] for name in ("operations", "events", "ops") if name in result.coverage]
    examined_nothing = bool(counts) and not any(counts)
    if result.verdict != "valid" or not examined_nothing:
        return result
    return Result("unknown", result.checker, why="nothing was checked", coverage=result.coverage)
