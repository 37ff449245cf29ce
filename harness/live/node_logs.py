"""Reads and follows the logs of several nodes."""

from __future__ import annotations

import os
import time
from collections import deque
from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack
from pathlib import Path

from harness.storage.logs import LOG_FILE

POLL_S = 0.25

Sizes = list[tuple[int, int]]
"""pairs of a monotonic time in ns, and the size that a log had reached by then"""


def note_size(folder: Path, sizes: Sizes) -> bool:
    """Note the size of a node's log, and return whether it has grown. That dates lines of any format."""
    try:
        size = os.stat(f"{folder}/{LOG_FILE}").st_size  # noqa: PTH116 (faster)
    except OSError:
        return False
    has_grown = size > (sizes[-1][1] if sizes else 0)
    if has_grown:
        sizes.append((time.monotonic_ns(), size))
    return has_grown


def log_lines(
    logs: Mapping[str, Path], last: int, *, follow: bool, update: Callable[[], None] = lambda: None
) -> Iterator[tuple[str, str]]:
    """Yield (name, line) for the ``last`` lines of each log. With ``follow``, go on until all are deleted.

    ``update`` is called before each further look at the files.
    """
    with ExitStack() as stack:
        files = {name: stack.enter_context(path.open("rb")) for name, path in logs.items()}
        unfinished = dict.fromkeys(logs, b"")
        most: int | None = last
        while True:
            for name, file in files.items():
                lines = deque(file, most)
                if lines:
                    lines[0], unfinished[name] = unfinished[name] + lines[0], b""
                    if follow and not lines[-1].endswith(b"\n"):
                        unfinished[name] = lines.pop()
                yield from ((name, line.decode(errors="replace").rstrip()) for line in lines)
            if not (follow and any(path.exists() for path in logs.values())):
                return
            most = None
            time.sleep(POLL_S)
            update()
