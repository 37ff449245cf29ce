"""The processes that a node leaves behind when its first process ends.

A killed process remains as a zombie until its parent reaps it. The parent of an orphan is PID 1, which may do that
late or never, and a server that looks up the process in its pid file would refuse to start. So the harness adopts
the orphans of a node while it kills that node, and reaps them itself.
"""

from __future__ import annotations

import asyncio
import ctypes
import os
import time
from collections.abc import Iterable, Iterator
from contextlib import contextmanager, suppress

from harness.live.reaper import start_time, state

PR_SET_CHILD_SUBREAPER = 36
POLL_S = 0.002
PATIENCE_S = 3.0
"""how long to wait for processes that are stuck in the kernel, or that only PID 1 can reap"""

_libc = ctypes.CDLL(None, use_errno=True)
_adopters: list[object] = []
"""one item for each kill in progress. The setting belongs to the whole process, and kills may overlap"""


@contextmanager
def adopting() -> Iterator[None]:
    """Become the parent of all descendants that are orphaned meanwhile."""
    _adopters.append(None)
    _libc.prctl(PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)
    try:
        yield
    finally:
        _adopters.pop()
        if not _adopters:
            _libc.prctl(PR_SET_CHILD_SUBREAPER, 0, 0, 0, 0)


class Orphans:
    """The processes of one node, except its first, that must be gone before it starts again."""

    def __init__(self) -> None:
        self._started: dict[int, str] = {}
        """pid -> start time, which tells a process from a later one with its pid"""

    def add(self, pids: Iterable[int]) -> None:
        for pid in pids:
            if started := start_time(pid):
                self._started[pid] = started

    async def reap(self) -> None:
        """Wait until the processes have died, and reap those that the harness has adopted."""
        deadline = time.monotonic() + PATIENCE_S
        while any(state(pid) != "Z" for pid in self._remaining()) and time.monotonic() < deadline:  # noqa: ASYNC110
            await asyncio.sleep(POLL_S)
        self._remaining()

    async def wait_until_gone(self) -> None:
        """Wait until no zombie is left either."""
        deadline = time.monotonic() + PATIENCE_S
        while self._remaining() and time.monotonic() < deadline:  # noqa: ASYNC110  /proc sends no events
            await asyncio.sleep(POLL_S)
        self._started.clear()

    def _remaining(self) -> list[int]:
        """Reap the dead processes that are children of the harness, and return those that still exist."""
        for pid, started in list(self._started.items()):
            if start_time(pid) == started:
                with suppress(ChildProcessError):
                    os.waitpid(pid, os.WNOHANG)
            if start_time(pid) != started:
                del self._started[pid]
        return list(self._started)
