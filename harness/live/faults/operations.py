"""Answers FUSE requests (fuse.py) from a disk that can lose power (unsynced.py) or fail (disk_errors.py).

A node of FUSE is an ``O_PATH`` descriptor of the underlying file, so a file has one node whatever names it has or
has lost. The kernel checks permissions. A file's handle is its descriptor in the ``Disk``.
"""

import errno
import fcntl
import os
import stat
import sys
import time
from collections import Counter
from collections.abc import Callable
from itertools import count, islice

from harness.live.faults import fuse
from harness.live.faults.disk_errors import FaultyDisk
from harness.live.faults.fuse import Opcode, Request
from harness.live.faults.intercept import REQUEST
from harness.live.faults.real_files import NO_ATIME, PAGE, accessible, pages_of
from harness.live.faults.unsynced import SYNCHRONOUS, Disk
from nemeses.port import DiskTrouble

NO_TROUBLE = DiskTrouble()
FALLOC_FL_KEEP_SIZE = 1
RENAME_NOREPLACE = 1


class Operations:
    """One session's requests. The process ``harness`` is exempt from faults, as it writes configuration files."""

    def __init__(
        self,
        session: fuse.Session,
        disk: Disk,
        faulty: FaultyDisk,
        harness: int,
        on_rename: Callable[[], None] = lambda: None,
    ) -> None:
        self._session = session
        self._disk = disk
        self._faulty = faulty
        self._harness = harness
        self._on_rename = on_rename
        self._nodes: dict[int, int] = {}
        """inode -> its node"""
        self._lookups: Counter[int] = Counter()
        """node -> how many references the kernel has to it"""
        self._listings: dict[int, list[tuple[str, int, int]]] = {}
        """handle of an open directory -> its entries, as they were when it was read from its start"""
        self._directory_handles = count()

    def serve(self) -> None:
        """Serve the session until it ends, and then close what the kernel has left open."""
        names = {opcode: f"_{opcode.name.lower()}" for opcode in Opcode if opcode != Opcode.INIT}
        self._session.serve({opcode: getattr(self, name) for opcode, name in names.items()})
        for node in self._lookups:
            os.close(node)
        self._disk.close_all()

    # --- faults

    def _is_troubled(self, request: Request) -> bool:
        """Return whether a disk fault applies to this request. One that names no calling process is exempt."""
        return self._faulty.trouble != NO_TROUBLE and request.thread != 0 and not self._is_harness(request)

    def _is_harness(self, request: Request) -> bool:
        return os.path.exists(f"/proc/{self._harness}/task/{request.thread}")

    def _note_write(self, request: Request) -> None:
        if self._faulty.awaits_write and not self._is_harness(request):
            self._faulty.note_write()

    def _check_writable(self, request: Request, *, needs_space: bool = False) -> None:
        self._note_write(request)
        if self._is_troubled(request):
            self._faulty.check_writable(needs_space=needs_space)

    # --- nodes

    def _path(self, node: int) -> str:
        return self._disk.root if node == fuse.ROOT else f"/proc/self/fd/{node}"

    def _child(self, request: Request, offset: int = 0) -> str:
        """Return the path of the name at this offset of a request to a directory."""
        return f"{self._path(request.node)}/{request.names(offset)[0]}"

    def _entry(self, path: str) -> bytes:
        """Give the kernel a reference to this file's node."""
        found = os.lstat(path)
        if found.st_ino not in self._nodes:
            self._nodes[found.st_ino] = os.open(path, os.O_PATH | os.O_NOFOLLOW)
        node = self._nodes[found.st_ino]
        self._lookups[node] += 1
        return fuse.ENTRY_OUT.pack(node, fuse.CACHE_S, fuse.CACHE_S) + self._attributes(found)

    def _new_entry(self, request: Request, path: str, mode: int) -> bytes:
        """Give a new file to the user who has created it, with a mode that our own umask has not narrowed."""
        found, parent = os.lstat(path), os.stat(self._path(request.node))
        gid = parent.st_gid if parent.st_mode & stat.S_ISGID else request.gid
        if (found.st_uid, found.st_gid) != (request.uid, gid):
            os.chown(path, request.uid, gid, follow_symlinks=False)
        if stat.S_ISDIR(found.st_mode):
            mode |= parent.st_mode & stat.S_ISGID
        if not stat.S_ISLNK(found.st_mode):
            os.chmod(path, stat.S_IMODE(mode))
        return self._entry(path)

    def _attributes(self, found: os.stat_result) -> bytes:
        return fuse.pack_attributes(found, self._disk.links(found))

    def _lookup(self, request: Request) -> bytes:
        return self._entry(self._child(request))

    def _forget(self, request: Request) -> None:
        self._drop_references(request.node, *fuse.NUMBER_IN.unpack(request.body))

    def _batch_forget(self, request: Request) -> None:
        for node, lookups in fuse.FORGET_IN.iter_unpack(request.body[fuse.WORD_IN.size :]):
            self._drop_references(node, lookups)

    def _drop_references(self, node: int, lookups: int) -> None:
        if node == fuse.ROOT:
            return
        self._lookups[node] -= lookups
        if not self._lookups[node]:
            del self._lookups[node], self._nodes[os.fstat(node).st_ino]
            os.close(node)

    # --- attributes

    def _getattr(self, request: Request) -> bytes:
        return fuse.ATTR_OUT.pack(fuse.CACHE_S) + self._attributes(os.stat(self._path(request.node)))

    def _setattr(self, request: Request) -> bytes:
        fields, fd, size, atime, mtime, atime_ns, mtime_ns, mode, uid, gid = fuse.SETATTR_IN.unpack(
            request.body
        )
        path = self._path(request.node)
        if fields & fuse.SET_SIZE:
            self._check_writable(request)
            self._truncate(path, fd if fields & fuse.SET_HANDLE else None, size)
        if fields & (fuse.SET_UID | fuse.SET_GID):
            os.chown(path, uid if fields & fuse.SET_UID else -1, gid if fields & fuse.SET_GID else -1)
        if fields & fuse.SET_MODE:
            self._disk.chmod(path, stat.S_IMODE(mode))
        if fields & (fuse.SET_ATIME | fuse.SET_MTIME):
            found, now = os.stat(path), time.time_ns()
            accessed = now if fields & fuse.SET_ATIME_NOW else atime * 10**9 + atime_ns
            modified = now if fields & fuse.SET_MTIME_NOW else mtime * 10**9 + mtime_ns
            times = (
                accessed if fields & fuse.SET_ATIME else found.st_atime_ns,
                modified if fields & fuse.SET_MTIME else found.st_mtime_ns,
            )
            os.utime(path, ns=times)
        return self._getattr(request)

    def _truncate(self, path: str, fd: int | None, length: int) -> None:
        if fd is not None:
            self._disk.truncate(fd, length)
            return
        own = self._disk.open(path, os.O_RDWR)
        try:
            self._disk.truncate(own, length)
        finally:
            self._disk.close(own)

    def _statfs(self, _request: Request) -> bytes:
        found = os.statvfs(self._disk.root)
        free = (0, 0) if self._faulty.is_full else (found.f_bfree, found.f_bavail)
        return fuse.STATFS_OUT.pack(
            found.f_blocks,
            *free,
            found.f_files,
            found.f_ffree,
            found.f_bsize,
            found.f_namemax,
            found.f_frsize,
        )

    def _removexattr(self, request: Request) -> bytes:
        """Obey a request of ``intercept.pass_on``. There are no extended attributes."""
        match request.names()[0].removeprefix(REQUEST).split("."):
            case ["sync"]:
                self._disk.sync_all()
            case ["evict", offset, length]:
                self._advise_eviction(self._path(request.node), int(offset), int(length))
            case _:
                raise OSError(errno.EOPNOTSUPP, "no extended attributes")
        return b""

    def _advise_eviction(self, path: str, offset: int, length: int) -> None:
        """POSIX_FADV_DONTNEED spares a page that it covers only in part, unless the file ends there."""
        is_to_end = not length or offset + length == os.stat(path).st_size
        end = sys.maxsize if is_to_end else offset + length
        self._disk.evict(path, range(-(-offset // PAGE), end // PAGE))

    # --- file contents

    def _create(self, request: Request) -> bytes:
        flags, mode = fuse.CREATE_IN.unpack_from(request.body)
        self._check_writable(request)
        path = self._child(request, fuse.CREATE_IN.size)
        fd = self._disk.open(path, flags & os.O_ACCMODE | os.O_CREAT, stat.S_IMODE(mode))
        return self._new_entry(request, path, mode) + fuse.OPEN_OUT.pack(fd, fuse.OPEN_KEEP_CACHE)

    def _open(self, request: Request) -> bytes:
        [flags] = fuse.WORD_IN.unpack(request.body)
        fd = self._disk.open(self._path(request.node), flags & os.O_ACCMODE)
        return fuse.OPEN_OUT.pack(fd, fuse.OPEN_KEEP_CACHE)

    def _read(self, request: Request) -> bytes:
        fd, offset, size, _, flags = fuse.TRANSFER_IN.unpack(request.body)
        if flags & os.O_DIRECT:  # such a read sees what is on the disk
            self._disk.evict(self._path(request.node), pages_of(offset, size))
        fcntl.fcntl(fd, fcntl.F_SETFL, 0)
        try:
            return os.pread(fd, size, offset)
        finally:
            fcntl.fcntl(fd, fcntl.F_SETFL, NO_ATIME)

    def _write(self, request: Request) -> bytes:
        """Serve a program's write, or accept mapped pages from the kernel's cache.

        No fault rejects mapped pages. The program's stores have already succeeded, so an error would lose them
        silently. A real file system raises SIGBUS at the store, which a FUSE server never sees.

        A write is synchronous by its own flags: those of the descriptor lack RWF_DSYNC, and no sync follows a direct
        write through AIO or io_uring.
        """
        fd, offset, size, origin, flags = fuse.TRANSFER_IN.unpack_from(request.body)
        data = request.body[fuse.TRANSFER_IN.size :]
        self._note_write(request)
        if origin & fuse.WRITE_CACHE:
            return fuse.WRITE_OUT.pack(self._disk.write(fd, data, offset))
        disk = self._faulty if self._is_troubled(request) else self._disk
        written = 0
        try:
            written = disk.write(fd, data, offset)
        finally:
            if written < size:  # the kernel has copied all the data into its cache before it asked
                self._session.invalidate(request.node, offset + written, size - written)
        if flags & SYNCHRONOUS:
            disk.sync(fd, data_only=True)
        return fuse.WRITE_OUT.pack(written)

    def _fallocate(self, request: Request) -> bytes:
        fd, offset, size, mode = fuse.FALLOCATE_IN.unpack(request.body)
        if mode & ~FALLOC_FL_KEEP_SIZE:
            raise OSError(errno.EOPNOTSUPP, "only space can be reserved")
        disk = self._faulty if self._is_troubled(request) else self._disk
        disk.allocate(fd, offset, size, keeps_size=bool(mode))
        return b""

    def _fsync(self, request: Request) -> bytes:
        fd, flags = fuse.FLAGGED_IN.unpack(request.body)
        self._note_write(request)
        disk = self._faulty if self._is_troubled(request) else self._disk
        disk.sync(fd, data_only=bool(flags & fuse.FSYNC_DATA_ONLY))
        return b""

    def _release(self, request: Request) -> bytes:
        self._disk.close(*fuse.NUMBER_IN.unpack_from(request.body))
        return b""

    # --- directories

    def _opendir(self, _request: Request) -> bytes:
        return fuse.OPEN_OUT.pack(next(self._directory_handles), 0)

    def _readdir(self, request: Request) -> bytes:
        handle, offset, size, _, _ = fuse.TRANSFER_IN.unpack(request.body)
        if not offset or handle not in self._listings:
            path = self._path(request.node)
            with accessible(path):
                found = {name: os.lstat(f"{path}/{name}") for name in (".", *os.listdir(path))}
            found = {".": found["."], "..": found["."]} | found  # the real ".." may lead into our own mount
            self._listings[handle] = [(name, entry.st_ino, entry.st_mode) for name, entry in found.items()]
        return fuse.pack_listing(islice(self._listings[handle], offset, None), offset, size)

    def _releasedir(self, request: Request) -> bytes:
        [handle] = fuse.NUMBER_IN.unpack_from(request.body)
        self._listings.pop(handle, None)
        return b""

    def _fsyncdir(self, request: Request) -> bytes:
        self._note_write(request)
        self._disk.sync_folder(self._path(request.node))
        return b""

    def _mkdir(self, request: Request) -> bytes:
        [mode] = fuse.WORD_IN.unpack_from(request.body)
        self._check_writable(request, needs_space=True)
        path = self._child(request, fuse.WORD_IN.size)
        self._disk.mkdir(path, mode)
        return self._new_entry(request, path, mode)

    def _mknod(self, request: Request) -> bytes:
        mode, device = fuse.MKNOD_IN.unpack_from(request.body)
        self._check_writable(request)
        path = self._child(request, fuse.MKNOD_IN.size)
        self._disk.mknod(path, mode, device)
        return self._new_entry(request, path, mode)

    def _symlink(self, request: Request) -> bytes:
        self._check_writable(request)
        path = self._child(request)
        self._disk.symlink(path, request.names()[1])
        return self._new_entry(request, path, 0o777)

    def _readlink(self, request: Request) -> bytes:
        return os.readlink(b"", dir_fd=request.node)

    def _link(self, request: Request) -> bytes:
        [old] = fuse.NUMBER_IN.unpack_from(request.body)
        self._check_writable(request)
        path = self._child(request, fuse.NUMBER_IN.size)
        self._disk.link(path, self._path(old))
        return self._entry(path)

    def _unlink(self, request: Request) -> bytes:
        self._check_writable(request)
        self._disk.unlink(self._child(request))
        return b""

    def _rmdir(self, request: Request) -> bytes:
        self._check_writable(request)
        self._disk.rmdir(self._child(request))
        return b""

    def _rename(self, request: Request) -> bytes:
        [directory] = fuse.NUMBER_IN.unpack_from(request.body)
        return self._move(request, directory, *request.names(fuse.NUMBER_IN.size))

    def _rename2(self, request: Request) -> bytes:
        directory, flags = fuse.FLAGGED_IN.unpack_from(request.body)
        if flags & ~RENAME_NOREPLACE:  # the kernel enforces that flag. An exchange would destroy its target
            raise OSError(errno.EINVAL, "unsupported flags")
        return self._move(request, directory, *request.names(fuse.FLAGGED_IN.size))

    def _move(self, request: Request, directory: int, old: str, new: str) -> bytes:
        self._check_writable(request)
        self._disk.rename(f"{self._path(request.node)}/{old}", f"{self._path(directory)}/{new}")
        self._on_rename()
        return b""
