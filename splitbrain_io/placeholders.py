"""Recognizes the files that stand in for a command's results while it runs. They are no part of a project."""

from __future__ import annotations

from contextlib import suppress
from pathlib import Path

MARK = b"<!-- splitbrain: no result -->\n"
"""their first line, which is a comment both in XML and in Markdown"""


def is_placeholder(path: Path) -> bool:
    with suppress(OSError):
        if path.is_file():
            with path.open("rb") as file:
                return file.read(len(MARK)) == MARK
    return False
