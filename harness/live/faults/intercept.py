"""Runs an unmodified program, and can hold one of its threads just before a file operation, a log line or a send.

Its arguments are ``CONTROL_FD DATA_FOLDER FLAGS COMMAND...``, and ``SCRIPT`` in points.py is its command.

A seccomp filter passes those system calls to this standalone script, which names each one: a *crash point*. It
reports the point on the socket ``CONTROL_FD``. The thread waits for the answer, while the other threads run on.
With ``locks`` among the comma-separated ``FLAGS``, the calls that lock and map files are points too. ``CACHE_CALLS``
are never points. With ``trace``, file_log.py records the file operations.

A log line is named by its first ten words, without numbers, dates, paths, class names and anything in brackets.
A held thread keeps its locks, including the logger's.

A rename within the data folder has a second point, ``after rename PATH``. The kernel cannot hold a thread after a
call, so while that point is reported, this script renames the file itself, and later gives the thread the result.

| line | from | meaning |
|---|---|---|
| `ID POINT` | this script | a thread waits at a point |
| `go ID` | the harness | let the thread continue |
| `mute ID` | the harness | let it continue, and stop reporting its point |
| `rest ID` | the harness | let it continue, and stop naming and reporting all points |
| `unmute` | the harness | report all points again |

The script is the program's parent, because the kernel may let only an ancestor read its memory. It ends as the
program does, and leaves a copy of itself to any processes that outlive the program. Without arguments it checks that
it can work on this machine, and otherwise prints the reason.
"""

from __future__ import annotations

import ctypes
import errno
import fcntl
import os
import re
import select
import signal
import socket
import struct
import sys
import threading
import warnings
from contextlib import suppress
from queue import SimpleQueue

from splitbrain_io.log_lines import template

TYPE_CHECKING = False  # to import ``typing`` would delay each start of a node
if TYPE_CHECKING:
    from typing import NoReturn

    from harness.live.faults.file_log import FileLog

