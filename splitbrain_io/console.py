"""Prints lines for the user, with control characters escaped."""

from __future__ import annotations

import codecs
import io
import json
import os
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from typing import TYPE_CHECKING

from splitbrain_io.printable import printable

if TYPE_CHECKING:
    from rich.console import Console
    from rich.live import Live

progress_lines: list[Live] = []
"""the line of progress on the terminal, while there is one. All output must then pass through its console"""
_verbosity = [False]


def console() -> Console:
    """Return a Rich console for standard output, with no line wrapping, and with colour only on a terminal."""
    from splitbrain_io.screen import Screen  # noqa: PLC0415 (Rich is slow to import)

    if progress_lines:
        return progress_lines[0].console
    return Screen(soft_wrap=True, highlight=False, markup=False, emoji=False)


def escape_unencodable() -> None:
    """Make the standard streams write characters that their encoding lacks as in JSON, instead of failing."""
    codecs.register_error("json", lambda e: (json.dumps(e.object[e.start : e.end])[1:-1], e.end))
    for stream in (sys.stdout, sys.stderr):
        if isinstance(stream, io.TextIOWrapper):
            stream.reconfigure(errors="json")


def say(text: str = "", style: str | None = None) -> None:
    """Print on standard output, with control characters escaped."""
    text = printable(text)
    if not (progress_lines or sys.stdout.isatty() or os.environ.get("FORCE_COLOR")):
        sys.stdout.write(f"{text}\n")
        sys.stdout.flush()  # otherwise a pipe or a CI log shows no progress until the command exits
        return
    from rich.text import Text  # noqa: PLC0415

    console().print(Text(text, style=style or ""))


@contextmanager
def verbosity(*, verbose: bool) -> Iterator[None]:
    """Decide whether ``detail`` prints during the block, in any thread."""
    _verbosity.append(verbose)
    try:
        yield
    finally:
        _verbosity.pop()


def is_verbose() -> bool:
    """Return whether the command was given ``--verbose``."""
    return _verbosity[-1]


def detail(text: str) -> None:
    """Print a line only under ``--verbose``."""
    if is_verbose():
        say(text)


def say_error(line: str) -> None:
    """Print one line on standard error."""
    sys.stderr.write(f"splitbrain: {printable(line)}\n")
    sys.stderr.flush()
