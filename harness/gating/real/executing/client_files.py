"""Executes a run in a worker, and observes which files the client and the checks import or open there."""

from __future__ import annotations

import os
import sys
from collections.abc import Callable, Sequence
from contextlib import suppress
from functools import cache
from pathlib import Path
from typing import Any, TypeVar

from harness.vm import inputs
from splitbrain_loader.names import ROOT

T = TypeVar("T")
HARNESS = str(ROOT / "harness") + os.sep
LIBRARIES = sys.stdlib_module_names | {"splitbrain_io"}
"""open files on behalf of their callers"""


def observed(search_path: Sequence[str], execute: Callable[[], T]) -> tuple[T, frozenset[Path]]:
    """Return a run's result, and the files that this worker has read. It imports from a ``search_path`` first."""
    sys.path[:] = dict.fromkeys((*search_path, *sys.path))
    inputs.search_path[:] = search_path
    opened = _opened()
    result = execute()
    modules = (getattr(module, "__dict__", {}).get("__file__") for module in list(sys.modules.values()))
    files = {*opened, *(file for file in modules if isinstance(file, str))}
    return result, frozenset(map(_resolved, files))


@cache
def _resolved(file: str) -> Path:
    return Path(os.path.realpath(file))


@cache
def _opened() -> set[str]:
    """Return the set to which this process adds each file that it opens from now on."""
    found: set[str] = set()

    def hear(event: str, arguments: tuple[Any, ...]) -> None:
        if event == "open" and not _is_ours():
            with suppress(TypeError):  # a descriptor
                found.add(os.fsdecode(arguments[0]))

    sys.addaudithook(hear)
    return found


def _is_ours() -> bool:
    """Return whether the nearest caller outside the ``LIBRARIES`` is the harness, which only records files."""
    frame = sys._getframe(2)  # noqa: SLF001
    while frame.f_back and frame.f_globals.get("__name__", "").partition(".")[0] in LIBRARIES:
        frame = frame.f_back
    return frame.f_code.co_filename.startswith(HARNESS)
