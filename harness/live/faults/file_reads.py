"""Observes which files of its data directory a node reads, without tracing the node.

Two signs complement each other. A file's access time also shows ``mmap``, and a shell can read it on any machine, but
``noatime`` and O_NOATIME leave it alone. inotify shows every ``read``, but no mapping, and only on this machine.
Neither tells who has read, so the harness must not read a file while it is watched.
"""

from __future__ import annotations

import ctypes
import os
import shlex
from collections import defaultdict
from collections.abc import Sequence
from contextlib import suppress
from typing import NamedTuple

from harness.live.file_changes import EVENT
from harness.live.remote.port import Remote
from splitbrain_io.platforms import is_linux

IN_ACCESS, IN_CLOSE_NOWRITE, IN_OPEN, IN_DELETE_SELF = 0x1, 0x10, 0x20, 0x400
IN_UNMOUNT, IN_Q_OVERFLOW = 0x2000, 0x4000
ALL_WATCHES = -1
"""the watch of an event that concerns the whole queue"""
UNREAD = 1
"""The access time that a watched file is given. It is before the file's last change, so ``relatime`` updates it."""


class Status(NamedTuple):
    inode: int
    accessed: int
    size: int


class ReadWatch:
    """Watches the files ``names`` in the data directory ``folder`` of a node that is down. Its methods block.

    ``is_local`` says whether the directory is on this machine.
    """

    def __init__(self, remote: Remote, folder: str, names: Sequence[str], *, is_local: bool) -> None:
        self._folder = folder
        self._names = names
        self._has_access_times = self._try_access_times(remote)
        self._reset_access_times(remote, names)
        self._before = self._statuses(remote, names)
        self._inotify = _new_inotify() if is_local else None
        self._watches = {name: self._add_watch(name) for name in names}
        self._events: defaultdict[int, int] = defaultdict(int)
        """inotify's watch -> the mask of its events so far"""

    def reads(self, remote: Remote) -> dict[str, bool | None]:
        """Return whether each file has been read so far; None if that cannot be observed."""
        now = self._statuses(remote, self._names)
        self._collect_events()
        return {name: self._was_read(name, now.get(name)) for name in self._names}

    def close(self) -> None:
        if self._inotify is not None:
            os.close(self._inotify)
            self._inotify = None

    def _was_read(self, name: str, now: Status | None) -> bool | None:
        before, watch = self._before.get(name), self._watches[name]
        if before is None:
            return None
        events = 0 if watch is None else self._events[watch] | self._events[ALL_WATCHES]
        # An empty file has nothing to read, so it is enough to open it for reading.
        if events & IN_ACCESS or (events & IN_CLOSE_NOWRITE and not before.size):
            return True
        is_same_file = now is not None and now.inode == before.inode and not events & IN_DELETE_SELF
        if self._has_access_times and now is not None and is_same_file:
            return now.accessed != before.accessed
        may_have_missed = watch is None or events & (IN_OPEN | IN_UNMOUNT | IN_Q_OVERFLOW)
        return None if may_have_missed else False

    # --- access times ---------------------------------------------------------------------------------------

    def _try_access_times(self, remote: Remote) -> bool:
        """Read one of the files, and return whether its access time shows that."""
        statuses = self._statuses(remote, self._names)
        name = next((name for name, status in statuses.items() if status.size), None)
        if name is None:
            return False
        self._reset_access_times(remote, [name])
        before = self._statuses(remote, [name])
        self._for_each(remote, [name], 'head -c 1 "$f" >/dev/null')
        return self._statuses(remote, [name]) != before

    def _reset_access_times(self, remote: Remote, names: Sequence[str]) -> None:
        """Also drop the files from the page cache, because a FUSE server does not hear of reads from there."""
        self._for_each(remote, names, f'dd if="$f" iflag=nocache count=0; touch -c -a -d @{UNREAD} "$f"')

    def _statuses(self, remote: Remote, names: Sequence[str]) -> dict[str, Status]:
        lines = self._for_each(remote, names, """stat -c '%i %X %s' "$f" || echo missing""").splitlines()
        return {
            name: Status(*map(int, fields))
            for name, line in zip(names, lines, strict=False)
            if len(fields := line.split()) == len(Status._fields)
        }

    def _for_each(self, remote: Remote, names: Sequence[str], script: str) -> str:
        """Run a script with each file's path in $f, and return the output without errors."""
        paths = shlex.join(f"./{name}" for name in names)
        loop = f"cd {shlex.quote(self._folder)} && for f in {paths}; do {script}; done"
        return remote.run(f"({loop}) 2>/dev/null", repeatable=True).text

    # --- inotify --------------------------------------------------------------------------------------------

    def _add_watch(self, name: str) -> int | None:
        if self._inotify is None:
            return None
        path = os.fsencode(f"{self._folder}/{name}")
        mask = IN_ACCESS | IN_CLOSE_NOWRITE | IN_OPEN | IN_DELETE_SELF
        watch: int = ctypes.CDLL(None).inotify_add_watch(self._inotify, path, mask)
        return watch if watch >= 0 else None

    def _collect_events(self) -> None:
        with suppress(BlockingIOError):
            while self._inotify is not None:
                # The events of a watched file carry no name, so all have the same length.
                for watch, mask, _, _ in EVENT.iter_unpack(os.read(self._inotify, 1 << 16)):
                    self._events[watch] |= mask


def _new_inotify() -> int | None:
    descriptor: int = ctypes.CDLL(None).inotify_init1(os.O_NONBLOCK | os.O_CLOEXEC) if is_linux() else -1
    return descriptor if descriptor >= 0 else None
