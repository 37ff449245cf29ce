"""Lays out the sequence diagram of a run: one column for each node, and one row for each message or event."""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Sequence

import msgspec

from harness.diagnosis import message_flow as flow
from harness.diagnosis.case import Case
from harness.diagnosis.findings import Findings
from harness.diagnosis.outages import SILENCES
from harness.storage.messages_file import ARROWS, DELIVERED, TRACE, Activity, read_messages

OPEN_BEFORE, OPEN_AFTER = 45, 12
"""rows around the violation that are visible at first"""
OUTAGE_BEFORE, OUTAGE_AFTER = 20, 37
"""the same for an outage, which shows in what follows its start"""
BEFORE_MAX, AFTER_MAX = 1_500, 300
FOLDED_MAX = 6
"""rows that a stretch of periodic messages shows when it is opened"""
NODES_MAX = 12
CLIENTS, OTHERS = "clients", "others"


class Row(msgspec.Struct, kw_only=True):
    """``left`` and ``right`` are columns: the ends of an arrow, or both that of a mark."""

    look: str
    time: str = ""
    step: int = 0
    left: int = 0
    right: int = 0
    who: str = ""
    title: str
    detail: str = ""
    remarks: list[str] = []
    inside: list[Row] = []


class Diagram(msgspec.Struct, kw_only=True):
    columns: list[str]
    earlier: list[Row]
    around: list[Row]
    later: list[Row]
    left_out: int


def diagram(case: Case, found: Findings) -> Diagram | None:
    """Return the diagram, opened at the worst anomaly; None if the run's messages were not recorded."""
    activities = [] if case.trace is None or not case.is_run else read_messages(case.trace.parent)
    if not activities:
        return None
    columns = [CLIENTS, *case.nodes[:NODES_MAX], *([OTHERS] if len(case.nodes) > NODES_MAX else [])]
    places = {node: min(number, NODES_MAX) + 1 for number, node in enumerate(case.nodes)}
    items = list(flow.folded(flow.with_faults(activities, found)))
    focus = flow.focus_ns(case, found)
    at = bisect_right(items, focus, key=lambda item: (item[0] if isinstance(item, list) else item).time_ns)
    before = [_row(item, places) for item in items[max(0, at - BEFORE_MAX) : at]]
    after = [_row(item, places) for item in items[at : at + AFTER_MAX]]
    is_outage = any(worst.type in SILENCES for worst in found.incidents[:1])
    back, ahead = (OUTAGE_BEFORE, OUTAGE_AFTER) if is_outage else (OPEN_BEFORE, OPEN_AFTER)
    stall = "" if found.suspicion.stalled is None else found.suspicion.how
    marks = [
        Row(look="violation", time=flow.milliseconds(focus), title=worst.type, detail=stall or worst.quote)
        for worst in found.incidents[:1]
    ]
    return Diagram(
        columns=columns,
        earlier=before[:-back],
        around=[*before[-back:], *marks, *after[:ahead]],
        later=after[ahead:],
        left_out=len(items) - len(before) - len(after),
    )


def _row(one: Activity | Sequence[Activity], places: dict[str, int]) -> Row:
    if not isinstance(one, Activity):
        inside = [_row(part, places) for part in one[:FOLDED_MAX]]
        return Row(look="folded", time=inside[0].time, title=flow.summary(one), inside=inside)
    source = places.get(one.src, 0)
    target = places.get(one.dst, 0) if one.kind in ARROWS else source
    if one.kind in ARROWS:
        way = "leftward" if target < source else "rightward"
        look = f"arrow {way}{'' if one.fate == DELIVERED else ' lost'}"
    elif one.kind == TRACE:
        look = "crash" if one.type in flow.ENDS else "sync" if one.type == "synced" else "event"
    else:
        look = one.kind if one.kind in ("write", "state", "timer", flow.FAULT) else "event"
    return Row(
        look=look,
        time=flow.milliseconds(one.time_ns),
        step=one.step,
        left=min(source, target),
        right=max(source, target),
        who=f"{one.src} \u2192 {one.dst}" if one.kind in ARROWS else one.src,
        title=flow.title(one),
        detail=flow.detail(one),
        remarks=flow.remarks(one),
    )
