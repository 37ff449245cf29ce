"""Makes Python on Linux lack what it lacks on macOS or Windows, in every process that has this directory on its path.

``EMULATED_PLATFORM`` is ``macos`` or ``windows``. On Windows, ``sys.platform`` stays, because the standard library
would then import modules that Linux lacks.
"""

import asyncio  # noqa: F401 (like the next imports, it must see the real platform)
import builtins
import concurrent.futures.process  # noqa: F401
import errno
import io
import multiprocessing.popen_spawn_posix
import multiprocessing.resource_tracker
import os
import select
import shutil
import signal
import socket
import subprocess
import sys
import sysconfig
import time
import urllib.request  # noqa: F401
from contextlib import suppress
from pathlib import Path

import psutil  # noqa: F401 (it has its own code for each platform)

IS_WINDOWS = os.environ["EMULATED_PLATFORM"] == "windows"
LINUX = {
    os: "waitid pidfd_open sched_getaffinity sched_setaffinity memfd_create fdatasync pipe2 posix_fadvise "
    "posix_fallocate O_PATH O_DIRECT O_TMPFILE",
    select: "epoll",
    signal: "pidfd_send_signal sigtimedwait",
    socket: "TCP_USER_TIMEOUT TCP_QUICKACK TCP_KEEPIDLE SO_PEERCRED",
    time: "CLOCK_BOOTTIME",
}
UNIX = {
    os: "fork register_at_fork getuid geteuid getgid getegid setsid getsid killpg getpgid sysconf uname getloadavg "
    "nice pread pwrite chown fchmod statvfs mkfifo environb posix_spawn O_DIRECTORY O_CLOEXEC O_NOFOLLOW O_NONBLOCK "
    "O_SYNC O_DSYNC",
    select: "poll POLLIN POLLOUT",
    signal: "SIGALRM SIGKILL SIGHUP SIGSTOP SIGCONT SIGPIPE SIGPROF SIGQUIT SIGUSR1 SIGUSR2 SIGCHLD alarm setitimer "
    "getitimer ITIMER_REAL pthread_kill pthread_sigmask",
    time: "clock_gettime tzset",
}
OUR_PACKAGES = ("checkers", "fleet", "harness", "nemeses", "nodes", "splitbrain", "workloads", "pytest_split")
real_open, real_popen = io.open, subprocess.Popen.__init__


def hide(module, names):
    """Hide names from Splitbrain. Libraries keep them, because they choose their code by ``sys.platform``."""
    hidden = {name: vars(module).pop(name) for name in names if name in vars(module)}

    def find(name):
        caller = sys._getframe(1).f_globals
        if name not in hidden or caller.get("__name__", "").startswith((*OUR_PACKAGES, "__main__")):
            raise AttributeError(f"module {module.__name__!r} has no attribute {name!r}")
        return hidden[name]

    module.__getattr__ = find


def is_open(path):
    """Return whether this process has the file open."""
    for descriptor in range(3, 64):
        with suppress(OSError):
            if os.path.samestat(os.fstat(descriptor), os.lstat(path)) and Path(path).is_file():
                return True
    return False


def audit(event, arguments):
    if event == "os.symlink" and IS_WINDOWS:
        raise OSError(errno.EINVAL, "A required privilege is not held by the client")
    if event not in {"open", "os.listdir", "os.scandir", "os.mkdir", "os.rename", "os.remove"}:
        return
    caller = sys._getframe(1)
    if caller.f_code is open_on_windows.__code__:
        caller = caller.f_back
    if caller.f_globals.get("__name__", "").startswith("psutil"):
        return
    for path in arguments[: 2 if event == "os.rename" else 1]:
        name = "" if path is None or isinstance(path, int) else os.fsdecode(path)
        if name.startswith(("/proc", "/sys/")) or (IS_WINDOWS and name == "/dev/stdin"):
            raise FileNotFoundError(errno.ENOENT, "No such file or directory", name)
        if IS_WINDOWS and set(name) & set('<>:"|?*'):
            raise OSError(errno.EINVAL, "Invalid argument", name)
        if IS_WINDOWS and event in {"os.rename", "os.remove"} and is_open(name):
            raise PermissionError(errno.EACCES, "The file is being used by another process", name)
        is_plain_open = event == "open" and arguments[1] is None and not arguments[2] & os.O_RDWR
        if IS_WINDOWS and is_plain_open and Path(name).is_dir():
            raise PermissionError(errno.EACCES, "Permission denied", name)


def open_on_windows(file, mode="r", buffering=-1, encoding=None, errors=None, newline=None, *rest, **named):
    if "b" not in mode:
        encoding = "cp1252" if encoding in {None, "locale"} else encoding
        newline = "\r\n" if newline is None and "r" not in mode else newline
    return real_open(file, mode, buffering, encoding, errors, newline, *rest, **named)


def popen_on_windows(self, *arguments, **named):
    if named.get("pass_fds") or named.get("preexec_fn"):
        raise ValueError("pass_fds and preexec_fn are not supported on Windows")
    real_popen(self, *arguments, **named)


sysconfig.get_config_vars()
for module, names in LINUX.items():
    hide(module, f"{names} {UNIX.get(module, '') if IS_WINDOWS else ''}".split())
if IS_WINDOWS:
    sys.modules.update(dict.fromkeys(["fcntl", "resource", "pwd", "grp", "termios", "tty", "pty"]))
    builtins.open = io.open = open_on_windows
    subprocess.Popen.__init__ = popen_on_windows
    shutil._use_fd_functions = False
else:
    sys.platform = "darwin"
multiprocessing.set_start_method("spawn")
sys.addaudithook(audit)
