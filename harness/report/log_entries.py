"""Chooses the log lines of a page: all of short logs, and else those around each fault and around the failure."""

from __future__ import annotations

from bisect import bisect_left
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from functools import cache
from itertools import groupby
from operator import attrgetter
from pathlib import Path
from typing import Any

import msgspec

from harness.diagnosis import prose
from harness.report.entry import Entries, Entry, Gap
from harness.report.log_excerpts import Excerpts, first_of_each, frames_of, level
from harness.storage import logs
from harness.storage.logs import LogLine
from harness.storage.redaction import Redactor
from splitbrain_io.log_lines import MESSAGE
from splitbrain_io.printable import printable

READ_BYTES = 1 << 20
"""how much is read of the logs around the faults"""
NEAREST_LINES, NOTABLE_LINES, TRACES_MAX, TEXT_MAX = 1_500, 300, 20, 600
FAILURE_WEIGHT = 4
"""A moment of the failure gets this many times as many lines as the start or the end of a fault."""
MESSAGE_FIELDS = ("msg", "message")
SHOWN_OTHERWISE = frozenset({"level", "severity", "s", "ts", "t", "time", "timestamp", "@timestamp"})
"""fields of a JSON line that have their own columns"""


def log_entries(
    directory: Path,
    read: Sequence[LogLine],
    moments: Mapping[int, int],
    notable: Excerpts | None,
    redactor: Redactor,
    end: int,
) -> Entries:
    """Choose lines near ``moments``, which maps times to their weights. ``read`` has lines that were read before."""
    is_complete = bool(read) and logs.is_read_whole(directory)
    more = () if is_complete else logs.lines_around(directory, list(moments), READ_BYTES)
    lines = list({(line.node, line.number): line for line in (*more, *read)}.values())
    is_timed = not lines or any(line.time is not None for line in lines)
    lines = [line._replace(time=end) if line.time is None else line for line in lines]
    rows = (*notable.around, *notable.leading) if notable else ()
    notes = {(row.node, row.number): row.note for row in rows}
    ranked = _by_nearness(lines, moments)
    kept = ranked[:NEAREST_LINES] + sorted(first_of_each(ranked[NEAREST_LINES:]), key=level)[:NOTABLE_LINES]
    unfolded = frozenset([line for line in kept if line.frames][:TRACES_MAX])
    kept += [line for line in ranked[NEAREST_LINES:] if (line.node, line.number) in notes]
    kept = sorted(set(kept), key=attrgetter("node", "number"))

    @cache
    def shown(text: str) -> str:
        return printable(prose.shorten(redactor.text(text), TEXT_MAX)) if text else ""

    def entry(line: LogLine) -> Entry:
        message, fields = map(shown, message_and_fields(line.text))
        note = notes.get((line.node, line.number))
        frames = frames_of(line, redactor) if line in unfolded or (line.frames and note is not None) else []
        look = ("error", "warning", "log")[level(line)]
        return Entry(
            line.time or 0, line.node, look, message, fields, more=frames, line=line.number, note=note
        )

    has_all = len(kept) == len(lines) and (is_complete or logs.fit_into(directory, READ_BYTES))
    return Entries(list(map(entry, kept)), [] if has_all else list(_gaps(directory, kept, end)), is_timed)


def _by_nearness(lines: Sequence[LogLine], moments: Mapping[int, int]) -> list[LogLine]:
    """Sort lines so that each node and each moment take turns, and each begins with its nearest line."""
    times = sorted(moments)

    def nearest(line: LogLine) -> tuple[int, int]:
        time = line.time or 0
        after = bisect_left(times, time)
        return min((abs(moment - time), moment) for moment in times[max(0, after - 1) : after + 1])

    taken: Counter[tuple[str, int]] = Counter()
    turns = []
    for (_, moment), _, line in sorted((nearest(line), -line.number, line) for line in lines):
        taken[line.node, moment] += 1
        turns.append((taken[line.node, moment] / moments[moment], line))
    return [line for _, line in sorted(turns)]


def _gaps(directory: Path, kept: Sequence[LogLine], end: int) -> Iterator[Gap]:
    """Yield what each log has between the ``kept`` lines, which are sorted by node and number."""
    by_node = {node: list(own) for node, own in groupby(kept, attrgetter("node"))}
    for node, path in logs.log_files(directory).items():
        time, following = 0, 1
        last = LogLine(node, logs.count_lines(path) + 1, end, b"", "")
        for line in (*by_node.get(node, ()), last):
            now = line.time or 0
            if line.number > following:
                yield Gap(min(time, now), now, node, line.number - following, following)
            time, following = now, line.number + max(1, len(line.frames))


def message_and_fields(line: bytes) -> tuple[str, str]:
    """Split a structured log line into its message and its other fields. Any other line is all message."""
    if (fields := _json_object(line)) is not None:
        name = next((name for name in MESSAGE_FIELDS if isinstance(fields.get(name), str)), None)
        if name is not None:
            others = (item for item in fields.items() if item[0] != name and item[0] not in SHOWN_OTHERWISE)
            return fields[name], " ".join(f"{key}={prose.compact(value)}" for key, value in others)
    message = MESSAGE.search(line)
    if message is None or message[1].endswith(b"\\"):
        return _decoded(line), ""
    before = line[: message.start()].removesuffix(b'"')
    return _decoded(message[1]), _decoded(before + line[message.end() + 1 :].removeprefix(b","))


def _decoded(text: bytes) -> str:
    return text.decode(errors="replace").strip()


def _json_object(line: bytes) -> dict[str, Any] | None:
    try:
        return msgspec.json.decode(line, type=dict[str, Any]) if line.startswith(b"{") else None
    except msgspec.MsgspecError, UnicodeDecodeError, RecursionError:
        return None
