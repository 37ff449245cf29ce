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
    kept = []
    for result in results:
        earlier = [anomaly for anomaly in result.anomalies if _is_before(anomaly, storm, record.history)]
        if earlier:
            kept.append(msgspec.structs.replace(result, anomalies=earlier))
        else:
            kept.append(_undecided(result))
    return [Storm().check(record), *kept]


def _is_before(anomaly: Anomaly, storm: TraceEvent, history: Sequence[Op]) -> bool:
    """Return whether the anomaly cites operations or trace events, and none of them came after the storm began."""
    if not anomaly.op_indexes and not anomaly.trace_indexes:
        return False
    ops_are_before = all(history[index].time <= storm.time for index in anomaly.op_indexes)
    events_are_before = all(index < storm.index for index in anomaly.trace_indexes)
    return ops_are_before and events_are_before


def _undecided(result: Result) -> Result:
    """Turn a failure that the storm may have caused into an unknown result. Leave other results alone."""
    if result.verdict != "invalid":
        return result
    return Result(
        "unknown",
        result.checker,
        why="the run was aborted because of a message storm",
        coverage=result.coverage,
    )
