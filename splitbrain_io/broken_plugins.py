"""Leaves plug-ins that cannot be loaded out of a registry's names, with a warning."""

from __future__ import annotations

import sys
from collections.abc import Callable, Iterable
from functools import lru_cache

from splitbrain_io.console import say_error
from splitbrain_io.errors import one_line


def loadable(names: Iterable[str], load: Callable[[str], object]) -> list[str]:
    """Return the sorted names for which ``load`` raises no ValueError. Warn once about each of the others."""
    return [name for name in sorted(names) if _loads(name, load, tuple(sys.path))]


@lru_cache(maxsize=256)
def _loads(name: str, load: Callable[[str], object], _path: tuple[str, ...]) -> bool:
    try:
        load(name)
    except ValueError as e:
        say_error(one_line(f"warning: ignoring a plug-in: {e}"))
        return False
    return True
