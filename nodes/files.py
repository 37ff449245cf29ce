"""The file interface that a node's storage uses, and its implementation on a real disk.

The write-ahead log is written against ``Files``. ``RealFiles`` is one directory of a real disk; the simulator has
another implementation, whose unsynced bytes can be lost or torn. Files are named relative to the directory. Writes
become durable with ``fdatasync``. Creations, renames and removals become durable with ``sync_directory``.
"""

from __future__ import annotations

import errno
import os
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Protocol, runtime_checkable


class Files(Protocol):
    """One flat directory of files. Every method may raise OSError."""

    def read(self, name: str) -> bytes:
        """Return the whole file. Raises FileNotFoundError."""
        ...

    def append(self, name: str, data: bytes) -> None:
        """Write at the end of the file, and create it if need be."""
        ...

    def pwrite(self, name: str, offset: int, data: bytes) -> None:
        """Overwrite bytes of an existing file in place."""
        ...

    def fdatasync(self, name: str) -> None:
        """Return when everything written to the file before the call is durable."""
        ...

    def rename(self, old: str, new: str) -> None:
        """Atomically give the file ``old`` the name ``new``. A file that had this name is replaced."""
        ...

    def sync_directory(self) -> None:
        """Return when creations, renames and removals before the call are durable."""
        ...

    def remove(self, name: str) -> None: ...
    def list(self) -> list[str]:
        """Return all names, sorted."""
        ...

    def exists(self, name: str) -> bool: ...


@runtime_checkable
class TruncatingFiles(Files, Protocol):
    """``Files`` that can shorten a file in place. With others, removing a torn tail takes a copy of the file."""

    def truncate(self, name: str, length: int) -> None:
        """Cut the file to ``length`` bytes. This becomes durable with ``fdatasync``."""
        ...


class DirectoryInUseError(OSError):
    """The data directory is locked by another process."""


class RealFiles:
    """A ``Files`` implementation backed by a real directory, which it creates and locks against other processes.

    Written files stay open. Only ``fdatasync`` may be called from another thread; while it runs, the file being
    synced may be modified only by ``append`` and ``pwrite``.
    """

    def __init__(self, path: Path | str) -> None:
        import fcntl  # noqa: PLC0415 (Windows lacks it)

        self.path = Path(path)
        make_directory(self.path)
        self._files: dict[str, int] = {}
        self._directory = os.open(self.path, os.O_RDONLY | os.O_DIRECTORY)
        try:
            fcntl.flock(self._directory, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except OSError as e:
            os.close(self._directory)
            raise DirectoryInUseError(f"{self.path}: in use by another process") from e

    def read(self, name: str) -> bytes:
        return (self.path / name).read_bytes()

    def append(self, name: str, data: bytes) -> None:
        _write_all(self._files.get(name) or self._open(name, create=True), data)

    def pwrite(self, name: str, offset: int, data: bytes) -> None:
        fd = self._files.get(name) or self._open(name, create=False)
        while data:
            written = os.pwrite(fd, data, offset)
            data, offset = data[written:], offset + written
        # Writes to a deleted file succeed, but no restart would find them. The log comes here between each sync and
        # its acknowledgements. In the syncing thread, this call would have to wait for the GIL once more.
        if not os.fstat(fd).st_nlink:
            raise FileNotFoundError(errno.ENOENT, "the file was deleted while in use", str(self.path / name))

    def truncate(self, name: str, length: int) -> None:
        fd = self._files.get(name) or self._open(name, create=False)
        os.ftruncate(fd, length)
        os.lseek(fd, length, os.SEEK_SET)

    def fdatasync(self, name: str) -> None:
        os.fdatasync(self._files.get(name) or self._open(name, create=False))

    def rename(self, old: str, new: str) -> None:
        (self.path / old).replace(self.path / new)
        self._close(new)
        if old in self._files:
            self._files[new] = self._files.pop(old)

    def sync_directory(self) -> None:
        os.fsync(self._directory)

    def remove(self, name: str) -> None:
        self._close(name)
        (self.path / name).unlink()

    def list(self) -> list[str]:
        return sorted(entry.name for entry in self.path.iterdir())

    def exists(self, name: str) -> bool:
        return (self.path / name).exists()

    def close(self) -> None:
        """Close all descriptors and release the directory."""
        for name in list(self._files):
            self._close(name)
        os.close(self._directory)

    def _open(self, name: str, *, create: bool) -> int:
        # no O_APPEND: with it, pwrite on Linux ignores its offset
        fd = os.open(self.path / name, os.O_WRONLY | os.O_CLOEXEC | (os.O_CREAT if create else 0), 0o600)
        os.lseek(fd, 0, os.SEEK_END)
        self._files[name] = fd
        return fd

    def _close(self, name: str) -> None:
        fd = self._files.pop(name, None)
        if fd is not None:
            os.close(fd)


def make_directory(path: Path) -> None:
    """Create a private directory and its parents durably, unless it exists."""
    path.mkdir(0o700, parents=True, exist_ok=True)
    if not any(path.iterdir()):  # created just now, or by a process that was killed
        _sync_ancestors(path.resolve())


def make_private(path: Path) -> None:
    """Take away other users' access to a file, if this user owns it."""
    status = path.stat()
    if status.st_mode & 0o077 and status.st_uid == os.geteuid():
        os.utime(path)  # a fleet takes a log for a restored one if it was changed long after it was modified
        path.chmod(status.st_mode & 0o700)


def write_atomically(path: Path, data: bytes, mode: int = 0o666, temporary: Path | None = None) -> None:
    """Create or replace a small file durably. After a crash it has its old content or the new one."""
    temporary = temporary or path.with_suffix(".tmp")
    temporary.unlink(missing_ok=True)
    temporary.touch(mode, exist_ok=False)
    try:
        with temporary.open("wb") as file:
            file.write(data)
            file.flush()
            os.fdatasync(file.fileno())
    except OSError as e:
        e.filename = e.filename or str(path)  # a full disk's error names no file
        raise
    temporary.replace(path)
    _sync_directory(path.parent)


@contextmanager
def in_memory(secret: bytes) -> Iterator[str]:
    """Yield the path of a private file that holds ``secret`` and is on no disk. Raises OSError."""
    try:
        descriptor = os.memfd_create("secret")
    except (AttributeError, OSError):  # some builds of Python lack it, and some sandboxes reject it
        import tempfile  # noqa: PLC0415  slow to import

        descriptor, name = tempfile.mkstemp(dir="/dev/shm")
        Path(name).unlink()
    try:
        _write_all(descriptor, secret)
        yield f"/proc/self/fd/{descriptor}"
    finally:
        os.close(descriptor)


def _write_all(fd: int, data: bytes) -> None:
    while data:
        data = data[os.write(fd, data) :]


def _sync_ancestors(path: Path) -> None:
    """Make durable the directories that this user can have created on the way to ``path``."""
    device = path.stat().st_dev
    for parent in path.parents:
        if parent.stat().st_dev != device or not os.access(parent, os.R_OK | os.W_OK):
            break
        _sync_directory(parent)


def _sync_directory(path: Path) -> None:
    fd = os.open(path, os.O_RDONLY | os.O_DIRECTORY)
    try:
        os.fsync(fd)
    finally:
        os.close(fd)