CALLS = (
    # name, number on x86-64, number on arm64, verb, position of the descriptor, position of the path
    ("write", 1, 64, "write", 0, None),
    ("pwrite64", 18, 68, "write", 0, None),
    ("writev", 20, 66, "write", 0, None),
    ("pwritev", 296, 70, "write", 0, None),
    ("pwritev2", 328, 287, "write", 0, None),
    ("sendfile", 40, 71, "write", 0, None),
    ("copy_file_range", 326, 285, "write", 2, None),
    ("sendto", 44, 206, "send", 0, None),
    ("sendmsg", 46, 211, "send", 0, None),
    ("sendmmsg", 307, 269, "send", 0, None),
    ("fsync", 74, 82, "sync", 0, None),
    ("fdatasync", 75, 83, "sync", 0, None),
    ("msync", 26, 227, "sync", None, None),
    ("ftruncate", 77, 46, "truncate", 0, None),
    ("truncate", 76, 45, "truncate", None, 0),
    ("fallocate", 285, 47, "allocate", 0, None),
    ("open", 2, None, "create", None, 0),
    ("openat", 257, 56, "create", 0, 1),
    ("creat", 85, None, "create", None, 0),
    ("mkdir", 83, None, "create", None, 0),
    ("mkdirat", 258, 34, "create", 0, 1),
    ("link", 86, None, "link", None, 1),
    ("linkat", 265, 37, "link", 2, 3),
    ("rename", 82, None, "rename", None, 0),
    ("renameat", 264, 38, "rename", 0, 1),
    ("renameat2", 316, 276, "rename", 0, 1),
    ("unlink", 87, None, "delete", None, 0),
    ("unlinkat", 263, 35, "delete", 0, 1),
    ("rmdir", 84, None, "delete", None, 0),
)
LOCKING_CALLS = (
    ("fcntl", 72, 25, "lock", 0, None),
    ("flock", 73, 32, "lock", 0, None),
    ("mmap", 9, 222, "map", 4, None),
    ("munmap", 11, 215, "unmap", None, None),
)
CACHE_CALLS = (("sync", 162, 81), ("syncfs", 306, 267), ("fadvise64", 221, 223))
"""the calls that write or drop cached pages, and that the kernel does not pass on to a FUSE server"""
FILE_CALLS = (
    # name, number on x86-64, number on arm64, position of the directory's descriptor, position of the path
    ("open", 2, None, None, 0),
    ("openat", 257, 56, 0, 1),
    ("openat2", 437, 437, 0, 1),
    ("execve", 59, 221, None, 0),
    ("execveat", 322, 281, 0, 1),
    ("stat", 4, None, None, 0),
    ("lstat", 6, None, None, 0),
    ("newfstatat", 262, 79, 0, 1),
    ("statx", 332, 291, 0, 1),
    ("access", 21, None, None, 0),
    ("faccessat", 269, 48, 0, 1),
    ("faccessat2", 439, 439, 0, 1),
)
"""the calls that may read, execute or look for a file, for the option ``trace_files``"""
NOT_READING = os.O_WRONLY | os.O_PATH
REQUEST = "user.splitbrain."
"""mount.py takes the removal of an extended attribute with this prefix as a request. Elsewhere it does nothing."""
MACHINES = {"x86_64": (0, 0xC000003E, 317), "aarch64": (1, 0xC00000B7, 277)}
"""machine -> its column of numbers in ``CALLS``, its AUDIT_ARCH value, and its number of seccomp(2)"""
FLAGS_AT = {"open": 1, "openat": 2}
"""the position of the flags of calls that count only if they may create or truncate a file"""
RENAMES = {"rename": ((None, 0), (None, 1)), "renameat": ((0, 1), (2, 3)), "renameat2": ((0, 1), (2, 3))}
"""the positions of the directory's descriptor and of the path, for the old name and for the new one"""
TWO_PATHS = {**RENAMES, "link": RENAMES["rename"], "linkat": RENAMES["renameat"]}
TRACED = frozenset(("write", "sync", "truncate", "allocate", "create", "link", "rename", "delete"))
AFTER = "after "
RWF_SYNCS = 2 | 4
"""the flags RWF_DSYNC and RWF_SYNC of pwritev2(2)"""
LOCK_COMMANDS = (6, 7, 37, 38)
"""the commands of fcntl(2) that take or release a lock: F_SETLK, F_SETLKW, F_OFD_SETLK and F_OFD_SETLKW"""
MAP_ANONYMOUS = 0x20
Call = tuple[str, str, int | None, int | None]
"""the name, verb and positions of a row of ``CALLS``"""

# from linux/filter.h, linux/seccomp.h and linux/prctl.h
LOAD, IF_EQUAL, IF_ANY_BIT, RETURN = 0x20, 0x15, 0x45, 0x06
NUMBER, ARCHITECTURE, ARGUMENTS = 0, 4, 16
ALLOW, NOTIFY = 0x7FFF0000, 0x7FC00000
Instruction = tuple[int, int, int, int]
"""an operation, the instructions to skip if it is true and if it is false, and an operand"""
_ALLOWED = (RETURN, 0, 0, ALLOW)
_NOTIFIED = (RETURN, 0, 0, NOTIFY)
SET_MODE_FILTER, NEW_LISTENER, WAIT_KILLABLE_RECV, CONTINUE = 1, 8, 32, 1
RECEIVE, SEND, SET_FLAGS, SYNC_WAKE_UP = 0xC0502100, 0xC0182101, 0x40082104, 1
NOTIFICATION, RESPONSE = struct.Struct("QIIiIQ6Q"), struct.Struct("QqiI")
PR_SET_DUMPABLE, PR_SET_NO_NEW_PRIVS = 4, 38
PIDFD_OPEN, PIDFD_GETFD, AT_FDCWD = 434, 438, -100

