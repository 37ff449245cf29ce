"""Lists the crashes that a run survived, and the restarts with which the harness helped the system (``startup``).

The harness marks a ``killed`` event with ``repair`` if it killed the node only in order to restart it.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Any

from checkers.faults import Fault
from checkers.record import TraceEvent
from checkers.result import Tolerated
from checkers.stepwise import SECOND

CRASH, EXIT_IN_FAULT, RESTORED_DATA = "panic", "exit-in-fault", "restored-data"
AFTER_DISK_ERROR, BY_HOOK = "restart-after-disk-error", "restart-by-hook"
"""the values of ``repair`` in a ``killed`` event"""
WHAT = {
    CRASH: "a node stopped by itself",
    AFTER_DISK_ERROR: "Splitbrain restarted a running node after a disk error",
    BY_HOOK: "the hook `repair` had a running node restarted",
    EXIT_IN_FAULT: "a node exited during a disk or resource fault, whose end restarts it",
    RESTORED_DATA: "a node exited on damaged data, which Splitbrain then restored",
}

Disabling = Callable[[str, int], Sequence[Fault]]
"""``(node, time)``: the faults that may have made the node exit at that time"""


def is_listed(event: TraceEvent) -> bool:
    """Return whether an event is a node's own exit, or the beginning of a repair."""
    is_repair = event.kind == "killed" and event.data.get("repair") in (AFTER_DISK_ERROR, BY_HOOK)
    return is_repair or event.kind == "panic"


def tolerated(
    events: Sequence[TraceEvent], disabling: Disabling, crash_options: Mapping[str, Any]
) -> Iterator[Tolerated]:
    """Count the listed ``events`` by kind, and quote the first of each. ``crash_options`` make a crash a failure."""
    kinds = [_kind(event, disabling) for event in events]
    for kind, what in WHAT.items():
        if kind in kinds:
            options = dict(crash_options) if kind == CRASH else {}
            yield Tolerated(
                kind, kinds.count(kind), what, options, example=_example(events[kinds.index(kind)])
            )


def _kind(event: TraceEvent, disabling: Disabling) -> str:
    if event.kind == "killed":
        return str(event.data["repair"])
    faults = disabling(event.node, event.time)
    if any(_has_restored(fault, event.node) for fault in faults):
        return RESTORED_DATA
    return EXIT_IN_FAULT if faults else CRASH


def _has_restored(fault: Fault, node: str) -> bool:
    """Return whether the fault damaged the node's data, and undid that because the node was down at its end."""
    nodes = fault.evidence.get("nodes")
    seen = nodes.get(node) if isinstance(nodes, dict) else None
    return isinstance(seen, dict) and bool(seen.get("damaged")) and not seen.get("up")


def _example(event: TraceEvent) -> str:
    when = "during startup" if event.time < 0 else f"at {event.time / SECOND:.2f} s"
    return f"{event.node} {when}: {event.data.get('why', '')}".removesuffix(": ")
