"""Adjusts the results of a simulated run whose nodes were halted, because of a message storm or a hang."""

from __future__ import annotations

from collections.abc import Sequence

import msgspec

from checkers.history import Op
from checkers.liveness.hang import Hang
from checkers.liveness.storm import Storm
from checkers.record import Record, TraceEvent
from checkers.result import Anomaly, Result
from checkers.stepwise import Stepwise


def storm_results(results: Sequence[Result], record: Record) -> list[Result]:
    """Return the results for a run that was aborted by a message storm."""
    return halted_results(Storm(), results, record)


def has_hung(results: Sequence[Result]) -> bool:
    return any(result.checker == Hang.name and result.verdict == "invalid" for result in results)


def halted_results(checker: Stepwise, results: Sequence[Result], record: Record) -> list[Result]:
    """Return the results for a run whose nodes were halted at a trace event that has the name of ``checker``.

    That checker's result is put first. Anomalies after the event are dropped as side effects.
    """
    halt = next(event for event in record.trace if event.kind == checker.name)
    kept = []
    for result in results:
        earlier = [anomaly for anomaly in result.anomalies if _is_before(anomaly, halt, record.history)]
        if earlier:
            kept.append(msgspec.structs.replace(result, anomalies=earlier))
        else:
            kept.append(_undecided(result, halt))
    return [checker.check(record), *kept]


def _is_before(anomaly: Anomaly, halt: TraceEvent, history: Sequence[Op]) -> bool:
    """Return whether the anomaly cites operations or trace events, and none of them came after the halt."""
    if not anomaly.op_indexes and not anomaly.trace_indexes:
        return False
    ops_are_before = all(history[index].time <= halt.time for index in anomaly.op_indexes)
    events_are_before = all(index < halt.index for index in anomaly.trace_indexes)
    return ops_are_before and events_are_before


def _undecided(result: Result, halt: TraceEvent) -> Result:
    """Turn a failure that the halt may have caused into an unknown result. Leave other results alone."""
    if result.verdict != "invalid":
        return result
    why = f"the run was aborted because of a {halt.kind}"
    return Result("unknown", result.checker, why=why, coverage=result.coverage)
