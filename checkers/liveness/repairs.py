"""Lists the crashes that were no failure, and the restarts with which the harness helped the system (``startup``).

The harness marks a ``killed`` event with ``repair`` if it killed the node only in order to restart it.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from checkers.faults import Fault
from checkers.record import TraceEvent
from checkers.result import Tolerated
from checkers.runs.crashes import Crash, Crashes, Excuse, damage_of, disabling_faults
from checkers.stepwise import SECOND

AFTER_DISK_ERROR, BY_HOOK = "restart-after-disk-error", "restart-by-hook"
"""the values of ``repair`` in a ``killed`` event"""
WHAT = {
    AFTER_DISK_ERROR: "Splitbrain restarted a running node after a disk error",
    BY_HOOK: "the hook `repair` had a running node restarted",
    "exit-in-fault": "a node exited during a disk or resource fault, whose end restarts it",
    "restored-data": "a node exited on damaged data, which Splitbrain then restored",
    "supervised-exit": "a supervised node exited during or just after a fault",
    "promised-panic": "a node panicked, as the system's promises allow",
}
KINDS = {Excuse.SUPERVISED: "supervised-exit", Excuse.PROMISED: "promised-panic"}


def is_repair(event: TraceEvent) -> bool:
    return event.kind == "killed" and event.data.get("repair") in (AFTER_DISK_ERROR, BY_HOOK)


def tolerated(
    repairs: Sequence[TraceEvent], crashes: Crashes, faults: Sequence[Fault]
) -> Iterator[Tolerated]:
    """Count the repairs and the excused crashes by kind, and quote the first of each."""
    listed = [(event.data["repair"], event, str(event.data.get("why", ""))) for event in repairs]
    listed += [(_kind(crash, crashes, faults), crash.events[0], crash.why) for crash in crashes.all]
    for kind, what in WHAT.items():
        if alike := [(event, why) for its_kind, event, why in listed if its_kind == kind]:
            event, why = alike[0]
            example = f"{event.node} at {event.time / SECOND:.2f} s: {why}".removesuffix(": ")
            yield Tolerated(kind, len(alike), what, example=example)


def _kind(crash: Crash, crashes: Crashes, faults: Sequence[Fault]) -> str | None:
    excuse = crashes.excuse(crash, faults)
    if excuse is not Excuse.DISK_OR_RESOURCE:
        return excuse and KINDS.get(excuse)
    damages = (damage_of(fault, crash.node) for fault in disabling_faults(crash, faults))
    return "restored-data" if any(damage and not damage.get("up") for damage in damages) else "exit-in-fault"
