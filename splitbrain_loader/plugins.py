"""Finds the entry points of installed packages. Reading them takes milliseconds, and each run needs them often."""

from __future__ import annotations

import sys
from functools import lru_cache
from importlib import metadata


def entry_points(*, group: str, name: str | None = None) -> metadata.EntryPoints:
    """Like ``importlib.metadata.entry_points``, but read the packages again only if ``sys.path`` has changed."""
    found = _in_group(group, tuple(sys.path))
    return found if name is None else found.select(name=name)


@lru_cache(maxsize=32)
def _in_group(group: str, _path: tuple[str, ...]) -> metadata.EntryPoints:
    return metadata.entry_points(group=group)