EPHEMERAL_PORT = 32768
LINE_BYTES, PATH_BYTES, CACHED_MAX = 400, 4096, 10_000
NUMBERED = re.compile(r"[A-Za-z0-9]*\d[A-Za-z0-9]*")
RANDOM = re.compile(
    r"(?:(?<=tmp)|(?<=temp))[._-]?\w{6,8}\b|(?<=[._-])(?=\w*[a-z])(?=\w+[A-Z])[A-Za-z]{6}\b", re.ASCII
)
"""the random part of a temporary name: what follows ``tmp``, or six letters of mixed case as from mkstemp(3)"""
TIMESTAMPED = re.compile(rb"[ -~]{0,60}\d\d:\d\d:\d\d[^\0]*\Z")

_libc = ctypes.CDLL(None, use_errno=True)


def calls_of(machine: str, *, locks: bool = False) -> dict[int, Call]:
    """Return the intercepted system calls by their numbers on that machine."""
    rows = (*CALLS, *LOCKING_CALLS) if locks else CALLS
    numbered = (
        ((x86, arm)[MACHINES[machine][0]], (name, verb, fd, path)) for name, x86, arm, verb, fd, path in rows
    )
    return {number: call for number, call in numbered if number is not None}


def cache_calls_of(machine: str) -> dict[int, str]:
    return {(x86, arm)[MACHINES[machine][0]]: name for name, x86, arm in CACHE_CALLS}


def file_calls_of(machine: str) -> dict[int, tuple[str, int | None, int]]:
    numbered = (
        ((x86, arm)[MACHINES[machine][0]], (name, fd, path)) for name, x86, arm, fd, path in FILE_CALLS
    )
    return {number: call for number, call in numbered if number is not None}


def is_known_machine() -> bool:
    return os.uname().machine in MACHINES and sys.maxsize >= 1 << 32


def filter_of(machine: str, *, locks: bool = False, points: bool = True) -> list[Instruction]:
    """Return the BPF program that passes the intercepted calls on. Without ``points``, only ``CACHE_CALLS``."""
    names = {number: call[0] for number, call in calls_of(machine, locks=locks).items()} if points else {}
    names |= cache_calls_of(machine)
    return _program(machine, {number: _by_arguments(name) for number, name in names.items()})


def file_filter_of(machine: str, *, cache_calls: bool) -> list[Instruction]:
    """Return the BPF program that passes ``FILE_CALLS`` on, and optionally ``CACHE_CALLS``."""
    rules = {number: _by_arguments(name) for number, name in cache_calls_of(machine).items() if cache_calls}
    for number, (name, _, _) in file_calls_of(machine).items():
        rules[number] = [_NOTIFIED]
        if name in FLAGS_AT:
            rules[number] = [_argument(FLAGS_AT[name]), (IF_ANY_BIT, 1, 0, NOT_READING), _NOTIFIED, _ALLOWED]
    return _program(machine, rules)


def _program(machine: str, rules: dict[int, list[Instruction]]) -> list[Instruction]:
    """Return a BPF program that applies the instructions for each call's number, and allows other calls."""
    code = [
        (LOAD, 0, 0, ARCHITECTURE),
        (IF_EQUAL, 1, 0, MACHINES[machine][1]),
        _ALLOWED,
        (LOAD, 0, 0, NUMBER),
    ]
    for number, then in rules.items():
        code += [(IF_EQUAL, 0, len(then), number), *then]
    return [*code, _ALLOWED]


def _by_arguments(call: str) -> list[Instruction]:
    """Return the instructions that decide whether a call of this name is intercepted."""
    if call in FLAGS_AT:
        return [_argument(FLAGS_AT[call]), (IF_ANY_BIT, 0, 1, os.O_CREAT | os.O_TRUNC), _NOTIFIED, _ALLOWED]
    if call == "mmap":
        return [_argument(3), (IF_ANY_BIT, 1, 0, MAP_ANONYMOUS), _NOTIFIED, _ALLOWED]
    if call == "fadvise64":
        return [_argument(3), (IF_EQUAL, 0, 1, os.POSIX_FADV_DONTNEED), _NOTIFIED, _ALLOWED]
    if call == "fcntl":
        tests = [step for command in LOCK_COMMANDS for step in ((IF_EQUAL, 0, 1, command), _NOTIFIED)]
        return [_argument(1), *tests, _ALLOWED]
    return [_NOTIFIED]


