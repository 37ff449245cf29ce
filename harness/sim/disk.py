"""A simulated disk behind the node's ``Files`` port (nodes/files.py).

Faults can make it full, read-only or unable to sync, or change its data (nemeses/types/disk.py).

After a power loss everything that was synced is still there. Data appended since the last sync may be kept, lost, cut
short, or lack some sectors of 512 bytes. Each overwrite since then is kept or undone. SIGKILL loses nothing, because
the page cache survives it.

A failed fsync marks its sectors clean without writing them, as Linux does with pages. They can still be read, but no
later fsync makes them durable unless they are written again.
"""

from __future__ import annotations

import errno
import os
from collections.abc import Callable, Iterator, Sequence
from fnmatch import fnmatchcase

from harness.planning.random_streams import Stream
from nemeses.port import Damage
from nemeses.types.disk import LOST, LOST_SNAPSHOTS
from nodes.wal import SUMMARY

SECTOR = 512


class SimFile:
    """A simulated file that tracks which of its content would survive a power loss.

    ``undo`` holds the bytes that each un-synced overwrite replaced, as (offset, bytes), the oldest first.
    ``unwritten`` maps the offset of each sector that a failed sync left out to what the disk holds there.
    """

    __slots__ = ("data", "durable_length", "pending_length", "pending_undo", "undo", "unwritten")

    def __init__(self) -> None:
        self.data = bytearray()
        self.durable_length = 0
        self.undo: list[tuple[int, bytes]] = []
        self.unwritten: dict[int, bytes] = {}
        self.pending_length = 0
        self.pending_undo = 0

    def copy(self) -> SimFile:
        copy = SimFile()
        copy.data, copy.durable_length = self.data.copy(), self.durable_length
        copy.undo, copy.unwritten = self.undo.copy(), self.unwritten.copy()
        return copy

    def begin_sync(self) -> None:
        self.pending_length, self.pending_undo = len(self.data), len(self.undo)

    def finish_sync(self) -> None:
        """Make durable what was written before ``begin_sync``."""
        self.durable_length = self.pending_length
        del self.undo[: self.pending_undo]
        self.pending_undo = 0

    def durable(self) -> bytearray:
        """Return what is left if a power loss takes all that it can."""
        stored = self.data.copy()
        for offset, before in (*reversed(self.undo), *self.unwritten.items()):
            stored[offset : offset + len(before)] = before
        return stored[: self.durable_length]

    def fail_sync(self) -> None:
        """Mark the dirty sectors clean without writing them."""
        stored = self.durable().ljust(len(self.data), b"\0")
        for start in range(0, len(self.data), SECTOR):
            if stored[start : start + SECTOR] != self.data[start : start + SECTOR]:
                self.unwritten.setdefault(start, bytes(stored[start : start + SECTOR]))
        self.undo.clear()
        self.pending_undo = 0

    def dirty(self, offset: int, end: int) -> None:
        """Let the next sync write the sectors in this range, even if a failed sync has marked them clean."""
        for start in range(offset - offset % SECTOR, end, SECTOR):
            if start in self.unwritten:
                self.undo.append((start, self.unwritten.pop(start)))

    def truncate(self, length: int) -> None:
        del self.data[length:]
        self.durable_length = min(self.durable_length, length)
        self.undo = [(at, before[: max(0, length - at)]) for at, before in self.undo]
        self.unwritten = {at: stored[: length - at] for at, stored in self.unwritten.items() if at < length}

    def rewritten(self) -> None:
        """Mark the file's current content as durable, so that injected corruption survives a power loss."""
        self.durable_length = self.pending_length = len(self.data)
        self.undo.clear()
        self.unwritten.clear()
        self.pending_undo = 0

    def lose_power(self, stream: Stream) -> int:
        """Simulate power loss by randomly dropping or tearing unsynced writes. Return the number of bytes lost."""
        lost = 0
        for offset, before in reversed(self.undo):
            if stream.chance(500_000):
                self.data[offset : offset + len(before)] = before
                lost += len(before)
        self.undo.clear()
        for offset, stored in self.unwritten.items():
            self.data[offset : offset + len(stored)] = stored
            lost += len(stored)
        self.unwritten.clear()
        length, durable = len(self.data), self.durable_length
        fate = stream.below(4) if length > durable else 3
        if fate == 0:  # all appended data are lost
            del self.data[durable:]
        elif fate == 1:  # the file ends somewhere in the appended data
            del self.data[stream.between(durable, length) :]
        elif fate == 2:  # some sectors were never written
            for start in range(durable - durable % SECTOR, length, SECTOR):
                if stream.chance(500_000):
                    first, end = max(start, durable), min(start + SECTOR, length)
                    self.data[first:end] = bytes(end - first)
                    lost += end - first
        lost += length - len(self.data)
        self.durable_length = len(self.data)
        self.pending_undo = 0
        return lost


