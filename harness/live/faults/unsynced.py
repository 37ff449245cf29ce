"""Models a disk that can lose power: writes go to a real folder, with enough undo data to revert unsynced ones.

File contents behave as in LazyFS (github.com/dsrhaslab/lazyfs), and directories as in ext4 with ``data=ordered``:

- A file's data and size become durable on fsync or fdatasync, which synchronous writes include. Modes, owners
  and timestamps are durable immediately.
- All directory changes (create, rename, unlink and so on) share one journal. An fsync of any changed file or
  directory commits the whole journal; fdatasync does so only for a new or resized file.
- A power loss reverts all uncommitted directory changes with probability 2/3, and otherwise keeps them all.
- A power loss discards each file's unsynced data, either completely or partially (a torn write). A torn write reverts
  some overwritten 512-byte blocks and truncates appended data at a block boundary, leaving no holes.
- If ``write_back_s`` is set, a file also becomes durable when its oldest unsynced change reaches that age. Real
  kernels do this after about 30 seconds.
- A sync that fails marks its pages as clean without writing them, as Linux does. Reads still return the new data,
  and later syncs succeed, but write such a page only if it has been changed again. Once the cache is dropped, the
  page has its old contents. As in XFS, the file's size grows only with pages that were written. Each other
  descriptor of the file that is open at the time gets the error once, from its next sync.
- sync and syncfs make everything durable. They cannot report an error here, so they write failed pages too.

Files are tracked by inode number. A deleted file is kept in a sibling directory (``limbo``) until its deletion is
durable.

libfuse never removes an open file. It renames it to a *hidden* name instead, and goes on using that path. Here that
rename is an unlink, and the hidden name exists only in ``limbo``, until the file is closed.
"""

from __future__ import annotations

import errno
import math
import os
import re
import shutil
import stat
import time
from collections import Counter
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Protocol

import msgspec

PAGE, BLOCK = 4096, 512
CHUNK = 1 << 20
FILES_MAX, PATH_MAX = 8, 200
"""how many files the record of a loss names, and how many characters it keeps of the end of each path"""
SYNCHRONOUS = getattr(os, "O_SYNC", 0) | getattr(os, "O_DSYNC", 0)  # Windows imports this module too
NO_ATIME = getattr(os, "O_NOATIME", 0)
"""Only the node's own reads may change a file's access time, because file_reads.py looks at it."""
HIDDEN = re.compile(r"/\.fuse_hidden[0-9a-f]{16}\Z")
"""the end of the path that libfuse gives to an open file when it is unlinked or replaced"""


class Draws(Protocol):
    """A source of random integers, each equally probable."""

    def between(self, low: int, high: int) -> int: ...


class LostFile(msgspec.Struct):
    """A file that lost data. ``size`` is its size after the loss; None if it no longer exists."""

    path: str
    lost_bytes: int
    size: int | None = None


class Lost(msgspec.Struct):
    """Statistics of one simulated power loss.

    ``lost_bytes``: bytes that the loss changed or removed; removed bytes that were 0 do not count. ``lost_writes``:
    unsynced writes to files that lost something. ``torn``: files that kept only a part of their unsynced data.
    ``syncs``: how many syncs there were since the last loss. ``files``: the first of the ``lost_files`` files that
    lost bytes. Those left empty come first, and then those that lost most.
    """

    lost_bytes: int = 0
    lost_writes: int = 0
    lost_names: int = 0
    torn: int = 0
    syncs: int = 0
    lost_files: int = 0
    files: list[LostFile] = []


