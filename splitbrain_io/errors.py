"""Exit codes, the error for invalid arguments or input, and the parts of its one-line messages."""

from __future__ import annotations

import os
from collections.abc import Iterable
from contextlib import suppress
from difflib import get_close_matches
from pathlib import Path

OK, INVALID, UNKNOWN, USAGE, FAILED = 0, 1, 2, 254, 255
"""exit codes, the same as Jepsen's"""
INTERRUPTED = 130
"""the exit code after ctrl-C, as shells have it: 128 and the signal's number"""

_LINE_MAX = 300


class UsageError(Exception):
    """Bad arguments, a bad campaign or input file. ``str(e)`` is one line."""


def refused_file(path: Path | str, error: OSError, expected: str) -> UsageError:
    """Build the UsageError for a user-supplied file that cannot be opened."""
    return UsageError(f"{one_line(str(path))}: {(error.strerror or str(error)).lower()}; expected {expected}")


def is_among(path: Path, others: Iterable[Path | str | None]) -> bool:
    """Return whether an existing file is one of the others, under any name."""
    for other in filter(None, others):
        with suppress(OSError, ValueError):
            if path.samefile(other):
                return True
    return False


def check_output(path: Path, flag: str, inputs: Iterable[Path | str | None] = ()) -> None:
    """Raise UsageError if the file that ``flag`` names cannot be written, before long work is started.

    It must be none of the command's ``inputs``, and no record of a stored run.
    """
    from splitbrain_io.stored_files import is_evidence  # noqa: PLC0415 (few programs write such a file)

    if not path.parent.is_dir():
        raise UsageError(
            f"{flag}: cannot write {path.name}, because the directory {path.parent} does not exist"
        )
    if path.exists() and not path.is_file():
        raise UsageError(f"{flag}: {path} is a directory or a device, not a file")
    if not os.access(path.parent, os.W_OK):
        raise UsageError(
            f"{flag}: cannot write {path.name}, because the directory {path.parent} is not writable"
        )
    if is_evidence(path):
        raise UsageError(f"{flag}: {path} is a record of a stored run; name another file")
    if is_among(path, inputs):
        raise UsageError(f"{flag}: {path} is an input of this command; name another file")


def nearest(name: str, known: Iterable[str]) -> str:
    """Return the suffix for an "unknown name" error: ``; did you mean 'x'?``, or the list of valid names."""
    names = sorted(known)
    close = get_close_matches(name, names, n=1, cutoff=0.6)
    if close:
        return f"; did you mean {close[0]!r}?"
    return f"; available: {', '.join(names)}" if names else "; none are available"


def one_line(text: str) -> str:
    """Return ``text`` without line breaks and control characters, cut to 300 characters."""
    flat = " ".join("".join(c if c.isprintable() else " " for c in text).split())
    return flat if len(flat) <= _LINE_MAX else flat[: _LINE_MAX - 3] + "..."
