"""Compares files by their content."""

from __future__ import annotations

import os
from collections.abc import Iterable
from pathlib import Path

DISTINCTIVE_BYTES = 200
"""a shorter file, such as an ``__init__.py``, may equal another project's by chance"""
SNIFFED_BYTES = 8000
"""a file is binary if it has a zero byte among this many, as in git"""


def content(file: Path, limit: int = -1) -> bytes:
    """Return the content of a file; nothing if it cannot be read."""
    try:
        with file.open("rb") as opened:
            return opened.read(limit)
    except OSError:
        return b""


def size(file: Path) -> int:
    try:
        return file.stat().st_size
    except OSError:
        return 0


def is_same(one: Path, other: Path) -> bool:
    return size(one) == size(other) and content(one) == content(other)


def is_binary(file: Path) -> bool:
    return b"\0" in content(file, SNIFFED_BYTES)


def is_executable(file: Path) -> bool:
    return os.path.isfile(file) and os.access(file, os.X_OK)  # noqa: PTH113 (never raises)


def resembles(file: Path, versions: Iterable[Path]) -> bool:
    """Return whether a file has most lines of one of the versions of another."""
    lines = set(content(file).splitlines())
    contents = set(map(content, versions))
    least = 1 if len(contents) > 1 else DISTINCTIVE_BYTES
    for text in contents:
        own = set(text.splitlines())
        common = _length(lines & own)
        if common >= least and 2 * common > max(_length(lines), _length(own)):
            return True
    return False


def _length(lines: Iterable[bytes]) -> int:
    return sum(map(len, lines))
