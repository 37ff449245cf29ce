"""Finds the line of a node's log that tells why it ended."""

from __future__ import annotations

import math
import re
import time
from collections.abc import Sequence
from contextlib import suppress
from itertools import pairwise
from pathlib import Path

import msgspec

SILENT_S = 15.0
"""a starting node that has logged nothing for this long is not taken to be making progress"""
RECENT_NS = 2_000_000_000
"""a program has survived an error if it went on logging for this long"""
ENDS = ("failed", "cannot_start")
"""the events with which a protocol's node logs its exit"""


class ExitLine(msgspec.Struct):
    """The fields of a JSON log line that tell why a node exited."""

    event: str
    reason: str = ""


def last_line(path: Path) -> str:
    """Return the last non-blank line of a log, skipping trailing stack traces; "" if there is none."""
    try:
        lines = path.read_bytes()[-4096:].decode(errors="replace").splitlines()
    except OSError:
        return ""
    said = [line for line in lines if line.strip()]
    return next((line for line in reversed(said) if not TRAIL.match(line)), said[-1] if said else "").strip()


def last_error(path: Path, since: int = 0) -> str:
    """Return the log line after byte offset ``since`` that explains an exit, or else the log's last line.

    Servers often log shutdown messages, a dump or a request for a bug report after the actual cause.
    """
    try:
        with path.open("rb") as log:
            log.seek(max(since, path.stat().st_size - DUMP_BYTES))
            tail = log.read()
    except OSError:
        return ""
    last = last_line(path)
    lines = _lines(tail)
    if _is_uncaught(last, lines):
        return last
    return _announced_crash(lines) or _last_mention(_lines(tail[-ERRORS_BYTES:])) or last


def recent_from(path: Path, sizes: Sequence[tuple[int, int]]) -> int:
    """Return the offset at which a log's latest output begins. ``sizes`` has its size at each time that it grew."""
    if not sizes:
        return 0
    has_grown = path.exists() and path.stat().st_size > sizes[-1][1]
    written_ns = time.monotonic_ns() if has_grown else sizes[-1][0]
    return next((size for at_ns, size in reversed(sizes) if at_ns < written_ns - RECENT_NS), 0)


def _lines(tail: bytes) -> list[str]:
    """Return the lines of a log, except those that quote a message, such as a reply of the type ``error``."""
    text = HEADING.sub("PANIC: ", tail.decode(errors="replace"))
    return [line.strip() for line in text.splitlines() if "in_reply_to" not in line]


def _is_uncaught(last: str, lines: list[str]) -> bool:
    """Return whether the ``last`` line is a runtime's report of an uncaught error, however short it is."""
    follows_panic = any("panicked at" in before and line == last for before, line in pairwise(lines))
    return follows_panic or "panicked at" in last or bool(EXCEPTION.match(last))


def _announced_crash(lines: list[str]) -> str:
    """Return the last line that announces a crash, unless the program went on to log another error."""
    for line in reversed(lines):
        if FATAL_LEVEL.search(line) or (CRASH.search(line) and _is_telling(line)):
            return line
        if ERROR_LABEL.search(line) and _is_telling(line):
            break
    return ""


def _last_mention(lines: list[str]) -> str:
    """Return the last line that mentions an error or a fatal signal, preferably with a description."""
    errors = [line for line in lines if ERROR.search(line) and not FOOTER.search(line)]
    telling = list(filter(_is_telling, errors))
    signals = list(filter(FATAL_SIGNAL.search, lines))
    return next(reversed(telling or errors or signals), "")


def _is_telling(line: str) -> bool:
    return len(ERROR.split(line)[-1].split()) >= TELLING_WORDS


def silent_s(log: Path) -> float:
    """Return the seconds since a log was last written; infinity if it is empty or missing."""
    with suppress(OSError):
        if (status := log.stat()).st_size:
            return time.time() - status.st_mtime
    return math.inf


def describe_log(log: Path) -> str:
    """Quote the last line of a running node's log, with its age if it is old."""
    words = last_line(log)
    if not words:
        return "its log is empty"
    age_s = silent_s(log)
    age = f" ({age_s:.0f} s ago)" if age_s > SILENT_S else ""
    return f"last log line{age}: {words}"


def last_reason(log: Path) -> str:
    """Return the last exit reason in a node's JSON log, or else the log's last line."""
    try:
        lines = log.read_bytes()[-ERRORS_BYTES:].splitlines()
    except OSError:
        return ""
    for line in reversed(lines):
        with suppress(msgspec.MsgspecError):
            said = msgspec.json.decode(line, type=ExitLine)
            if said.event in ENDS:
                return said.reason
    return last_line(log)


ERRORS_BYTES = 1 << 16
DUMP_BYTES = 1 << 18
"""how much a program may log after it has announced a crash; the search blocks the run, so this is not larger"""
TELLING_WORDS = 3
ERROR = re.compile(
    r"\b(?:error|fatal|panic|critical|severe|emerg(?:ency)?|exception)\b\W*|\b\w+(?:Error|Exception)\b:\s*",
    re.IGNORECASE,
)
"""what programs write before the description of an error"""
EXCEPTION = re.compile(r"[\w.]+(?:Error|Exception)(?::|$)")
"""begins the line with which Python or Node.js reports an exception"""
ERROR_LABEL = re.compile(
    r"\b(?:ERROR|CRITICAL|SEVERE|EMERG)\b|^(?:[Ee]rror|Exception)\b|"
    r"(?i:(?:error|exception|critical|emerg|fatal|panic)[]:\"]|level=(?:error|fatal|panic))"
)
"""marks a line as an error, unlike a sentence that only has such a word"""
CRASH = re.compile(
    r"\b(?:PANIC|FATAL)[]: ]|\b(?i:panic|fatal|fatal error):|\bAssertion .* failed|"
    r"Guru Meditation:|' is not true$"
)
"""announces a crash; the last two are a panic and a failed assertion of Redis"""
HEADING = re.compile(r"\bPANIC\b[^\w\n]*\n\W*(?=\w)")
"""announces a crash whose reason is in the next line that has words"""
FATAL_LEVEL = re.compile(r'(?i)"level": ?"(?:fatal|panic)"|\blevel=(?:fatal|panic)\b')
"""the same in a structured log, whose line has its description in another field"""
FOOTER = re.compile(
    r"^\W*(?:please\b.*\b(?:report|attach|submit)|suspect RAM error)|\bthis error (?:report|can also)",
    re.IGNORECASE,
)
"""the advice with which a program ends every crash report"""
FATAL_SIGNAL = re.compile(
    r"Segmentation fault|\bSIG(?:SEGV|BUS|ILL|FPE|ABRT)\b|\bAssertion .* failed|crashed by signal"
)
TRAIL = re.compile(
    r"\s|[})\]]|Node\.js v\d|exit status \d|goroutine \d|created by |[\w./*()-]+\(\S*\)$|note: run with |"
    r"#\d+ +0x|Splitbrain: crashed |stack backtrace:|note: Some details "
)
"""what runtimes (C, Node, Java, Go, Ruby, Rust) print after the reason why they end"""
