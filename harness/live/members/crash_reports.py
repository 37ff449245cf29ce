"""Recognizes the reports with which runtimes, shells and supervisors log that a thread or process has died.

A stack trace alone is no such report, because programs also log the exceptions that they handle. Nor are Erlang's
crash reports, since its processes are meant to exit and be restarted.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from typing import NamedTuple

from checkers.runs.crash_causes import HEAP_CHECK
from checkers.runs.crashes import FATAL_SIGNALS
from harness.storage.stack_traces import GO_START, PYTHON_START, RUST_START, stack_traces
from splitbrain_io.log_lines import COLOUR

CLUES = (
    *(b"anic", b"PANIC", b"atal ", b"xception", b"Process ", b"Assert", b"Sanitizer", b"ignal", b"SIG"),
    *(b"Segmentation", b"Aborted", b"Bus error", b"Illegal ins"),
    *(b"is not true", b"Guru Med", b"terminate called", b"FATAL ERROR", b"Check failed"),
    *(b"(): ", b"double free", b"corrupted ", b"*** "),
)
"""The first line of each report has one of these. To search for them is much faster than to match each line."""
REPORT_BYTES, LINE_BYTES = 16 << 10, 2000
"""how much is read of a report, and of one line"""

DESCRIPTIONS = {
    b"Segmentation fault": "SIGSEGV",
    b"Aborted": "SIGABRT",
    b"Bus error": "SIGBUS",
    b"Illegal instruction": "SIGILL",
    b"Floating point exception": "SIGFPE",
}
SIGNALS = {
    **DESCRIPTIONS,
    **{name.encode(): name for name in FATAL_SIGNALS.values()},
    **{b"%d" % number: name for number, name in FATAL_SIGNALS.items()},
    b"SEGV": "SIGSEGV",
}
"""how logs call each fatal signal"""
_ANY, _DESCRIBED = b"|".join(SIGNALS), b"|".join(DESCRIPTIONS)
FATAL_SIGNAL = tuple(
    re.compile(pattern)
    for pattern in (
        # a parent, such as PostgreSQL, nginx, Apache or supervisord, or the signal handler of Redis
        rb"\b(?:(?:terminated|killed|exited|crashed|died) (?:by|on|with)(?= signal| SIG)|exit(?= signal))"
        rb"(?: signal:?)? (%s)\b" % _ANY,
        rb"\) was sent (SIGSEGV|SIGBUS)!",  # Gunicorn, which itself ends workers with SIGABRT
        rb"^(%s)(?: \(core dumped\))?\s*$" % _DESCRIBED,  # dash
        rb"^\S+: line \d+: +\d+ (%s)\b" % _DESCRIBED,  # bash
        rb"^Fatal Python error: (%s)\b" % _DESCRIBED,
        rb"^# +(%s) \(0x\w+\) at pc=" % _ANY,  # the JVM
        rb"^(?=SIG)(%s): [a-z -]+$" % _ANY,  # Go, in C code
        rb"^==\d+==ERROR: \w+Sanitizer: (SEGV)\b",
    )
)
ABORT = re.compile(
    rb"\bPANIC:  |^TRAP: [Ff]ailed ?Assert|"  # PostgreSQL
    rb":\d+: .*: Assertion `.*' failed\.$|^==\d+==ERROR: AddressSanitizer: |^Unhandled exception\. |"
    rb"^\d+:[MSCX] .* # (?:==> \S+ '.*' is not true$|Guru Meditation: )|"  # Redis
    rb"^terminate called |^fatal runtime error: |^FATAL ERROR: .* Allocation failed - |"  # C++, Rust and Node.js
    rb"^F\d{4,8} [\d:. ]+ \S+:\d+\] Check failed: |" + HEAP_CHECK.encode()
)
GOROUTINE = re.compile(rb"goroutine \d+ .*\[|runtime stack:")
GO_SIGNAL = re.compile(rb"\[signal (SIG[A-Z]+):")
JVM_THREAD = re.compile(rb'Exception in thread "(.*?)" \S')
RUBY_THREAD = re.compile(rb"#<Thread:.*> terminated with exception")
PYTHON_HEADER = re.compile(rb"(?:^|\s)(?:Exception in thread .+|(?P<process>Process \S+)):\s*$")
ENDED_BY_NODE = re.compile(
    rb"\b(?:InterruptedException|ClosedByInterruptException|ThreadDeath|KeyboardInterrupt)\b|"
    rb"(?:futures after|at) (?:interpreter )?shutdown"
)
"""With these exceptions a program ends its own threads and children."""


class CrashReport(NamedTuple):
    """``line`` tells the cause. ``exits``: a main function raised it, which is one way to exit with an error."""

    line: bytes
    signal: str = ""
    exits: bool = False
    text: bytes = b""
    """the log from that line on, which may have a stack"""


def crash_reports(log: bytes, stop: int) -> Iterator[tuple[int, CrashReport]]:
    """Yield the reports that begin before the offset ``stop``, each with its offset."""
    for start in sorted(_lines_with_clues(log, stop)):
        report = _report(_lines(log[start : start + LINE_BYTES], 1)[0], log, start)
        if report is not None and not ENDED_BY_NODE.search(report.line):
            yield start, report._replace(text=log[start : start + REPORT_BYTES])


def _lines_with_clues(log: bytes, stop: int) -> set[int]:
    starts = set()
    for clue in CLUES:
        at = log.find(clue, 0, stop)
        while at >= 0:
            starts.add(log.rfind(b"\n", 0, at) + 1)
            line_end = log.find(b"\n", at, stop)
            at = log.find(clue, line_end, stop) if line_end >= 0 else -1
    return starts


def _lines(text: bytes, most: int = -1) -> list[bytes]:
    lines = text.split(b"\n", most)
    return [COLOUR.sub(b"", line[:LINE_BYTES]).rstrip(b"\r") for line in lines]


def _report(line: bytes, log: bytes, start: int) -> CrashReport | None:
    """Return the report that begins with ``line``, which is at the offset ``start`` of the log."""
    if thread := JVM_THREAD.match(line):
        return CrashReport(line, exits=thread[1] == b"main")
    is_long = GO_START.match(line) or any(
        one.search(line) for one in (RUST_START, RUBY_THREAD, PYTHON_HEADER)
    )
    if is_long:
        return _long_report(_lines(log[start : start + REPORT_BYTES]))
    for pattern in FATAL_SIGNAL:
        if found := pattern.search(line):
            return CrashReport(line, SIGNALS[found[1]])
    if not ABORT.search(line):
        return None
    following = _lines(log[start : start + LINE_BYTES], 2)[1:2]
    return CrashReport(b"".join((line, *(what for what in following if what.startswith(b"  what():")))))


def _long_report(lines: Sequence[bytes]) -> CrashReport | None:
    first = lines[0]
    if GO_START.match(first):
        return _go(lines)
    if header := PYTHON_HEADER.search(first):
        return _python(lines, is_process=bool(header["process"]))
    # Ruby has the message on a line of its own, and so has Rust since 1.73.
    return CrashReport(b" ".join(lines[:2]) if first.rstrip().endswith(b":") else first)


def _go(lines: Sequence[bytes]) -> CrashReport | None:
    """Go turns a segmentation fault into a panic, and names the signal before the first stack."""
    stack = next((at for at, line in enumerate(lines) if GOROUTINE.match(line)), None)
    if stack is None:
        return None
    signals = (found[1] for line in lines[:stack] if (found := GO_SIGNAL.match(line)))
    return CrashReport(lines[0], SIGNALS.get(next(signals, b""), ""))


def _python(lines: Sequence[bytes], *, is_process: bool) -> CrashReport | None:
    """Other threads may write between the lines of a traceback, and even between those of its beginning."""
    beginning = next((at for at, line in enumerate(lines[:10]) if PYTHON_START in line), None)
    if beginning is None:
        return None
    trace = next(stack_traces(lines[beginning:]), None)
    exception = b"" if trace is None else trace.exception.strip()
    return CrashReport(b" ".join((lines[0], exception)).strip(), exits=is_process)
