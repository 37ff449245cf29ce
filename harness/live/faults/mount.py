"""The process that serves one member's folder over FUSE.

Its arguments are FOLDER, LIMBO, SOURCE, WRITE_BACK_S and the pid of the harness. lazyfs.py forks it.

The mount covers FOLDER itself; this process accesses the underlying files through a descriptor opened before
mounting. LIMBO is a directory that holds deleted files until their deletion is durable (unsynced.py). The process
reads commands from stdin and replies on stdout:

| in | out |
|---|---|
| | `mounted`, whenever the folder has been mounted |
| `lose SEED` | `lost` and the losses as JSON; then the folder is mounted again |
| `drop` | the same, but only the pages of failed syncs are lost |
| `trouble JSON` | sets a `DiskTrouble`; then as `count` |
| `restart` | resets the count of syncs; then as `count` |
| `serving 1`, `serving 0` | says whether writes and syncs now count for `has_written`; then as `count` |
| `settled` | resets `has_written`; then as `count` |
| `count` | `counts` and `DiskCounts` as JSON |
| end of input | unmounts the folder and ends |

A single thread serves all FUSE requests, so this process would deadlock if it opened a file through the mount.

libfuse's option ``hard_remove`` stays off, because ``fstat`` fails with it on every unlinked file. unsynced.py keeps
the hidden names out of sight instead. If such a file's directory is removed too, libfuse has no path for the file.
It then passes None to the callbacks that have a descriptor, and fails the other requests itself.
"""

from __future__ import annotations

import ctypes
import errno
import fcntl
import os
import shutil
import signal
import subprocess
import sys
import threading
import time
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import Any

import mfusepy
import msgspec

from harness.live.faults.disk_errors import FaultyDisk
from harness.live.faults.disk_events import DiskEventWriter
from harness.live.faults.intercept import REQUEST
from harness.live.faults.unsynced import HIDDEN, NO_ATIME, PAGE, SYNCHRONOUS, Disk, Lost, pages_of
from harness.planning.random_streams import Streams
from nemeses.fault import DISK_ERROR, RENAME
from nemeses.port import DiskTrouble

CACHE_S = 3600
"""How long the kernel may cache names and attributes: long, as they change only through the kernel."""
NO_TROUBLE = DiskTrouble()
BUSY_S = 20.0
PINNED_S = 2.0
"""how long after an unmount the server waits for the kernel to end its session"""
FALLOC_FL_KEEP_SIZE = 1
RENAME_NOREPLACE = 1
UTIME_NOW, UTIME_OMIT = (1 << 30) - 1, (1 << 30) - 2
STATS = (
    "st_atime",
    "st_ctime",
    "st_gid",
    "st_mode",
    "st_mtime",
    "st_nlink",
    "st_size",
    "st_uid",
    "st_blocks",
)
FILE_SYSTEM = (
    "f_bavail",
    "f_bfree",
    "f_blocks",
    "f_bsize",
    "f_favail",
    "f_ffree",
    "f_files",
    "f_frsize",
    "f_namemax",
)


def say(line: str) -> None:
    sys.stdout.write(line + "\n")
    sys.stdout.flush()


def _expire_cache(fd: int) -> None:
    """Make the kernel drop its cached pages of a file before the next read or stat returns.

    The kernel copies a write into its cache before it asks the server, and may keep the bytes that are rejected.
    After any write it fetches the attributes again, and drops the pages if the modification time has changed.
    A notification could not do this before the reply, because it waits for pages that the write has locked.
    """
    os.utime(fd, ns=(os.fstat(fd).st_atime_ns, time.time_ns()))