def _argument(position: int) -> Instruction:
    return LOAD, 0, 0, ARGUMENTS + 8 * position


def install_filter(code: list[Instruction]) -> int:
    """Filter this thread and its future children. Return the descriptor that receives their calls."""
    machine = os.uname().machine
    program = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *one) for one in code))
    header = struct.pack("HP", len(code), ctypes.addressof(program))
    arguments = (MACHINES[machine][2], SET_MODE_FILTER, NEW_LISTENER | WAIT_KILLABLE_RECV, header)
    if (listener := _libc.syscall(*arguments)) < 0:  # without privileges, a process must renounce them first
        _libc.prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0)
        listener = _libc.syscall(*arguments)
    return _checked(listener)


def receive(listener: int) -> tuple[int, int, int, list[int]]:
    """Return the id, thread, number and arguments of a waiting call. Raises OSError if it was interrupted."""
    notification = bytearray(NOTIFICATION.size)
    fcntl.ioctl(listener, RECEIVE, notification)
    ident, tid, _, number, _, _, *arguments = NOTIFICATION.unpack(notification)
    return ident, tid, number, arguments


def release(listener: int, ident: int, error: int | None = None) -> None:
    """Let a call continue, unless its thread has died. If it was made for the thread, ``error`` is its errno or 0."""
    response = (0, CONTINUE) if error is None else (-error, 0)
    try:  # noqa: SIM105  ``suppress`` would be a large part of the cost
        fcntl.ioctl(listener, SEND, RESPONSE.pack(ident, 0, *response))
    except OSError:
        pass


def pass_on(data: str, tid: int, number: int, arguments: list[int]) -> None:
    """Tell the FUSE server of the directory ``data``, if there is one, about one of ``CACHE_CALLS``.

    Without the mount, the directory would be on its parent's file system, so a ``syncfs`` there counts too.
    """
    call = cache_calls_of(os.uname().machine)[number]
    file = f"/proc/{tid}/fd/{_as_int(arguments[0])}"
    with suppress(OSError):  # the descriptor is bad or belongs to another file system, or the thread has died
        if call == "fadvise64":
            os.removexattr(file, f"{REQUEST}evict.{arguments[1]}.{arguments[2]}")
        elif os.path.ismount(data) and (call == "sync" or _may_share_device(file, data)):
            fd = os.open(data, os.O_RDONLY)
            _libc.syncfs(fd)  # so that the kernel hands over the mapped pages first
            os.close(fd)
            os.removexattr(data, f"{REQUEST}sync")


def file_of(tid: int, number: int, arguments: list[int]) -> str:
    """Return the absolute path that one of ``FILE_CALLS`` names; "" for a write. Raises OSError, OverflowError."""
    call, fd_at, path_at = file_calls_of(os.uname().machine)[number]
    if call == "openat2" and int.from_bytes(_read(tid, arguments[2], 8), sys.byteorder) & NOT_READING:
        return ""
    path = os.fsdecode(_read(tid, arguments[path_at], PATH_BYTES).partition(b"\0")[0])
    if os.path.isabs(path):
        return path
    fd = AT_FDCWD if fd_at is None else _as_int(arguments[fd_at])
    start = os.readlink(f"/proc/{tid}/cwd" if fd == AT_FDCWD else f"/proc/{tid}/fd/{fd}")
    return os.path.join(start, path) if path else start  # fexecve(3) passes only a descriptor


def _may_share_device(file: str, data: str) -> bool:
    try:
        return os.stat(file).st_dev in (os.stat(data).st_dev, os.stat(f"{data}/..").st_dev)
    except PermissionError:  # the process hides its descriptors
        return True


