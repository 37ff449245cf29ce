"""Hears from Linux when a child process of a node dies of a fatal signal, even if its parent says nothing.

The kernel announces each fork and exit through its process events connector, also for local containers. That needs
root, and does not work inside a container or in the guest. child_polling.py stands in for it there.
"""

from __future__ import annotations

import asyncio
import socket
import struct
from collections import deque
from collections.abc import Iterator
from contextlib import suppress
from typing import NamedTuple

from checkers.runs.crashes import FATAL_SIGNALS
from splitbrain_io.platforms import is_linux

# from linux/netlink.h, linux/connector.h and linux/cn_proc.h
NETLINK_CONNECTOR, PROCESS_GROUP = 11, 1
LISTEN, IGNORE = 1, 2
FORK, EXIT = 0x1, 0x80000000
REQUEST = struct.Struct("=IHHII IIIIHH I")
"""a netlink header, a connector header and the operation"""
EVENT = struct.Struct("=36x I 4x Q 4i")
"""after those two headers: the kind of event, its monotonic time, and four numbers that depend on the kind"""
NLMSG_DONE = 3
SIGNAL_MASK = 0x7F

BUFFER_BYTES = 4 << 20
"""The socket buffers this much, if the machine allows it, while the harness is busy."""
BATCH = 1000
"""At most this many events are read at once, so that a machine that forks without pause cannot block the run."""
EXITED_MAX = 4096
"""This many processes are remembered after their exit. A launcher may exit before it is known to be a node's."""


class _Process:
    """A process that was forked during the run. ``node`` is set if it is the first process of one."""

    __slots__ = ("node", "parent")

    def __init__(self, parent: _Process | None) -> None:
        self.parent = parent
        self.node = ""

    def ancestor_node(self) -> str:
        ancestor = self.parent
        while ancestor is not None and not ancestor.node:
            ancestor = ancestor.parent
        return "" if ancestor is None else ancestor.node


class ChildCrash(NamedTuple):
    node: str
    signal: str
    time_ns: int


class ChildCrashes:
    """Follows the processes that start between ``open`` and ``close``."""

    def __init__(self) -> None:
        self._socket: socket.socket | None = None
        self._processes: dict[int, _Process] = {}
        self._exited: deque[tuple[int, _Process]] = deque()
        self._crashed: list[tuple[_Process, str, int]] = []

    def open(self) -> bool:
        """Subscribe to the kernel's events. Return False if this machine or user cannot."""
        if not is_linux():
            return False
        try:
            self._socket = socket.socket(socket.AF_NETLINK, socket.SOCK_DGRAM, NETLINK_CONNECTOR)
            self._socket.setblocking(False)
            self._socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, BUFFER_BYTES)
            self._socket.bind((0, PROCESS_GROUP))
            self._socket.send(_request(LISTEN))
        except OSError:
            if self._socket is not None:
                self._socket.close()
            self._socket = None
            return False
        asyncio.get_running_loop().add_reader(self._socket, self._read)
        return True

    def watch(self, node: str, first_pid: int) -> None:
        """Count the descendants of this process as children of the node, including those that have already died."""
        self._read()
        if (process := self._processes.get(first_pid)) is not None:
            process.node = node

    def close(self) -> list[ChildCrash]:
        """Stop listening, and return the crashes of all the nodes' children."""
        if self._socket is not None:
            self._read()
            asyncio.get_running_loop().remove_reader(self._socket)
            with suppress(OSError), self._socket:
                self._socket.send(_request(IGNORE))
            self._socket = None
        crashes = [ChildCrash(process.ancestor_node(), name, at) for process, name, at in self._crashed]
        self._crashed.clear()
        return [crash for crash in crashes if crash.node]

    def _read(self) -> None:
        for kind, time_ns, *numbers in self._events():
            if kind == FORK:
                _, parent, thread, child = numbers
                if thread == child:
                    self._processes[child] = _Process(self._processes.get(parent))
            elif kind == EXIT:
                thread, pid, status, _ = numbers
                if thread == pid:
                    self._note_exit(pid, status, time_ns)

    def _events(self) -> Iterator[tuple[int, ...]]:
        if self._socket is None:
            return
        for _ in range(BATCH):
            try:
                message = self._socket.recv(256)
            except BlockingIOError:
                return
            except OSError:  # the buffer has overflowed, and the events after the gap follow
                continue
            if len(message) >= EVENT.size:
                yield EVENT.unpack_from(message)

    def _note_exit(self, pid: int, status: int, time_ns: int) -> None:
        process = self._processes.get(pid)
        if process is None:
            return
        if (signal := FATAL_SIGNALS.get(status & SIGNAL_MASK)) is not None:
            self._crashed.append((process, signal, time_ns))
        self._exited.append((pid, process))
        if len(self._exited) > EXITED_MAX:
            oldest_pid, oldest = self._exited.popleft()
            if self._processes.get(oldest_pid) is oldest:
                del self._processes[oldest_pid]


def _request(operation: int) -> bytes:
    return REQUEST.pack(
        REQUEST.size, NLMSG_DONE, 0, 0, 0, PROCESS_GROUP, PROCESS_GROUP, 0, 0, 4, 0, operation
    )
