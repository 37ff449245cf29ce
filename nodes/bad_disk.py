"""Disk fault injection inside a node process, controlled by the harness's ``splitbrain_disk`` request.

The node's own file operations fail or stall, so neither root nor a special file system is needed. It is enabled
only by ``--power``.
"""

from __future__ import annotations

import errno
import os
import threading
from pathlib import Path

from nodes.power import PoweredFiles

REFUSALS: dict[str, tuple[int, frozenset[str]]] = {
    "full": (errno.ENOSPC, frozenset({"append"})),
    "full-cow": (errno.ENOSPC, frozenset({"append", "pwrite"})),
    "read-only": (errno.EROFS, frozenset({"append", "pwrite", "rename", "remove"})),
    "failed-sync": (errno.EIO, frozenset({"fdatasync", "sync_directory"})),
}
"""kind of fault -> the error, and the file operations that fail with it"""


class Trouble:
    """The faults injected into a node's disk. ``refused`` counts the operations that failed because of them."""

    def __init__(self) -> None:
        self.refuses = ""
        self.delay_us = 0
        self.refused = 0
        self._changed = threading.Event()

    def set(self, refuses: str, delay_us: int) -> None:
        """Replace the injected faults, and release syncs that are waiting. Raises ValueError for an unknown kind."""
        if refuses and refuses not in REFUSALS:
            raise ValueError(f"refuses: expected one of {', '.join(REFUSALS)}, got {refuses!r}")
        if delay_us < 0:
            raise ValueError(f"delay_us: expected at least 0, got {delay_us}")
        self.refuses, self.delay_us = refuses, delay_us
        changed, self._changed = self._changed, threading.Event()
        changed.set()

    def check(self, operation: str) -> None:
        """Raise OSError if the disk refuses the operation."""
        if self.refuses and operation in REFUSALS[self.refuses][1]:
            self.refused += 1
            number = REFUSALS[self.refuses][0]
            raise OSError(number, os.strerror(number))

    def wait(self) -> None:
        """Block for the injected sync delay, or until the fault changes."""
        if self.delay_us:
            self._changed.wait(self.delay_us / 1e6)


class TroubledFiles(PoweredFiles):
    """A ``Files`` implementation that injects the errors and delays configured in ``trouble``."""

    def __init__(self, path: Path | str, trouble: Trouble) -> None:
        super().__init__(path)
        self._trouble = trouble

    def append(self, name: str, data: bytes) -> None:
        trouble = self._trouble
        if trouble.refuses:
            try:
                trouble.check("append")
            except OSError as error:
                if error.errno == errno.ENOSPC:  # simulate a partial write
                    super().append(name, data[: len(data) // 2])
                raise
        super().append(name, data)

    def pwrite(self, name: str, offset: int, data: bytes) -> None:
        self._trouble.check("pwrite")
        super().pwrite(name, offset, data)

    def _flush(self, name: str) -> None:
        self._trouble.check("fdatasync")
        super()._flush(name)
        self._trouble.wait()

    def rename(self, old: str, new: str) -> None:
        self._trouble.check("rename")
        super().rename(old, new)

    def sync_directory(self) -> None:
        self._trouble.check("sync_directory")
        super().sync_directory()

    def remove(self, name: str) -> None:
        self._trouble.check("remove")
        super().remove(name)
