"""Tells which of a node's processes serve requests."""

from __future__ import annotations

import os
from collections.abc import Collection, Iterable
from contextlib import suppress
from pathlib import Path

LISTEN = "0A"
LOCAL, STATE, INODE = 1, 3, 9
"""columns of /proc/net/tcp"""


def first_server(pids: Iterable[int], ports: Collection[int], request_pipe: int | None) -> int | None:
    """Return the first of these processes that listens on one of ``ports``, or has the pipe with this inode open.

    If none is seen to, return one whose open files are hidden, as those of another user's process may be.
    """
    hidden = None
    for pid in pids:
        wanted = _listening_sockets(pid, ports)
        if request_pipe is not None:
            wanted.add(f"pipe:[{request_pipe}]")
        try:
            if not wanted.isdisjoint(_open_files(pid)):
                return pid
        except PermissionError:
            if wanted and hidden is None:
                hidden = pid
    return hidden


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
    """Raises PermissionError."""
    found = set()
    with suppress(FileNotFoundError, ProcessLookupError), os.scandir(f"/proc/{pid}/fd") as descriptors:
        for descriptor in descriptors:
            with suppress(FileNotFoundError):  # it has just been closed
                found.add(str(Path(descriptor.path).readlink()))
    return found
