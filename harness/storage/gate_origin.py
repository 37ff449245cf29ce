"""Tells which change a gate's runs belong to. The gate records that before its first run."""

from __future__ import annotations

import atexit
from contextlib import suppress
from pathlib import Path

from harness.storage import locks
from harness.storage.store import write_atomic

CHANGE_FILE = "change.txt"
GATES = "gate"
"""the directory of the store that has one for each base, with one for each gate in it"""


def record_change(gate: Path, versions: str) -> None:
    """Store the sentence that names the working tree and the base in a gate's directory.

    The file stays locked until this process ends, which tells a running gate from one that was killed.
    """
    write_atomic(gate / CHANGE_FILE, f"{versions}\n")
    if lock := locks.take(gate / CHANGE_FILE):
        atexit.register(lock.close)


def change_of(run: Path) -> tuple[Path, str] | None:
    """Return the directory of the gate that holds a run, and its sentence; None if there is no such record."""
    for directory in run.resolve().parents:
        if directory.parent.parent.name == GATES:
            with suppress(OSError):
                return directory, (directory / CHANGE_FILE).read_text("utf-8", errors="replace").strip()
    return None
