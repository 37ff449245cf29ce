"""Keeps a client that hangs in its own code from counting as an outage of the cluster."""

from collections.abc import Sequence

from msgspec.structs import replace

from checkers import registry
from checkers.declarations import Severity
from checkers.history import Op
from checkers.result import Anomaly, Result
from harness.diagnosis import declared


def without_outages_since(result: Result, hung_ns: int, history: Sequence[Op]) -> Result:
    """Drop the anomalies that a delay can cause, unless their evidence ends before the client hung."""

    def stands(anomaly: Anomaly) -> bool:
        if not declared.anomaly_type(result, anomaly.type).is_timing:
            return True
        times = [history[index].time for index in anomaly.op_indexes]
        return max(anomaly.facts.until_ns or 0, *times, 0) < hung_ns

    kept = list(filter(stands, result.anomalies))
    if result.verdict == "invalid" and (kept or not result.anomalies):
        return replace(result, anomalies=kept)
    is_of_liveness = registry.checker_of(result).severity is Severity.LIVENESS
    if result.verdict == "invalid" or (result.verdict == "unknown" and is_of_liveness):
        return Result("unknown", result.checker, why="the client hung", coverage=result.coverage)
    return result
