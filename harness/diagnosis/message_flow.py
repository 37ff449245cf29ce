"""Prepares the messages of a run for display: finds the periodic ones, and formats each as one line."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence
from itertools import groupby, pairwise
from typing import Any

import msgspec

from harness.diagnosis import prose
from harness.diagnosis.case import Case
from harness.diagnosis.faults import without_scripts
from harness.diagnosis.findings import Findings
from harness.errors import one_line
from harness.storage.messages_file import ARROWS, DELIVERED, MESSAGE, STATE, TIMER, TRACE, WRITE, Activity

SERIALS = frozenset({"msg_id", "in_reply_to"})
"""fields that differ between any two of Maelstrom's messages"""
TICKING = 0.7
"""a number that changes in this share of a type's periodic messages is a counter or a clock"""
ENDS = frozenset({"killed", "power_lost", "panic", "exited"})
FAULT = "fault"
"""the kind of an activity that is the beginning or the end of a fault"""
VALUE_MAX = 240


def focus_ns(case: Case, found: Findings) -> int:
    """Return when the worst anomaly was seen (for an outage, when it began), or else the run's end."""
    if not found.incidents:
        return case.end
    worst = found.incidents[0]
    # Final reads come long after the damage.
    return worst.damaged if worst.damage.read is None else worst.damage.seen


def with_faults(activities: Sequence[Activity], found: Findings) -> list[Activity]:
    """Insert the beginning and the end of each fault."""
    marks = [
        Activity(time_ns=time, kind=FAULT, src="", type=f"{word}: {fault.what}")
        for fault in without_scripts(found.faults)
        for word, time in (("fault begins", fault.start), ("fault ends", fault.stop))
        if fault.start is not None and time is not None
    ]
    return sorted([*marks, *activities], key=lambda one: one.time_ns)


def periodic(activities: Sequence[Activity]) -> list[bool]:
    """Return for each activity whether it only repeats an earlier one, as heartbeats do.

    A message repeats the last one of its type on its link if it has the same content and fate, and neither node has
    crashed since. If a timer alone caused it, counters and clocks in it may differ. The timers and changes of state
    that come with such messages repeat, too. A duplicate that the network made is no repetition, nor is what its
    receiver sends because of it, unless the original was a heartbeat.
    """
    timed = _caused_by_timers(activities)
    ticking = _ticking([one for one, is_timed in zip(activities, timed, strict=True) if is_timed])
    flags = [False] * len(activities)
    last: dict[tuple[str, str, str], object] = {}
    duplicates = _duplicates(activities, timed)
    for n, one in enumerate(activities):
        if one.kind == TRACE and one.type in ENDS:
            last = {link: content for link, content in last.items() if one.src not in link[:2]}
        elif one.kind == MESSAGE:
            ignored = SERIALS | ticking[one.type] if timed[n] else SERIALS
            content = one.fate, {name: value for name, value in one.body.items() if name not in ignored}
            flags[n] = last.get(link := (one.src, one.dst, one.type)) == content and n not in duplicates
            last[link] = content
    _add_steps(activities, flags)
    return flags


def _step(one: Activity) -> tuple[int, str]:
    return one.step, one.dst if one.kind == MESSAGE else one.src


def _caused_by_timers(activities: Sequence[Activity]) -> list[bool]:
    """Return for each activity whether it is a message that goes back to a timer, with no write or event between."""
    busy = {_step(one) for one in activities if one.kind not in (MESSAGE, TIMER, STATE)}
    idle: set[tuple[int, str]] = set()
    found = []
    for one in activities:
        found.append(one.kind == MESSAGE and (one.sent_step, one.src) in idle)
        if (found[-1] or one.kind == TIMER) and _step(one) not in busy:
            idle.add(_step(one))
    return found


def _duplicates(activities: Sequence[Activity], timed: Sequence[bool]) -> set[int]:
    """Return the indexes of a simulation's duplicated messages and of those that they caused, without heartbeats."""
    last: dict[tuple[int, str, str, str], dict[str, Any]] = {}
    steps: set[tuple[int, str]] = set()
    found = set()
    for n, one in enumerate(activities):
        if one.kind == MESSAGE and one.sent_step and not timed[n]:
            sending = one.sent_step, one.src, one.dst, one.type
            if last.get(sending) == one.body or (one.sent_step, one.src) in steps:
                found.add(n)
            if last.get(sending) == one.body and one.fate == DELIVERED:
                steps.add(_step(one))
            last[sending] = one.body
    return found


def _ticking(messages: Sequence[Activity]) -> defaultdict[str, set[str]]:
    """Return, by type of message, the numeric fields that nearly always change from one to the next."""
    links = defaultdict(list)
    for one in messages:
        links[one.src, one.dst, one.type].append(one)
    pairs, changed = Counter[str](), Counter[tuple[str, str]]()
    for a, b in (pair for sent in links.values() for pair in pairwise(sent)):
        pairs[b.type] += 1
        changed.update(
            (b.type, k) for k, v in b.body.items() if type(v) in (int, float) and a.body.get(k) != v
        )
    found = defaultdict(set)
    for (type_, name), times in changed.items():
        if times > 3 and times >= TICKING * pairs[type_]:
            found[type_].add(name)
    return found


