"""Chooses what the timeline shows of the nodes' own records: log lines, trace events and messages."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterable, Sequence
from operator import attrgetter

import msgspec

from checkers.record import TraceEvent
from harness.diagnosis import message_flow, prose
from harness.diagnosis.case import Case
from harness.diagnosis.event_descriptions import trace_words
from harness.report.log_excerpts import first_of_each, frames_of, level, shown_text
from harness.storage import run_reader
from harness.storage.logs import LogLine
from harness.storage.messages_file import ARROWS, DELIVERED, TRACE, Activity, read_messages
from harness.storage.redaction import Redactor

BEFORE, AFTER = 1_000, 300
"""how many events or messages are kept before and after each moment of a failure"""
NEAREST_LINES, NOTABLE_LINES, TRACES_MAX = 800, 300, 20
TEXT_MAX = 300
BOOKKEEPING = frozenset({"usage", "synced", "invariants", "compatibility"})
"""kinds of trace events that are written for checkers, and tell a reader nothing"""


class Entry(msgspec.Struct, omit_defaults=True):
    """Something that ``node`` logged, did or received.

    ``look`` is error, warning or log for a log line, message or lost for a message from ``sender``, repeated for a
    stretch of periodic messages, and otherwise event. ``more`` has the lines of a stack trace.
    """

    time: int
    node: str
    look: str
    text: str
    detail: str = ""
    sender: str = ""
    sent: int | None = None
    more: list[str] = []


class Entries(msgspec.Struct):
    """Entries in order of time. ``periods`` are those whose events are included, or None if all are."""

    entries: list[Entry]
    periods: list[tuple[int, int]] | None
    lines_left_out: int


def entries(
    case: Case, moments: Sequence[int], lines: Sequence[LogLine], redactor: Redactor | None
) -> Entries:
    """Choose the entries around ``moments``, which are those of the failure; none if the run has not failed."""
    stretches, is_whole = _steps(case, moments)
    end = case.end
    timed = [line for line in lines if line.time is not None]
    logged = [] if redactor is None else _log_entries(timed, moments or [case.end], redactor)
    steps = [entry for stretch in stretches for entry in stretch if not _is_teardown(entry, end)]
    return Entries(
        sorted([*steps, *logged], key=attrgetter("time")),
        None if is_whole else [(stretch[0].time, stretch[-1].time) for stretch in stretches],
        len(timed) - len(logged),
    )


def _is_teardown(entry: Entry, end: int) -> bool:
    """Return whether a node was killed after the history's end, which is how Splitbrain stops a cluster."""
    return (entry.look, entry.text) == ("event", "killed") and entry.time > end


def _steps(case: Case, moments: Sequence[int]) -> tuple[list[list[Entry]], bool]:
    """Return stretches of the recorded messages, or else of the trace, and whether they leave nothing out."""
    if case.trace is None:
        return [], True
    if activities := read_messages(case.trace.parent) if case.is_run else []:
        chosen, is_whole = _near(message_flow.folded(activities), moments or [case.end], _time_of)
        return [list(map(_of_activity, stretch)) for stretch in chosen], is_whole
    if not moments:
        return [], False
    events = (
        one for one in run_reader.trace(case.trace, None, frozenset(), []) if one.kind not in BOOKKEEPING
    )
    traced, is_whole = _near(events, moments, attrgetter("time"))
    return [list(map(_of_event, stretch)) for stretch in traced], is_whole


def _near[Item](
    items: Iterable[Item], moments: Sequence[int], time_of: Callable[[Item], int]
) -> tuple[list[list[Item]], bool]:
    """Return the stretches of ``items`` around ``moments``, and whether they have all items. Reads no further."""
    stretches: list[list[Item]] = [[]]
    recent: deque[Item] = deque(maxlen=BEFORE)
    due = sorted(moments)
    wanted = 0
    for item in items:
        if due and time_of(item) > due[0]:
            due = [moment for moment in due if moment >= time_of(item)]
            stretches[-1] += recent
            recent.clear()
            wanted = AFTER
        if wanted:
            stretches[-1].append(item)
            wanted -= 1
        elif not due:
            return list(filter(None, stretches)), False
        else:
            is_new_gap = len(recent) == BEFORE and (len(stretches) == 1 or bool(stretches[-1]))
            if is_new_gap:
                stretches.append([])
            recent.append(item)
    stretches[-1] += recent
    return list(filter(None, stretches)), len(stretches) == 1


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


def _log_entries(lines: Sequence[LogLine], moments: Sequence[int], redactor: Redactor) -> list[Entry]:
    """Return the lines nearest to ``moments``, and of the others one of each template, errors first."""
    by_distance = sorted(lines, key=lambda line: min(abs((line.time or 0) - moment) for moment in moments))
    notable = sorted(first_of_each(by_distance[NEAREST_LINES:]), key=level)[:NOTABLE_LINES]
    chosen = by_distance[:NEAREST_LINES] + notable
    unfolded = frozenset([line for line in chosen if line.frames][:TRACES_MAX])
    return [
        Entry(
            line.time or 0,
            line.node,
            ("error", "warning", "log")[level(line)],
            shown_text(line.text, redactor),
            f"line {line.number:,}",
            more=frames_of(line, redactor) if line in unfolded else [],
        )
        for line in sorted(chosen, key=attrgetter("node", "number"))
    ]
