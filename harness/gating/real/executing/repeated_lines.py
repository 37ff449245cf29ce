"""Reads what nodes kept logging during an outage. Unrelated outages share their anomaly, but seldom these lines."""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Sequence
from pathlib import Path

from checkers.declarations import Severity
from checkers.result import Result
from harness.diagnosis import declared
from harness.diagnosis.severity import worst_first
from harness.storage import logs

TIMES_MIN = 3
"""A node keeps repeating a line if it logs it this often."""
SHARED_MIN = 0.5
"""Two outages are alike if at least this share of their lines occurs in both."""


def are_alike(lines: frozenset[str], other_lines: frozenset[str]) -> bool:
    """Return whether two outages probably have one cause.

    No single line decides that, because routine lines, such as those about snapshots, come and go between runs.
    """
    return len(lines & other_lines) >= SHARED_MIN * len(lines | other_lines)


def repeated_lines(directory: Path, results: Sequence[Result]) -> frozenset[str]:
    """Return the templates of the lines that some node repeated during a run's first outage."""
    outages = [
        anomaly.facts
        for result, anomaly in worst_first(results)
        if declared.anomaly_type(result, anomaly.type).severity is Severity.LIVENESS
        if anomaly.facts.since_ns is not None
    ]
    if not outages:
        return frozenset()
    first_outage = min(outages, key=lambda facts: facts.since_ns or 0)
    since_ns = max(first_outage.since_ns or 0, first_outage.healthy_since_ns or 0)
    until_ns = first_outage.until_ns or math.inf
    times_logged: Counter[tuple[str, str]] = Counter()
    for line in logs.lines(directory, around=since_ns):
        if line.time is not None and since_ns <= line.time <= until_ns:
            times_logged[line.node, line.template] += 1
    return frozenset(template for (_node, template), times in times_logged.items() if times >= TIMES_MIN)
