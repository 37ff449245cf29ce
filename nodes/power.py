"""Simulates power losses for nodes that are processes.

Unlike a power loss, killing a process leaves its unsynced writes intact in the page cache. The node therefore records
each file's last synced length in a sidecar file, ``<name>.synced``. After the kill, ``lose_power`` drops, truncates
or tears the data beyond that length.

A failed sync marks its pages clean, so later syncs skip them. The length therefore stays at the first skipped byte
until the node writes that again or cuts it off. Unlike in the simulator, a restart forgets the failure.

In-place overwrites are never undone: the write-ahead log uses them only to record a sync that has already completed.
Directory changes count as durable immediately, because the log syncs its directory before relying on them.
"""

from __future__ import annotations

import os
import struct
import sys
from pathlib import Path
from typing import Protocol

from nodes.files import RealFiles

SECTOR = 512
SUFFIX = ".synced"
_LENGTH = struct.Struct("<Q")


class Draws(Protocol):
    """A source of uniform random integers."""

    def between(self, low: int, high: int) -> int: ...


class PoweredFiles(RealFiles):
    """``RealFiles`` that record each file's length at its last sync in a sidecar file, ``<name>.synced``."""

    def __init__(self, path: Path | str) -> None:
        super().__init__(path)
        self._sidecars: dict[str, int] = {}
        self._skipped: dict[str, int] = {}
        """file -> the offset of the first byte that a failed sync has left unwritten"""

    def append(self, name: str, data: bytes) -> None:
        self._sidecar(name)
        super().append(name, data)

    def pwrite(self, name: str, offset: int, data: bytes) -> None:
        super().pwrite(name, offset, data)
        if name in self._skipped and offset <= self._skipped[name] < offset + len(data):
            del self._skipped[name]

    def truncate(self, name: str, length: int) -> None:
        super().truncate(name, length)
        if name in self._skipped and length <= self._skipped[name]:
            del self._skipped[name]

    def fdatasync(self, name: str) -> None:
        sidecar, length = self._sidecar(name), (self.path / name).stat().st_size
        try:
            self._flush(name)
        except OSError:
            synced = int.from_bytes(os.pread(sidecar, _LENGTH.size, 0), "little")
            if synced < length:
                self._skipped[name] = synced
            raise
        if name not in self._skipped:
            os.pwrite(sidecar, _LENGTH.pack(length), 0)

    def _flush(self, name: str) -> None:
        """Do the disk's part of a sync. Until this returns, a power loss can take the data."""
        super().fdatasync(name)

    def rename(self, old: str, new: str) -> None:
        # Rename the sidecar (which holds the synced length) first, in case the node is killed between the renames.
        # Otherwise ``lose_power`` could truncate the new file to the replaced file's length. The opposite mismatch is
        # harmless: the new length covers all valid data in the replaced file.
        sidecar = self._sidecar(old)
        (self.path / (old + SUFFIX)).replace(self.path / (new + SUFFIX))
        self._forget(new)
        self._sidecars[new] = sidecar
        del self._sidecars[old]
        if old in self._skipped:
            self._skipped[new] = self._skipped.pop(old)
        super().rename(old, new)

    def remove(self, name: str) -> None:
        super().remove(name)
        self._forget(name)
        (self.path / (name + SUFFIX)).unlink(missing_ok=True)

    def list(self) -> list[str]:
        return [name for name in super().list() if not name.endswith(SUFFIX)]

    def close(self) -> None:
        for name in sorted(self._sidecars):
            self._forget(name)
        super().close()

    def _sidecar(self, name: str) -> int:
        """Return a descriptor of the file's ``.synced`` sidecar, created with the current length if missing."""
        fd = self._sidecars.get(name)
        if fd is None:
            path = self.path / (name + SUFFIX)
            fresh = not path.exists()
            fd = self._sidecars[name] = os.open(path, os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o644)
            if fresh:
                file = self.path / name
                os.pwrite(fd, _LENGTH.pack(file.stat().st_size if file.exists() else 0), 0)
        return fd

    def _forget(self, name: str) -> None:
        self._skipped.pop(name, None)
        fd = self._sidecars.pop(name, None)
        if fd is not None:
            os.close(fd)


def lose_power(directory: Path, draws: Draws) -> int:
    """Discard or tear the unsynced data in a dead node's directory. Return the number of bytes lost."""
    lost = 0
    for sidecar in sorted(directory.glob("*" + SUFFIX)):
        path, synced = sidecar.with_suffix(""), sidecar.read_bytes()
        if path.exists() and len(synced) == _LENGTH.size:
            lost += _lose(path, int(_LENGTH.unpack(synced)[0]), draws)
    return lost


def _lose(path: Path, synced: int, draws: Draws) -> int:
    """Lose all, a suffix, random sectors or none of the bytes after ``synced``, at even odds. Return how many."""
    length = path.stat().st_size
    fate = draws.between(0, 3) if length > synced else 3
    if fate == 2:
        return _tear(path, synced, length, draws)
    end = (synced, draws.between(synced, length) if fate == 1 else 0, 0, length)[fate]
    with path.open("r+b") as file:
        file.truncate(end)
    return length - end


def _tear(path: Path, synced: int, length: int, draws: Draws) -> int:
    """Zero some unsynced sectors, as if the disk had stored the file's new length, but not these sectors."""
    lost = 0
    with path.open("r+b") as file:
        for start in range(synced - synced % SECTOR, length, SECTOR):
            if draws.between(0, 1):
                first, end = max(start, synced), min(start + SECTOR, length)
                file.seek(first)
                file.write(bytes(end - first))
                lost += end - first
    return lost


def main() -> None:
    """Run ``python -m nodes.power FOLDER SEED`` on a dead node's machine. Prints the number of lost bytes."""
    from nodes.host import Draws  # noqa: PLC0415  which needs this module

    sys.stdout.write(f"{lose_power(Path(sys.argv[1]), Draws(int(sys.argv[2])))}\n")


if __name__ == "__main__":
    main()
