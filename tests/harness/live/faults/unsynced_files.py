"""Files in the model of unsynced writes."""

from __future__ import annotations

import os
from pathlib import Path

from harness.live.faults.unsynced import Disk


def fresh(place: Path) -> Disk:
    (place / "data").mkdir()
    return Disk(str(place / "data"), place / "limbo")


def put(disk: Disk, path: str, data: bytes, *, at: int = 0, sync: bool = False, flags: int = 0) -> None:
    fd = disk.open(path, os.O_RDWR | os.O_CREAT | flags)
    disk.write(fd, data, at)
    if sync:
        disk.sync(fd)
    disk.close(fd)
