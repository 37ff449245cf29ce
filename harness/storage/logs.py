"""The logs of a run's nodes, the times of their lines, and the line templates of a campaign's runs."""

from __future__ import annotations

import os
import re
from bisect import bisect_left
from collections.abc import Iterable, Iterator
from contextlib import suppress
from functools import lru_cache
from itertools import accumulate
from operator import itemgetter
from pathlib import Path
from typing import NamedTuple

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
    size = log.stat().st_size
    reached = (length for at, length in _sizes(log) if time is not None and at >= time)
    start = max(0, min(next(reached, size) - limit // 2, size - limit))
    return range(start, min(start + limit, size))


def lines(folder: Path, around: int | None = None, limit: int | None = None) -> Iterator[LogLine]:
    """Yield the lines of each node's log that have any words. A stack trace counts as one line.

    The logs share ``limit`` bytes, by default ``BYTES_MAX``. Of a longer one, the part ``around`` a time is read.
    """
    files = log_files(folder)
    for node, path in files.items():
        with suppress(OSError):
            yield from _lines_of(node, path, part_around(path, around, (limit or BYTES_MAX) // len(files)))


def _lines_of(node: str, path: Path, part: range) -> Iterator[LogLine]:
    with path.open("rb") as file:
        chunks = (file.read(min(CHUNK, part.start - at)) for at in range(0, part.start, CHUNK))
        skipped = sum(chunk.count(b"\n") for chunk in chunks)
        raw = file.read(len(part)).split(b"\n")
    offsets = list(accumulate((len(line) + 1 for line in raw), initial=part.start))
    texts = [COLOUR.sub(b"", line[:LINE_BYTES]) for line in raw]
    traces = {trace.start: trace for trace in stack_traces(texts)}
    sizes = _sizes(path)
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
    files = log_files(folder).values()
    return all(path.stat().st_size <= BYTES_MAX // len(files) and not _was_cut(path) for path in files)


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
