"""Calls functions when the files in the nodes' directories change, so that an idle run need not poll them.

Linux announces changes through inotify. Without it, for example if the user has too many instances, the functions
are called at short intervals instead.
"""

from __future__ import annotations

import asyncio
import math
import time
from collections.abc import Callable, Iterable
from contextlib import ExitStack, suppress
from pathlib import Path

lazy from inotify_simple import INotify, flags

from splitbrain_io.platforms import is_linux

GAP_S = 0.005
"""the shortest time between two calls of a function, however much the nodes write"""
POLL_S = 0.02
RECHECK_S = 1.0
"""All functions are called this often, because not every file system announces its changes."""


class FileChanges:
    """Watches the files that are directly in ``folders``."""

    def __init__(self, folders: Iterable[Path]) -> None:
        self._folders = list(folders)
        self._callbacks: list[tuple[str, Callable[[], None]]] = []

    def on(self, prefix: str, callback: Callable[[], None], gap_s: float = 0.0) -> None:
        """Call ``callback`` after a file whose name begins with ``prefix`` may have changed.

        Changes within ``gap_s`` of its last call wait for a later change, or for ``RECHECK_S``.
        """
        called = -math.inf

        def call() -> None:
            nonlocal called
            if time.monotonic() - called >= gap_s:
                callback()
                called = time.monotonic()

        self._callbacks.append((prefix, call))

    async def follow(self) -> None:
        """Call the functions until this coroutine is cancelled."""
        inotify = _inotify(self._folders)
        loop = asyncio.get_running_loop()
        try:
            while True:
                if inotify is None:
                    await asyncio.sleep(POLL_S)
                else:
                    await self._follow_until(inotify, loop.time() + RECHECK_S)
                for _, callback in self._callbacks:
                    callback()
        finally:
            if inotify is not None:
                inotify.close()

    async def _follow_until(self, inotify: INotify, deadline: float) -> None:
        with suppress(TimeoutError):
            async with asyncio.timeout_at(deadline):
                while True:
                    await _until_readable(inotify.fileno())
                    names = {event.name for event in inotify.read(timeout=0)}
                    for prefix, callback in self._callbacks:
                        if any(name.startswith(prefix) for name in names):
                            callback()
                    await asyncio.sleep(GAP_S)


def _inotify(folders: Iterable[Path]) -> INotify | None:
    """Start to watch all these folders. Return None if that is impossible."""
    if not is_linux():
        return None
    with suppress(OSError), ExitStack() as on_failure:
        inotify = on_failure.enter_context(INotify())
        for folder in folders:
            folder.mkdir(parents=True, exist_ok=True)
            inotify.add_watch(folder, flags.MODIFY)
        on_failure.pop_all()
        return inotify
    return None


async def _until_readable(descriptor: int) -> None:
    loop = asyncio.get_running_loop()
    readable = asyncio.Event()
    loop.add_reader(descriptor, readable.set)
    try:
        await readable.wait()
    finally:
        loop.remove_reader(descriptor)
