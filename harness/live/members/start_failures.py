"""Finds the usual reasons why a server does not start, in its own output."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from pathlib import Path
from textwrap import shorten
from typing import NamedTuple

LOG_BYTES = 1 << 16
LAST_LINES = 8
"""A program states why it exits within so many lines before its end, or before its help text."""
SHORT_LOG_LINES = 4
"""a log of so few lines is quoted in full"""
QUOTE_MAX = 400
HELP = re.compile(r"(usage|use|options):", re.IGNORECASE)
"""begins a program's help text"""
ERROR = re.compile(
    r"(error|exception)\b|\b(fatal|panic|failed|cannot|can't|could not|unable|refused|denied)\b| [EC] \| ",
    re.IGNORECASE,
)
"""occurs in a line that reports an error"""


class Cause(NamedTuple):
    """A mistake in a node's command, by the words in which servers report it."""

    words: str
    advice: str
    may_go_on: bool = False
    """whether a server that reports it may keep running, and these words mean nothing else in its log"""


CAUSES = (
    Cause(
        r"address (already )?in use|EADDRINUSE|port .*(already )?in use",
        "its port is in use, so stop the program that has it, or make each node listen only on `place.address`",
        may_go_on=True,
    ),
    Cause(
        r"cannot assign requested address|EADDRNOTAVAIL",
        "it was told to listen on an address that is not its own, so pass it `place.address`",
    ),
    Cause(
        r"\bas (user )?root\b|\broot\W* (execution|user)|\bas (the )?super-?user",
        "it refuses to run as root, so wrap its command in `without_root`",
    ),
    Cause(
        r"flocked by|holds the file lock|already locked|lock file .* exists|"
        r"(failed|unable) to (acquire|obtain)? ?(the |a )?(\w+ )?lock\b",
        "its data directory is in use, so give each node its own `place.folder`",
        may_go_on=True,
    ),
    Cause(
        r"cluster id mismatch",
        "the nodes belong to different clusters, so give them all the same peers, from `place.addresses`",
        may_go_on=True,
    ),
    Cause(
        r"(?!invalid argument$)"  # which is the text of EINVAL
        r"(unknown|unrecognized|invalid|illegal|unexpected|no such) (\w+ )?(flag|option|argument|parameter|value)|"
        r"flag provided but not defined|is not a valid flag|bad directive|requires an argument|needs an argument",
        "it rejects a flag or a setting of its command",
    ),
    Cause(r"No module named", "it lacks a package, so install that (your own project with `pip install -e`)"),
    Cause(r"Cannot find module", "it lacks a package, so install that"),
    Cause(
        r"(failed to execute|cannot run) .*No such file|: (command )?not found$|^env: .*No such file",
        "its program was not found, so install that, or add its directory to PATH",
    ),
    Cause(
        r"(failed to execute|cannot run) .*Permission denied",
        "its program is not on the PATH, or is not executable",
    ),
)


def advice_for(text: str) -> str:
    """Return the advice for an error message; "" if it reports none of the usual causes."""
    return next((cause.advice for cause in CAUSES if re.search(cause.words, text, re.IGNORECASE)), "")


def before_help(lines: Sequence[str]) -> list[str]:
    """Return the lines that are not blank, without a help text that follows an error."""
    said = [line.strip() for line in lines if line.strip()]
    return said[: next((number for number, line in enumerate(said) if HELP.match(line)), 0) or None]


def explain_exit(log: Path, last_words: str) -> str:
    """Quote why a starting program has exited, after the advice for that if there is some."""
    lines = _lines(log)
    if not lines:
        return "nothing on stderr"
    candidates = [*reversed(lines[-LAST_LINES:]), last_words]
    telling = next(filter(advice_for, candidates), "")
    if len(lines) <= SHORT_LOG_LINES:
        quote = " | ".join(lines)
    else:
        quote = telling or (last_words if last_words in lines else lines[-1])
    said = f"it logged: {shorten(quote, QUOTE_MAX, placeholder=' ...')}"
    return f"{advice_for(telling)}; {said}" if telling else said


def explain_stall(log: Path) -> str:
    """Return the advice and the line for a usual cause in the log of a running node; "" if it has none."""
    for line in reversed(_lines(log)):
        for cause in CAUSES:
            if cause.may_go_on and re.search(cause.words, line, re.IGNORECASE):
                return f"{cause.advice}; it logged: {shorten(line, QUOTE_MAX, placeholder=' ...')}"
    return ""


def explain_stalls(logs: Mapping[str, Path]) -> str:
    """Apply ``explain_stall`` to each node's log, and return the first explanation; "" if there is none."""
    return next((f"on {node}, {stall}" for node, log in logs.items() if (stall := explain_stall(log))), "")


def error_lines(log: str) -> list[str]:
    """Return the lines of a log that report an error or a usual cause."""
    lines = before_help(log[-LOG_BYTES:].splitlines())
    return [line for line in lines if ERROR.search(line) or advice_for(line)]


def _lines(log: Path) -> list[str]:
    try:
        with log.open("rb") as file:
            file.seek(max(0, log.stat().st_size - LOG_BYTES))
            return before_help(file.read().decode(errors="replace").splitlines())
    except OSError:
        return []
