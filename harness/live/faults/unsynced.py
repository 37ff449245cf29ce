"""Models a disk that can lose power: writes go to a real folder, with enough undo data to revert unsynced ones.

docs/systems.md describes what a power loss leaves. In detail:

- A file's data, and the size that its writes gave it, become durable on fsync or fdatasync, which synchronous writes
  include. Owners and timestamps are durable immediately.
- Changes to directories, modes, truncations and the growth by fallocate share one journal (journal.py). An fsync of a
  file or directory that has changed since the last commit commits the whole journal; fdatasync does so only for a new
  or resized file.
- A power loss keeps the whole journal with probability 1/4, nothing of it with 1/2, and otherwise a random prefix.
  A truncation that is kept sets the file's size, even if the data before that offset are lost. One that is reverted
  brings the old end of the file back, in place of all that has been written there since.
- A power loss then discards each file's unsynced data, either completely or partially (a torn write). A torn write
  reverts some overwritten 512-byte blocks and truncates appended data at a block boundary, leaving no holes.
  One torn append in four ends in the page in which it began instead, at a size that the file has had, and its last
  writes may be zeros. ext4 journals such a size before the data, because it needs no new block.
- If ``write_back_s`` is set, a file also becomes durable when its oldest unsynced change reaches that age. Real
  kernels do this after about 30 seconds.
- A sync that fails marks its pages as clean without writing them, as Linux does. Reads still return the new data,
  and later syncs succeed, but write such a page only if it has been changed again. Once the cache is dropped, the
  page has its old contents. As in XFS, the file's size grows only with pages that were written. Each other
  descriptor of the file that is open at the time gets the error once, from its next sync.
- sync and syncfs make everything durable. They cannot report an error here, so they write failed pages too.

Files are tracked by inode number.

Unlike a real disk, this one never keeps a version of a block between the synced and the latest one. Unlike ext4 by
default, it does not sync a file whose rename replaces another, because that would hide a missing sync.
"""

from __future__ import annotations

import errno
import math
import os
import stat
import time
from collections import Counter
from collections.abc import Callable
from pathlib import Path
from typing import Protocol

import msgspec

from harness.live.faults.journal import Change, Journal, ModeChanged, Resized
from harness.live.faults.real_files import (
    BLOCK,
    NO_ATIME,
    PAGE,
    accessible,
    all_accessible,
    chunks,
    count_different,
    count_nonzero,
    extents,
    pages_of,
    size_of,
    walk,
)

FILES_MAX, PATH_MAX = 8, 200
"""how many files the record of a loss names, and how many characters it keeps of the end of each path"""
SYNCHRONOUS = getattr(os, "O_SYNC", 0) | getattr(os, "O_DSYNC", 0)  # Windows imports this module too
ZEROS = bytes(PAGE)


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


