"""Observes which files of its data directory a node reads, without tracing the node.

Two signs complement each other. A file's access time also shows ``mmap``, and a shell can read it on any machine, but
``noatime`` and O_NOATIME leave it alone. inotify shows every ``read``, but no mapping, and only on this machine.
Neither tells who has read, so the harness must not read a file while it is watched.
"""

from __future__ import annotations

import shlex
from collections import defaultdict
from collections.abc import Sequence
from contextlib import suppress
from typing import NamedTuple

lazy from inotify_simple import INotify, flags

from harness.live.remote.port import Remote
from splitbrain_io.platforms import is_linux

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
        self._events: defaultdict[int, set[str]] = defaultdict(set)
        """inotify's watch -> the names of its events so far"""

    def reads(self, remote: Remote) -> dict[str, bool | None]:
        """Return whether each file has been read so far; None if that cannot be observed."""
        now = self._statuses(remote, self._names)
        self._collect_events()
        return {name: self._was_read(name, now.get(name)) for name in self._names}

    def close(self) -> None:
        if self._inotify is not None:
            self._inotify.close()
            self._inotify = None

    def _was_read(self, name: str, now: Status | None) -> bool | None:
        before, watch = self._before.get(name), self._watches[name]
        if before is None:
            return None
        events = set() if watch is None else self._events[watch] | self._events[ALL_WATCHES]
        # An empty file has nothing to read, so it is enough to open it for reading.
        if "ACCESS" in events or ("CLOSE_NOWRITE" in events and not before.size):
            return True
        is_same_file = now is not None and now.inode == before.inode and "DELETE_SELF" not in events
        if self._has_access_times and now is not None and is_same_file:
            return now.accessed != before.accessed
        may_have_missed = watch is None or events & {"OPEN", "UNMOUNT", "Q_OVERFLOW"}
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
        mask = flags.ACCESS | flags.CLOSE_NOWRITE | flags.OPEN | flags.DELETE_SELF
        with suppress(OSError):
            return int(self._inotify.add_watch(f"{self._folder}/{name}", mask))
        return None

    def _collect_events(self) -> None:
        for event in self._inotify.read(timeout=0) if self._inotify else ():
            self._events[event.wd] |= {flag.name for flag in flags.from_mask(event.mask)}


def _new_inotify() -> INotify | None:
    with suppress(OSError):  # the user may have too many instances
        return INotify() if is_linux() else None
    return None
