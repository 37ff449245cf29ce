"""Identifies resources leaked by harness processes that have exited.

Containers, networks and temporary folders are tagged with the id of the process that created them, so that a later
cleanup can remove the orphans.
"""

from __future__ import annotations

import os
import shutil
import socket
import tempfile
from pathlib import Path

from harness.live.reaper import start_time

SCRATCH = "splitbrain-scratch-"
"""the prefix of temporary folders, before PID-START"""


def owner() -> str:
    """Return this process's owner id, ``PID:START_TIME``, with which it tags the resources that it creates."""
    return f"{os.getpid()}:{start_time(os.getpid())}"


def gone(who: str, machine: str | None) -> bool:
    """Return whether the process with the owner id ``who`` has exited.

    False if that cannot be told: it is on another machine, or one of the two processes has no /proc. Windows and
    its Linux subsystem share both their name and their Docker engine.
    """
    pid, _, started = who.partition(":")
    if machine not in (None, socket.gethostname()) or not start_time(os.getpid()) or who.endswith(":"):
        return False
    return not pid.isdecimal() or start_time(int(pid)) != started


def scratch_prefix() -> str:
    """Return how the names of this process's temporary folders begin."""
    return f"{SCRATCH}{owner().replace(':', '-')}-"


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


def sweep_files() -> int:
    """Remove temporary folders left by dead harness processes, and return how many were removed."""
    folders = 0
    for folder in Path(tempfile.gettempdir()).glob(f"{SCRATCH}*"):
        pid, _, rest = folder.name.removeprefix(SCRATCH).partition("-")
        if gone(f"{pid}:{rest.partition('-')[0]}", None):
            shutil.rmtree(folder, ignore_errors=True)
            if not folder.exists():
                folders += 1
    return folders
