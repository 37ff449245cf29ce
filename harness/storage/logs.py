"""The logs of a run's nodes, the times of their lines, and the line templates of a campaign's runs."""

from __future__ import annotations

import os
import re
from bisect import bisect_left
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from functools import lru_cache
from itertools import accumulate
from operator import itemgetter
from pathlib import Path
from typing import BinaryIO, NamedTuple

import msgspec

from harness.errors import UsageError
from harness.storage.json_file import read_json
from harness.storage.shrunk import FOLDER
from harness.storage.stack_traces import stack_traces
from harness.storage.store import write_atomic
from splitbrain_io.log_lines import COLOUR, ZEROS, template

LOG_FILE, TIMES_FILE, TEMPLATES_FILE = "stderr.log", "log-times.json", "log-templates.jsonl"
BYTES_MAX, LINE_BYTES = 16 << 20, 2000
"""how much is read of all logs of a run, and of one line"""
CHUNK = 1 << 20
LIMIT_VARIABLE, LIMIT_MB = "SPLITBRAIN_NODE_LOG_MB", 16
OMITTED = b"splitbrain: %d bytes were left out here; raise " + LIMIT_VARIABLE.encode() + b" to keep them\n"
"""stands for a part that was cut out of a log"""
REACHED = "splitbrain: reached changed statement "
"""begins the lines from which a gate learns what code ran. They are never cut out"""
ERROR_LEVEL = re.compile(
    rb'\b(?:ERROR|FATAL|PANIC|CRIT|panic:|E \|)|(?:level|"s")\W+(?:error|fatal|[EF]\b)|^[EF]\d{4} '
    rb"|\[(?:error|crit(?:ical)?|fatal|emerg(?:ency)?)\]"
)
"""marks an error in common log formats"""


class LogLine(NamedTuple):
    """A line of a node's log. ``time`` is in ns since the start of the run, or None if it was not recorded."""

    node: str
    number: int
    time: int | None
    text: bytes
    template: str
    frames: tuple[bytes, ...] = ()
    """all lines of a stack trace, whose exception is ``text``; empty for an ordinary line"""

    @property
    def is_error(self) -> bool:
        return bool(self.frames) or _has_error_level(self.text.translate(ZEROS))


@lru_cache(maxsize=1024)
def _has_error_level(line: bytes) -> bool:
    return ERROR_LEVEL.search(line) is not None


class Templates(msgspec.Struct):
    """A line of ``log-templates.jsonl``. ``run`` is the run's folder within its campaign."""

    run: str
    system: str
    verdict: str
    sign: str
    templates: set[str]


def limit_bytes() -> int:
    """Return how long a node's log may be. Raises UsageError."""
    text = os.environ.get(LIMIT_VARIABLE, str(LIMIT_MB))
    if not (text.isdecimal() and int(text)):
        raise UsageError(f"{LIMIT_VARIABLE}: expected a positive whole number of megabytes, got {text!r}")
    return int(text) << 20


def log_files(folder: Path) -> dict[str, Path]:
    return {path.parent.name: path for path in sorted(folder.glob(f"nodes/*/{LOG_FILE}")) if path.is_file()}


def write_times(node_folder: Path, sizes: Iterable[tuple[int, int]]) -> None:
    """Record pairs of a time, and the size that the node's log had reached by then."""
    write_atomic(node_folder / TIMES_FILE, msgspec.json.encode(list(sizes)))


def _sizes(log: Path) -> list[tuple[int, int]]:
    """Return what ``write_times`` recorded for a log; nothing if the file is missing or damaged."""
    return read_json(log.with_name(TIMES_FILE), list[tuple[int, int]]) or []


def part_around(log: Path, time: int | None, limit: int) -> range:
    """Return the offsets of up to ``limit`` bytes of a log: those written around ``time``, or else the last ones."""
    return _part_around(log.stat().st_size, _sizes(log), time, limit)


