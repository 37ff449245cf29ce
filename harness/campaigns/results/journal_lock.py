"""Lets one command at a time execute a campaign. The lock ends with its process, even after SIGKILL."""

from __future__ import annotations

import sys
from contextlib import suppress
from pathlib import Path
from typing import BinaryIO
lazy import fcntl
lazy import msvcrt

from harness.campaigns.results.journal import JOURNAL_FILE

BEYOND_THE_END = 1 << 30
"""Windows forbids access to locked bytes, so the lock is on one that the journal does not have."""


def lock(campaign: Path) -> BinaryIO | None:
    """Return a file that holds the lock on a campaign's directory until it is closed; None if another holds it."""
    journal = (campaign / JOURNAL_FILE).open("ab")
    with suppress(OSError):  # this file system has no locks
        try:
            _take(journal)
        except BlockingIOError, PermissionError:
            journal.close()
            return None
    return journal


def _take(file: BinaryIO) -> None:
    if sys.platform == "win32":
        file.seek(BEYOND_THE_END)
        msvcrt.locking(file.fileno(), msvcrt.LK_NBLCK, 1)
    else:
        fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
