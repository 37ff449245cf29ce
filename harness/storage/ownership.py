"""Gives what a run under ``sudo`` has stored to the user who called it, who could otherwise not read all of it."""

from __future__ import annotations

import atexit
import os
import stat
from contextlib import suppress
from pathlib import Path


def return_at_exit(directory: Path) -> None:
    """Under ``sudo``, give a directory that Splitbrain has created to the caller when this process ends."""
    user, group = os.environ.get("SUDO_UID", ""), os.environ.get("SUDO_GID", "")
    if user.isdecimal() and group.isdecimal() and hasattr(os, "fwalk") and os.geteuid() == 0:
        atexit.register(_give, directory.absolute(), int(user), int(group))


def _give(directory: Path, user: int, group: int) -> None:
    """Change the owner of a tree, but of nothing that a link or a mount brings into it."""
    with suppress(OSError):
        device = directory.lstat().st_dev
        for _, directories, files, descriptor in os.fwalk(directory):
            if os.fstat(descriptor).st_dev != device:
                directories.clear()
                continue
            for name in files:
                with suppress(OSError):
                    found = os.lstat(name, dir_fd=descriptor)
                    if stat.S_ISREG(found.st_mode) and found.st_nlink == 1:
                        os.chown(name, user, group, dir_fd=descriptor, follow_symlinks=False)
            os.chown(descriptor, user, group)
