"""Finds the failures of a run that has been checked, each with the faults that had begun when it showed."""

from __future__ import annotations

import math
from collections.abc import Sequence

from checkers.history import Op
from checkers.result import Anomaly, Result, merge
from harness.diagnosis.fault_types import beginnings
from harness.diagnosis.identity import Identity, identities
from harness.storage.trace_file import TraceFile


def failures_of(
    results: Sequence[Result], history: Sequence[Op], trace: TraceFile, settings: Sequence[str] = ()
) -> list[Identity]:
    """Return a run's failures. Its changed ``settings`` count among the faults of each."""
    if merge(results) != "invalid":
        return []
    faults = list(beginnings(history))

    def faults_before(anomalies: Sequence[Anomaly]) -> list[str]:
        shown_ns = min(_shown_ns(anomaly, history, trace) for anomaly in anomalies) if faults else 0
        return [*settings, *(name for began_ns, name in faults if began_ns <= shown_ns)]

    return identities(results, faults_before)


def _shown_ns(anomaly: Anomaly, history: Sequence[Op], trace: TraceFile) -> float:
    """Return the time of the last evidence that an anomaly cites. Without any, it dates from the run's end."""
    facts = anomaly.facts
    times = [history[index].time for index in anomaly.op_indexes if 0 <= index < len(history)]
    times += [time for time in (facts.seen_ns, facts.until_ns) if time is not None]
    if anomaly.trace_indexes:
        # A crash cites its repetitions too.
        index = (min if facts.exception or facts.exit else max)(anomaly.trace_indexes)
        times += [event.time for event in trace.at(index)]
    return max(times, default=math.inf)
