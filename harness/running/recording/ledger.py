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
        self._sums = array("L")
        self.ops: list[Op] = []
        self.faults: list[Op] = []
        """ops of the nemesis"""
        self.requests = 0
        """how many operations the clients have invoked"""
        self.last_fault_ns = 0
        self.since_last_fault: list[Op] = []
        """the ops of clients since a fault last began or ended"""

    def __len__(self) -> int:
        return len(self._sums)

    def record(self, op: Op) -> Op:
        op.index = len(self._sums)
        self._sums.append(crc32(encode(op)))
        if op.process != NEMESIS:
            self.since_last_fault.append(op)
            self.requests += op.type == "invoke"
        self._sink.record(op)
        self.ops.append(op)
        return op

    def nemesis(self, time: int, f: str, value: dict[str, Any]) -> Op:
        """Record a fault-injection event in the history, as an ``info`` operation."""
        op = self.record(Op(-1, time, NEMESIS, "info", f, value=value))
        self.faults.append(op)
        if value.get("phase") in ("start", "stop") and f not in HARMLESS:
            self.last_fault_ns, self.since_last_fault = time, []
        return op

    def discrepancy(self, ops: Sequence[Op], path: Path | None) -> str:
        """Return an error message if ``ops`` or the history file at ``path`` do not match the checksums, else ""."""
        in_file = ""
        if path is not None:
            with path.open("rb") as file:
                in_file = _differs(self._sums, array("L", map(crc32, file)), f"{path.name}, line {{}}")
        return in_file or _differs(
            self._sums, array("L", (crc32(encode(op)) for op in ops)), "in-memory history, op {}"
        )


def _differs(handed: array[int], found: array[int], place: str) -> str:
    if handed == found:
        return ""
    pairs = enumerate(zip_longest(handed, found), 1)
    number = next(n for n, (one, other) in pairs if one != other)
    return (
        f"{place.format(number)}: this operation does not match what was recorded "
        f"({len(handed)} operations recorded, {len(found)} found)"
    )
