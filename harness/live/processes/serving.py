"""Tells which of a node's processes serve requests."""

from __future__ import annotations

import os
from collections.abc import Collection, Iterable
from contextlib import suppress
from pathlib import Path

LISTEN = "0A"
LOCAL, STATE, INODE = 1, 3, 9
"""columns of /proc/net/tcp"""


def any_serves(pids: Iterable[int], ports: Collection[int], request_pipe: int | None) -> bool:
    """Return whether one of these processes listens on one of ``ports``, or has the pipe with this inode open."""
    for pid in pids:
        wanted = _listening_sockets(pid, ports)
        if request_pipe is not None:
            wanted.add(f"pipe:[{request_pipe}]")
        if not wanted.isdisjoint(_open_files(pid)):
            return True
    return False


def _listening_sockets(pid: int, ports: Collection[int]) -> set[str]:
    """Return the sockets in the network of a process that listen on these ports."""
    found = set()
    for table in ("tcp", "tcp6"):
        with suppress(OSError):
            for line in Path(f"/proc/{pid}/net/{table}").read_text().splitlines()[1:]:
                row = line.split()
                port = int(row[LOCAL].partition(":")[2], 16)
                if row[STATE] == LISTEN and port in ports:
                    found.add(f"socket:[{row[INODE]}]")
    return found


def _open_files(pid: int) -> set[str]:
    found = set()
    with suppress(OSError), os.scandir(f"/proc/{pid}/fd") as descriptors:
        for descriptor in descriptors:
            with suppress(OSError):  # it has just been closed
                found.add(str(Path(descriptor.path).readlink()))
    return found
