"""The errors and delays of a data directory that is served over FUSE (mount.py).

A full or read-only disk never rejects a store through ``mmap``, even into a hole. A real file system raises SIGBUS at
the store, but FUSE sees the page only later, when an error would lose it silently. A failed sync does apply to
``msync``.

The bytes of a rejected ``write`` are in the kernel's cache until the call returns, so another thread can read them
meanwhile. They stay in the file only if that page also has a store that has not been written back.
"""

from __future__ import annotations

import errno
import math
import os
import time
from collections.abc import Callable
from threading import Event

import msgspec

from harness.live.faults.real_files import PAGE, pages_of
from harness.live.faults.unsynced import Disk
from nemeses.port import DiskTrouble
from nemeses.types.disk import FULL, FULL_COW

ERRNOS = {FULL: errno.ENOSPC, FULL_COW: errno.ENOSPC, "read-only": errno.EROFS}
"""how the disk fails -> the error of each write"""
FAILED_SYNC = "failed-sync"
SYNC_GAP_S = 1.0


class DiskCounts(msgspec.Struct):
    """A disk's counters, as in ``NodeState``. ``has_stale_cache``: whether a failed sync has left pages unwritten."""

    refused: int = 0
    fitted: int = 0
    syncs: int = 0
    sync_ns: int = 0
    has_stale_cache: bool = False
    all_syncs: int = 0
    """unlike ``syncs``, this includes those of directories and those without a fault"""
    has_written: bool = False


class FaultyDisk:
    """Writes to a ``Disk`` and syncs it, unless the present trouble prevents that.

    A full disk accepts writes into space that fallocate has reserved and, unless it copies on write, overwrites.
    Failed syncs are ``SYNC_GAP_S`` apart, so that a node may go on as if nothing had happened, and may also recover.
    If the syncs of its recovery failed too, it could only serve what it found in the cache, and no system could be
    correct.

    ``on_error`` is called for each write or sync that fails.
    """

    def __init__(self, disk: Disk, on_error: Callable[[], None] = lambda: None) -> None:
        self._on_error = on_error
        self.trouble = DiskTrouble()
        self._disk = disk
        self._counts = DiskCounts()
        self.is_serving = False
        """whether the node has finished its start. What it writes before that, such as a pid file, is not noted"""
        self._has_refused = False
        """whether the present trouble has had an effect"""
        self._refused_at = 0.0
        self._freed_at = math.inf
        """when a full disk has space again, although the trouble goes on"""
        self._trouble_ended = Event()

    def set(self, trouble: DiskTrouble) -> None:
        self._has_refused = False
        self._freed_at = math.inf
        self.trouble = trouble
        ended, self._trouble_ended = self._trouble_ended, Event()
        ended.set()

    def counts(self) -> DiskCounts:
        return msgspec.structs.replace(
            self._counts, has_stale_cache=self._disk.has_stale_cache, all_syncs=self._disk.syncs
        )

    @property
    def awaits_write(self) -> bool:
        """Whether the node serves, but has never yet tried to change or sync anything while it did."""
        return self.is_serving and not self._counts.has_written

    def note_write(self) -> None:
        self._counts.has_written = True

    def forget_writes(self) -> None:
        self._counts.has_written = False

    def reset_syncs(self) -> None:
        self._counts.syncs = 0
        self._counts.sync_ns = 0

    @property
    def is_full(self) -> bool:
        return self.trouble.refuses in (FULL, FULL_COW) and time.monotonic() < self._freed_at

    def room(self, fd: int, offset: int) -> int:
        """Return how many bytes from this offset on can be written without more space on the disk."""
        end = offset
        while more := self._disk.reserved(fd, end) or self._overwritable(fd, end):
            end += more
        return end - offset

    def _overwritable(self, fd: int, offset: int) -> int:
        return 0 if self.trouble.refuses == FULL_COW else self._disk.stored(fd, offset)

    def check_writable(self, *, needs_space: bool) -> None:
        """Raise the OSError that a change would get now, if any."""
        refuses = self.trouble.refuses
        if refuses == "read-only" or (self.is_full and needs_space):
            raise self._error(ERRNOS[refuses])

    def allocate(self, fd: int, offset: int, length: int, *, keeps_size: bool) -> None:
        """Reserve space, by the page."""
        start = offset // PAGE * PAGE
        room = pages_of(start, self.room(fd, start)).stop * PAGE - offset
        self.check_writable(needs_space=room < length)
        self._disk.allocate(fd, offset, length, keeps_size=keeps_size)

    def write(self, fd: int, data: bytes, offset: int) -> int:
        """Write the data. The write that fills the disk is a short one, if it can be."""
        room = self.room(fd, offset) if self.is_full else 0
        if 0 < room < len(data):
            self._count_refusal()
            return self._disk.write(fd, data[:room], offset)
        if self.is_full and not room and not self._has_refused:
            end = offset + len(data) // 2
            if end <= os.fstat(fd).st_size:
                end -= end % PAGE  # existing pages are replaced whole
            if end > offset:
                self._count_refusal()
                return self._disk.write(fd, data[: end - offset], offset)
        self.check_writable(needs_space=not room)
        self._counts.fitted += self.is_full
        return self._disk.write(fd, data, offset)

    def sync(self, fd: int, *, data_only: bool) -> None:
        """Sync a file. Only a sync that has pages to write can fail, so a repeated one succeeds."""
        began = time.monotonic_ns()
        ended, trouble = self._trouble_ended, self.trouble
        if trouble.delay_us:
            ended.wait(trouble.delay_us / 1e6)
        self._counts.syncs += 1
        self._counts.sync_ns += time.monotonic_ns() - began
        is_due = not self._has_refused or time.monotonic() - self._refused_at > SYNC_GAP_S
        if trouble.refuses == FAILED_SYNC and is_due and self._disk.fail_sync(fd):
            raise self._error(errno.EIO)
        self._disk.sync(fd, data_only=data_only)

    def _count_refusal(self) -> None:
        self._has_refused = True
        self._refused_at = time.monotonic()
        self._counts.refused += 1
        self._on_error()

    def _error(self, number: int) -> OSError:
        self._count_refusal()
        if self.trouble.full_ms:
            self._freed_at = min(self._freed_at, self._refused_at + self.trouble.full_ms / 1000)
        return OSError(number, os.strerror(number))
