"""Marks a campaign or a gate as running, by a lock on one of its files. It ends with its process."""

from __future__ import annotations

import sys
import time
from contextlib import suppress
from pathlib import Path
from typing import BinaryIO
lazy import fcntl
lazy import msvcrt

BEYOND_THE_END = 1 << 30
"""Windows forbids access to locked bytes, so the lock is on one that the file does not have."""
RETRY_S = 0.05
"""``is_held`` takes the lock for an instant, so ``take`` tries again after this long."""


def take(path: Path) -> BinaryIO | None:
    """Return a file that holds the lock until it is closed; None if another holds it."""
    file = path.open("ab")
    if _is_taken_by_other(file):
        time.sleep(RETRY_S)
        if _is_taken_by_other(file):
            file.close()
            return None
    return file


def is_held(path: Path) -> bool:
    """Return whether a command holds the lock. This needs no permission to write."""
    with suppress(OSError), path.open("rb") as file:
        return _is_taken_by_other(file, is_shared=True)
    return False


def _is_taken_by_other(file: BinaryIO, *, is_shared: bool = False) -> bool:
    with suppress(OSError):  # this file system has no locks
        try:
            if sys.platform == "win32":
                file.seek(BEYOND_THE_END)
                msvcrt.locking(file.fileno(), msvcrt.LK_NBLCK, 1)
            else:
                fcntl.flock(file, (fcntl.LOCK_SH if is_shared else fcntl.LOCK_EX) | fcntl.LOCK_NB)
        except BlockingIOError, PermissionError:
            return True
    return False