class Operations(mfusepy.Operations):  # type: ignore[misc]
    """The FUSE callbacks, which delegate to a ``Disk``."""

    use_ns = True

    def __init__(
        self, disk: Disk, faulty: FaultyDisk, harness: int, on_rename: Callable[[], None] = lambda: None
    ) -> None:
        self._on_rename = on_rename
        self._harness = harness
        self._disk = disk
        self._faulty = faulty
        self._just_hidden: dict[str, str] = {}
        """the old path and the hidden path of a file that the present request has hidden"""

    def _is_troubled(self) -> bool:
        """Return whether a disk fault applies to the present request.

        The harness is exempt, as it writes configuration files. So is a request that names no calling process.
        """
        if self._faulty.trouble == NO_TROUBLE:
            return False
        caller = mfusepy.fuse_get_context()[2]
        return caller != 0 and not self._is_harness(caller)

    def _is_harness(self, thread: int) -> bool:
        return os.path.exists(f"/proc/{self._harness}/task/{thread}")

    def _note_write(self) -> None:
        if self._faulty.awaits_write and not self._is_harness(mfusepy.fuse_get_context()[2]):
            self._faulty.note_write()

    def _check_writable(self, *, needs_space: bool = False) -> None:
        self._note_write()
        if self._is_troubled():
            self._faulty.check_writable(needs_space=needs_space)

    def init(self, _path: str) -> None:
        say("mounted")

    def getattr(self, path: str, fh: int | None = None) -> dict[str, Any]:
        self._just_hidden.clear()  # a later request must look the removed name up before it can rename to it
        found = os.fstat(fh) if fh is not None else os.lstat(self._disk.at(path))
        stats = {name: getattr(found, name) for name in STATS}
        stats["st_nlink"] = self._disk.links(found)
        if stats["st_nlink"] and (not path or HIDDEN.search(path)):
            stats["st_nlink"] += 1  # libfuse subtracts the hidden name
        return stats | {f"st_{n}time": getattr(found, f"st_{n}time_ns") for n in "acm"}

    def statfs(self, path: str) -> dict[str, int]:
        found = os.statvfs(self._disk.at(path))
        free = {"f_bavail": 0, "f_bfree": 0} if self._faulty.is_full else {}
        return {name: getattr(found, name) for name in FILE_SYSTEM} | free

    def _give_to_caller(self, path: str) -> None:
        """Change the owner of a newly created file to the user who made the FUSE request."""
        uid, gid, _ = mfusepy.fuse_get_context()
        if uid != os.geteuid():
            self.chown(path, uid, gid)

    # --- file contents

    def create(self, path: str, mode: int, flags: int) -> int:
        self._check_writable()
        fd = self._disk.open(path, flags | os.O_CREAT, mode)
        self._give_to_caller(path)
        return fd

    def open(self, path: str, flags: int) -> int:
        return self._disk.open(path, flags)

    def read(self, _path: str, size: int, offset: int, fh: int) -> bytes:
        fcntl.fcntl(fh, fcntl.F_SETFL, 0)
        try:
            return os.pread(fh, size, offset)
        finally:
            fcntl.fcntl(fh, fcntl.F_SETFL, NO_ATIME)

    def write(self, data: bytes, offset: int, fh: int, *, is_synchronous: bool) -> int:
        """Serve a program's write. Only ``Session.write`` calls this."""
        self._note_write()
        disk = self._faulty if self._is_troubled() else self._disk
        is_complete = False
        try:
            written = disk.write(fh, data, offset)
            if is_synchronous:
                disk.sync(fh, data_only=True)
            is_complete = written == len(data)
        finally:
            if not is_complete:
                _expire_cache(fh)
        return written

    def write_back(self, data: bytes, offset: int, fh: int) -> int:
        """Accept mapped pages from the kernel's cache, whatever the present fault is.

        The program's stores have already succeeded, so an error would lose them silently. A real file system raises
        SIGBUS at the store, which a FUSE server never sees. O_SYNC does not apply to stores.
        """
        self._note_write()
        return self._disk.write(fh, data, offset)

    def truncate(self, path: str, length: int, fh: int | None = None) -> int:
        self._check_writable()
        if fh is not None:
            self._disk.truncate(fh, length)
            return 0
        own = self._disk.open(path, os.O_RDWR)
        try:
            self._disk.truncate(own, length)
        finally:
            self._disk.close(own)
        return 0

    def fallocate(self, _path: str, mode: int, offset: int, size: int, fh: int) -> int:
        if mode & ~FALLOC_FL_KEEP_SIZE:
            raise mfusepy.FuseOSError(errno.EOPNOTSUPP)
        if self._is_troubled():
            self._faulty.check_writable(needs_space=self._faulty.room(fh, offset) < size)
        self._disk.allocate(fh, offset, size, keeps_size=bool(mode))
        return 0

    def bypass_cache(self, path: str, size: int, offset: int) -> None:
        """Prepare a read with O_DIRECT, which sees what is on the disk."""
        self._disk.evict(path, pages_of(offset, size))

    def removexattr(self, path: str, name: str) -> int:
        """Obey a request of ``intercept.pass_on``. There are no extended attributes."""
        match name.removeprefix(REQUEST).split("."):
            case ["sync"]:
                self._disk.sync_all()
            case ["evict", offset, length]:
                self._advise_eviction(path, int(offset), int(length))
            case _:
                raise mfusepy.FuseOSError(errno.EOPNOTSUPP)
        return 0

    def _advise_eviction(self, path: str, offset: int, length: int) -> None:
        """POSIX_FADV_DONTNEED spares a page that it covers only in part, unless the file ends there."""
        is_to_end = not length or offset + length == os.stat(self._disk.at(path)).st_size
        end = sys.maxsize if is_to_end else offset + length
        self._disk.evict(path, range(-(-offset // PAGE), end // PAGE))

    def fsync(self, _path: str, datasync: int, fh: int) -> int:
        self._note_write()
        (self._faulty if self._is_troubled() else self._disk).sync(fh, data_only=bool(datasync))
        return 0

    def release(self, _path: str, fh: int) -> int:
        self._disk.close(fh)
        return 0

    # --- directory entries

    def readdir(self, path: str, _fh: int) -> list[str]:
        return [".", "..", *os.listdir(self._disk.at(path))]

    def fsyncdir(self, path: str | None, _datasync: int, _fh: int) -> int:
        self._note_write()
        if path is not None:
            self._disk.sync_folder(path)
        return 0

    def mkdir(self, path: str, mode: int) -> int:
        self._check_writable(needs_space=True)
        self._disk.mkdir(path, mode)
        self._give_to_caller(path)
        return 0

    def mknod(self, path: str, mode: int, device: int) -> int:
        self._check_writable()
        self._disk.mknod(path, mode, device)
        self._give_to_caller(path)
        return 0

    def rmdir(self, path: str) -> int:
        self._check_writable()
        self._disk.rmdir(path)
        return 0

    def unlink(self, path: str) -> int:
        if not HIDDEN.search(path):  # closing the file removes a hidden name
            self._check_writable()
            self._disk.unlink(path)
        return 0

    def rename(self, old: str, new: str) -> int:
        """For an open file, libfuse turns an unlink into one call of this method, and a replacement into two."""
        hidden = self._just_hidden.pop(new, "")
        if not hidden:  # a fault that begins between the two calls must not separate them
            self._check_writable()
        if HIDDEN.search(new):
            self._disk.hide(old, new)
            self._just_hidden = {old: new}
            return 0
        self._disk.rename(old, new, hidden=hidden)
        self._on_rename()
        return 0

    def link(self, target: str, source: str) -> int:
        self._check_writable()
        self._disk.link(target, source)
        return 0

    def symlink(self, target: str, source: str) -> int:
        self._check_writable()
        self._disk.symlink(target, source)
        self._give_to_caller(target)
        return 0

    def readlink(self, path: str) -> str:
        return os.readlink(self._disk.at(path))

    # --- attributes (durable immediately)

    def chmod(self, path: str, mode: int) -> int:
        os.chmod(self._disk.at(path), mode)
        return 0

    def chown(self, path: str, uid: int, gid: int) -> int:
        os.chown(self._disk.at(path), uid, gid, follow_symlinks=False)
        return 0

    def utimens(self, path: str, times: tuple[int, int] | None = None) -> int:
        found, now = os.lstat(self._disk.at(path)), time.time_ns()
        accessed, changed = times or (UTIME_NOW, UTIME_NOW)
        accessed = {UTIME_NOW: now, UTIME_OMIT: found.st_atime_ns}.get(accessed, accessed)
        changed = {UTIME_NOW: now, UTIME_OMIT: found.st_mtime_ns}.get(changed, changed)
        os.utime(self._disk.at(path), ns=(accessed, changed), follow_symlinks=False)
        return 0


class Session(mfusepy.FUSE):  # type: ignore[misc]
    """Looks at the flags and descriptors that mfusepy hides.

    A program may set O_DIRECT after it has opened a file. Only a flag identifies the write-back of mapped pages,
    because the kernel may send it with the pid of the program or of a kernel thread. A write is synchronous by its
    own flags: those of the descriptor lack RWF_DSYNC, and no sync follows a direct write through AIO or io_uring.
    """

    def read(self, path: bytes | None, buffer: Any, size: int, offset: int, info: Any) -> Any:
        if path is not None and info.contents.flags & os.O_DIRECT:
            self.operations.bypass_cache(os.fsdecode(path), size, offset)
        return super().read(path, buffer, size, offset, info)

    def write(self, _path: bytes | None, buffer: Any, size: int, offset: int, info: Any) -> Any:
        data, fh = ctypes.string_at(buffer, size), info.contents.fh
        if info.contents.writepage:
            return self.operations.write_back(data, offset, fh)
        is_synchronous = bool(info.contents.flags & SYNCHRONOUS)
        return self.operations.write(data, offset, fh, is_synchronous=is_synchronous)

    def truncate_fuse_3(self, path: bytes | None, length: int, info: Any) -> Any:
        if path is None:
            return self.ftruncate(path, length, info)
        return super().truncate_fuse_3(path, length, info)

    def rename_fuse_3(self, old: bytes, new: bytes, flags: int) -> Any:
        if flags & ~RENAME_NOREPLACE:  # the kernel enforces that flag. An exchange would destroy its target
            raise mfusepy.FuseOSError(errno.EINVAL)
        return super().rename_fuse_3(old, new, flags)


class Mount:
    """The FUSE server of one folder. It remounts after each simulated power loss and exits when stdin closes."""

    def __init__(self, folder: Path, limbo: Path, source: str, write_back_s: float, harness: int) -> None:
        self._harness = harness
        self._folder = folder
        self._limbo = limbo
        self._source = source
        self._below = os.open(folder, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
        self._disk = Disk(f"/proc/self/fd/{self._below}", limbo, write_back_s)
        self._events = DiskEventWriter(folder.parent)
        self._faulty = FaultyDisk(self._disk, partial(self._events.write, DISK_ERROR))
        self._loss: Callable[[], Lost] | None = None
        """what happens between the present session and the next one; None: there is no next one"""
        self._ended, self._interrupted = threading.Event(), False

    def serve(self) -> None:
        threading.Thread(target=self._listen, daemon=True).start()
        while True:
            self._loss = None
            self._serve_session()
            if self._loss is None:
                break
            lost = self._loss()
            say(f"lost {msgspec.json.encode(lost).decode()}")
        shutil.rmtree(self._limbo, ignore_errors=True)

    def _serve_session(self) -> None:
        """Mount the directory, and serve it until it is unmounted."""
        # A node started as root may switch users, so open the mount to all users, subject to file permissions.
        users = {"allow_other": True, "default_permissions": True} if os.geteuid() == 0 else {}
        self._ended, self._interrupted = threading.Event(), False
        try:
            Session(
                Operations(self._disk, self._faulty, self._harness, partial(self._events.write, RENAME)),
                str(self._folder),
                foreground=True,
                nothreads=True,
                fsname=self._source,
                subtype="splitbrain",
                kernel_cache=True,
                attr_timeout=CACHE_S,
                entry_timeout=CACHE_S,
                ac_attr_timeout=CACHE_S,
                **users,
            )
        except RuntimeError:
            if not self._interrupted:
                raise
        finally:
            self._ended.set()

    def _listen(self) -> None:
        for line in sys.stdin:
            self._obey(*line.split(maxsplit=1))
        self._loss = None
        self._unmount("-z")

    def _obey(self, command: str, argument: str = "") -> None:
        if command == "lose":
            self._loss = partial(self._disk.lose, Streams(int(argument)).stream("unsynced"))
            self._unmount()
            return
        if command == "drop":
            self._loss = self._disk.drop_cache
            self._unmount()
            return
        if command == "trouble":
            self._faulty.set(msgspec.json.decode(argument, type=DiskTrouble))
        elif command == "restart":
            self._faulty.reset_syncs()
        elif command == "serving":
            self._faulty.is_serving = bool(int(argument))
        elif command == "settled":
            self._faulty.forget_writes()
        say(f"counts {msgspec.json.encode(self._faulty.counts()).decode()}")

    def _unmount(self, *how: str) -> None:
        """Unmount the folder, retrying for up to ``BUSY_S`` while it is busy."""
        deadline, ended = time.monotonic() + BUSY_S, self._ended
        while True:
            done = subprocess.run(
                ["fusermount3", "-u", *how, str(self._folder)], capture_output=True, text=True, check=False
            )
            if done.returncode == 0:
                break
            if time.monotonic() > deadline:
                sys.stderr.write(f"{self._folder}: {done.stderr.strip()}\n")
                os._exit(errno.EBUSY)
            time.sleep(0.01)
        # A mount namespace that was created meanwhile, as for a container, has a copy that keeps the session alive.
        if not ended.wait(PINNED_S):
            self._interrupted = True
            signal.pthread_kill(
                threading.main_thread().ident or 0, signal.SIGTERM
            )  # libfuse ends the session


def main(arguments: list[str]) -> None:
    folder, limbo, source, write_back_s, harness = arguments
    os.setsid()
    Mount(Path(folder), Path(limbo), source, float(write_back_s), int(harness)).serve()
    os._exit(0)  # freeing the objects of the process that it was forked from would only copy their pages