def _as_int(argument: int) -> int:
    """Return the C ``int`` in the lower half of a call's argument."""
    return (argument + (1 << 31)) % (1 << 32) - (1 << 31)


def _checked(result: int) -> int:
    if result < 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
    return result


def _spawn(command: list[str], *, locks: bool = False) -> tuple[int, int]:
    """Start the program under the filter. Return the filter's descriptor and the program's pid. Raises OSError.

    The filter stays with a thread of its own, and spares the main one. Nobody answers that thread's calls yet, so it
    must make none that are intercepted. Both posix_spawn(3) and the end of a thread unmap memory.
    """
    with open("/proc/self/environ", "rb") as file:  # Python may have added a locale to ``os.environ``
        environment = dict(entry.partition(b"=")[::2] for entry in file.read().split(b"\0") if entry)
    outcome: SimpleQueue[tuple[int, int] | OSError] = SimpleQueue()

    def start() -> None:
        try:
            listener = install_filter(filter_of(os.uname().machine, locks=locks))
            child = os.fork()
        except OSError as e:
            outcome.put(e)
            return
        if child == 0:
            _become(command, environment)
        outcome.put((listener, child))
        threading.Event().wait()

    warnings.simplefilter("ignore", DeprecationWarning)  # about forking a process that has threads
    threading.Thread(target=start, daemon=True).start()
    started = outcome.get()
    if isinstance(started, OSError):
        raise started
    return started


def _become(command: list[str], environment: dict[bytes, bytes]) -> NoReturn:
    """Replace this process by the program."""
    try:
        for ignored in (signal.SIGPIPE, signal.SIGXFSZ):  # by Python
            _libc.signal(ignored, None)
        signal.pthread_sigmask(signal.SIG_SETMASK, ())
        os.execvpe(command[0], command, environment)  # noqa: S606
    except OSError as e:
        os.write(2, os.fsencode(f"error: cannot run {command[0]}: {e.strerror}\n"))
    finally:
        os._exit(1)