def pages_of(offset: int, length: int) -> range:
    """Return the numbers of the pages that these bytes touch."""
    return range(offset // PAGE, -(-(offset + length) // PAGE))


class Unsynced:
    """A file's durable size and its written pages' durable contents. ``since``: the first unsynced change's time."""

    __slots__ = ("dirty", "failed", "fresh", "pages", "since", "size", "writes")

    def __init__(self, size: int, since: float, *, fresh: bool = False) -> None:
        self.size = size
        self.since = since
        self.fresh = fresh
        self.pages: dict[int, bytes] = {}
        self.writes = 0
        self.dirty: set[int] = set()
        """the pages that the next sync writes"""
        self.failed: set[int] = set()
        """the pages that a failed sync has marked as clean, and that have not been changed since"""

    def keep(self, fd: int, start: int, end: int) -> None:
        """Save the durable contents of the pages covering bytes ``start`` to ``end``, before they are overwritten."""
        if start >= self.size:  # an append overwrites nothing
            return
        for number in range(start // PAGE, -(-min(end, self.size) // PAGE)):
            if number not in self.pages:
                length = min(PAGE, self.size - number * PAGE)
                # A page that is missing was a hole when the file was truncated.
                self.pages[number] = os.pread(fd, length, number * PAGE).ljust(length, b"\0")

    def after_sync(self, size: int) -> Unsynced | None:
        """Return what a successful sync leaves unwritten of a file that has this size; None if there is nothing."""
        if not self.failed:
            return None
        if max(self.failed) == (size - 1) // PAGE:
            size = min(size, max(self.size, (max(self.dirty, default=-1) + 1) * PAGE))
        rest = Unsynced(size, self.since)
        rest.failed = self.failed
        for number in self.failed:
            if (length := min(PAGE, size - number * PAGE)) > 0:
                rest.pages[number] = self.pages.get(number, b"")[:length].ljust(length, b"\0")
        return rest


class Disk:
    """A folder (``root``) whose unsynced changes can be rolled back. Paths are relative to it.

    ``limbo`` is a directory on the same file system that holds deleted files until their deletion is durable.
    """

    def __init__(
        self,
        root: str,
        limbo: Path,
        write_back_s: float = math.inf,
        now: Callable[[], float] = time.monotonic,
    ) -> None:
        self.root = root
        self._write_back_s = write_back_s
        self._now = now
        self._limbo = limbo
        shutil.rmtree(limbo, ignore_errors=True)
        limbo.mkdir()
        self._kept: set[int] = set()
        self._hidden: dict[int, list[str]] = {}
        """inode of a file that was removed while it was open -> the real paths of its hidden names"""
        self._files: dict[int, Unsynced] = {}
        self._open: dict[int, int] = {}
        """descriptor of an open file -> its inode"""
        self._untold: set[int] = set()
        """the descriptors that have yet to report a sync that failed through another one"""
        self._reserved: dict[int, list[range]] = {}
        """inode -> the pages that ``allocate`` has reserved"""
        self._names: dict[int, dict[str, int]] = {}
        """inode of a folder -> the names in it that a power loss would leave, if they differ from the present ones"""
        self._folders: dict[int, int] = {}
        """each folder in ``_names`` -> an open descriptor of it"""
        self._renamed: set[int] = set()
        """inodes whose names have changed since the journal was last written"""
        self._names_since = 0.0
        """when the first name changed since the journal was last written"""
        self.syncs = 0
        self.has_stale_cache = False
        """whether a sync has failed since the cache was last dropped"""

    def at(self, path: str) -> str:
        if hidden := HIDDEN.search(path):
            return f"{self._limbo}{hidden[0]}"
        return f"{self.root}/{path.lstrip('/')}"

    def links(self, found: os.stat_result) -> int:
        """Return how many names a file has outside ``limbo``."""
        return found.st_nlink - (found.st_ino in self._kept) - len(self._hidden.get(found.st_ino, ()))

    # --- file contents ------------------------------------------------------------------------------------

    def open(self, path: str, flags: int, mode: int = 0o644) -> int:
        """Open a file and return a descriptor for this object's ``write``, ``truncate``, ``sync`` and ``close``."""
        created = False
        if flags & os.O_CREAT:
            created = not os.path.lexists(self.at(path))
            if created:
                self._change(path)
        if flags & os.O_ACCMODE == os.O_WRONLY:
            flags += os.O_RDWR - os.O_WRONLY  # read access is needed to back up overwritten pages
        fd = os.open(
            self.at(path),
            flags & ~(os.O_APPEND | os.O_TRUNC | SYNCHRONOUS | os.O_DIRECT) | os.O_CLOEXEC | NO_ATIME,
            mode,
        )
        inode = os.fstat(fd).st_ino
        self._open[fd] = inode
        if created:
            self._files[inode] = Unsynced(0, self._now(), fresh=True)
            self._reserved.pop(inode, None)
            self._renamed.add(inode)
        elif flags & os.O_TRUNC:
            self.truncate(fd, 0)
        return fd

    def close(self, fd: int) -> None:
        inode = self._open.pop(fd)
        self._untold.discard(fd)
        os.close(fd)
        if inode in self._hidden and inode not in self._open.values():
            self._drop_hidden(inode)

    def write(self, fd: int, data: bytes, offset: int) -> int:
        """Write to a file. For a synchronous write, the caller then calls ``sync``."""
        file = self._unsynced(fd, self._open[fd])
        file.keep(fd, offset, offset + len(data))
        file.writes += 1
        written = os.pwrite(fd, data, offset)
        pages = pages_of(offset, written)
        file.dirty.update(pages)
        if file.failed:
            file.failed.difference_update(pages)
        return written

    def truncate(self, fd: int, length: int) -> None:
        inode = self._open[fd]
        if inode in self._reserved and length <= _size(fd):
            kept = pages_of(0, length)
            self._reserved[inode] = [kept[pages.start : pages.stop] for pages in self._reserved[inode]]
        file = self._unsynced(fd, inode)
        for start, end in _extents(fd, length, file.size):  # a preallocated log is mostly one large hole
            file.keep(fd, start, end)
        file.writes += 1
        os.ftruncate(fd, length)
        file.dirty = {number for number in file.dirty if number * PAGE < length}
        file.failed = {number for number in file.failed if number * PAGE < length}

    def allocate(self, fd: int, offset: int, length: int, *, keeps_size: bool = False) -> None:
        """Reserve space, as fallocate does. The real file stays sparse."""
        if not keeps_size and offset + length > _size(fd):
            self.truncate(fd, offset + length)
        self._reserved.setdefault(self._open[fd], []).append(pages_of(offset, length))

    def reserved(self, fd: int, offset: int) -> int:
        """Return how many bytes are reserved from this offset on, without a gap."""
        end = offset
        for pages in sorted(self._reserved.get(self._open[fd], ()), key=lambda pages: pages.start):
            if end // PAGE in pages:
                end = pages.stop * PAGE
        return end - offset

    def stored(self, fd: int, offset: int) -> int:
        """Return how many bytes the file has from this offset on, up to its next hole or its end."""
        return os.lseek(fd, offset, os.SEEK_HOLE) - offset if offset < _size(fd) else 0

    def sync(self, fd: int, *, data_only: bool = False) -> None:
        """Sync a file. Then raise OSError if another descriptor's sync has failed since this one's last."""
        inode = self._open[fd]
        self.syncs += 1
        file = self._files.pop(inode, None)
        if self._names:
            grown = file is not None and (file.fresh or file.size != _size(fd))
            if grown or (not data_only and (file is not None or inode in self._renamed)):
                self._commit()
        if file is not None and file.failed and (rest := file.after_sync(_size(fd))) is not None:
            self._files[inode] = rest
        if fd in self._untold:
            self._untold.remove(fd)
            raise OSError(errno.EIO, os.strerror(errno.EIO))

    def sync_all(self) -> None:
        self.syncs += 1
        self._files.clear()
        self._commit()

    def fail_sync(self, fd: int) -> bool:
        """Mark a file's dirty pages as clean without writing them. Return whether it had any."""
        inode = self._open[fd]
        file = self._files.get(inode)
        if file is None or not file.dirty:
            return False
        file.keep(fd, max(file.size - 1, 0), file.size)  # appends may have changed the last page
        file.failed |= file.dirty
        file.dirty = set()
        self.has_stale_cache = True
        self._untold.update(other for other, opened in self._open.items() if opened == inode)
        self._untold.remove(fd)
        return True

    def evict(self, path: str, pages: range) -> None:
        """Give those of these pages that a sync has failed to write their contents on disk. The size stays."""
        found = os.stat(self.at(path))
        file = self._files.get(found.st_ino)
        if file is None or not file.failed:
            return
        with open(self.at(path), "r+b") as real:
            for number in file.failed:
                if number in pages:
                    page = file.pages.get(number, b"").ljust(PAGE, b"\0")
                    os.pwrite(real.fileno(), page[: found.st_size - number * PAGE], number * PAGE)

    def drop_cache(self) -> Lost:
        """Give the pages of failed syncs their contents on disk. The other pages of such files are written first."""
        return self._summarized(self._drop_cache())

    def _drop_cache(self) -> Lost:
        for inode in list(self._hidden):  # an unmount may overtake the last close
            self._drop_hidden(inode)
        lost = Lost()
        for path, inode in sorted(self._walk(self.root)) if self.has_stale_cache else ():
            file = self._files.get(inode)
            if file is not None and (rest := file.after_sync(os.stat(path).st_size)) is not None:
                del self._files[inode]
                _lose(path, rest, None, lost)
        self.has_stale_cache = False
        return lost

    def _unsynced(self, fd: int, inode: int) -> Unsynced:
        file = self._files.get(inode)
        if file is None or (self._written_back(file.since) and not file.failed):
            file = self._files[inode] = Unsynced(_size(fd), self._now())
        return file

    def _written_back(self, since: float) -> bool:
        return self._now() - since > self._write_back_s

    # --- directory entries --------------------------------------------------------------------------------

    def mkdir(self, path: str, mode: int) -> None:
        self._change(path)
        os.mkdir(self.at(path), mode)
        self._renamed.add(os.lstat(self.at(path)).st_ino)

    def mknod(self, path: str, mode: int, device: int) -> None:
        """Create a special file, such as a Unix socket or a named pipe."""
        self._change(path)
        os.mknod(self.at(path), mode, device)

    def symlink(self, path: str, target: str) -> None:
        self._change(path)
        os.symlink(target, self.at(path))

    def link(self, path: str, old: str) -> None:
        self._change(path)
        os.link(self.at(old), self.at(path), follow_symlinks=False)
        self._renamed.add(os.lstat(self.at(old)).st_ino)

    def unlink(self, path: str) -> None:
        self._change(path)
        self._keep(path)
        os.unlink(self.at(path))

    def hide(self, path: str, hidden: str) -> None:
        """Unlink an open file. Until it is closed, the path ``hidden`` leads to it."""
        inode = os.lstat(self.at(path)).st_ino
        os.link(self.at(path), self.at(hidden))
        self._hidden.setdefault(inode, []).append(self.at(hidden))
        self.unlink(path)
        self._renamed.add(inode)

    def _drop_hidden(self, inode: int) -> None:
        for place in self._hidden.pop(inode):
            self._free(place)

    def rmdir(self, path: str) -> None:
        self._change(path)
        if os.listdir(self.at(path)):
            os.rmdir(self.at(path))  # raises the error for a folder that is not empty
        self._keep(path)

    def rename(self, old: str, new: str, *, hidden: str = "") -> None:
        """Rename a file or a directory. ``hidden``: where ``hide`` has just put the file that this replaces.

        The two steps are atomic. The journal is not committed between them, and a failure undoes the first.
        """
        if not hidden:
            self._commit_if_due()
        try:
            self._rename(old, new)
        except OSError:
            if hidden:
                os.link(self.at(hidden), self.at(new))
            raise

    def _rename(self, old: str, new: str) -> None:
        self._save_entries(old)
        self._save_entries(new)
        self._renamed.add(os.lstat(self.at(old)).st_ino)
        if os.path.lexists(self.at(new)) and not (os.path.isdir(self.at(new)) and os.listdir(self.at(new))):
            self._keep(new)
        os.rename(self.at(old), self.at(new))

    def sync_folder(self, path: str) -> None:
        self.syncs += 1
        inode = os.lstat(self.at(path)).st_ino
        if inode in self._names or inode in self._renamed:
            self._commit()

    def _change(self, path: str) -> None:
        self._commit_if_due()
        self._save_entries(path)

    def _commit_if_due(self) -> None:
        if self._names and self._written_back(self._names_since):
            self._commit()

    def _save_entries(self, path: str) -> None:
        """Save the durable entries of the parent directory of ``path``, before that directory is modified."""
        if not self._names:
            self._names_since = self._now()
        parent = self.at(path).rpartition("/")[0]
        inode = os.stat(parent).st_ino
        if inode not in self._names:
            self._names[inode] = {e.name: e.stat(follow_symlinks=False).st_ino for e in os.scandir(parent)}
            self._folders[inode] = os.open(parent, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)

    def _keep(self, path: str) -> None:
        """Hard-link a file, or move an empty directory, into ``limbo``, so that a power loss can undo its removal."""
        found = os.lstat(self.at(path))
        place = self._limbo / str(found.st_ino)
        if stat.S_ISDIR(found.st_mode):
            os.rename(self.at(path), place)
        elif found.st_ino not in self._kept:
            os.link(self.at(path), place, follow_symlinks=False)
        self._kept.add(found.st_ino)

    def _commit(self) -> None:
        """Simulate a journal commit: make all current directory entries durable."""
        self._names.clear()
        self._renamed.clear()
        for file in self._files.values():
            file.fresh = False
        for fd in self._folders.values():
            os.close(fd)
        self._folders.clear()
        self._clear_limbo()

    def _clear_limbo(self) -> None:
        for inode in self._kept:
            self._free(f"{self._limbo}/{inode}")
        self._kept.clear()

    def _free(self, place: str) -> None:
        """Remove an entry of ``limbo``."""
        found = os.lstat(place)
        if stat.S_ISDIR(found.st_mode):
            os.rmdir(place)
            return
        if found.st_nlink == 1:
            self._files.pop(found.st_ino, None)  # the inode number may be reused
        os.unlink(place)

    # --- power loss ---------------------------------------------------------------------------------------

    def lose(self, draws: Draws) -> Lost:
        """Simulate a power loss by discarding or tearing unsynced changes. No file may be open."""
        lost = self._drop_cache()
        lost.syncs = self.syncs
        self.syncs = 0
        self._files = {i: file for i, file in self._files.items() if not self._written_back(file.since)}
        if self._names and not self._written_back(self._names_since) and draws.between(0, 2):
            self._restore_names(lost)
        self._commit()
        for path, inode in sorted(self._walk(self.root)):
            file = self._files.pop(inode, None)
            if file is not None:
                _lose(path, file, draws, lost)
        self._files.clear()
        return self._summarized(lost)

    def _summarized(self, lost: Lost) -> Lost:
        """Replace the losses of single files by a short list, with relative paths and the sizes that are left."""
        totals: Counter[str] = Counter()
        for file in lost.files:
            totals[file.path] += file.lost_bytes
        files = [
            LostFile(self._shown(path), count, os.lstat(path).st_size if os.path.lexists(path) else None)
            for path, count in totals.items()
            if count
        ]
        files.sort(key=lambda file: (file.size != 0, -file.lost_bytes, file.path))
        return msgspec.structs.replace(lost, lost_files=len(files), files=files[:FILES_MAX])

    def _shown(self, path: str) -> str:
        """Return a real path relative to the root, as text that JSON can hold."""
        text = os.fsencode(os.path.relpath(path, self.root)).decode(errors="replace")
        return text if len(text) <= PATH_MAX else f"\u2026{text[1 - PATH_MAX :]}"

    def _walk(self, folder: str) -> Iterator[tuple[str, int]]:
        for entry in os.scandir(folder):
            if entry.is_dir(follow_symlinks=False):
                yield from self._walk(entry.path)
            elif entry.is_file(follow_symlinks=False):
                yield entry.path, entry.stat(follow_symlinks=False).st_ino

    def _restore_names(self, lost: Lost) -> None:
        """Roll directories back to their last synced state, moving files that were created since to ``limbo``."""
        paths = {inode: path for path, inode in sorted(self._walk(self.root))}
        seen: set[int] = set()
        for folder, fd in self._folders.items():
            names = self._names[folder]
            now = {e.name: e.stat(follow_symlinks=False).st_ino for e in os.scandir(fd)}
            lost.lost_names += sum(names.get(name) != now.get(name) for name in names | now)
            seen.update(now.values())
            for name, inode in now.items():
                if inode in self._kept:
                    os.unlink(name, dir_fd=fd)
                else:
                    self._kept.add(inode)
                    os.rename(name, self._limbo / str(inode), src_dir_fd=fd)
        for folder, fd in self._folders.items():
            for name, inode in self._names[folder].items():
                place = self._limbo / str(inode)
                if stat.S_ISDIR(os.lstat(place).st_mode):
                    os.rename(place, name, dst_dir_fd=fd)
                    self._kept.discard(inode)
                else:
                    os.link(place, name, dst_dir_fd=fd, follow_symlinks=False)
        for inode in seen & self._kept:
            found = os.lstat(self._limbo / str(inode))
            if found.st_nlink == 1 and stat.S_ISREG(found.st_mode):
                with (self._limbo / str(inode)).open("rb") as file:
                    count = _data(file.fileno(), 0, found.st_size)
                lost.lost_bytes += count
                if inode in paths:
                    lost.files.append(LostFile(paths[inode], count))
                lost.lost_writes += self._files[inode].writes if inode in self._files else 0


def _size(fd: int) -> int:
    """Return a file's size, faster than fstat does. No read or write here uses the descriptor's position."""
    return os.lseek(fd, 0, os.SEEK_END)


def _extents(fd: int, start: int, end: int) -> Iterator[tuple[int, int]]:
    """Yield the start and end of each part of a file between these offsets that is not a hole."""
    while start < end:
        try:
            start = os.lseek(fd, start, os.SEEK_DATA)
        except OSError:  # there are no more data
            return
        until = min(end, os.lseek(fd, start, os.SEEK_HOLE))
        yield start, until
        start = until


def _data(fd: int, start: int, end: int) -> int:
    """Count a file's non-zero bytes between offsets ``start`` and ``end``."""
    found = 0
    for first, until in _extents(fd, start, end):
        for at in range(first, until, CHUNK):
            chunk = os.pread(fd, min(until - at, CHUNK), at)
            found += len(chunk) - chunk.count(0)
    return found


def _lose(path: str, file: Unsynced, draws: Draws | None, lost: Lost) -> None:
    """Discard a file's unsynced changes: completely or, if ``draws`` decide so, partially (a torn write)."""
    fd = os.open(path, os.O_RDWR | os.O_CLOEXEC | NO_ATIME)
    try:
        now = _size(fd)
        tear = draws if draws is not None and file.writes and draws.between(0, 1) == 1 else None
        before = lost.lost_bytes
        end = file.size
        if tear is not None and now > file.size:
            end = min(now, tear.between(-(-file.size // BLOCK), -(-now // BLOCK)) * BLOCK)
            end = max(end, file.size)
        lost.lost_bytes += _data(fd, end, now)
        os.ftruncate(fd, end)
        for number, page in sorted(file.pages.items()):
            if os.pread(fd, len(page), number * PAGE) == page:
                continue
            for start in range(0, len(page), BLOCK):
                block = page[start : start + BLOCK]
                at = number * PAGE + start
                differ = sum(a != b for a, b in zip(block, os.pread(fd, len(block), at), strict=True))
                if differ and not (tear is not None and tear.between(0, 1)):
                    lost.lost_bytes += differ
                    os.pwrite(fd, block, at)
        if lost.lost_bytes > before:
            lost.lost_writes += file.writes
            lost.torn += tear is not None
            lost.files.append(LostFile(path, lost.lost_bytes - before))
    finally:
        os.close(fd)
