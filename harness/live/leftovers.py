"""Identifies resources leaked by harness processes that have exited.

Containers, networks and temporary folders are tagged with the id of the process that created them, so that a later
cleanup can remove the orphans.
"""

from __future__ import annotations

import os
import re
import shutil
import socket
import tempfile
from contextlib import suppress
from pathlib import Path

from harness.live.reaper import all_processes, read_proc, start_time

SCRATCH = "splitbrain-scratch-"
"""the prefix of temporary folders, before ``owner_name``"""
INITIAL_NAMESPACE = 0xEFFFFFFC
"""the number that Linux gives to its first PID namespace"""
_OWNER_NAME = re.compile(r"(\d+)-(\d*)(?:-ns(\d+))?(?:-|$)")


def owner() -> str:
    """Return this process's owner id, ``PID:START_TIME``, with which it tags the resources that it creates."""
    return f"{os.getpid()}:{start_time(os.getpid())}"


def namespace() -> str:
    """Return the number of this process's PID namespace; empty for the machine's own, which sees all processes."""
    try:
        number = Path("/proc/self/ns/pid").stat().st_ino
    except OSError:
        return ""
    return "" if number == INITIAL_NAMESPACE else str(number)


def gone(who: str, machine: str | None, its_namespace: str = "") -> bool:
    """Return whether the process with the owner id ``who`` has exited.

    False if that cannot be told: it is on another machine or in a PID namespace that this process cannot see, or one
    of the two processes has no /proc. Windows and its Linux subsystem share both their name and their Docker engine.
    """
    pid, _, started = who.partition(":")
    if machine not in (None, socket.gethostname()) or not start_time(os.getpid()) or who.endswith(":"):
        return False
    if namespace() not in ("", its_namespace):
        return False
    if not pid.isdecimal():
        return True
    if start_time(int(pid)) == started or _is_hidden(int(pid)):
        return False
    return not any(start_time(other) == started and _own_pid(other) == pid for other in all_processes())


def _is_hidden(pid: int) -> bool:
    """Return whether another user has this process, and /proc does not show it (``hidepid``)."""
    try:
        os.kill(pid, 0)
    except PermissionError:
        return not start_time(pid)
    except OSError, OverflowError:
        pass
    return False


def _own_pid(pid: int) -> str:
    """Return the id that a process has in its own PID namespace."""
    with suppress(OSError):
        if found := re.search(rb"(?m)^NSpid:.*\s(\d+)$", read_proc(pid, "status")):
            return found[1].decode()
    return ""


def owner_name() -> str:
    """Return this process's owner id and PID namespace as a part of a name: ``PID-START[-nsNUMBER]``."""
    return owner().replace(":", "-") + (f"-ns{namespace()}" if namespace() else "")


def is_abandoned(name: str) -> bool:
    """Return whether the process whose ``owner_name`` begins this name has exited."""
    found = _OWNER_NAME.match(name)
    return found is not None and gone(f"{found[1]}:{found[2]}", None, found[3] or "")


def scratch_prefix() -> str:
    """Return how the names of this process's temporary folders begin."""
    return f"{SCRATCH}{owner_name()}-"


class _Scratch(tempfile.TemporaryDirectory[str]):
    """A temporary folder whose removal cannot fail. What another user owns in it stays behind."""

    def cleanup(self) -> None:
        try:
            super().cleanup()
        except OSError:  # ``ignore_cleanup_errors`` does not cover a directory of another user
            shutil.rmtree(self.name, ignore_errors=True)


def scratch() -> tempfile.TemporaryDirectory[str]:
    """Create a temporary folder named with this process's owner id, so that it can be removed after a crash."""
    return _Scratch(prefix=scratch_prefix())


def run_scratch() -> tempfile.TemporaryDirectory[str]:
    """Create a temporary folder for a run. Other users may pass through it, because nodes may switch users."""
    folder = scratch()
    Path(folder.name).chmod(0o711)
    return folder


def sweep_files(parent: Path | None = None) -> int:
    """Remove temporary folders left by dead harness processes, and return how many were removed."""
    folders = 0
    for folder in (parent or Path(tempfile.gettempdir())).glob(f"{SCRATCH}*"):
        if is_abandoned(folder.name.removeprefix(SCRATCH)):
            shutil.rmtree(folder, ignore_errors=True)
            if not folder.exists():
                folders += 1
    return folders