def _add_steps(activities: Sequence[Activity], flags: list[bool]) -> None:
    """Flag the timers and changes of state of the steps that handle and send only periodic messages, and that
    change only what such a step has changed before.
    """
    news = {
        _step(one)
        for one, flag in zip(activities, flags, strict=True)
        if not flag and one.kind not in (TIMER, STATE)
    }
    news |= {(one.sent_step, one.src) for one, flag in zip(activities, flags, strict=True) if not flag}
    steps = defaultdict(list)
    for n, one in enumerate(activities):
        steps[_step(one)].append(n)
    usual = defaultdict[tuple[str, ...], set[str]](set)
    for step, numbers in steps.items():
        causes = [activities[n].type for n in numbers if activities[n].kind in (MESSAGE, TIMER)]
        if step in news or not causes:
            continue
        paths = {path for n in numbers if activities[n].kind == STATE for path in activities[n].body}
        known = usual[step[1], causes[0]]
        for n in numbers:
            flags[n] = flags[n] or paths <= known
        known |= paths


def folded(activities: Sequence[Activity]) -> Iterator[Activity | list[Activity]]:
    """Yield the activities, with each stretch of periodic ones as a list."""
    for is_periodic, pairs in groupby(
        zip(activities, periodic(activities), strict=True), lambda pair: pair[1]
    ):
        stretch = [one for one, _ in pairs]
        yield from [stretch] if is_periodic else stretch


def summary(stretch: Sequence[Activity]) -> str:
    """Count a stretch of periodic activities: ``8 heartbeat, 2 heartbeat (partitioned), 4 timer tick (n0 n1)``."""
    counts = Counter(
        one.type if one.fate == DELIVERED else f"{one.type} ({one.fate})"
        for one in stretch
        if one.kind == MESSAGE
    )
    timers = defaultdict(list)
    for one in stretch:
        if one.kind == TIMER:
            timers[one.type].append(one.src)
    counts.update({f"timer {name} ({' '.join(sorted(set(at)))})": len(at) for name, at in timers.items()})
    return one_line("repeated: " + (", ".join(f"{n} \u00d7 {what}" for what, n in counts.items()) or "state"))


def title(one: Activity) -> str:
    if one.kind == WRITE:
        return f"write #{one.body.get('token')}"
    if one.kind == TRACE and one.type == "synced" and "token" in one.body:
        return f"synced #{one.body['token']}"
    return one_line(f"timer {one.type}" if one.kind == TIMER else one.type or one.kind)


def detail(one: Activity) -> str:
    """Format the content of an activity."""
    if one.kind == STATE:
        return "; ".join(_change(path, pair) for path, pair in one.body.items())
    hidden = (
        ("token",)
        if one.kind == WRITE or one.type == "synced"
        else ("traceback", "source")
        if one.kind == TRACE
        else ()
    )
    return " ".join(
        f"{one_line(name)}={_value(value)}" for name, value in one.body.items() if name not in hidden
    )


def remarks(one: Activity) -> list[str]:
    """Say what is notable about a message: its fate, when it left, and what the sender had not yet synced."""
    if one.kind not in ARROWS:
        return []
    return [
        *([one_line(one.fate)] if one.fate != DELIVERED else []),
        *(
            [f"sent at {milliseconds(one.sent_ns)}"]
            if one.sent_ns is not None and one.sent_ns != one.time_ns
            else []
        ),
        *([f"sent before write #{one.unsynced} was synced"] if one.unsynced else []),
    ]


def milliseconds(time_ns: int) -> str:
    return f"{time_ns / 1e6:.3f}"


def lines(activities: Sequence[Activity], *, fold: bool) -> Iterator[str]:
    """Yield a table of the activities for a terminal."""
    yield f"{'ms':>10} {'step':>6}"
    for one in folded(activities) if fold else activities:
        if isinstance(one, list):
            yield f"{'':17}  {summary(one)}"
            continue
        who = one_line(f"{one.src} -> {one.dst}" if one.kind in ARROWS else one.src)
        notes = "".join(f" [{remark}]" for remark in remarks(one))
        yield (
            f"{milliseconds(one.time_ns):>10} {one.step or '':>6}  {who:<10} {title(one)} {detail(one)}".rstrip()
            + notes
        )


def _change(path: str, pair: Any) -> str:
    old, new = pair if isinstance(pair, list) and len(pair) == 2 else (None, pair)
    if old is None:
        return one_line(f"{path} = {new}")
    return one_line(f"{path}: {old}") + (" removed" if new is None else f" \u2192 {one_line(str(new))}")


def _value(value: Any) -> str:
    text = msgspec.json.encode(value).decode()
    return one_line(prose.cut(text, VALUE_MAX))
