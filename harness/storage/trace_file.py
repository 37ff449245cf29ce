"""Reads a run's trace and counts the leader elections in it."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from io import BytesIO
from itertools import islice
from pathlib import Path
from typing import Any, BinaryIO

import msgspec

from checkers.history import NEMESIS, Op
from checkers.record import TraceEvent
from harness.errors import UsageError, refused_file
from nodes.description import LED, Roles
from splitbrain_io.text_files import as_text

BLOCK_BYTES = 1 << 18


class _Unchecked(TraceEvent, gc=False):
    """An event whose kind and data are whatever the protocol traced."""

    kind: Any
    data: Any


_decode = msgspec.json.Decoder(TraceEvent).decode
_decode_lines = msgspec.json.Decoder(_Unchecked).decode_lines


class TraceFile:
    """Decodes ``trace.jsonl`` (``source``: path or content) on each iteration, ignoring a truncated last line."""

    def __init__(self, source: Path | bytes) -> None:
        self._source = source

    def open(self) -> BinaryIO:
        return BytesIO(self._source) if isinstance(self._source, bytes) else self._source.open("rb")

    def __iter__(self) -> Iterator[TraceEvent]:
        with self.open() as file:
            for line in file:
                if line.endswith(b"\n"):
                    yield _decode(line)

    def at(self, index: int) -> list[TraceEvent]:
        """Return the event with this index, if there is one, without decoding those before it."""
        with self.open() as file:
            return [*_decode_lines(b"".join(islice(file, index, index + 1)))]

    def blocks(self) -> Iterator[Sequence[TraceEvent]]:
        """Yield the events of a trace that this process has written, about a thousand at a time."""
        with self.open() as file:
            while lines := file.read(BLOCK_BYTES) + file.readline():
                yield _decode_lines(lines)


def load_trace(path: Path) -> list[TraceEvent]:
    """Read a whole trace from any file. Raises UsageError with file and line."""
    try:
        lines = as_text(path.read_bytes(), path).encode().splitlines()
    except OSError as e:
        raise refused_file(path, e, "a trace in JSON Lines format") from e
    found: list[TraceEvent] = []
    for number, line in enumerate(lines, 1):
        try:
            if line.strip():
                found.append(_decode(line))
        except msgspec.MsgspecError as e:
            raise UsageError(f"{path}:{number}: invalid trace event: {e}") from e
    return found


class Elections:
    """A trace observer that records when leaders were elected, so that elections can be attributed to faults."""

    def __init__(self, roles: Roles = LED) -> None:
        self._roles = roles
        self._times: list[int] = []

    def observe(self, index: int, time: int, node: str, kind: str, data: dict[str, Any]) -> None:
        del index, node
        if kind == "role" and self._roles.leads(data):
            self._times.append(time)

    def count(self) -> int:
        """Return how often a node became leader."""
        return len(self._times)

    def changes(self) -> int:
        """Return the number of elections, not counting the first."""
        return max(0, len(self._times) - 1)

    def deposed_by(self, ops: Sequence[Op]) -> dict[str, int]:
        """Count the leader changes during, or within one second after, the faults of each family."""
        spans = _spans(ops)
        deposed: dict[str, int] = {}
        for time in self._times[1:]:
            for family in sorted({f for f, start, stop in spans if start <= time <= stop + 1_000_000_000}):
                deposed[family] = deposed.get(family, 0) + 1
        return deposed


def _spans(ops: Sequence[Op]) -> list[tuple[str, int, int]]:
    started: dict[int, tuple[str, int]] = {}
    spans = []
    for op in ops:
        if op.process != NEMESIS or not isinstance(op.value, dict):
            continue
        phase, fault = op.value.get("phase"), op.value.get("fault")
        if phase == "start" and fault is not None:
            started[fault] = (op.f, op.time)
        elif phase == "stop" and fault in started:
            family, start = started.pop(fault)
            spans.append((family, start, op.time))
    return spans
