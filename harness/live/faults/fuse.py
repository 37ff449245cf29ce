"""The kernel's FUSE protocol, as in ``<linux/fuse.h>``: mounting, and the requests and replies of one session.

libfuse's high-level interface gives each name of a file its own inode, and the Python bindings of its low-level one
need a compiler and hide the flags of a write. The protocol itself is a stable interface of Linux.
"""

import errno
import os
import socket
import subprocess
import threading
import traceback
from collections.abc import Callable, Iterable, Mapping
from contextlib import suppress
from enum import IntEnum
from pathlib import Path
from struct import Struct
from typing import NamedTuple

VERSION = (7, 31)
ROOT = 1
"""the node of the mount point"""
MAX_WRITE = 1 << 20
CACHE_S = 3600
"""How long the kernel may cache names and attributes: long, as they change only through the kernel."""


class Opcode(IntEnum):
    LOOKUP = 1
    FORGET = 2
    GETATTR = 3
    SETATTR = 4
    READLINK = 5
    SYMLINK = 6
    MKNOD = 8
    MKDIR = 9
    UNLINK = 10
    RMDIR = 11
    RENAME = 12
    LINK = 13
    OPEN = 14
    READ = 15
    WRITE = 16
    STATFS = 17
    RELEASE = 18
    FSYNC = 20
    REMOVEXATTR = 24
    INIT = 26
    OPENDIR = 27
    READDIR = 28
    RELEASEDIR = 29
    FSYNCDIR = 30
    CREATE = 35
    BATCH_FORGET = 42
    FALLOCATE = 43
    RENAME2 = 45


ASYNC_READ, BIG_WRITES, ASYNC_DIO, MAX_PAGES = 1 << 0, 1 << 5, 1 << 15, 1 << 22
SET_MODE, SET_UID, SET_GID, SET_SIZE, SET_ATIME, SET_MTIME, SET_HANDLE, SET_ATIME_NOW, SET_MTIME_NOW = (
    1 << bit for bit in range(9)
)
OPEN_KEEP_CACHE = 2
WRITE_CACHE = 1
FSYNC_DATA_ONLY = 1
NOTIFY_INVAL_INODE = 2

IN_HEADER = Struct("=4xIQQIII4x")
"""opcode, request id, node, uid, gid, thread id"""
INIT_IN = Struct("=8xII")
"""readahead, capabilities"""
SETATTR_IN = Struct("=I4xQQ8xqq8xII4xI4xII4x")
"""fields to set, handle, size, atime, mtime, their nanoseconds, mode, uid, gid"""
TRANSFER_IN = Struct("=QQII8xI4x")
"""of a read, a write or a directory listing: handle, offset, size, FUSE's flags, the file's flags"""
CREATE_IN = Struct("=II8x")
"""flags, mode"""
MKNOD_IN = Struct("=II8x")
"""mode, device"""
WORD_IN = Struct("=I4x")
"""the flags of an open, the mode of a new directory, or the length of a batch"""
NUMBER_IN = Struct("=Q")
"""a handle, a node, or a count of lookups"""
FLAGGED_IN = Struct("=QI4x")
"""the handle of a sync or the target directory of a rename, and its flags"""
FORGET_IN = Struct("=QQ")
"""node, count of lookups"""
FALLOCATE_IN = Struct("=QQQI4x")
"""handle, offset, length, mode"""

OUT_HEADER = Struct("=IiQ")
INIT_OUT = Struct("=IIIIHHIIH34x")
ATTRIBUTES = Struct("=QQQqqqIIIIIIIII4x")
ENTRY_OUT = Struct("=Q8xQQ8x")
ATTR_OUT = Struct("=Q8x")
OPEN_OUT = Struct("=QI4x")
WRITE_OUT = Struct("=I4x")
STATFS_OUT = Struct("=QQQQQIII28x")
DIRENT = Struct("=QQII")
INVAL_INODE_OUT = Struct("=Qqq")


class Request(NamedTuple):
    node: int
    uid: int
    gid: int
    thread: int
    """0 if the request has no calling process"""
    body: bytes

    def names(self, offset: int = 0) -> list[str]:
        """Return the strings that begin at this offset of the body."""
        return os.fsdecode(self.body[offset:-1]).split("\0")


type Handler = Callable[[Request], bytes | None]
"""Returns the reply, or None if the kernel expects none. An OSError becomes the request's error."""


def pack_attributes(found: os.stat_result, links: int) -> bytes:
    times = [divmod(ns, 10**9) for ns in (found.st_atime_ns, found.st_mtime_ns, found.st_ctime_ns)]
    seconds, nanoseconds = zip(*times, strict=True)
    sizes = (found.st_ino, found.st_size, found.st_blocks)
    rest = (found.st_mode, links, found.st_uid, found.st_gid, found.st_rdev, 0)
    return ATTRIBUTES.pack(*sizes, *seconds, *nanoseconds, *rest)


