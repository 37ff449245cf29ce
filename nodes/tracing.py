"""The trace of a node: a file of JSON lines, one for each state transition (docs/formats.md, "Trace")."""

from __future__ import annotations

import os
from collections.abc import Callable
from pathlib import Path
from typing import Any

import msgspec

from nodes.clock import real_ns
from nodes.kernel import Trace

_encode = msgspec.json.Encoder().encode


class TraceLine(msgspec.Struct, gc=False):
    """A line of the trace. ``time``: the machine's CLOCK_MONOTONIC in ns."""

    time: int
    kind: str
    data: dict[str, Any]


class Tracer:
    """A buffered writer of trace events. It calls ``touched`` when it needs a ``flush``.

    The node flushes the trace before writing to its log or the network, so the trace is complete even after a
    SIGKILL. If no path is given, events are discarded.
    """

    def __init__(self, path: Path | None, touched: Callable[[], None]) -> None:
        self._touched = touched
        self._lines: list[bytes] = []
        self._fd = -1
        if path is not None:
            self._fd = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_APPEND | os.O_CLOEXEC, 0o600)

    def note(self, effect: Trace) -> None:
        if self._fd < 0:
            return
        if not self._lines:
            self._touched()
        self._lines.append(_encode(TraceLine(real_ns(), effect.kind, effect.data)) + b"\n")

    def flush(self) -> None:
        if self._lines:
            lines, self._lines = self._lines, []
            os.write(self._fd, b"".join(lines))
