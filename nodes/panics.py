"""Builds the data of the ``panic`` trace event, which says why a node stopped by itself (nodes/README.md).

A traceback lists only the protocol's frames and names each file after its module, so that a simulated run writes the
same trace on every machine and Python version.
"""

from __future__ import annotations

import linecache
import re
import sys
import traceback
from collections.abc import Iterable
from pathlib import PurePath
from types import FrameType
from typing import Any

from nodes.wal_files import WalCorruptError

KIND = "panic"
EXCEPTION, CORRUPT_LOG, DISK, MEMORY = "exception", "corrupt-log", "disk", "memory"
"""the values of ``cause``; only ``EXCEPTION`` is a defect of the protocol"""

FRAMES_MAX = 20
"""how many frames a traceback keeps: the innermost, or the outermost of an endless recursion"""

_DRIVERS = frozenset(
    {"nodes.description", "nodes.host", "nodes.startup", "nodes.maelstrom", "nodes.tracing", "__main__"}
)
_LIBRARIES = sys.stdlib_module_names | {"harness", "msgspec"}
_INLINED = frozenset({"<listcomp>", "<setcomp>", "<dictcomp>"})
"""frames that exist only before Python 3.12"""
_ADDRESS = re.compile(r" at 0x[0-9a-fA-F]+")


def of_host(error: BaseException) -> dict[str, Any]:
    """Describe an error in reading the log or in performing an effect.

    To exit is the correct response to a corrupt log, a failed disk or a lack of memory. Anything else, such as a
    record that cannot be encoded, is the protocol's defect.
    """
    if isinstance(error, WalCorruptError):
        return {"why": str(error), "cause": CORRUPT_LOG}
    if isinstance(error, OSError):
        return {"why": f"OSError: {error}", "cause": DISK}
    if isinstance(error, MemoryError):
        return {"why": "out of memory", "cause": MEMORY}
    return raised(error)


def raised(error: BaseException) -> dict[str, Any]:
    """Describe an exception of the protocol, with its traceback."""
    frames = protocol_frames(traceback.walk_tb(error.__traceback__))
    if isinstance(error, RecursionError):  # where the stack overflows depends on how deep the host is
        text, frames = "maximum recursion depth exceeded", frames[:FRAMES_MAX]
    else:
        text, frames = _ADDRESS.sub("", " ".join(str(error).split())), frames[-FRAMES_MAX:]
    why = f"{type(error).__name__}: {text}" if text else type(error).__name__
    return {"why": why, "cause": EXCEPTION, "traceback": frames}


def protocol_frames(stack: Iterable[tuple[FrameType, int]]) -> list[dict[str, Any]]:
    """Describe the protocol's frames among these frames and their lines."""
    found: list[dict[str, Any]] = []
    for frame, line in stack:
        module, function = str(frame.f_globals.get("__name__", "")), frame.f_code.co_name
        if module in _DRIVERS or module.startswith("nodes.tcp.") or module.partition(".")[0] in _LIBRARIES:
            continue
        if function in _INLINED and found:
            function = found.pop()["function"]
        code = linecache.getline(frame.f_code.co_filename, line or 0).strip()
        found.append({"file": _file(module, frame), "line": line, "function": function, "code": code})
    return found


def _file(module: str, frame: FrameType) -> str:
    """Return the path of a frame's file within its package, whether the file was imported or loaded by its path."""
    file, package = frame.f_globals.get("__file__"), frame.f_globals.get("__package__") or ""
    if not isinstance(file, str):
        return module.replace(".", "/") + ".py"
    return PurePath(*package.split("."), PurePath(file).name).as_posix()
