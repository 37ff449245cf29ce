"""Tolerates reads of writes that were not yet durable, if the option ``unacknowledged_converge`` is off.

A store with group commit shows a write at once, and acknowledges it when it is on disk. A crash in between takes back
a value that clients have read. Such a read is left out of the check if the write was never acknowledged, and a fault
ended after the read began. A request that also writes is never left out, because its acknowledgment makes what it saw
durable. Nothing is left out unless a fault lies among the operations of some anomaly.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Iterator, Sequence
from typing import Any

from msgspec.structs import replace

from checkers import options as shared
from checkers.faults import faults
from checkers.formatting import canonical
from checkers.history import Op
from checkers.operations import Operation, operations
from checkers.record import Record
from checkers.registry import describe, is_built_in
from checkers.result import Result
from checkers.scope import tolerating

OPTION = shared.UNACKNOWLEDGED_CONVERGE.using(
    "whether a write of unknown outcome must survive once it was read", True
)
UNDURABLE = "undurable-read"


def check_durable(record: Record, check: Callable[[Record], Result], *, is_strict: bool) -> Result:
    """Check a record. If it is invalid and not ``is_strict``, check it again without the undurable reads."""
    result = check(record)
    if is_strict or result.verdict != "invalid":
        return result
    history = list(record.history)
    undurable = _undurable_reads(history, with_comparisons=bool(shared.STRICT_CAS.value_in(record.options)))
    if not (undurable and _spans_a_fault(result, history)):
        return result
    for read in undurable:
        assert read.end is not None
        history[read.end] = replace(history[read.end], type="fail", value=read.invoke.value, error=None)
    relaxed = check(replace(record, history=history))
    counts = {name: count for name, count in result.coverage.items() if name in ("operations", "failed")}
    what = "a read saw a write that was never acknowledged, and that a fault may have taken back"
    tolerated = replace(shared.diverged(len(undurable)), type=UNDURABLE, what=what)
    return tolerating(replace(relaxed, coverage=relaxed.coverage | counts), tolerated)


def applies_to(checker: str) -> bool:
    """Return whether a checker can tolerate undurable reads. A later fault may then undo a violation that it saw."""
    return is_built_in(checker) and OPTION in (describe(checker).options or ())


def _spans_a_fault(result: Result, history: Sequence[Op]) -> bool:
    spans = [
        (one.start.index, one.stop.index if one.stop else math.inf) for one in faults(history) if one.start
    ]
    witnesses = [anomaly.op_indexes for anomaly in result.anomalies if anomaly.op_indexes]
    return any(start < max(ops) and min(ops) < stop for ops in witnesses for start, stop in spans)


def _undurable_reads(history: Sequence[Op], *, with_comparisons: bool) -> list[Operation]:
    """Return the reads that may have seen such a write. A failed comparison may have seen any write of its key."""
    ends = (fault.stop.time if fault.stop else math.inf for fault in faults(history) if fault.start)
    healed = max(ends, default=-math.inf)
    found = operations(history)
    unacknowledged: dict[bytes, list[Operation]] = {}
    first_unacknowledged: dict[bytes, int] = {}
    for write in (one for one in found if one.type == "info"):
        for version in _written(write.invoke):
            unacknowledged.setdefault(canonical(version), []).append(write)
            first_unacknowledged.setdefault(canonical(version[0]), write.begin)
    comparisons = [
        cas
        for cas in (found if with_comparisons else ())
        if cas.f == "cas" and cas.type == "fail" and cas.invoke.time <= healed
        if cas.end is not None and cas.end > first_unacknowledged.get(canonical(cas.invoke.key), math.inf)
    ]
    return comparisons + [
        read
        for read in found
        if read.completion is not None and read.type == "ok" and read.invoke.time <= healed
        if any(
            _may_have_seen(read, write)
            for version in _observed(read.invoke.key, read.completion)
            for write in unacknowledged.get(canonical(version), ())
        )
    ]


def _may_have_seen(read: Operation, write: Operation) -> bool:
    """An absent key does not say which delete it comes from, so only the reads during a delete count for it."""
    if write.f == "delete" and write.end is not None and write.end < read.begin:
        return False
    return read.end is not None and write.begin < read.end


def _written(invoke: Op) -> Iterator[list[Any]]:
    """Yield the key and value of each write in a request."""
    match invoke.f, invoke.value:
        case ("write" | "put", value) | ("cas", [_, value]):
            yield [invoke.key, value]
        case "delete", _:
            yield [invoke.key, None]
        case "txn", [*steps]:
            yield from ([key, value] for kind, key, value in steps if kind != "r")


def _observed(key: Any, completion: Op) -> Iterator[list[Any]]:
    """Yield the key and value of each write that a read-only request saw. Of a list, that is the last element."""
    match completion.f, completion.value:
        case "read" | "get", value:
            yield [key, value]
        case "txn", [*steps] if all(kind == "r" for kind, _, _ in steps):
            for _, its_key, value in steps:
                yield [its_key, value[-1] if isinstance(value, list | tuple) and value else value]
