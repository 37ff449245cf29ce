"""Gives what a run under ``sudo`` has stored to the user who called it, who could otherwise not read all of it."""

from __future__ import annotations

import atexit
import os
import stat
from collections.abc import Iterable
from contextlib import suppress
from pathlib import Path

from splitbrain_io.platforms import sudo_caller

_returned_stores: set[Path] = set()


def return_at_exit(directory: Path) -> None:
    """Under ``sudo``, give a directory that Splitbrain has created to the caller when this process ends."""
    if caller := sudo_caller():
        atexit.register(_give, directory.absolute(), *caller)


def return_store(root: Path, created: Iterable[Path], *, is_new: bool) -> None:
    """Under ``sudo``, give a new store to the caller, and what root adds to a store of theirs.

    The store and the directories ``created`` for it change hands at once, because the process may be killed.
    """
    caller = sudo_caller()
    if caller is None:
        return
    root = root.resolve()
    with suppress(OSError):
        for directory in (*created, *([root] if is_new and root.stat().st_uid == 0 else [])):
            os.chown(directory, *caller)
    if root not in _returned_stores and root.stat().st_uid == caller[0]:
        _returned_stores.add(root)
        atexit.register(_give, root, *caller, former_owner=0)  # the nodes of another run keep their data


def _give(directory: Path, user: int, group: int, former_owner: int | None = None) -> None:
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
                    if (
                        stat.S_ISREG(found.st_mode)
                        and found.st_nlink == 1
                        and former_owner in (None, found.st_uid)
                    ):
                        os.chown(name, user, group, dir_fd=descriptor, follow_symlinks=False)
            if former_owner in (None, os.fstat(descriptor).st_uid):
                os.chown(descriptor, user, group)
