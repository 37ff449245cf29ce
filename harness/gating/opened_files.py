"""Executes a run in a worker, and observes which files the user's code imports or opens there."""

from __future__ import annotations

import os
import sys
from collections.abc import Callable, Sequence
from contextlib import suppress
from functools import cache
from pathlib import Path
from types import FrameType
from typing import Any

from harness.vm import inputs
from splitbrain_loader.names import ROOT

HARNESS = str(ROOT / "harness") + os.sep
LIBRARIES = sys.stdlib_module_names | {"splitbrain_io"}
"""These packages open files on behalf of their callers."""


def observed[T](search_path: Sequence[str], execute: Callable[[], T]) -> tuple[T, frozenset[Path]]:
    """Return a run's result, and the files that this worker has read. It imports from the ``search_path`` first."""
    sys.path[:] = list(dict.fromkeys((*search_path, *sys.path)))  # No directory is listed twice.
    inputs.search_path[:] = search_path
    opened_files = _record_opened_files()
    result = execute()
    return result, frozenset((*map(_resolved, tuple(opened_files)), *loaded_module_files()))


def loaded_module_files() -> list[Path]:
    """Return the files of all modules that this process has imported."""
    files = (getattr(module, "__dict__", {}).get("__file__") for module in list(sys.modules.values()))
    return [_resolved(file) for file in files if isinstance(file, str)]


@cache
def _resolved(file: str) -> Path:
    return Path(os.path.realpath(file))


@cache
def _record_opened_files() -> set[str]:
    """Return the set to which this process adds each file that it opens from now on.

    An audit hook cannot be removed, so the cache lets all runs of a process share one hook and its set.
    """
    opened_files: set[str] = set()

    def audit_hook(event: str, arguments: tuple[Any, ...]) -> None:
        if event == "open" and not is_called_by_harness():
            with suppress(TypeError):  # The argument is a file descriptor.
                opened_files.add(os.fsdecode(arguments[0]))

    sys.addaudithook(audit_hook)
    return opened_files


def is_called_by_harness() -> bool:
    """Return whether the nearest caller outside the ``LIBRARIES`` is the harness, which only records files."""
    frame = sys._getframe(2)  # noqa: SLF001 (this skips the frames of this function and of its caller, a hook)
    while frame.f_back and _top_package(frame) in LIBRARIES:
        frame = frame.f_back
    return frame.f_code.co_filename.startswith(HARNESS)


def _top_package(frame: FrameType) -> str:
    module_name: str = frame.f_globals.get("__name__", "")
    return module_name.partition(".")[0]
