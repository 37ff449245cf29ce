"""A table of what each member stored and sent, from the ``usage`` events of the trace."""

from __future__ import annotations

from collections.abc import Iterable

import msgspec

from checkers.record import TraceEvent


class Row(msgspec.Struct):
    """One member's storage and traffic in bytes: peak data size, final data size, final log size, and total sent."""

    node: str
    data_max: int = 0
    data: int = 0
    log: int = 0
    sent: int = 0


def rows(events: Iterable[TraceEvent]) -> list[Row]:
    """Return each member's storage and traffic statistics, sorted by member name."""
    found: dict[str, Row] = {}
    before: dict[str, int] = {}
    for event in events:
        row = found.setdefault(event.node, Row(event.node))
        row.data, row.log = event.data.get("data_bytes") or 0, event.data.get("log_bytes", 0)
        row.data_max = max(row.data_max, row.data)
        sent = event.data.get("sent_bytes", 0)
        last = before.get(event.node, 0)
        row.sent += sent - last if sent >= last else sent  # a restarted node counts from 0
        before[event.node] = sent
    return [found[node] for node in sorted(found)]
