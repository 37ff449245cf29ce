"""Histories of clients that send requests at a steady rate."""

from __future__ import annotations

from tests.checkers.histories import History


def run(ok_at: list[int], start: int | None = 1000, stop: int | None = 2000, end: int = 4000) -> History:
    """Return operations of a millisecond that succeed at these times, a fault, and at last one without an answer."""
    events: list[tuple[int, str]] = [(t, "ok") for t in ok_at]
    if start is not None:
        events.append((start, "start"))
    if stop is not None:
        events.append((stop, "stop"))
    h = History()
    h.phase("main", at_ms=0)
    for at, what in sorted(events):
        if what == "ok":
            h.invoke(0, "write", 1, at_ms=at - 1)
            h.ok(0, "write", 1, at_ms=at)
        else:
            h.nemesis("kill", {"fault": 0, "phase": what, "targets": ["n0"], "evidence": {}}, at_ms=at)
    h.invoke(1, "write", 2, at_ms=end - 1)
    h.op(1, "info", "write", 2, at_ms=end)
    return h


STEADY = list(range(10, 1000, 10))
