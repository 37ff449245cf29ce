"""Helpers for the real files beneath the disk model (unsynced.py)."""

import os
import stat
from collections.abc import Iterator
from contextlib import contextmanager

PAGE, BLOCK = 4096, 512
CHUNK = 1 << 20
NO_ATIME = getattr(os, "O_NOATIME", 0)  # Windows imports this module too
"""Only the node's own reads may change a file's access time, because file_reads.py looks at it."""


def pages_of(offset: int, length: int) -> range:
    """Return the numbers of the pages that these bytes touch."""
    return range(offset // PAGE, -(-(offset + length) // PAGE))


def size_of(fd: int) -> int:
    """Return a file's size, faster than fstat does. No read or write of the model uses a descriptor's position."""
    return os.lseek(fd, 0, os.SEEK_END)


def extents(fd: int, start: int, end: int) -> Iterator[tuple[int, int]]:
    """Yield the start and end of each part of a file between these offsets that is not a hole."""
    while start < end:
        try:
            start = os.lseek(fd, start, os.SEEK_DATA)
        except OSError:  # there are no more data
            return
        until = min(end, os.lseek(fd, start, os.SEEK_HOLE))
        if start < until:
            yield start, until
        start = until


def chunks(fd: int, start: int, end: int) -> Iterator[tuple[int, bytes]]:
    """Yield a file's data between these offsets in pieces, each with its offset. Holes are left out."""
    for first, until in extents(fd, start, end):
        for at in range(first, until, CHUNK):
            yield at, os.pread(fd, min(until - at, CHUNK), at)


def count_nonzero(fd: int, start: int, end: int) -> int:
    return sum(len(chunk) - chunk.count(0) for _, chunk in chunks(fd, start, end))


def count_different(old: bytes, new: bytes) -> int:
    """Count the positions at which two strings of the same length differ."""
    return len(old) - (int.from_bytes(old) ^ int.from_bytes(new)).to_bytes(len(old)).count(0)


def _unlock(path: str, mode: int) -> bool:
    """Give the owner full access to a file or directory that has this mode. Return whether that has changed it."""
    needed = {stat.S_IFDIR: 0o700, stat.S_IFREG: 0o600}.get(stat.S_IFMT(mode), 0)
    if mode & needed == needed:
        return False
    os.chmod(path, stat.S_IMODE(mode) | needed)
    return True


@contextmanager
def accessible(path: str) -> Iterator[None]:
    """Let the model use a file whatever its mode is, also without root. The file may be moved meanwhile."""
    fd = os.open(path, os.O_PATH)
    mode, place = os.fstat(fd).st_mode, f"/proc/self/fd/{fd}"
    is_changed = False
    try:
        is_changed = _unlock(place, mode)
        yield
    finally:
        if is_changed:
            os.chmod(place, stat.S_IMODE(mode))
        os.close(fd)


def walk(directory: str) -> Iterator[tuple[str, os.stat_result]]:
    """Yield all that is below a directory, sorted. A directory is yielded before it is read."""
    for name in sorted(os.listdir(directory)):
        path = f"{directory}/{name}"
        found = os.lstat(path)
        yield path, found
        if stat.S_ISDIR(found.st_mode):
            yield from walk(path)


@contextmanager
def all_accessible(root: str, limbo: str) -> Iterator[dict[int, int]]:
    """As ``accessible``, for two trees. Yield the modes that their inodes get at the end, which may be changed."""
    modes: dict[int, int] = {}

    def unlock(path: str, found: os.stat_result) -> None:
        if _unlock(path, found.st_mode):
            modes[found.st_ino] = stat.S_IMODE(found.st_mode)

    try:
        for top in (root, limbo):
            unlock(top, os.stat(top))
            for path, found in walk(top):
                unlock(path, found)
        yield modes
    finally:
        entries = [(root, os.stat(root)), *walk(root), *walk(limbo)] if modes else []
        for path, found in reversed(entries):
            if found.st_ino in modes:
                os.chmod(path, modes[found.st_ino])