def pack_listing(entries: Iterable[tuple[str, int, int]], offset: int, size: int) -> bytes:
    """Pack as many names, inodes and modes as fit into ``size``. ``offset`` is the position of the first."""
    packed = bytearray()
    for position, (name, inode, mode) in enumerate(entries, offset + 1):
        encoded = os.fsencode(name)
        entry = DIRENT.pack(inode, position, len(encoded), mode >> 12) + encoded + bytes(-len(encoded) % 8)
        if len(packed) + len(entry) > size:
            break
        packed += entry
    return bytes(packed)


class Session:
    """One mount of ``path``, from now until it is unmounted. Raises OSError if the mount fails."""

    def __init__(self, path: Path, source: str) -> None:
        options = f"fsname={source},subtype=splitbrain,default_permissions"
        if os.geteuid() == 0:  # a node that is started as root may switch users
            options += ",allow_other"
        here, there = socket.socketpair()
        with here, there:
            done = subprocess.run(
                ["fusermount3", "-o", options, "--", path],
                env=os.environ | {"_FUSE_COMMFD": str(there.fileno())},
                pass_fds=[there.fileno()],
                capture_output=True,
                check=False,
            )
            if done.returncode:
                why = done.stderr.decode(errors="replace").strip()
                raise OSError(why or f"fusermount3 exited with code {done.returncode}")
            there.close()
            [self._device] = socket.recv_fds(here, 1, 1)[1]
        os.set_inheritable(self._device, False)

    def serve(self, handlers: Mapping[int, Handler]) -> None:
        """Answer requests, one at a time, until the session ends."""
        handlers = {Opcode.INIT: self._negotiate, **handlers}
        buffer = memoryview(bytearray(MAX_WRITE + 4096))
        while length := self._receive(buffer):
            opcode, request_id, *caller = IN_HEADER.unpack_from(buffer)
            error, reply = 0, None
            try:
                if opcode in handlers:
                    reply = handlers[opcode](Request._make((*caller, bytes(buffer[IN_HEADER.size : length]))))
                else:
                    error = errno.ENOSYS  # the kernel then does without it, and does not ask again
            except OSError as e:
                error = e.errno or errno.EIO
            except Exception:  # noqa: BLE001 (the nodes' other requests must still be answered)
                traceback.print_exc()
                error = errno.EIO
            if error or reply is not None:
                _send(self._device, -error, request_id, reply or b"")

    def abort(self) -> None:
        """End the session although it is still mounted somewhere. A signal handler may call this."""
        with Path(os.devnull).open("r+b") as nothing:
            os.dup2(nothing.fileno(), self._device, inheritable=False)

    def close(self) -> None:
        os.close(self._device)

    def invalidate(self, node: int, offset: int, length: int) -> None:
        """Remove these bytes' pages from the kernel's cache and from all mappings, before the present request ends.

        The kernel goes through the pages in order, and may have to wait for the last: a write keeps that page locked
        if it is only partly filled. Nobody can read such a page, so it is enough that the kernel has come that far.
        """
        device = os.dup(self._device)

        def notify() -> None:
            _send(device, NOTIFY_INVAL_INODE, 0, INVAL_INODE_OUT.pack(node, offset, length))
            os.close(device)

        thread = threading.Thread(target=notify, daemon=True)
        thread.start()
        times_blocked = 0
        while thread.is_alive() and times_blocked < 3:  # other locks are held only briefly
            thread.join(0.0003)
            times_blocked = times_blocked + 1 if _is_blocked(thread) else 0

    def _receive(self, buffer: memoryview) -> int:
        """Read a request and return its length; 0 at the end of the session."""
        while True:
            try:
                return os.readinto(self._device, buffer)
            except OSError as e:
                if e.errno in (errno.ENODEV, errno.ECONNABORTED):
                    return 0
                if e.errno != errno.ENOENT:  # the request was withdrawn
                    raise

    def _negotiate(self, request: Request) -> bytes:
        readahead, offered = INIT_IN.unpack_from(request.body)
        capabilities = offered & (ASYNC_READ | BIG_WRITES | ASYNC_DIO | MAX_PAGES)
        return INIT_OUT.pack(*VERSION, readahead, capabilities, 0, 0, MAX_WRITE, 1, MAX_WRITE // 4096)


def _send(device: int, code: int, request_id: int, body: bytes) -> None:
    try:
        os.writev(device, [OUT_HEADER.pack(OUT_HEADER.size + len(body), code, request_id), body])
    except OSError as e:
        if e.errno not in (errno.ENOENT, errno.ENODEV):  # the request or the mount is gone
            raise


def _is_blocked(thread: threading.Thread) -> bool:
    """Return whether a thread of this process waits for a lock in the kernel."""
    with suppress(OSError):
        return Path(f"/proc/self/task/{thread.native_id}/stat").read_bytes().rpartition(b") ")[2][:1] == b"D"
    return False