class Unsynced:
    """A file's durable size and its written pages' durable contents. ``since``: the first unsynced change's time.

    Both assume that the whole journal survives, so the durable size is never greater than the present one.
    """

    __slots__ = ("dirty", "failed", "pages", "since", "size", "sizes", "writes")

    def __init__(self, size: int, since: float) -> None:
        self.size = size
        self.since = since
        self.pages: dict[int, bytes] = {}
        """whole pages, which are zero beyond ``size``"""
        self.sizes: set[int] = set()
        """the sizes that appends gave the file before it reached ``page_end``"""
        self.writes = 0
        self.dirty: set[int] = set()
        """the pages that the next sync writes"""
        self.failed: set[int] = set()
        """the pages that a failed sync has marked as clean, and that have not been changed since"""

    @property
    def page_end(self) -> int:
        """The end of the last durable page."""
        return -(-self.size // PAGE) * PAGE

    def keep(self, fd: int, start: int, end: int) -> None:
        """Save the durable contents of the pages covering bytes ``start`` to ``end``, before they are overwritten."""
        if start >= self.size:  # an append overwrites nothing
            return
        for number in pages_of(start, min(end, self.size) - start):
            if number not in self.pages:
                length = min(PAGE, self.size - number * PAGE)
                self.pages[number] = os.pread(fd, length, number * PAGE).ljust(PAGE, b"\0")

    def resize(self, fd: int, inode: int, length: int, durable_size: int) -> Resized:
        """Give the file a new length and a new durable size. Return what undoes that."""
        size = size_of(fd)
        first_page = min(self.size, length) // PAGE
        self.keep(fd, first_page * PAGE, first_page * PAGE + 1)
        start = min(size, length) // PAGE * PAGE
        later = {number: page for number, page in self.pages.items() if number >= first_page}
        undo = Resized(inode, size, start, dict(chunks(fd, start, size)), self.size, first_page, later)
        os.ftruncate(fd, length)
        for number in later:
            page = self.pages.pop(number)
            if (valid := durable_size - number * PAGE) > 0:
                self.pages[number] = page[:valid].ljust(PAGE, b"\0")
        for first, until in extents(
            fd, self.size, min(size, durable_size)
        ):  # appends are now overwrites of zeros
            for number in pages_of(first, until - first):
                self.pages.setdefault(number, ZEROS)
        self.size = durable_size
        self.dirty = {number for number in self.dirty if number * PAGE < length}
        self.failed = {number for number in self.failed if number * PAGE < length}
        return undo

    def undo_resize(self, fd: int, old: Resized) -> int:
        """Undo ``resize``, and return how many bytes that has changed."""
        changed = count_nonzero(fd, old.start, size_of(fd))
        for offset, data in old.tail.items():
            present = os.pread(fd, len(data), offset).ljust(len(data), b"\0")
            changed += count_different(data, present) - (len(present) - present.count(0))
        os.ftruncate(fd, old.start)
        os.ftruncate(fd, old.size)
        for offset, data in old.tail.items():
            os.pwrite(fd, data, offset)
        self.size = old.durable_size
        self.pages = {
            number: page for number, page in self.pages.items() if number < old.first_page
        } | old.pages
        return changed

    def after_sync(self, size: int) -> Unsynced | None:
        """Return what a successful sync leaves unwritten of a file that has this size; None if there is nothing."""
        if not self.failed:
            return None
        if max(self.failed) == (size - 1) // PAGE:
            size = min(size, max(self.size, (max(self.dirty, default=-1) + 1) * PAGE))
        rest = Unsynced(size, self.since)
        rest.failed = self.failed
        rest.pages = {number: self.pages.get(number, ZEROS) for number in self.failed if number * PAGE < size}
        return rest


class Disk:
    """A folder (``root``) whose unsynced changes can be rolled back. Paths are relative to it, or real and absolute.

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
        self._journal = Journal(limbo, now, self._forget)
        self._files: dict[int, Unsynced] = {}
        self._open: dict[int, int] = {}
        """descriptor of an open file -> its inode"""
        self._untold: set[int] = set()
        """the descriptors that have yet to report a sync that failed through another one"""
        self._reserved: dict[int, list[range]] = {}
        """inode -> the pages that ``allocate`` has reserved"""
        self.syncs = 0
        self.has_stale_cache = False
        """whether a sync has failed since the cache was last dropped"""

    def at(self, path: str) -> str:
        return os.path.join(self.root, path)

    def links(self, found: os.stat_result) -> int:
        return self._journal.links(found)

    # --- file contents ------------------------------------------------------------------------------------

    def open(self, path: str, flags: int, mode: int = 0o644) -> int:
        """Open a file and return a descriptor for this object's ``write``, ``truncate``, ``sync`` and ``close``."""
        path = self.at(path)
        # Overwritten pages are saved, so a writer needs read access too.
        access = NO_ATIME | (os.O_RDONLY if flags & os.O_ACCMODE == os.O_RDONLY else os.O_RDWR)
        is_new = bool(flags & os.O_CREAT) and not os.path.lexists(path)
        if is_new:
            self._commit_if_due()
            fd = os.open(path, access | os.O_CREAT, mode)
            self._journal.record_new(path)
        else:
            fd = _open_existing(path, access)
        inode = self._open[fd] = os.fstat(fd).st_ino
        if is_new:
            self._journal.resized.add(inode)
        elif flags & os.O_TRUNC:
            self.truncate(fd, 0)
        return fd

    def close(self, fd: int) -> None:
        inode = self._open.pop(fd)
        self._untold.discard(fd)
        if not os.fstat(fd).st_nlink:
            self._forget(inode)
        os.close(fd)

    def close_all(self) -> None:
        for fd in list(self._open):
            self.close(fd)

    def _forget(self, inode: int) -> None:
        """Forget a file that has no name left, unless it is open. Its inode number may be used again."""
        if inode not in self._open.values():
            self._files.pop(inode, None)
            self._reserved.pop(inode, None)

    def write(self, fd: int, data: bytes, offset: int) -> int:
        """Write to a file. For a synchronous write, the caller then calls ``sync``."""
        file = self._unsynced(fd)
        file.keep(fd, offset, offset + len(data))
        written = os.pwrite(fd, data, offset)
        if file.size < offset + written < file.page_end:
            file.sizes.add(size_of(fd))
        pages = pages_of(offset, written)
        file.dirty.update(pages)
        if file.failed:
            file.failed.difference_update(pages)
        return written

    def truncate(self, fd: int, length: int) -> None:
        inode, size = self._open[fd], size_of(fd)
        if inode in self._reserved and length <= size:
            kept = pages_of(0, length)
            self._reserved[inode] = [kept[pages.start : pages.stop] for pages in self._reserved[inode]]
        self._commit_if_due()
        file = self._unsynced(fd)
        if length != size:
            self._journal.record(file.resize(fd, inode, length, length), inode)

    def allocate(self, fd: int, offset: int, length: int, *, keeps_size: bool = False) -> None:
        """Reserve space, as fallocate does. The real file stays sparse."""
        inode, end = self._open[fd], offset + length
        self._commit_if_due()
        file = self._unsynced(fd)
        if not keeps_size and end > file.size:
            self._journal.record(file.resize(fd, inode, max(end, size_of(fd)), end), inode)
        self._reserved.setdefault(inode, []).append(pages_of(offset, length))

    def reserved(self, fd: int, offset: int) -> int:
        """Return how many bytes are reserved from this offset on, without a gap."""
        end = offset
        for pages in sorted(self._reserved.get(self._open[fd], ()), key=lambda pages: pages.start):
            if end // PAGE in pages:
                end = pages.stop * PAGE
        return end - offset

    def stored(self, fd: int, offset: int) -> int:
        """Return how many bytes the file has from this offset on, up to its next hole or its end."""
        return os.lseek(fd, offset, os.SEEK_HOLE) - offset if offset < size_of(fd) else 0

    def sync(self, fd: int, *, data_only: bool = False) -> None:
        """Sync a file. Then raise OSError if another descriptor's sync has failed since this one's last."""
        inode = self._open[fd]
        self.syncs += 1
        file = self._files.pop(inode, None)
        has_grown = file is not None and file.size != size_of(fd)
        if has_grown or inode in (self._journal.resized if data_only else self._journal.touched):
            self._journal.commit()
        if file is not None and (rest := file.after_sync(size_of(fd))) is not None:
            self._files[inode] = rest
        if fd in self._untold:
            self._untold.remove(fd)
            raise OSError(errno.EIO, os.strerror(errno.EIO))

    def sync_all(self) -> None:
        self.syncs += 1
        self._files.clear()
        self._journal.commit()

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
        fd = _open_existing(self.at(path), os.O_RDWR)
        try:
            for number in file.failed:
                if number in pages:
                    page = file.pages.get(number, ZEROS)
                    os.pwrite(fd, page[: found.st_size - number * PAGE], number * PAGE)
        finally:
            os.close(fd)

    def _unsynced(self, fd: int) -> Unsynced:
        """Return the record of a file that is about to be changed."""
        inode = self._open[fd]
        file = self._files.get(inode)
        if file is not None and self._is_written_back(file):
            self._make_durable(inode)
        if inode not in self._files:
            self._files[inode] = Unsynced(size_of(fd), self._now())
        self._journal.touched.add(inode)
        file = self._files[inode]
        file.writes += 1
        return file

    def _is_written_back(self, file: Unsynced) -> bool:
        return not file.failed and self._now() - file.since > self._write_back_s

    def _make_durable(self, inode: int) -> None:
        """Write a file's data without a sync, as the kernel does by itself."""
        self._files.pop(inode, None)
        if inode in self._journal.resized:
            self._journal.commit()

    # --- directory entries and modes ----------------------------------------------------------------------

    def mkdir(self, path: str, mode: int) -> None:
        self._commit_if_due()
        os.mkdir(self.at(path), mode)
        self._journal.record_new(self.at(path))

    def mknod(self, path: str, mode: int, device: int) -> None:
        """Create a special file, such as a Unix socket or a named pipe."""
        self._commit_if_due()
        os.mknod(self.at(path), mode, device)
        self._journal.record_new(self.at(path))

    def symlink(self, path: str, target: str) -> None:
        self._commit_if_due()
        os.symlink(target, self.at(path))
        self._journal.record_new(self.at(path))

    def link(self, path: str, old: str) -> None:
        self._commit_if_due()
        os.link(self.at(old), self.at(path), follow_symlinks=True)  # ``old`` may be a descriptor in /proc
        self._journal.record_new(self.at(path))

    def unlink(self, path: str) -> None:
        self._commit_if_due()
        self._journal.remove(self.at(path))

    rmdir = unlink

    def rename(self, old: str, new: str) -> None:
        """Rename a file or a directory. As the kernel ensures, ``new`` is free, or another one of the same kind."""
        self._commit_if_due()
        self._journal.rename(self.at(old), self.at(new))

    def chmod(self, path: str, mode: int) -> None:
        self._commit_if_due()
        found = os.stat(self.at(path))
        os.chmod(self.at(path), mode)
        self._journal.record(ModeChanged(found.st_ino, stat.S_IMODE(found.st_mode)), found.st_ino)

    def sync_folder(self, path: str) -> None:
        self.syncs += 1
        if os.stat(self.at(path)).st_ino in self._journal.touched:
            self._journal.commit()

    def _commit_if_due(self) -> None:
        journal = self._journal
        if journal.changes and (journal.is_full or self._now() - journal.since > self._write_back_s):
            journal.commit()

    # --- reboots and power losses -------------------------------------------------------------------------

    def drop_cache(self) -> Lost:
        """Give the pages of failed syncs their contents on disk. The other pages of such files are written first."""
        lost = Lost()
        with all_accessible(self.root, str(self._journal.limbo)):
            self._drop_cache(lost)
            return self._summarized(lost)

    def _drop_cache(self, lost: Lost) -> None:
        for path, found in walk(self.root) if self.has_stale_cache else ():
            file = self._files.get(found.st_ino)
            if file is not None and (rest := file.after_sync(found.st_size)) is not None:
                self._make_durable(found.st_ino)
                _lose(path, rest, [], None, lost)
        self.has_stale_cache = False

    def lose(self, draws: Draws, *, may_tear: bool = True) -> Lost:
        """Simulate a power loss by discarding or tearing unsynced changes. No file may be open."""
        lost = Lost(syncs=self.syncs)
        self.syncs = 0
        with all_accessible(self.root, str(self._journal.limbo)) as modes:
            self._drop_cache(lost)
            self._commit_if_due()
            for inode in [inode for inode, file in self._files.items() if self._is_written_back(file)]:
                self._make_durable(inode)
            changes = self._journal.changes
            resizes = self._revert(changes[_count_surviving(len(changes), draws) :], modes, lost)
            self._journal.commit()
            for path, found in walk(self.root):
                if (file := self._files.pop(found.st_ino, None)) is not None:
                    _lose(path, file, resizes.get(found.st_ino, []), draws if may_tear else None, lost)
            self._files.clear()
            return self._summarized(lost)

    def _revert(self, changes: list[Change], modes: dict[int, int], lost: Lost) -> dict[int, list[Resized]]:
        """Undo the journal's last changes. Modes go into ``modes``. Return each file's resizes, the latest first."""
        resizes: dict[int, list[Resized]] = {}
        if not changes:
            return resizes
        before = dict(walk(self.root))
        for change in reversed(changes):
            if isinstance(change, Resized):
                resizes.setdefault(change.inode, []).append(change)
            elif isinstance(change, ModeChanged):
                modes[change.inode] = change.mode
            else:
                self._journal.undo_names(change)
        after = {path: found.st_ino for path, found in walk(self.root)}
        names = {path: found.st_ino for path, found in before.items()}
        lost.lost_names = sum(names.get(path) != after.get(path) for path in names | after)
        files = {found.st_ino: path for path, found in before.items() if stat.S_ISREG(found.st_mode)}
        for inode in files.keys() - after.values():
            with (self._journal.limbo / str(inode)).open("rb") as file:
                count = count_nonzero(file.fileno(), 0, size_of(file.fileno()))
            lost.lost_bytes += count
            lost.files.append(LostFile(files[inode], count))
            lost.lost_writes += self._files[inode].writes if inode in self._files else 0
        return resizes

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


def _open_existing(path: str, flags: int) -> int:
    try:
        return os.open(path, flags)
    except PermissionError:
        with accessible(path):
            return os.open(path, flags)


def _count_surviving(count: int, draws: Draws) -> int:
    """Choose how many of the journal's changes survive a power loss."""
    if not count:
        return 0
    match draws.between(0, 3):
        case 0:
            return count
        case 1:
            return draws.between(0, count)
        case _:
            return 0


def _lose(path: str, file: Unsynced, resizes: list[Resized], draws: Draws | None, lost: Lost) -> None:
    """Undo these resizes of a file. Then discard its unsynced data: all or, if ``draws`` decide so, a part."""
    fd = os.open(path, os.O_RDWR | NO_ATIME)
    try:
        count = sum(file.undo_resize(fd, resize) for resize in resizes)
        size, blocks = size_of(fd), _overwritten_blocks(fd, file)
        is_torn = False
        data_end = end = file.size
        if draws is not None and (blocks or size > file.size) and draws.between(0, 1):
            is_torn = True
            data_end, end = _tear_append(file, size, draws)
            if data_end > file.size:  # the block in which the append began has been written, and as a whole
                blocks.pop(file.size // BLOCK * BLOCK, None)
            blocks = {offset: block for offset, block in blocks.items() if not draws.between(0, 1)}
        count += count_nonzero(fd, data_end, size)
        if data_end < size:
            os.ftruncate(fd, data_end)
            os.ftruncate(fd, end)
        for offset, block in blocks.items():
            count += count_different(block, os.pread(fd, len(block), offset))
            os.pwrite(fd, block, offset)
    finally:
        os.close(fd)
    if count:
        lost.lost_bytes += count
        lost.lost_writes += file.writes
        lost.torn += is_torn
        lost.files.append(LostFile(path, count))


def _tear_append(file: Unsynced, size: int, draws: Draws) -> tuple[int, int]:
    """Choose where the appended data end after a power loss, and where the file ends."""
    durable_size = file.size
    if size == durable_size:
        return size, size
    if durable_size % PAGE and not draws.between(0, 3):
        limit = min(size, file.page_end)
        ends = [durable_size, *sorted(end for end in file.sizes if durable_size < end < limit), limit]
        index = draws.between(1, len(ends) - 1)
        return ends[draws.between(0, index)], ends[index]
    end = draws.between(durable_size // BLOCK, -(-size // BLOCK)) * BLOCK
    end = min(size, max(durable_size, end))
    return end, end


def _overwritten_blocks(fd: int, file: Unsynced) -> dict[int, bytes]:
    """Return the durable contents of the blocks that now differ from them, by offset."""
    blocks = {}
    for number, page in sorted(file.pages.items()):
        old = page[: file.size - number * PAGE]
        new = os.pread(fd, len(old), number * PAGE)
        for start in range(0, len(old), BLOCK) if old != new else ():
            if old[start : start + BLOCK] != new[start : start + BLOCK]:
                blocks[number * PAGE + start] = old[start : start + BLOCK]
    return blocks
