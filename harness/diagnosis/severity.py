"""Ranks a run's anomalies by severity. A *sign* is a failure signature of the form ``checker:anomaly``."""

from __future__ import annotations

from collections.abc import Sequence

from checkers.declarations import Severity
from checkers.result import Anomaly, Result
from harness.diagnosis import declared


def worst_first(results: Sequence[Result], verdict: str = "invalid") -> list[tuple[Result, Anomaly]]:
    """Return the anomalies of all results with the given verdict, most severe first.

    Client-visible anomalies rank above those found only in the trace, and safety violations above the protocol
    errors that caused them. Liveness anomalies come last.
    """
    found = [(result, a) for result in results if result.verdict == verdict for a in result.anomalies]
    return sorted(found, key=lambda pair: _rank(*pair))


def _rank(result: Result, anomaly: Anomaly) -> tuple[bool, bool, bool, bool]:
    severity = declared.anomaly_type(result, anomaly.type).severity
    if severity is Severity.CRASH:
        return False, True, True, True
    # The events that leader_changes.py attaches are only context.
    traced = bool(anomaly.trace_indexes) and severity is not Severity.CAUSE and not anomaly.facts.leaders
    return severity is Severity.LIVENESS, traced, severity is Severity.MINOR, severity is Severity.INTERNAL


def is_late(sign: str, results: Sequence[Result] = ()) -> bool:
    """Return whether a sign says only that something came late or never. Such failures are listed last."""
    return declared.of_signature(sign, results).severity is Severity.LIVENESS


def timing_signatures(results: Sequence[Result]) -> list[str]:
    """Return the signatures of those anomalies that a slow machine can cause."""
    found = worst_first(results)
    return sorted({f"{r.checker}:{a.type}" for r, a in found if declared.anomaly_type(r, a.type).is_timing})


def signatures(results: Sequence[Result]) -> list[str]:
    """Return the distinct ``checker:anomaly`` signatures of an invalid run, most severe first."""
    return list(dict.fromkeys(f"{result.checker}:{a.type}" for result, a in worst_first(results)))
