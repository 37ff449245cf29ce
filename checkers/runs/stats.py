"""What were the counts, outcomes and latencies of the operations? ("stats") Never invalid."""

from __future__ import annotations

import math
from collections.abc import Sequence
from typing import Any

from checkers.declarations import FRACTION, TEXT, Anomalies, Option, Topic
from checkers.faults import LIFE, faults
from checkers.formatting import quantiles_ms
from checkers.history import Op
from checkers.operations import Operation, operations
from checkers.record import Record
from checkers.result import Result

MIN_OK_FRACTION = 0.1
DRIVERS = "drivers"
"""the workload whose operations are calls of the user's functions, which name no node"""

NO_SUCH_KEY = 20
ANSWERS = frozenset({NO_SUCH_KEY, 21, 22})
"""error codes with which the system answered the request: no such key, key exists, precondition failed"""

CONFLICT = 30
"""A transaction's conflict is service, but it gives the checkers no data."""

NO_NODE = 1
SILENCE = frozenset({None, 0, NO_NODE, 13})
"""error codes that do not come from the node: no answer, no node, or a failure on the way"""

UNOPENED, NO_OVERLAP = "clients-did-not-open", "no-overlap"
"""reasons that the harness adds to this checker's result: of an unknown verdict, and of a warning"""

STANDBY_ADVICE = (
    "If some nodes reject requests by design, as standbys do, lower the checker option `min_ok_fraction`"
)

PPM = 1_000_000


def answered(operation: Operation) -> bool:
    """Return whether the operation succeeded or failed for a legitimate reason, such as a cas mismatch."""
    return operation.completion is not None and answers(operation.completion)


def answers(done: Op) -> bool:
    """Return whether a completion is ``ok`` or a legitimate failure, such as a cas mismatch or a missing key."""
    return done.type == "ok" or (done.type == "fail" and error_code(done.error) in ANSWERS)


def refused(error: Any) -> bool:
    """Return whether the error came from a live node, like a backup's redirect, not from a timeout or crash."""
    return error_code(error) not in SILENCE


def error_code(error: Any) -> int | None:
    """Return the code in an op's ``error``: a number, ``[code, text]`` or ``{"code": ...}``."""
    if isinstance(error, (list, tuple)) and error:
        error = error[0]
    elif isinstance(error, dict):
        error = error.get("code")
    return error if type(error) is int else None


class Stats:
    name = "stats"
    summary = "What were the counts, outcomes and latencies of the operations?"
    guarantee = "Enough operations succeed for the run to be meaningful."
    topic = Topic.RUN
    accepts = (
        Option(
            "min_ok_fraction",
            FRACTION,
            "the verdict is unknown if fewer operations got a response",
            MIN_OK_FRACTION,
        ),
        Option("workload", TEXT, "the name of the run's workload", hidden=True),
    )
    anomalies = Anomalies()

    def check(self, record: Record) -> Result:
        found = operations(record.history)
        by_f: dict[str, list[Operation]] = {}
        for operation in found:
            by_f.setdefault(operation.invoke.f, []).append(operation)
        rows = {f: _row(by_f[f]) for f in sorted(by_f)}
        done = sum(1 for operation in found if answered(operation))
        coverage: dict[str, Any] = {
            "operations": len(found),
            "ok": sum(row["ok"] for row in rows.values()),
            "ok_ppm": done * PPM // len(found) if found else 0,
            "latency_ms": quantiles_ms([ns for row in by_f.values() for ns in _latencies(row)]),
            "by_f": rows,
        }
        least = record.options.get("min_ok_fraction", MIN_OK_FRACTION)
        silent = [o for f, row in rows.items() if not row["ok"] for o in by_f[f]]
        served = _served(_at_running_nodes(found, record.history))
        if record.options.get("workload") == DRIVERS:
            served = _outside_outages(served, record.history)
        done = sum(map(answered, served))
        why = self._complaint(rows, done, len(served), int(least * PPM), _reason(silent))
        if not why:
            return Result("valid", self.name, coverage=coverage)
        reason = "no-operations" if not rows else "never-ok" if silent else "too-few-responses"
        if reason == "too-few-responses" and _may_have_standbys(found):
            why += f". {STANDBY_ADVICE}"
        return Result("unknown", self.name, why=why, coverage=coverage, reason=reason)

    @staticmethod
    def _complaint(
        rows: dict[str, dict[str, Any]], done: int, total: int, least_ppm: int, reason: str
    ) -> str:
        if not rows:
            return "no operations were invoked"
        silent = [f for f, row in rows.items() if not row["ok"]]
        if silent:
            return f"no {' and no '.join(silent)} operation succeeded{reason}"
        if done * PPM < least_ppm * total:
            share, least = done * 1000 // total, least_ppm // 1000
            return (
                f"only {done} of {total} operations completed normally ({share / 10} %; expected at least "
                f"{least / 10} %)"
            )
        return ""


