"""Decides which anomalies count in a history that ends before its run did."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from msgspec.structs import replace

from checkers.faults import PHASE
from checkers.history import Op
from checkers.options import FINAL_FROM
from checkers.result import Result
from harness.diagnosis.severity import is_late


def cut_off_options(ops: Sequence[Op]) -> dict[str, Any]:
    """Return the options that keep checkers from mistaking the last reads for final reads, if there were none."""
    has_final_phase = any(op.f == PHASE and op.value == {"name": "final"} for op in ops)
    return {} if has_final_phase else {FINAL_FROM.name: len(ops)}


def without_liveness(results: Sequence[Result]) -> list[Result]:
    """Drop the anomalies which say that something never happened, because the run left no time for it."""
    return [_without_liveness(result) if result.verdict == "invalid" else result for result in results]


def _without_liveness(result: Result) -> Result:
    harm = [found for found in result.anomalies if not is_late(f"{result.checker}:{found.type}", [result])]
    if len(harm) == len(result.anomalies):
        return result
    if harm:
        return replace(result, anomalies=harm, why=harm[0].explanation)
    return Result("unknown", result.checker, why="the run ended early", coverage=result.coverage)