class Namer:
    """Names system calls, so that a point has the same name on every node and in every run."""

    def __init__(self, data: str) -> None:
        self._data = os.path.realpath(data) + "/"
        self._log = os.readlink("/proc/self/fd/2")
        self._calls = calls_of(os.uname().machine, locks=True)
        self._names: dict[str, str] = {}
        """what descriptors refer to -> its part in the name of a point"""
        self._points: dict[tuple[int, str], str] = {}
        """a call's number and what its descriptor refers to -> its point, if nothing else decides that"""

    def point(self, tid: int, number: int, arguments: list[int]) -> str:
        """Return the point at which thread ``tid`` waits, or "" if its call is none. Raises OSError."""
        call, verb, fd_at, path_at = self._calls[number]
        if call in ("msync", "munmap"):
            name = self._file(_mapped_file(tid, arguments[0]))
            return name and f"{verb} {name}"
        fd = AT_FDCWD if fd_at is None else _as_int(arguments[fd_at])
        target = os.readlink(f"/proc/{tid}/cwd" if fd == AT_FDCWD else f"/proc/{tid}/fd/{fd}")
        if (known := self._points.get((number, target))) is not None:
            return known
        if path_at is not None:
            path = os.fsdecode(_read(tid, arguments[path_at], PATH_BYTES).partition(b"\0")[0])
            name = self._file(os.path.realpath(os.path.join(target, path)))
            return name and f"{verb} {name}"
        may_log = call in ("write", "writev") and (target == self._log or "log" in os.path.basename(target))
        if may_log:
            line = _written(tid, call, *arguments[1:3])
            if target == self._log or TIMESTAMPED.match(line):  # otherwise it may be a write-ahead log
                words = template(line)
                return words and f"log {words}"
        if verb == "lock" and _unlocks(tid, call, arguments):
            verb = "unlock"
        is_socket = target.startswith("socket:")
        if target not in self._names:
            if len(self._names) > CACHED_MAX:
                self._names.clear()
                self._points.clear()
            self._names[target] = _connection(tid, fd) if is_socket else self._file(target)
        name = self._names[target]
        point = name and f"{'send' if is_socket else verb} {name}"
        if not may_log and verb not in ("lock", "unlock"):
            self._points[number, target] = point
        return point

    def rename(self, tid: int, number: int, arguments: list[int]) -> int | None:
        """Rename a file for a thread, and return the errno or 0; None if it must do that itself."""
        call = self._calls[number][0]
        try:
            old, new = (_path_for_others(tid, arguments, *positions) for positions in RENAMES[call])
        except OSError, OverflowError:
            return None
        if not all(self._file(os.path.realpath(os.path.dirname(path))) for path in (old, new)):
            return None
        flags = _as_int(arguments[4]) if call == "renameat2" else 0
        renameat2 = next(number for number, row in self._calls.items() if row[0] == "renameat2")
        result = _libc.syscall(renameat2, AT_FDCWD, os.fsencode(old), AT_FDCWD, os.fsencode(new), flags)
        return ctypes.get_errno() if result else 0

    def trace(self, log: FileLog, tid: int, number: int, arguments: list[int]) -> None:
        """Add a call at a point to the log. Raises OSError, OverflowError."""
        call, verb, fd_at, path_at = self._calls[number]
        if path_at is not None:
            places = TWO_PATHS.get(call) or [(fd_at, path_at)]
            log.note(tid, verb, [os.path.realpath(_path_for_others(tid, arguments, *at)) for at in places])
        elif call == "msync":
            log.note(tid, verb, [_mapped_file(tid, arguments[0])])
        elif fd_at is not None:
            fd = _as_int(arguments[fd_at])
            has_flag = call == "pwritev2" and bool(arguments[5] & RWF_SYNCS)
            is_durable = verb == "write" and (has_flag or _syncs_writes(tid, fd))
            log.note(tid, verb, [os.readlink(f"/proc/{tid}/fd/{fd}")], is_durable=is_durable)

    def _file(self, path: str) -> str:
        """Return the path within the data folder, with ``#`` for numbered and random words; "" if it is outside."""
        if not (path + "/").startswith(self._data):
            return ""
        return file_pattern(path[len(self._data) :].removesuffix(" (deleted)"))


def file_pattern(path: str) -> str:
    """Return the part of a point's name that stands for a relative path, and for all others of its kind."""
    name = NUMBERED.sub("#", RANDOM.sub("#", path))
    return "".join(c if c.isprintable() else "?" for c in name) or "."


def _path_for_others(tid: int, arguments: list[int], fd_at: int | None, path_at: int) -> str:
    """Return a call's path in a form that means the same file to this process. Raises OSError, OverflowError."""
    path = os.fsdecode(_read(tid, arguments[path_at], PATH_BYTES).partition(b"\0")[0])
    fd = AT_FDCWD if fd_at is None else _as_int(arguments[fd_at])
    return os.path.join(f"/proc/{tid}/cwd" if fd == AT_FDCWD else f"/proc/{tid}/fd/{fd}", path)


def _syncs_writes(tid: int, fd: int) -> bool:
    """Return whether a file was opened with O_DSYNC, or with O_SYNC, which includes it."""
    with open(f"/proc/{tid}/fdinfo/{fd}", "rb") as info:
        return any(int(line.split()[1], 8) & os.O_DSYNC for line in info if line.startswith(b"flags:"))


def _read(tid: int, address: int, size: int) -> bytes:
    memory = os.open(f"/proc/{tid}/mem", os.O_RDONLY)
    try:
        return os.pread(memory, size, address)
    finally:
        os.close(memory)


def _written(tid: int, call: str, address: int, size: int) -> bytes:
    """Return the beginning of what a call of ``write`` or ``writev`` writes."""
    parts = [(address, size)]
    if call == "writev":
        parts = list(struct.iter_unpack("QQ", _read(tid, address, 16 * min(size, 4))))
    return b"".join(_read(tid, at, min(length, LINE_BYTES)) for at, length in parts if length)


