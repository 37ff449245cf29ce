"""A TCP node's structured log on standard error.

Each line is a JSON object with ``time`` (wall clock, ns), ``level``, ``event``, ``node`` and event-specific fields.
Anybody who reaches a port can cause errors, so each event's rate is limited. The next line of an event has the number
of those left out in ``suppressed``.
"""

from __future__ import annotations

import sys
from typing import Any

import msgspec

from nodes.clock import real_ns, wall_ns

LINES_MAX = 100
"""the most lines of one event in ``PERIOD_NS``"""
PERIOD_NS = 10 * 10**9
REASON_MAX = 1000

_encode = msgspec.json.Encoder().encode


class Log:
    """A JSON logger that includes the node's name in every line."""

    def __init__(self, node: str) -> None:
        self._node = node
        self._periods: dict[str, tuple[int, int]] = {}
        """event -> (start of its current period, number of events in it)"""

    def info(self, event: str, **fields: Any) -> None:
        self._say("info", event, fields)

    def warning(self, event: str, **fields: Any) -> None:
        self._say("warning", event, fields)

    def error(self, event: str, **fields: Any) -> None:
        self._say("error", event, fields)

    def _say(self, level: str, event: str, fields: dict[str, Any]) -> None:
        now = real_ns()
        start, count = self._periods.get(event, (now, 0))
        if now - start >= PERIOD_NS:
            if count > LINES_MAX:
                fields["suppressed"] = count - LINES_MAX
            start, count = now, 0
        self._periods[event] = start, count + 1
        if count >= LINES_MAX:
            return
        if "reason" in fields:
            fields["reason"] = fields["reason"][:REASON_MAX]
        line = {"time": wall_ns(), "level": level, "event": event, "node": self._node, **fields}
        sys.stderr.write(_encode(line).decode() + "\n")
        sys.stderr.flush()
