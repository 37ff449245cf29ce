"""Summarizes a run's results for one-line displays: the reason for its verdict, and its replication lag.

It needs only the checkers' results, so every run of a campaign can afford it. ``console.py`` reads the whole run.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from textwrap import shorten
from typing import Any

from checkers.declarations import Topic
from checkers.labels import label
from checkers.liveness.availability import MOSTLY_DOWN
from checkers.result import NOT_CHECKED, Result, Verdict
from checkers.runs.assertions import SLOW_RECOVERY
from checkers.runs.fault_effect import UNRESTORED
from checkers.runs.stats import NO_OVERLAP
from harness.diagnosis import declared
from harness.diagnosis.severity import worst_first

WHY_MAX = 2000
MORE = " \u2026"
"""marks where a text was cut"""


def why(results: Sequence[Result], verdict: Verdict) -> str:
    """Explain a run's verdict briefly: by its worst anomaly, or else by the reason that a checker gave.

    For a valid run, return either "" or a warning that the run tested too little.
    """
    if verdict == "invalid" and (found := worst_first(results)):
        result, worst = found[0]
        damage = declared.meaning(declared.anomaly_type(result, worst.type), worst)
        text = ". ".join(part for part in (damage, worst.explanation) if part) or result.why
        return f"{label(result.checker)}: {shorten(text, WHY_MAX, placeholder=MORE)}"
    for result in warned(results) if verdict == "valid" else results:
        if result.verdict == verdict and result.why:
            return f"{label(result.checker)}: {shorten(result.why, WHY_MAX, placeholder=MORE)}"
    return ""


def main_reason(results: Sequence[Result], verdict: Verdict) -> str:
    """Like ``why``, but without the proof if the type of the worst anomaly has a description."""
    for result, worst in worst_first(results)[:1]:
        if damage := declared.meaning(declared.anomaly_type(result, worst.type), worst):
            return f"{result.checker}: {damage}"
    return why(results, verdict)


def warned(results: Sequence[Result]) -> list[Result]:
    """Return the results that warn of an untested failover, little service or concurrency, or a poor recovery."""
    return [result for result in results if result.why and result.verdict != "invalid" and _warns(result)]


def _warns(result: Result) -> bool:
    if result.topic is Topic.RUN:  # a third-party checker's remark on the quality of the test
        return result.reason != NOT_CHECKED
    reasons = (MOSTLY_DOWN, SLOW_RECOVERY, NO_OVERLAP, UNRESTORED)
    return result.checker == "takeover" or result.reason in reasons


def starvation(summary: Mapping[str, Any], results: Sequence[Result] = ()) -> str:
    """Return a warning if a run lacked CPU, unless its ``results`` show a failure that slowness cannot explain."""
    if not all(declared.anomaly_type(result, one.type).is_timing for result, one in worst_first(results)):
        return ""
    match summary.get("starved"):
        case {"seconds": int(seconds), "of": int(total)}:
            return (
                f"the run was starved of CPU for {seconds} of its {total} s, which can cause timeouts and liveness "
                "failures; run less beside it, or use fewer nodes or a lower rate"
            )
    return ""


def convergence(results: Sequence[Result]) -> dict[str, Any]:
    """Return quantiles of how long updates took to reach each member: ``lag_ms``, and ``lag_without_faults_ms``."""
    found = next((r.coverage for r in results if r.checker == "spreading"), {})
    return {name: lags for name in ("lag_ms", "lag_without_faults_ms") if (lags := found.get(name))}