def _unlocks(tid: int, call: str, arguments: list[int]) -> bool:
    """Return whether a call of ``flock`` or ``fcntl`` releases its lock."""
    if call == "flock":
        return bool(arguments[1] & fcntl.LOCK_UN)
    [kind] = struct.unpack("h", _read(tid, arguments[2], 2))
    return bool(kind == fcntl.F_UNLCK)


def _mapped_file(tid: int, address: int) -> str:
    with open(f"/proc/{tid}/maps", errors="surrogateescape") as maps:
        for line in maps:
            span, *fields = line.rstrip("\n").split(maxsplit=5)
            if int(span.partition("-")[0], 16) <= address < int(span.partition("-")[2], 16):
                return fields[-1]
    return ""


def _connection(tid: int, fd: int) -> str:
    """Name a network socket by the port that is the same in every run; "" for other sockets."""
    with open(f"/proc/{tid}/status", "rb") as status:
        pid = next(int(line.split()[1]) for line in status if line.startswith(b"Tgid"))
    process = _checked(_libc.syscall(PIDFD_OPEN, pid, 0))
    try:
        copy = _checked(_libc.syscall(PIDFD_GETFD, process, fd, 0))
    finally:
        os.close(process)
    with socket.socket(fileno=copy) as own:
        if own.family not in (socket.AF_INET, socket.AF_INET6):
            return ""
        if 0 < (port := own.getsockname()[1]) < EPHEMERAL_PORT:
            return f"from port {port}"
        if own.type == socket.SOCK_STREAM and (port := own.getpeername()[1]) < EPHEMERAL_PORT:
            return f"to port {port}"
    return "on another port"


class Supervisor:
    """Receives the program's system calls, and lets them continue when the harness says so."""

    def __init__(
        self, listener: int, control: socket.socket, namer: Namer, data: str, log: FileLog | None = None
    ) -> None:
        self._log = log
        self._data = data
        self._cache_calls = cache_calls_of(os.uname().machine)
        self._listener = listener
        self._control = control
        self._namer = namer
        self._waiting: dict[int, str] = {}
        self._renames: dict[int, tuple[int, int, list[int]]] = {}
        """the thread, number and arguments of each rename that waits at its first point"""
        self._errors: dict[int, int] = {}
        """the result of each rename that waits at its second point"""
        self._muted: set[str] = set()
        self._is_resting = False
        self._partial = b""

    def serve(self, child: int | None) -> bool:
        """Serve until ``child`` has exited or, without one, all processes have. Return False if the harness goes."""
        _libc.ioctl(self._listener, SET_FLAGS, SYNC_WAKE_UP)  # faster, from Linux 6.6 on
        poll = select.poll()
        for fd in (self._control.fileno(), self._listener):  # an earlier ``unmute`` must come first
            poll.register(fd, select.POLLIN)
        if child is not None:
            poll.register(_checked(_libc.syscall(PIDFD_OPEN, child, 0)), select.POLLIN)
        with suppress(ConnectionError):
            while True:
                for fd, events in poll.poll():
                    if fd == self._listener and events & select.POLLIN:
                        self._intercept()
                    elif fd != self._control.fileno():
                        return True
                    elif not self._obey():
                        return False
        return False

    def _intercept(self) -> None:
        try:
            ident, tid, number, arguments = receive(self._listener)
        except OSError:
            return
        if number in self._cache_calls:
            pass_on(self._data, tid, number, arguments)
            if self._log and self._cache_calls[number] != "fadvise64":
                self._log.note_sync_of_all()
            release(self._listener, ident)
            return
        try:
            if self._log:
                self._trace(self._log, tid, number, arguments)
            point = "" if self._is_resting else self._namer.point(tid, number, arguments)
        except OSError, OverflowError, struct.error:  # the call has bad arguments, or the thread has died
            point = ""
        if point.startswith("rename "):
            self._renames[ident] = tid, number, arguments
        if point and point not in self._muted:
            self._report(ident, point)
        else:
            self._leave(ident, point)

    def _trace(self, log: FileLog, tid: int, number: int, arguments: list[int]) -> None:
        verb = self._namer.point(tid, number, arguments).partition(" ")[0]
        if verb in TRACED:
            self._namer.trace(log, tid, number, arguments)

    def _report(self, ident: int, point: str) -> None:
        self._waiting[ident] = point
        self._control.sendall(f"{ident} {point}\n".encode())

    def _leave(self, ident: int, point: str) -> None:
        """Let a thread go on from a point. That before a rename leads to the one after it."""
        rename = self._renames.pop(ident, None)
        is_wanted = not self._is_resting and AFTER + point not in self._muted
        if rename and is_wanted and (error := self._namer.rename(*rename)) is not None:
            self._errors[ident] = error
            self._report(ident, AFTER + point)
        else:
            release(self._listener, ident, self._errors.pop(ident, None))

    def _obey(self) -> bool:
        received = self._control.recv(1 << 16)
        *lines, self._partial = (self._partial + received).split(b"\n")
        for line in lines:
            word, _, ident = line.partition(b" ")
            if word == b"unmute":
                self._muted.clear()
                self._is_resting = False
                continue
            point = self._waiting.pop(int(ident))
            if word == b"mute":
                self._muted.add(point)
            elif word == b"rest":
                self._is_resting = True
            self._leave(int(ident), point)
        return bool(received)


