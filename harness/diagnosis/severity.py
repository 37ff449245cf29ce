"""Ranks the anomalies of a run by severity.

A *sign* is a failure signature of the form ``checker:anomaly``.
"""

from __future__ import annotations

from collections.abc import Sequence

from checkers.result import Anomaly, Result

_LATE = frozenset(
    {
        "progress",
        "takeover",
        "elections",
        "bft-progress",
        "startup",
        "spreading",
        "catch-up",
        "rest",
        "growth",
    }
)
"""checkers whose anomalies say that something happened too late, or not at all"""

_EXPLAINING = frozenset({"crdt", "membership"})
"""checkers that find in the trace why replicas differ; their anomalies are listed before those that only say that
replicas differ"""

_MILDER = frozenset({"divergence", "duplicated"})
"""anomalies that weigh less than others of the same run, such as lost data"""

_STEPS = frozenset(
    {
        "CurrentTermChange",
        "CurrentTermCommit",
        "ElectionRestriction",
        "LatestConfiguration",
        "MonotonicCommit",
        "MonotonicTerm",
        "SingleVote",
        "invariant-violated",
    }
)
"""Anomalies that violate an internal protocol invariant but are not necessarily visible to clients."""


def worst_first(results: Sequence[Result], verdict: str = "invalid") -> list[tuple[Result, Anomaly]]:
    """Return the anomalies of all results with the given verdict, most severe first.

    Client-visible anomalies rank above those found only in the trace, and safety violations above the protocol
    errors that caused them. Liveness anomalies come last.
    """
    found = [(result, a) for result in results if result.verdict == verdict for a in result.anomalies]
    return sorted(found, key=lambda pair: _rank(*pair))


def _rank(result: Result, anomaly: Anomaly) -> tuple[bool, bool, bool, bool]:
    if (result.checker, anomaly.type) == ("startup", "exception"):
        return False, True, True, True  # after safety violations, before the outages that it causes
    traced = bool(anomaly.trace_indexes) and result.checker not in _EXPLAINING
    return result.checker in _LATE, traced, anomaly.type in _MILDER, anomaly.type in _STEPS


def is_late(sign: str) -> bool:
    """Return whether a sign says only that something came late or never. Such failures are listed last."""
    return sign.partition(":")[0] in _LATE and sign != "startup:exception"


def signs(results: Sequence[Result]) -> list[str]:
    """Return the distinct ``checker:anomaly`` signatures of an invalid run, most severe first."""
    return list(dict.fromkeys(f"{result.checker}:{a.type}" for result, a in worst_first(results)))
