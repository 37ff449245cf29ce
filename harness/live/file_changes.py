"""Calls functions when the files in the nodes' directories change, so that an idle run need not poll them.

Linux announces changes through inotify. Without it, for example if the user has too many instances, the functions
are called at short intervals instead.
"""

from __future__ import annotations

import asyncio
import ctypes
import math
import os
import struct
import time
from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from pathlib import Path

from splitbrain_io.platforms import is_linux

IN_MODIFY = 0x2
EVENT = struct.Struct("iIII")
"""the fixed part of an inotify event: watch, mask, cookie, and the length of the name that follows"""
GAP_S = 0.005
"""the shortest time between two calls of a function, however much the nodes write"""
POLL_S = 0.02
RECHECK_S = 1.0
"""All functions are called this often, because not every file system announces its changes."""


class FileChanges:
    """Watches the files that are directly in ``folders``."""

    def __init__(self, folders: Iterable[Path]) -> None:
        self._folders = list(folders)
        self._callbacks: list[tuple[bytes, Callable[[], None]]] = []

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

        self._callbacks.append((os.fsencode(prefix), call))

    async def follow(self) -> None:
        """Call the functions until this coroutine is cancelled."""
        descriptor = _inotify(self._folders)
        loop = asyncio.get_running_loop()
        try:
            while True:
                if descriptor is None:
                    await asyncio.sleep(POLL_S)
                else:
                    await self._follow_until(descriptor, loop.time() + RECHECK_S)
                for _, callback in self._callbacks:
                    callback()
        finally:
            if descriptor is not None:
                os.close(descriptor)

    async def _follow_until(self, descriptor: int, deadline: float) -> None:
        with suppress(TimeoutError):
            async with asyncio.timeout_at(deadline):
                while True:
                    await _until_readable(descriptor)
                    names = set(_names(os.read(descriptor, 1 << 16)))
                    for prefix, callback in self._callbacks:
                        if any(name.startswith(prefix) for name in names):
                            callback()
                    await asyncio.sleep(GAP_S)


def _inotify(folders: Iterable[Path]) -> int | None:
    """Return a descriptor from which the changes in all these folders can be read; None if that is impossible."""
    if not is_linux():
        return None
    libc = ctypes.CDLL(None)
    descriptor: int = libc.inotify_init1(os.O_NONBLOCK | os.O_CLOEXEC)
    if descriptor < 0:
        return None
    for folder in folders:
        with suppress(OSError):  # the watch then fails too
            folder.mkdir(parents=True, exist_ok=True)
        if libc.inotify_add_watch(descriptor, os.fsencode(folder), IN_MODIFY) < 0:
            os.close(descriptor)
            return None
    return descriptor


async def _until_readable(descriptor: int) -> None:
    loop = asyncio.get_running_loop()
    readable = asyncio.Event()
    loop.add_reader(descriptor, readable.set)
    try:
        await readable.wait()
    finally:
        loop.remove_reader(descriptor)


def _names(events: bytes) -> Iterator[bytes]:
    offset = 0
    while offset < len(events):
        length = EVENT.unpack_from(events, offset)[3]
        offset += EVENT.size + length
        yield events[offset - length : offset]