def obstacle() -> str:
    """Return why programs cannot be intercepted on this machine, or "" if they can."""
    if not is_known_machine():
        return f"crash points need an x86-64 or arm64 processor, not {os.uname().machine}"
    try:
        _, child = _spawn([sys.executable, "-IS", "-c", "import signal; signal.pause()"])
    except OSError as e:
        if e.errno == errno.EBUSY:  # the kernel allows one listener among a process's filters
            return (
                "crash points need a seccomp listener, but this process has inherited one; "
                "on WSL 2 set networkingMode=nat in .wslconfig, and elsewhere leave the sandbox"
            )
        return f"crash points need seccomp user notification, as in Linux 5.19 and later ({e.strerror})"
    try:
        os.close(os.open(f"/proc/{child}/mem", os.O_RDONLY))
    except OSError as e:
        return f"crash points need permission to read the memory of child processes ({e.strerror})"
    finally:
        os.kill(child, signal.SIGKILL)
        os.waitpid(child, 0)
    return ""


def main(control_fd: str, data: str, flags: str, *command: str) -> None:
    control = socket.socket(fileno=int(control_fd))
    control.set_inheritable(False)
    signal.pthread_sigmask(
        signal.SIG_SETMASK, signal.valid_signals()
    )  # the program may signal its whole group
    namer = Namer(data)
    log = __import__("file_log").FileLog(data) if "trace" in flags.split(",") else None
    try:
        listener, child = _spawn(list(command), locks="locks" in flags.split(","))
    except OSError as e:
        sys.exit(f"error: cannot run {command[0]}: {e.strerror}")
    supervisor = Supervisor(listener, control, namer, data, log)
    has_exited = supervisor.serve(child)
    os.kill(child, signal.SIGKILL)
    status = os.waitstatus_to_exitcode(os.waitpid(child, 0)[1])
    if has_exited and os.fork() == 0:  # without a listener, the calls of a daemon would fail
        supervisor.serve(None)
        os._exit(0)
    if status < 0:
        _libc.prctl(PR_SET_DUMPABLE, 0, 0, 0, 0)
        _libc.signal(-status, None)
        signal.pthread_sigmask(signal.SIG_SETMASK, {*signal.valid_signals()} - {-status})
        os.kill(os.getpid(), -status)
    sys.exit(status)


def run() -> None:
    if sys.argv[1:]:
        main(*sys.argv[1:])
    sys.exit(obstacle() or 0)
