"""Look up in the trace which members held an entry of a replicated log, and whether they had synced it."""

from __future__ import annotations

from collections.abc import Iterator
from itertools import takewhile

from checkers.record import TraceEvent
from harness.report import folder
from harness.report.suspicion import Evidence


def before(step: TraceEvent, run: Evidence, *kinds: str) -> Iterator[TraceEvent]:
    """Yield the trace events of these kinds that precede ``step``."""
    if run.case.trace is not None:
        events = folder.trace(run.case.trace, frozenset(kinds), frozenset(), [])
        yield from takewhile(lambda event: event.index < step.index, events)


def copies(
    index: int, term: int | None, step: TraceEvent, run: Evidence
) -> tuple[list[str], list[TraceEvent]]:
    """Return the members that had an entry on disk at ``step``, and the appends of it that were not synced yet.

    If the trace reports no syncs, as on real clusters, every copy counts as synced.
    """
    appends: dict[str, TraceEvent] = {}
    synced: dict[str, int] = {}
    for event in before(step, run, "append", "truncate", "started", "synced"):
        data = event.data
        if event.kind == "synced":
            synced[event.node] = data["events"]
        elif event.kind == "append":
            if 0 <= (at := index - data["index"]) < len(data["entries"]) and data["entries"][at][0] == term:
                appends[event.node] = event
        elif data.get("after", data.get("last_index", 0)) < index:
            appends.pop(event.node, None)
        elif event.kind == "started" and synced:  # what a member recovers was on its disk
            synced[event.node] = event.index
    unsynced = [e for node, e in sorted(appends.items()) if synced and synced.get(node, 0) <= e.index]
    return sorted(appends.keys() - {event.node for event in unsynced}), unsynced
