"""The changes of metadata that the disk model (unsynced.py) has not committed, in order, and how to undo them."""

import errno
import os
import shutil
import stat
from collections.abc import Callable
from pathlib import Path
from typing import NamedTuple

from harness.live.faults.real_files import accessible

SAVED_BYTES_MAX = 256 << 20
"""The journal commits when truncations have made it this large, as a real one does when it is full."""


class Added(NamedTuple):
    path: str


class Removed(NamedTuple):
    path: str
    inode: int


class Renamed(NamedTuple):
    old: str
    new: str
    replaced: int | None


class ModeChanged(NamedTuple):
    inode: int
    mode: int


class Resized(NamedTuple):
    """What a file was before a truncation, or before ``fallocate`` made it longer.

    Its ``size`` bytes were the present ones up to the offset ``start``, and then ``tail``, by offset, with holes in
    between. ``durable_size`` and ``pages`` are as in ``Unsynced``, but ``pages`` begins at the number ``first_page``.
    """

    inode: int
    size: int
    start: int
    tail: dict[int, bytes]
    durable_size: int
    first_page: int
    pages: dict[int, bytes]


type Change = Added | Removed | Renamed | ModeChanged | Resized


class Journal:
    """Makes changes to directories, and records them and others until ``commit``. Paths are real ones.

    A removed file waits in the directory ``limbo``, which is on the same file system, until its removal is committed.
    ``on_freed`` is then called with its inode, unless it still has a name.
    """

    def __init__(self, limbo: Path, now: Callable[[], float], on_freed: Callable[[int], None]) -> None:
        self.limbo = limbo
        self._now = now
        self._on_freed = on_freed
        shutil.rmtree(limbo, ignore_errors=True)
        limbo.mkdir()
        self.changes: list[Change] = []
        self.since = 0.0
        """the time of the first change"""
        self.touched: set[int] = set()
        """the inodes that have changed in any way"""
        self.resized: set[int] = set()
        """the files that were created or resized, and whose data therefore depend on the journal"""
        self._kept: set[int] = set()
        """the inodes in ``limbo``"""
        self._directories: dict[int, int] = {}
        """inode of a changed directory -> a descriptor, which finds it wherever it has been moved"""
        self._saved_bytes = 0

    @property
    def is_full(self) -> bool:
        return self._saved_bytes > SAVED_BYTES_MAX

    def links(self, found: os.stat_result) -> int:
        """Return a file's link count without ``limbo``."""
        if found.st_ino not in self._kept:
            return found.st_nlink
        return 0 if stat.S_ISDIR(found.st_mode) else found.st_nlink - 1

    def record(self, change: Change, inode: int) -> None:
        if not self.changes:
            self.since = self._now()
        self.changes.append(change)
        self.touched.add(inode)
        if isinstance(change, Resized):
            self.resized.add(inode)
            self._saved_bytes += sum(map(len, change.tail.values()))

    def record_new(self, path: str) -> None:
        """Record a name that has just been created."""
        self.record(Added(self._lasting(path)), os.lstat(path).st_ino)
        self._touch_parents(path)

    def remove(self, path: str) -> None:
        """Remove a file or an empty directory."""
        path = self._lasting(path)
        inode = self._remove(path)
        self.record(Removed(path, inode), inode)
        self._touch_parents(path)

    def rename(self, old: str, new: str) -> None:
        old, new = self._lasting(old), self._lasting(new)
        inode = os.lstat(old).st_ino
        replaced = self._keep(new).st_ino if os.path.lexists(new) else None
        os.rename(old, new)
        self.record(Renamed(old, new, replaced), inode)
        self._touch_parents(old, new)
        if replaced is not None:
            self.touched.add(replaced)

    def undo_names(self, change: Added | Removed | Renamed) -> None:
        """Undo a change to directories, after all later ones have been undone."""
        match change:
            case Added(path):
                self._remove(path)
            case Removed(path, inode):
                self._bring_back(inode, path)
            case Renamed(old, new, replaced):
                os.rename(new, old)
                if replaced is not None:
                    self._bring_back(replaced, new)

    def commit(self) -> None:
        self.changes.clear()
        self.touched.clear()
        self.resized.clear()
        self._saved_bytes = 0
        while self._directories:
            os.close(self._directories.popitem()[1])
        while self._kept:
            self._free(self._kept.pop())

    def _touch_parents(self, *paths: str) -> None:
        self.touched.update(os.stat(os.path.dirname(path)).st_ino for path in paths)

    def _lasting(self, path: str) -> str:
        """Return a path for the same name that stays valid until the commit."""
        parent, name = os.path.split(path)
        inode = os.stat(parent).st_ino
        if inode not in self._directories:
            self._directories[inode] = os.open(parent, os.O_PATH)
        return f"/proc/self/fd/{self._directories[inode]}/{name}"

    def _remove(self, path: str) -> int:
        found = self._keep(path)
        if not stat.S_ISDIR(found.st_mode):
            os.unlink(path)
        return found.st_ino

    def _keep(self, path: str) -> os.stat_result:
        """Hard-link a file, or move an empty directory, into ``limbo``."""
        found = os.lstat(path)
        place = f"{self.limbo}/{found.st_ino}"
        if stat.S_ISDIR(found.st_mode):
            with accessible(path):
                if os.listdir(path):
                    raise OSError(errno.ENOTEMPTY, os.strerror(errno.ENOTEMPTY))
                os.rename(path, place)
        elif found.st_ino not in self._kept:
            os.link(path, place, follow_symlinks=False)
        self._kept.add(found.st_ino)
        return found

    def _bring_back(self, inode: int, path: str) -> None:
        place = f"{self.limbo}/{inode}"
        if stat.S_ISDIR(os.lstat(place).st_mode):
            os.rename(place, path)
            self._kept.remove(inode)
        else:
            os.link(place, path, follow_symlinks=False)

    def _free(self, inode: int) -> None:
        place = f"{self.limbo}/{inode}"
        found = os.lstat(place)
        if stat.S_ISDIR(found.st_mode):
            os.rmdir(place)
            return
        os.unlink(place)
        if found.st_nlink == 1:
            self._on_freed(inode)
