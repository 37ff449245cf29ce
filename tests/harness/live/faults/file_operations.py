"""Random file operations, and what a program sees of them. The current directory is the one under test."""

import ctypes
import errno
import fcntl
import mmap
import os
import stat
from pathlib import Path
from typing import NamedTuple

from hypothesis import strategies as st

from tests.harness.live.faults.disk_calls import PAGE, libc, runs

SLOTS = 3
VIEW = 256 * PAGE
"""more than any file's size"""
SETUP = [
    ("mkdir", "d"),
    *(
        operation
        for slot, name in enumerate(("a", "b", "d/a"))
        for operation in (
            ("open", slot, name, os.O_CREAT),
            ("write", slot, 0, 5000, ord("0") + slot + 1),
            ("fsync", slot),
        )
    ),
]
"""three durable files, each of which is open"""

slots = st.integers(0, SLOTS - 1)
files = st.sampled_from(["a", "b", "d/a", "c", "e/a"])
directories = st.sampled_from(["d", "e", "d/c"])
paths = files | directories
offsets = st.sampled_from([0, 512, PAGE, 5000, 2 * PAGE]) | st.integers(0, 3 * PAGE)
lengths = st.sampled_from([1, 512, PAGE]) | st.integers(1, 2 * PAGE)
fillers = st.integers(ord("a"), ord("z"))
flags = st.sampled_from([os.O_CREAT, os.O_CREAT | os.O_TRUNC, os.O_CREAT | os.O_EXCL, os.O_TRUNC, 0])


def operation(name, *arguments):
    return st.tuples(st.just(name), *arguments)


changes = st.one_of(
    operation("write", slots, offsets, lengths, fillers),
    operation("write", slots, st.none(), lengths, fillers),
    operation("store", slots, offsets, lengths, fillers),
    operation("truncate", slots, offsets),
    operation("allocate", slots, offsets, lengths),
    operation("open", slots, files, flags),
    operation("rename", files, files),
    operation("rename", directories, directories),
    operation("link", files, files),
    operation("unlink", files | st.just("s")),
    operation("symlink", st.just("s"), files),
    operation("mkdir", directories),
    operation("rmdir", directories),
    operation("chmod", paths, st.sampled_from([0o444, 0o200, 0o555, 0o755, 0o300, 0])),
)
syncs = st.one_of(
    operation("fsync", slots),
    operation("fdatasync", slots),
    operation("sync_directory", directories | st.just(".")),
)


class Entry(NamedTuple):
    mode: int
    first_name: str
    """of the same inode"""
    contents: bytes = b""

    def __repr__(self):
        return f"{stat.filemode(self.mode)} {self.first_name} {runs(self.contents)}"


def tree(top):
    """Return each path's entry, and check that listings and link counts agree with the files."""
    found, names = {}, {}

    def visit(directory):
        for listed in sorted(os.scandir(Path(top, directory)), key=lambda listed: listed.name):
            path, status = f"{directory}{listed.name}", os.lstat(listed)
            assert (listed.inode(), listed.is_file(follow_symlinks=False)) == (
                status.st_ino,
                stat.S_ISREG(status.st_mode),
            )
            names.setdefault(status, []).append(path)
            if stat.S_ISDIR(status.st_mode):
                found[path] = Entry(status.st_mode, path)
                visit(f"{path}/")

    visit("")
    for status, same in names.items():
        if not stat.S_ISDIR(status.st_mode):
            assert status.st_nlink == len(same), same
            for path in same:
                place = Path(top, path)
                contents = bytes(place.readlink()) if place.is_symlink() else place.read_bytes()
                found[path] = Entry(status.st_mode, min(same), contents)
    return found


class Program:
    """Has files open in a few slots, each with a shared mapping that lasts as long."""

    def __init__(self):
        self.fds = {}
        self._views = {}

    def run(self, name, *arguments):
        try:
            return getattr(self, name)(*arguments)
        except OSError as e:
            return errno.errorcode[e.errno]

    def observe(self, directory):
        """Return the tree, and what each descriptor and its mapping show."""
        seen = {}
        for slot, fd in self.fds.items():
            status = os.fstat(fd)
            mapped = runs(ctypes.string_at(self._views[slot], status.st_size))
            seen[slot] = (status.st_mode, status.st_nlink, mapped, runs(os.pread(fd, status.st_size + 1, 0)))
        return tree(directory), seen

    def close(self, slot):
        if slot in self.fds:
            unmap(self._views.pop(slot))
            os.close(self.fds.pop(slot))

    def close_all(self):
        for slot in list(self.fds):
            self.close(slot)

    def open(self, slot, path, flags):
        fd = os.open(path, os.O_RDWR | flags, 0o664)
        self.close(slot)
        self.fds[slot], self._views[slot] = fd, map_for_reading(fd)

    def write(self, slot, offset, length, filler):
        """``offset`` is None for an append."""
        fd = self.fds[slot]
        fcntl.fcntl(fd, fcntl.F_SETFL, os.O_APPEND if offset is None else 0)
        written = os.pwrite(fd, bytes([filler]) * length, offset or 0)
        os.utime(fd)  # otherwise it depends on the clock's ticks whether ext4 journals an overwrite
        return written

    def store(self, slot, offset, length, filler):
        """Write through a mapping, as far as the file reaches."""
        fd = self.fds[slot]
        length = max(0, min(length, os.fstat(fd).st_size - offset))
        if length:
            with mmap.mmap(fd, 0) as pages:
                pages[offset : offset + length] = bytes([filler]) * length
            os.utime(fd)
        return length

    def truncate(self, slot, length):
        os.ftruncate(self.fds[slot], length)

    def allocate(self, slot, offset, length):
        os.posix_fallocate(self.fds[slot], offset, length)

    def fsync(self, slot):
        os.fsync(self.fds[slot])

    def fdatasync(self, slot):
        os.fdatasync(self.fds[slot])

    def sync_directory(self, path):
        fd = os.open(path, os.O_RDONLY | os.O_DIRECTORY)
        try:
            os.fsync(fd)
        finally:
            os.close(fd)

    def symlink(self, path, target):
        Path(path).symlink_to(target)

    rename, link, unlink, mkdir, rmdir, chmod = os.rename, os.link, os.unlink, os.mkdir, os.rmdir, os.chmod


def map_for_reading(fd):
    """Unlike Python's mmap, this may reach beyond the end of the file."""
    libc.mmap.restype = ctypes.c_void_p
    return libc.mmap(None, ctypes.c_size_t(VIEW), mmap.PROT_READ, mmap.MAP_SHARED, fd, ctypes.c_long(0))


def unmap(address):
    assert libc.munmap(ctypes.c_void_p(address), ctypes.c_size_t(VIEW)) == 0
