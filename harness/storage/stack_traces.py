"""Finds the stack traces in a log: those of Python, Go, Rust and Erlang, and those of the JVM, .NET and Node.js."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from typing import NamedTuple

PYTHON_START = b"Traceback (most recent call last):"
PYTHON_CHAIN = re.compile(rb"During handling of the above exception|The above exception was the direct cause")
GO_START = re.compile(rb"panic: |fatal error: ")
GO_FRAME = re.compile(rb"\s*$|\t|goroutine \d+ |\[signal |created by |runtime stack:|\S+\(.*\)\s*$")
RUST_START = re.compile(rb"thread '.*' (?:\(\d+\) )?panicked at ")
RUST_FRAME = re.compile(rb"stack backtrace:|note: .*RUST_BACKTRACE|\s+\d+: |\s+at ")
ERLANG_START = re.compile(rb"(.*  )crasher:\s*$")
ERLANG_EXCEPTION = re.compile(rb"\s+exception (?:error|exit|throw): ")
AT_FRAME = re.compile(rb"\s+at \S.*(?:\)|:\d+|\]|:line \d+)[\s{]*$")
AT_CONTINUATION = re.compile(rb"\s+at \S|\s*Caused by: |\s+Suppressed: |\s+\.\.\. \d+ |\s+--- End of ")
EXCEPTION = re.compile(rb"(?:Error|Exception|Throwable)\b")


class StackTrace(NamedTuple):
    """The lines ``start`` to ``stop`` (exclusive) of a log. ``exception`` says what was raised."""

    start: int
    stop: int
    exception: bytes


def stack_traces(lines: Sequence[bytes]) -> Iterator[StackTrace]:
    """Yield the stack traces among ``lines``, in order."""
    at = 0
    while at < len(lines):
        found = _trace_at(lines, at)
        if found is None:
            at += 1
        else:
            yield found
            at = found.stop


def _trace_at(lines: Sequence[bytes], start: int) -> StackTrace | None:
    line = lines[start]
    if PYTHON_START in line:
        return _python(lines, start)
    if GO_START.match(line):
        stop = _end_of(GO_FRAME, lines, start + 1)
        return StackTrace(start, stop, line) if any(map(bytes.strip, lines[start + 1 : stop])) else None
    if RUST_START.match(line):
        # Since Rust 1.73, the message is on a line of its own.
        head = lines[start : start + 2] if line.rstrip().endswith(b":") else [line]
        return StackTrace(start, _end_of(RUST_FRAME, lines, start + len(head)), b" ".join(head))
    if b"crasher:" in line and (report := ERLANG_START.match(line)):
        return _erlang(lines, start, report[1])
    if start + 1 < len(lines) and AT_FRAME.match(lines[start + 1]) and line.strip():
        stop = _end_of(AT_CONTINUATION, lines, start + 1)
        # Some loggers follow every message with one line that says where it was written.
        return StackTrace(start, stop, line) if stop > start + 2 or EXCEPTION.search(line) else None
    return None


def _end_of(frame: re.Pattern[bytes], lines: Sequence[bytes], at: int) -> int:
    while at < len(lines) and frame.match(lines[at]):
        at += 1
    return at


def _erlang(lines: Sequence[bytes], start: int, prefix: bytes) -> StackTrace | None:
    """Return a crash report. Each of its lines has the logger's ``prefix``, and a deeper indentation."""
    stop = _end_of(re.compile(re.escape(prefix) + rb"\s"), lines, start + 1)
    fields = (line.removeprefix(prefix) for line in lines[start + 1 : stop])
    exception = next(filter(ERLANG_EXCEPTION.match, fields), None)
    return None if exception is None else StackTrace(start, stop, exception.strip())


def _python(lines: Sequence[bytes], start: int) -> StackTrace | None:
    """Return a traceback, together with those that are chained to it. The last exception counts."""
    last = _python_exception(lines, start)
    if last is None:
        return None
    while _is_chained(lines, last) and (following := _python_exception(lines, last + 4)) is not None:
        last = following
    return StackTrace(start, last + 1, lines[last])


def _is_chained(lines: Sequence[bytes], exception: int) -> bool:
    following = lines[exception + 1 : exception + 5]
    return len(following) == 4 and bool(PYTHON_CHAIN.search(following[1])) and PYTHON_START in following[3]


def _python_exception(lines: Sequence[bytes], start: int) -> int | None:
    """Return the position of the first line after the indented frames, or None if the traceback is incomplete."""
    prefix = lines[start].partition(PYTHON_START)[0]  # a supervisor may put its own before every line
    at = start + 1
    while at < len(lines) and lines[at].removeprefix(prefix).startswith((b" ", b"\t")):
        at += 1
    return at if start + 1 < at < len(lines) and lines[at].strip() else None