def _part_around(size: int, sizes: Sequence[tuple[int, int]], time: int | None, limit: int) -> range:
    reached = (length for at, length in sizes if time is not None and at >= time)
    start = max(0, min(next(reached, size) - limit // 2, size - limit))
    return range(start, min(start + limit, size))


def lines(folder: Path, around: int | None = None) -> Iterator[LogLine]:
    """Yield the lines of each node's log that have any words. A stack trace counts as one line.

    The logs share ``BYTES_MAX`` bytes. Of a longer one, the part ``around`` a time is read.
    """
    return lines_around(folder, [around], BYTES_MAX)


def lines_around(folder: Path, times: Sequence[int | None], limit: int) -> Iterator[LogLine]:
    """Yield lines as ``lines`` does. If a log exceeds its share of ``limit`` bytes, the ``times`` share that."""
    files = log_files(folder)
    for node, path in files.items():
        with suppress(OSError), path.open("rb") as file:
            size, sizes, share = path.stat().st_size, _sizes(path), limit // len(files)
            each = share if size <= share else share // len(times)
            skipped = 0
            for part in _joined(_part_around(size, sizes, time, each) for time in times):
                skipped += _count_newlines(file, part.start)
                raw = file.read(len(part)).split(b"\n")
                is_last_cut = part.stop < size
                yield from _lines_of(node, raw[:-1] if is_last_cut else raw, part, skipped, sizes)
                skipped += len(raw) - 1


def _joined(parts: Iterable[range]) -> list[range]:
    joined: list[range] = []
    for part in sorted(parts, key=lambda part: part.start):
        start = joined.pop().start if joined and joined[-1].stop >= part.start else part.start
        joined.append(range(start, part.stop))
    return joined


def _count_newlines(file: BinaryIO, until: int) -> int:
    """Read up to the offset ``until``."""
    return sum(file.read(min(CHUNK, until - at)).count(b"\n") for at in range(file.tell(), until, CHUNK))


def count_lines(log: Path) -> int:
    with log.open("rb") as file:
        return _count_newlines(file, log.stat().st_size)


def _lines_of(
    node: str, raw: list[bytes], part: range, skipped: int, sizes: Sequence[tuple[int, int]]
) -> Iterator[LogLine]:
    """Yield the ``raw`` lines of a ``part`` of a log, before which it has ``skipped`` lines."""
    offsets = list(accumulate((len(line) + 1 for line in raw), initial=part.start))
    texts = [COLOUR.sub(b"", line[:LINE_BYTES]) for line in raw]
    traces = {trace.start: trace for trace in stack_traces(texts)}
    following = 1 if part.start else 0  # the first line of a part is incomplete
    for at, text in enumerate(texts):
        if at < following:
            continue
        trace = traces.get(at)
        following = trace.stop if trace else at + 1
        shown = trace.exception if trace else text
        if words := template(shown) or (template(text) if trace else ""):
            sample = bisect_left(sizes, offsets[at] + 1, key=itemgetter(1))
            time = sizes[sample][0] if sample < len(sizes) else None
            frames = tuple(texts[at:following]) if trace else ()
            yield LogLine(node, skipped + at + 1, time, shown, words, frames)


def errors_before(logged: Iterable[LogLine], time: int) -> set[str]:
    """Return the templates of the errors that any node logged before a time."""
    return {line.template for line in logged if line.time is not None and line.time < time and line.is_error}


def is_read_whole(folder: Path) -> bool:
    """Return whether ``lines`` yields all that the nodes have logged."""
    return fit_into(folder, BYTES_MAX) and not any(map(_was_cut, log_files(folder).values()))


def fit_into(folder: Path, limit: int) -> bool:
    """Return whether no log exceeds its share of ``limit`` bytes."""
    files = log_files(folder).values()
    return all(path.stat().st_size <= limit // len(files) for path in files)


def _was_cut(log: Path) -> bool:
    return OMITTED.partition(b"%d")[2] in log.read_bytes()


def record_templates(campaign: Path, run: str, system: str, verdict: str, sign: str) -> None:
    """Add a run to its campaign's templates, unless it has no verdict or its logs are missing or too long."""
    folder = campaign / run
    if verdict != "unknown" and log_files(folder) and is_read_whole(folder):
        found = Templates(run, system, verdict, sign, {line.template for line in lines(folder)})
        with (campaign / TEMPLATES_FILE).open("ab") as file:
            file.write(msgspec.json.encode(found, order="deterministic") + b"\n")


def read_templates(campaign: Path) -> dict[str, Templates]:
    """Return the templates of a campaign's runs, by their folders. Damaged lines are skipped."""
    found = {}
    with suppress(OSError):
        for line in (campaign / TEMPLATES_FILE).read_bytes().splitlines():
            with suppress(msgspec.MsgspecError):
                one = msgspec.json.decode(line, type=Templates)
                found[one.run] = one
    return found


def peers(folder: Path) -> tuple[list[set[str]], list[set[str]]]:
    """Return the templates of the campaign's runs that failed as this one did, and of those that passed."""
    run = folder.resolve()
    run = run.parent if run.name == FOLDER else run
    runs = read_templates(run.parent.parent)
    if (own := runs.get(f"{run.parent.name}/{run.name}")) is None or own.verdict != "invalid":
        return [], []
    same = [one for one in runs.values() if one.system == own.system]
    failing = [one.templates for one in same if one.verdict == "invalid" and one.sign == own.sign]
    return failing, [one.templates for one in same if one.verdict == "valid"]
