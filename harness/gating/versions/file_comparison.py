"""Compares files by their content."""

from __future__ import annotations

import os
from collections.abc import Iterable
from pathlib import Path

DISTINCTIVE_BYTES = 200
"""A file with fewer bytes than this, such as an ``__init__.py``, may equal another project's by chance."""
SNIFFED_BYTES = 8000
"""As in git, a file is binary if it has a zero byte among this many at its start."""


def content(file: Path, limit: int = -1) -> bytes:
    """Return the content of a file, or its first ``limit`` bytes. It is empty if the file cannot be read."""
    try:
        with file.open("rb") as opened:
            return opened.read(limit)
    except OSError:
        return b""


def size(file: Path) -> int:
    """Return the size of a file in bytes, or 0 if it is missing."""
    try:
        return file.stat().st_size
    except OSError:
        return 0


def is_same(first: Path, second: Path) -> bool:
    return size(first) == size(second) and content(first) == content(second)


def is_binary(file: Path) -> bool:
    return b"\0" in content(file, SNIFFED_BYTES)


def is_executable(file: Path) -> bool:
    return os.path.isfile(file) and os.access(file, os.X_OK)  # noqa: PTH113 (never raises)


def resembles(file: Path, versions: Iterable[Path]) -> bool:
    """Return whether a file has most of its lines in common with one of the ``versions`` of another file."""
    lines = set(content(file).splitlines())
    distinct_contents = {content(version) for version in versions}
    # If the versions differ, even a short copy could hide the change.
    common_bytes_min = 1 if len(distinct_contents) > 1 else DISTINCTIVE_BYTES
    for version_content in distinct_contents:
        version_lines = set(version_content.splitlines())
        common_bytes = _total_bytes(lines & version_lines)
        longer_bytes = max(_total_bytes(lines), _total_bytes(version_lines))
        if common_bytes >= common_bytes_min and 2 * common_bytes > longer_bytes:
            return True
    return False


def _total_bytes(lines: Iterable[bytes]) -> int:
    return sum(len(line) for line in lines)
