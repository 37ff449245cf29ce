"""Learns how the children of local nodes end, for a user who may not hear the kernel's events (child_crashes.py).

Since Linux 6.15, a pidfd tells how any process ended, even after its parent has reaped it. The children must be found
while they live, so one that ends within ``POLL_S`` of its start may be missed.
"""

from __future__ import annotations

import asyncio
import ctypes
import os
import struct
import time
from collections.abc import Callable, Iterable, Mapping
from contextlib import suppress
lazy import fcntl

from checkers.runs.crashes import FATAL_SIGNALS
from harness.live.processes.child_crashes import SIGNAL_MASK, ChildCrash
from harness.live.reaper import stat_of
from splitbrain_io.platforms import is_linux

POLL_S = 0.2
CHILDREN_MAX = 128
"""Each child takes a file descriptor, so no more than these are followed at once."""

# from asm/unistd.h and linux/pidfd.h. Some builds of Python lack ``os.pidfd_open``.
SYS_PIDFD_OPEN, PIDFD_GET_INFO, PIDFD_INFO_EXIT = 434, 0xC040FF0B, 0x8
INFO = struct.Struct("=Q 52x i")
"""``struct pidfd_info``: which fields are wanted or valid, and the wait status"""
EXIT_CODE = 49
"""the position of the wait status in the result of ``stat_of``"""


def _pidfd(pid: int) -> int | None:
    pidfd: int = ctypes.CDLL(None).syscall(SYS_PIDFD_OPEN, pid, 0)
    return pidfd if pidfd >= 0 else None


def _wait_status(pidfd: int) -> int | None:
    """Return how a process ended; None if it has not been reaped. Raises OSError if the kernel cannot tell."""
    valid, status = INFO.unpack(fcntl.ioctl(pidfd, PIDFD_GET_INFO, INFO.pack(PIDFD_INFO_EXIT, 0)))
    return status if valid & PIDFD_INFO_EXIT else None


def is_supported() -> bool:
    pidfd = _pidfd(os.getpid()) if is_linux() else None
    if pidfd is None:
        return False
    try:
        _wait_status(pidfd)
    except OSError:
        return False
    finally:
        os.close(pidfd)
    return True


class ChildPolling:
    """Follows processes until ``close``. ``children`` has a function for each node that returns its present ones."""

    def __init__(self, children: Mapping[str, Callable[[], Iterable[int]]]) -> None:
        self._children = children
        self._loop = asyncio.get_running_loop()
        self._pidfds: dict[int, int] = {}
        """by pid, of the children that live"""
        self._crashes: list[ChildCrash] = []
        self._timer = self._loop.call_later(POLL_S, self._poll)

    def close(self) -> list[ChildCrash]:
        """Stop, and return the crashes of all the nodes' children."""
        self._timer.cancel()
        for pidfd in self._pidfds.values():
            self._loop.remove_reader(pidfd)
            os.close(pidfd)
        self._pidfds.clear()
        return self._crashes

    def _poll(self) -> None:
        self._timer = self._loop.call_later(POLL_S, self._poll)
        for node, children in self._children.items():
            for pid in children():
                is_wanted = pid not in self._pidfds and len(self._pidfds) < CHILDREN_MAX
                if is_wanted and (pidfd := _pidfd(pid)) is not None:
                    self._pidfds[pid] = pidfd
                    self._loop.add_reader(pidfd, self._exited, node, pid)

    def _exited(self, node: str, pid: int) -> None:
        pidfd = self._pidfds.pop(pid)
        self._loop.remove_reader(pidfd)
        of_zombie = stat_of(
            pid
        )  # read first: if the process is still not reaped afterwards, this was its own
        with suppress(OSError):
            status = _wait_status(pidfd)
            if status is None and of_zombie:
                status = int(of_zombie[EXIT_CODE])
            if (signal := FATAL_SIGNALS.get((status or 0) & SIGNAL_MASK)) is not None:
                self._crashes.append(ChildCrash(node, signal, time.monotonic_ns()))
        os.close(pidfd)