def _may_have_standbys(found: list[Operation]) -> bool:
    """Return whether the requests went to several nodes, so that some of those may be standbys."""
    return len({operation.invoke.node for operation in found}) > 1


def _reason(found: list[Operation]) -> str:
    """Format the first error among the operations as a parenthesized message suffix; empty if there is none."""
    for operation in found:
        match operation.completion:
            case Op(error=[int() as code, str() as text]):
                return f" ({operation.invoke.node}: error {code}, {text})"
            case Op(error=str() as text) if text:
                return f" ({operation.invoke.node}: {text})" if operation.invoke.node else f" ({text})"
    return ""


def _at_running_nodes(found: list[Operation], history: Sequence[Op]) -> list[Operation]:
    """Drop the requests that found no node because a fault was stopping it or had taken it down."""
    if not any(map(_found_no_node, found)):
        return found
    down: dict[str | None, list[tuple[int, float]]] = {}
    for fault in faults(history):
        if fault.start is not None and LIFE in fault.takes:
            for node in fault.targets:
                down.setdefault(node, []).append((fault.since, fault.stop.time if fault.stop else math.inf))
    return [
        o
        for o in found
        if not (_found_no_node(o) and any(a <= o.invoke.time <= b for a, b in down.get(o.invoke.node, ())))
    ]


def _outside_outages(found: list[Operation], history: Sequence[Op]) -> list[Operation]:
    """Drop the calls that failed during a fault, and those after it until one succeeds. ``progress`` checks them.

    Those after it are kept if the next fault comes before a success, because that fault may have ended the outage.
    """
    spans = [
        (fault.since, fault.stop.time if fault.stop else math.inf) for fault in faults(history) if fault.start
    ]
    kept = []
    recovering: list[Operation] = []
    is_outage = False
    for call in found:
        end = call.completion.time if call.completion else math.inf
        is_disturbed = any(since <= end and call.invoke.time <= until for since, until in spans)
        is_outage = call.type != "ok" and (is_outage or is_disturbed)
        if not is_outage:
            kept.append(call)
            recovering.clear()
        elif is_disturbed:
            kept += recovering
            recovering.clear()
        else:
            recovering.append(call)
    return kept


def _found_no_node(operation: Operation) -> bool:
    return operation.completion is not None and error_code(operation.completion.error) == NO_NODE


def _served(found: list[Operation]) -> list[Operation]:
    """Drop the requests that a node rejected while another one served that kind of request, or that it rejected
    without ever serving any. Such a node may be a backup, which rejects them by design.
    """
    serving = {operation.invoke.node for operation in found if operation.type == "ok"}
    last: dict[str, str | None] = {}
    for operation in reversed(found):  # until an f first succeeds, credit the node of that success
        if operation.type == "ok":
            last[operation.invoke.f] = operation.invoke.node
    kept = []
    for operation in found:
        f, node, done = operation.invoke.f, operation.invoke.node, operation.completion
        if operation.type == "ok":
            last[f] = node
        if (
            done is None
            or not refused(done.error)
            or (node in serving and (answers(done) or last.get(f, node) == node))
        ):
            kept.append(operation)
    return kept


def _latencies(found: list[Operation]) -> list[int]:
    return [
        operation.completion.time - operation.invoke.time
        for operation in found
        if operation.completion is not None and operation.completion.type == "ok"
    ]


def _row(found: list[Operation]) -> dict[str, Any]:
    count = {"ok": 0, "fail": 0, "info": 0}
    for operation in found:
        count[operation.type] += 1
    return {
        "invoke": len(found),
        **count,
        "answered": sum(1 for operation in found if answered(operation)),
        "latency_ms": quantiles_ms(_latencies(found)),
    }
