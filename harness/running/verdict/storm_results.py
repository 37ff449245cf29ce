"""Adjusts the results of a simulated run that was aborted by a message storm (see harness/sim/storm_limit.py)."""

from __future__ import annotations

from collections.abc import Sequence

import msgspec

from checkers.history import Op
from checkers.liveness.storm import Storm
from checkers.record import Record, TraceEvent
from checkers.result import Anomaly, Result


def storm_results(results: Sequence[Result], record: Record) -> list[Result]:
    """Return the results for a run that was aborted by a message storm.

    A result that reports the storm is put first. Anomalies after the start of the storm are dropped as side effects.
    """
    storm = next(event for event in record.trace if event.kind == Storm.name)
    kept = [
        msgspec.structs.replace(result, anomalies=before) if before else _undecided(result)
        for result in results
        for before in [[a for a in result.anomalies if _is_before(a, storm, record.history)]]
    ]
    return [Storm().check(record), *kept]


def _is_before(anomaly: Anomaly, storm: TraceEvent, history: Sequence[Op]) -> bool:
    times = [history[i].time for i in anomaly.op_indexes]
    events = anomaly.trace_indexes
    return (
        bool(times or events) and all(t <= storm.time for t in times) and all(i < storm.index for i in events)
    )


def _undecided(result: Result) -> Result:
    if result.verdict != "invalid":
        return result
    return Result(
        "unknown",
        result.checker,
        why="the run was aborted because of a message storm",
        coverage=result.coverage,
    )
