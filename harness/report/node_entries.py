"""Chooses what a page shows of the nodes' trace events and messages."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterable, Sequence
from operator import attrgetter

import msgspec

from checkers.record import TraceEvent
from harness.diagnosis import message_flow, prose
from harness.diagnosis.case import Case
from harness.diagnosis.event_descriptions import trace_words
from harness.diagnosis.findings import Findings
from harness.report.entry import Entries, Entry, Gap
from harness.storage import run_reader
from harness.storage.messages_file import ARROWS, DELIVERED, TRACE, Activity, read_messages

BEFORE, AFTER = 1_000, 300
"""how many events or messages are kept before and after each moment of a failure"""
MILESTONES_MAX = 2_000
TEXT_MAX = 300
BOOKKEEPING = frozenset({"usage", "synced", "invariants", "compatibility"})
"""kinds of trace events that are written for checkers, and tell a reader nothing"""


def node_entries(case: Case, found: Findings, moments: Sequence[int]) -> Entries:
    """Choose all entries around ``moments``, which are those of the failure.

    The gaps between them have only the milestones, such as starts, crashes and changes of roles, unless these are
    too many.
    """
    if case.trace is None:
        return Entries([], [])
    stretches, omitted = _stretches(case, moments)
    gaps = [Gap(start, max(start, case.end) if stop is None else stop) for start, stop in omitted]
    milestones = found.events if len(found.events) <= MILESTONES_MAX else ()
    entries = [_of_event(e) for e in milestones if any(gap.start < e.time < gap.stop for gap in gaps)]
    end = case.end
    return Entries([entry for entry in (*stretches, *entries) if not _is_teardown(entry, end)], gaps)


def _is_teardown(entry: Entry, end: int) -> bool:
    """Return whether a node was killed after the history's end, which is how Splitbrain stops a cluster."""
    return (entry.look, entry.text) == ("event", "killed") and entry.time > end


type _Omitted = list[tuple[int, int | None]]
"""the times of the kept items on both sides of each omission; None for the end of the run"""


def _stretches(case: Case, moments: Sequence[int]) -> tuple[list[Entry], _Omitted]:
    """Return the recorded messages around ``moments``, or else the trace's events."""
    assert case.trace is not None
    if activities := read_messages(case.trace.parent) if case.is_run else []:
        chosen, omitted = _near(message_flow.folded(activities), moments or [case.end], _time_of)
        return list(map(_of_activity, chosen)), omitted
    if not moments and not case.is_real:
        return [], [(-1, None)]
    events = (
        one for one in run_reader.trace(case.trace, None, frozenset(), []) if one.kind not in BOOKKEEPING
    )
    traced, omitted = _near(events, moments or [case.begin], attrgetter("time"))
    return list(map(_of_event, traced)), omitted


def _near[Item](
    items: Iterable[Item], moments: Sequence[int], time_of: Callable[[Item], int]
) -> tuple[list[Item], _Omitted]:
    """Return the ``items`` around ``moments``. Reads no further than it must."""
    kept: list[Item] = []
    omitted: _Omitted = []
    recent: deque[Item] = deque(maxlen=BEFORE)
    due = sorted(moments)
    wanted = passed = 0

    def keep_recent() -> None:
        if passed > len(recent):
            omitted.append((time_of(kept[-1]) if kept else -1, time_of(recent[0])))
        kept.extend(recent)
        recent.clear()

    for item in items:
        if due and time_of(item) > due[0]:
            due = [moment for moment in due if moment >= time_of(item)]
            keep_recent()
            wanted, passed = AFTER, 0
        if wanted:
            kept.append(item)
            wanted -= 1
        elif not due:
            return kept, [*omitted, (time_of(kept[-1]), None)]
        else:
            recent.append(item)
            passed += 1
    keep_recent()
    return kept, omitted


def _time_of(item: Activity | list[Activity]) -> int:
    return (item[0] if isinstance(item, list) else item).time_ns


def _of_event(event: TraceEvent) -> Entry:
    return Entry(event.time, event.node, "event", prose.cut(trace_words(event), TEXT_MAX))


def _of_activity(one: Activity | list[Activity]) -> Entry:
    if isinstance(one, list):
        return Entry(one[0].time_ns, "", "repeated", prose.cut(message_flow.summary(one), TEXT_MAX))
    if one.kind == TRACE and one.type != "synced":
        return _of_event(TraceEvent(-1, one.time_ns, one.src, one.type, one.body))
    title = message_flow.title(one)
    detail = prose.cut(message_flow.detail(one), TEXT_MAX)
    if one.kind not in ARROWS:
        return Entry(one.time_ns, one.src, "event", title, detail)
    remarks = message_flow.remarks(msgspec.structs.replace(one, sent_ns=None))
    look = "message" if one.fate == DELIVERED else "lost"
    title += "".join(f" ({remark})" for remark in remarks)
    return Entry(one.time_ns, one.dst, look, title, detail, one.src, one.sent_ns)
