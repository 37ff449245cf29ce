"""A disk in memory that records its state after every file operation, and lists what a power loss can leave of it.

It assumes little more than POSIX does. Until the directory is synced, each name may refer to any file that it has
referred to, independently of other names. Until a file is synced, its first sector and the rest may each be in any
state that they have been in, and the unsynced part may be cut short or have a hole.
"""

from __future__ import annotations

import errno
from collections.abc import Iterator
from itertools import product

from nodes.wal_files import SECTOR

File = tuple[bytes, ...]
"""the contents of a file since its last sync: the durable one first, the current one last"""
Name = tuple[File | None, ...]
"""the files that a name has referred to since the directory was synced (None: no file), the current one last"""
State = tuple[tuple[str, Name], ...]


class CrashingDisk:
    """``Files`` that start in ``state``. ``states`` has their state after each operation and within appends."""

    def __init__(self, state: State = (), free: int = 1 << 60) -> None:
        self._names = dict(state)
        self.states: list[State] = []
        self.free = free

    @property
    def state(self) -> State:
        return tuple(sorted(self._names.items()))

    def _file(self, name: str) -> File:
        file = self._names.get(name, (None,))[-1]
        if file is None:
            raise FileNotFoundError(name)
        return file

    def _link(self, name: str, file: File | None) -> None:
        self._names[name] = (*self._names.get(name, (None,)), file)

    def _change(self, name: str, file: File) -> None:
        self._names[name] = (*self._names[name][:-1], file)
        self.states.append(self.state)

    def read(self, name: str) -> bytes:
        return self._file(name)[-1]

    def append(self, name: str, data: bytes) -> None:
        if not self.exists(name):
            self._link(name, (b"",))
        file, fits = self._file(name), data[: self.free]
        self.free -= len(fits)
        self._change(name, (*file, file[-1] + fits[: len(fits) // 2]))
        self._change(name, (*file, file[-1] + fits))
        if fits != data:
            raise OSError(errno.ENOSPC, "No space left on device")

    def pwrite(self, name: str, offset: int, data: bytes) -> None:
        file = self._file(name)
        if file[-1][offset : offset + len(data)] == data:
            return
        assert offset + len(data) <= SECTOR, "only a write within one sector is atomic"
        self._change(name, (*file, file[-1][:offset] + data + file[-1][offset + len(data) :]))

    def truncate(self, name: str, length: int) -> None:
        file = self._file(name)
        self._change(name, (*file, file[-1][:length]))

    def fdatasync(self, name: str) -> None:
        self._change(name, self._file(name)[-1:])

    def rename(self, old: str, new: str) -> None:
        self._link(new, self._file(old))
        self.remove(old)

    def remove(self, name: str) -> None:
        self._file(name)
        self._link(name, None)
        self.states.append(self.state)

    def sync_directory(self) -> None:
        self._names = {name: files[-1:] for name, files in self._names.items() if files[-1] is not None}
        self.states.append(self.state)

    def list(self) -> list[str]:
        return sorted(filter(self.exists, self._names))

    def exists(self, name: str) -> bool:
        return self._names.get(name, (None,))[-1] is not None


def power_losses(state: State, *, torn: bool) -> Iterator[State]:
    """Yield every state in which a power loss can leave the disk, beginning with the one that loses the most.

    Without ``torn``, each file keeps either all of its unsynced writes or none.
    """
    names = [name for name, _ in state]
    fates = [dict.fromkeys(fate for file in files for fate in _fates(file, torn)) for _, files in state]
    for contents in product(*fates):
        yield tuple(
            (name, ((data,),)) for name, data in zip(names, contents, strict=True) if data is not None
        )


def _fates(file: File | None, torn: bool) -> list[bytes | None]:
    if file is None:
        return [None]
    durable, current = file[0], file[-1]
    if not torn:
        return [durable, current]
    bodies = [data[SECTOR:] for data in file]
    start = max(len(durable), SECTOR)
    if len(current) > start:
        bodies += [current[SECTOR:-1], current[SECTOR:start] + bytes(8) + current[start + 8 :]]
    headers = [data[:SECTOR] for data in file if len(data) >= SECTOR]
    return [durable, current, *(head + body for head in headers for body in bodies)]
