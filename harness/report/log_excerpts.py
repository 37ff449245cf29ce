"""Choose log lines for a report: those that set failing runs apart, and those around the damage."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterable, Sequence
from pathlib import Path

import msgspec

from harness.diagnosis import prose
from harness.diagnosis.findings import Findings
from harness.storage import logs
from harness.storage.logs import LogLine
from harness.storage.redaction import Redactor
from splitbrain_io.printable import printable

LEADING_MAX, AROUND_MAX, TEXT_MAX, FRAMES_MAX = 5, 20, 320, 60
REACH_NS, MARGIN_NS = 10 * prose.SECOND, prose.SECOND // 4
"""how far from the damage an excerpt goes back for a fault, and what it adds on both sides"""
WARNING_LEVEL = re.compile(rb'\b(?:WARN|W \|)|(?:level|"s")\W+(?:warn|W\b)|^W\d{4} |\d # ')
"""marks a warning in common log formats"""


class Row(msgspec.Struct):
    """A log line, or an event of the run if ``node`` is empty. ``note`` says how often such lines occur."""

    time: int | None
    text: str
    node: str = ""
    number: int = 0
    note: str = ""
    is_leading: bool = False
    frames: list[str] = []
    """the stack trace whose exception is ``text``"""

    @property
    def when(self) -> str:
        return "" if self.time is None else "startup" if self.time < 0 else f"{prose.seconds(self.time, 2)} s"


class Excerpts(msgspec.Struct):
    """``leading`` has lines whose templates no passing run has. ``around`` is in order of time."""

    leading: list[Row]
    around: list[Row]
    is_timed: bool
    telling: Row | None
    """a line that all of several runs with this failure have and no passing run; or else an error that is new"""


def read_lines(folder: Path, found: Findings) -> list[LogLine]:
    """Return the log lines of a run with anomalies. Of long logs, these are the ones around the damage."""
    return list(logs.lines(folder, found.incidents[0].damaged)) if found.incidents else []


def shown_text(text: bytes, redactor: Redactor) -> str:
    """Return a log line without secrets and control characters, and cut to ``TEXT_MAX``."""
    return printable(prose.shorten(redactor.text(text.decode(errors="replace").strip()), TEXT_MAX))


def frames_of(line: LogLine, redactor: Redactor) -> list[str]:
    """Return the lines of a stack trace, without the middle of a long one."""
    whole = redactor.text(b"\n".join(line.frames).decode(errors="replace"))
    frames = [printable(prose.cut(frame.expandtabs(4), TEXT_MAX)) for frame in whole.splitlines()]
    half = FRAMES_MAX // 2
    if len(frames) <= FRAMES_MAX:
        return frames
    return [*frames[:half], f"\u2026 {len(frames) - FRAMES_MAX:,} more lines", *frames[-half:]]


def _window(found: Findings) -> tuple[int, int]:
    """Return the period of the worst anomaly, with the beginnings of the blamed faults that came shortly before."""
    worst = found.incidents[0]
    first = min(worst.start, worst.damage.start)
    starts = [max(fault.start or 0, first - REACH_NS) for fault in found.blamed]
    return max(0, min([first, *starts]) - MARGIN_NS), max(worst.stop, worst.seen) + MARGIN_NS


def excerpts(folder: Path, found: Findings, lines: Sequence[LogLine], redactor: Redactor) -> Excerpts | None:
    """Choose from the log ``lines`` of a failed run. Without times, errors and warnings stand in for a period."""
    moment, window = found.incidents[0].damaged, _window(found)
    failing, passing = logs.peers(folder)
    total = Counter(line.template for line in lines)
    apart = set(total).difference(*passing) if passing else set()
    shared = {template: sum(template in run for run in failing) for template in apart}
    is_timed = any(line.time is not None for line in lines)

    def distance(line: LogLine) -> int:
        return (1 << 62) - line.number if line.time is None else abs(line.time - moment)

    def row(line: LogLine, note: str) -> Row:
        text = shown_text(line.text, redactor)
        is_leading = bool(shared.get(line.template))
        return Row(line.time, text, line.node, line.number, note, is_leading, frames_of(line, redactor))

    lines = sorted(lines, key=distance)
    nearest = first_of_each(line for line in lines if shared.get(line.template))
    nearest.sort(key=lambda line: (-shared[line.template], level(line)))
    runs = f"of {prose.count(len(failing), 'run')} with this failure, 0 of {len(passing)} passing"
    leading = [row(line, f"in {shared[line.template]} {runs}") for line in nearest[:LEADING_MAX]]
    telling = leading[0] if nearest and shared[nearest[0].template] == len(failing) > 1 else None
    errors = sorted((line for line in lines if not level(line)), key=lambda e: (e.time or 0, e.number))
    for fault in found.blamed[:1] if telling is None else ():
        new = (
            e for e in first_of_each(errors) if e.time is None or (fault.start or 0) <= e.time <= window[1]
        )
        telling = next(
            (row(e, "an error on a target of the fault") for e in new if e.node in fault.targets), None
        )
    if is_timed:
        lines = [line for line in lines if line.time is not None and window[0] <= line.time <= window[1]]
    else:
        lines = [line for line in lines if level(line) < 2]
    repeats = Counter(line.template for line in lines)
    # Lines that also occur at other times are routine, and say less than those that occur only here.
    chosen = sorted(
        first_of_each(lines),
        key=lambda line: (
            -shared.get(line.template, 0),
            level(line) + 2 * (repeats[line.template] < total[line.template]),
        ),
    )[:AROUND_MAX]
    chosen.sort(key=lambda line: (line.time or 0, line.node, line.number))
    around = [
        row(line, f"{n - 1:,} more like it" if (n := repeats[line.template]) > 1 else "") for line in chosen
    ]
    if is_timed and around:
        around = sorted([*_events(found), *around], key=lambda one: one.time or 0)
    return Excerpts(leading, around, is_timed, telling) if leading or around or telling else None


def first_of_each(lines: Iterable[LogLine]) -> list[LogLine]:
    first: dict[str, LogLine] = {}
    for line in lines:
        first.setdefault(line.template, line)
    return list(first.values())


def level(line: LogLine) -> int:
    """Return 0 for an error or a stack trace, 1 for a warning, and 2 for any other line."""
    if line.is_error:
        return 0
    return 1 if WARNING_LEVEL.search(line.text) else 2


def _events(found: Findings) -> list[Row]:
    """Return the starts and ends of the faults that the summary names, and the time of the damage."""
    worst = found.incidents[0]
    rows = [
        Row(worst.damaged, "An affected request ends" if worst.damage.writes else f"Anomaly: {worst.type}")
    ]
    for fault in found.blamed:
        edges = (("begins", fault.start), ("ends", fault.stop))
        rows += [Row(time, f"Fault {edge}: {fault.what}") for edge, time in edges if time is not None]
    return rows