REFUSALS: dict[str, tuple[int, frozenset[str]]] = {
    "full": (errno.ENOSPC, frozenset({"append"})),
    "full-cow": (errno.ENOSPC, frozenset({"append", "pwrite"})),
    "read-only": (errno.EROFS, frozenset({"append", "pwrite", "truncate", "rename", "remove"})),
    "failed-sync": (errno.EIO, frozenset({"fdatasync", "sync_directory"})),
}
"""state of the disk -> the error, and the operations that fail with it"""


class SimFiles:
    """One node's directory. If ``deferred``, ``fdatasync`` only starts a sync, which ``finish_syncs`` completes."""

    def __init__(self) -> None:
        self.refuses = ""
        """how the disk fails at present (a key of ``REFUSALS``); empty if it works"""
        self.refused = 0
        self.appended = 0
        """bytes appended to all files so far"""
        self.damaged = 0
        """bytes that ``damage`` changed"""
        self._backup: tuple[str, bytes, bytes] | None = None
        self._aside: dict[str, SimFile] = {}
        """the snapshots that a fault has removed"""
        """name of the damaged file, and its content before and after the damage"""
        self._names: dict[str, SimFile] = {}
        self._durable_names: dict[str, SimFile] = {}
        self.deferred = False
        self._syncing: list[SimFile] = []
        self.before: Callable[[str], None] = lambda _: None
        """called with the name of each operation that changes the disk, before it is done"""

    def read(self, name: str) -> bytes:
        return bytes(self._file(name).data)

    def append(self, name: str, data: bytes) -> None:
        if self.refuses:
            self._append_refused(name, data)
        else:
            self.before("append")
        file = self._names.get(name)
        if file is None:
            file = self._names[name] = SimFile()
        if file.unwritten:
            file.dirty(len(file.data), len(file.data) + len(data))
        file.data += data
        self.appended += len(data)

    def pwrite(self, name: str, offset: int, data: bytes) -> None:
        self._check_allowed("pwrite")
        file = self._file(name)
        end = offset + len(data)
        assert end <= len(file.data), "an overwrite must stay within the file"
        if file.unwritten:
            file.dirty(offset, end)
        file.undo.append((offset, bytes(file.data[offset:end])))
        file.data[offset:end] = data

    def truncate(self, name: str, length: int) -> None:
        self._check_allowed("truncate")
        self._file(name).truncate(length)

    def fdatasync(self, name: str) -> None:
        try:
            self._check_allowed("fdatasync")
        except OSError:
            self._file(name).fail_sync()
            raise
        file = self._file(name)
        file.begin_sync()
        self._syncing.append(file)
        if not self.deferred:
            self.finish_syncs()

    def finish_syncs(self) -> None:
        """Make everything durable that was written before ``fdatasync``."""
        for file in self._syncing:
            file.finish_sync()
        self._syncing = []

    def abandon_syncs(self) -> None:
        """Discard pending syncs when the node's process dies."""
        self._syncing = []

    def rename(self, old: str, new: str) -> None:
        self._check_allowed("rename")
        self._names[new] = self._file(old)
        del self._names[old]

    def sync_directory(self) -> None:
        self._check_allowed("sync_directory")
        self._durable_names = dict(self._names)

    def remove(self, name: str) -> None:
        self._check_allowed("remove")
        self._file(name)
        del self._names[name]

    def list(self) -> list[str]:
        return sorted(self._names)

    def exists(self, name: str) -> bool:
        return name in self._names

    def lose_power(self, stream: Stream) -> int:
        """Revert unsynced directory changes, and drop or tear unsynced data. Return the bytes lost."""
        kept = self._durable_names.values()
        vanished = sum(len(file.data) for file in self._names.values() if file not in kept)
        self._names = dict(self._durable_names)
        return vanished + sum(self._names[name].lose_power(stream) for name in sorted(self._names))

    def copy(self) -> SimFiles:
        """Return a copy of the directory as a killed process would leave it."""
        copy, copies = (
            SimFiles(),
            {f: f.copy() for f in (*self._names.values(), *self._durable_names.values())},
        )
        copy._names = {name: copies[file] for name, file in self._names.items()}
        copy._durable_names = {name: copies[file] for name, file in self._durable_names.items()}
        return copy

    def volatile(self, offset: int) -> Iterator[str]:
        """Yield the files that a power loss could remove, or change from ``offset`` on."""
        for name, file in self._names.items():
            if self._durable_names.get(name) is not file or file.durable()[offset:] != file.data[offset:]:
                yield name

    def damage(self, damage: Damage) -> int:
        """Corrupt or wipe the files of a stopped node. Return the number of bytes changed or removed."""
        if damage.how == LOST:
            self.damaged = sum(len(file.data) for file in self._names.values())
            self._names, self._durable_names = {}, {}
            return self.damaged
        if damage.how == LOST_SNAPSHOTS:
            self._aside = {name: self._names.pop(name) for name in self.list() if name.startswith(SUMMARY)}
            self._durable_names = {n: file for n, file in self._durable_names.items() if n not in self._aside}
            self.damaged = sum(len(file.data) for file in self._aside.values())
            return self.damaged
        names = [n for n in self.list() if not (damage.spares_snapshots and n.startswith(SUMMARY))]
        name = max(self._eligible(names, damage), key=lambda n: (len(self._names[n].data), n), default=None)
        if name is None or not self._names[name].data:
            return 0
        file = self._names[name]
        before = bytes(file.data)
        at = len(before) * damage.position_ppm // 1_000_000
        if damage.how == "bit-flip":
            file.data[at] ^= 1 << damage.position_ppm % 8
        elif damage.how == "lost-sector":
            start = at - at % SECTOR
            end = min(start + SECTOR, len(before))
            file.data[start:end] = bytes(end - start)
        else:
            del file.data[at:]
        after = bytes(file.data)
        file.rewritten()
        self._backup = (name, before, after)
        self.damaged = sum(map(int.__ne__, before, after)) + len(before) - len(after)
        return self.damaged

    def _eligible(self, names: Sequence[str], damage: Damage) -> Sequence[str]:
        """Return those of the files of which ``damage`` changes the largest."""
        named = [name for name in names if fnmatchcase(name, damage.file or "*")]
        if damage.file_ppm is None or (damage.file and named):
            return named
        filled = sorted(name for name in names if self._names[name].data)
        return [filled[len(filled) * damage.file_ppm // 1_000_000]] if filled else []

    def mend(self, *, down: bool) -> None:
        """Revert injected file corruption, provided that the node is ``down`` and has not modified the file since."""
        backup, self._backup, self.damaged = self._backup, None, 0
        aside, self._aside = self._aside, {}
        if down:
            self._names, self._durable_names = aside | self._names, aside | self._durable_names
        if backup is None or not down:
            return
        name, before, after = backup
        file = self._names.get(name)
        if file is not None and file.data == after:
            file.data[:] = before
            file.rewritten()

    def _check_allowed(self, operation: str) -> None:
        """Raise OSError if the disk refuses the operation."""
        self.before(operation)
        if self.refuses and operation in REFUSALS[self.refuses][1]:
            self.refused += 1
            number = REFUSALS[self.refuses][0]
            raise OSError(number, os.strerror(number))

    def _append_refused(self, name: str, data: bytes) -> None:
        """Raise OSError if a disk fault prevents appending. On a full disk, half of ``data`` is written first."""
        try:
            self._check_allowed("append")
        except OSError as error:
            if error.errno == errno.ENOSPC:
                self._names.setdefault(name, SimFile()).data += data[: len(data) // 2]
            raise

    def _file(self, name: str) -> SimFile:
        try:
            return self._names[name]
        except KeyError:
            raise FileNotFoundError(name) from None
