"""Keeps a checksum of every operation passed to the recorder, to verify the history afterwards.

This detects operations that the recorder lost, reordered, duplicated or altered, and those mutated after
recording.
"""

from __future__ import annotations

from array import array
from collections.abc import Sequence
from itertools import zip_longest
from pathlib import Path
from typing import Any, Protocol
from zlib import crc32

from checkers.history import NEMESIS, Op, encode
from checkers.liveness.timeline import HARMLESS


class Sink(Protocol):
    """A receiver of ops, in the order in which they happen."""

    def record(self, op: Op) -> Op:
        """Assign the op its index in the history and return it."""
        ...


class Ledger:
    """A sink that passes ops on to ``sink`` and keeps a checksum of each."""

    def __init__(self, sink: Sink) -> None:
        self._sink = sink
        self._checksums = array("L")
        self.ops: list[Op] = []
        self.faults: list[Op] = []
        """These are the ops of the nemesis, which mark faults and phases."""
        self.requests = 0
        """The clients have invoked this many operations."""
        self.last_fault_ns = 0
        """A fault last began or ended at this time. Faults that cannot disturb the service do not count."""
        self.since_last_fault: list[Op] = []
        """The clients have recorded these ops since ``last_fault_ns``."""

    def __len__(self) -> int:
        return len(self._checksums)

    def record(self, op: Op) -> Op:
        op.index = len(self._checksums)
        self._checksums.append(crc32(encode(op)))
        if op.process != NEMESIS:
            self.since_last_fault.append(op)
            if op.type == "invoke":
                self.requests += 1
        self._sink.record(op)
        self.ops.append(op)
        return op

    def nemesis(self, time: int, f: str, value: dict[str, Any]) -> Op:
        """Record a fault-injection event in the history, as an ``info`` operation."""
        op = self.record(Op(index=-1, time=time, process=NEMESIS, type="info", f=f, value=value))
        self.faults.append(op)
        if value.get("phase") in ("start", "stop") and f not in HARMLESS:
            self.last_fault_ns = time
            self.since_last_fault = []
        return op

    def discrepancy(self, ops: Sequence[Op], path: Path | None) -> str:
        """Return an error message if ``ops`` or the history file at ``path`` do not match the checksums, else ""."""
        if path is not None:
            with path.open("rb") as file:
                file_sums = array("L", map(crc32, file))
            if file_sums != self._checksums:
                return _describe_mismatch(self._checksums, file_sums, f"{path.name}, line")
        memory_sums = array("L", (crc32(encode(op)) for op in ops))
        if memory_sums != self._checksums:
            return _describe_mismatch(self._checksums, memory_sums, "in-memory history, op")
        return ""


def _describe_mismatch(expected: array[int], found: array[int], place: str) -> str:
    """Describe the first difference between two lists of checksums. Its number, counted from 1, follows ``place``."""
    matches = [expected_sum == found_sum for expected_sum, found_sum in zip_longest(expected, found)]
    number = matches.index(False) + 1
    return (
        f"{place} {number}: this operation does not match what was recorded "
        f"({len(expected)} operations recorded, {len(found)} found)"
    )
