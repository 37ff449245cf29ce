"""Reads what a file says about the Python libraries to install, so that two versions of it can be compared."""

from __future__ import annotations

import re
import tomllib
from collections.abc import Iterator, Mapping
from pathlib import Path

_LIST = re.compile(
    r"/(requirements/[^/]*\.(txt|in)|[^/]*(requirements|constraints)[^/]*\.(txt|in|lock)"
    r"|(poetry|uv|pdm|pixi|Pipfile)\.lock|Pipfile|pylock[^/]*\.toml|(conda-lock|environment)\.ya?ml"
    r"|pyproject\.toml|setup\.(py|cfg))$"
)
_SCRIPT_BLOCK = re.compile(rb"^# /// script\n((?:#.*\n)+)# ///$", re.MULTILINE)
"""inline script metadata (PEP 723)"""
_KEY = re.compile(r"dependenc|^requires|^sources$")
"""the keys of ``pyproject.toml`` under which the standard and the package managers keep requirements"""


def is_list(file: Path) -> bool:
    """Return whether a file is one in which projects list their requirements, such as a lock file."""
    is_module = file.suffix == ".py" and file.with_name("__init__.py").exists()
    return bool(_LIST.search(file.as_posix())) and not is_module


def stated_in(file: Path, content: bytes) -> list[object]:
    """Return the parts of a file's ``content`` that state requirements."""
    lines = content.splitlines()
    if not is_list(file):
        return _SCRIPT_BLOCK.findall(b"\n".join(lines)) if file.suffix == ".py" else []
    if file.name != "pyproject.toml":
        return [*lines]
    try:
        return [*_entries(tomllib.loads(content.decode()))]
    except ValueError:
        return [*lines]


def _entries(table: Mapping[str, object]) -> Iterator[tuple[str, object]]:
    for key, value in sorted(table.items()):
        if _KEY.search(key):
            yield key, value
        elif isinstance(value, dict):
            yield from _entries(value)
