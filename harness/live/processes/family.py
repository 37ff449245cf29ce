"""A node is all of its processes. This module finds them among those of the machine, and signals them.

A process belongs to a node if it is in the process group of the node's first process, if it has one of the marks that
``is_stray`` looks for, or if its parent belongs to the node. So a daemon belongs to it, even if it has cleared its
environment.

A machine that runs many clusters has hundreds of processes, and every fault has to find all of its node's. So a
process that is no part of a node is examined only once.
"""

from __future__ import annotations

import os
import signal
from collections.abc import Iterable
from contextlib import suppress

from harness.live.reaper import GROUP, PARENT, is_stray, read_proc, stat_of, state

Process = tuple[int, int]
"""a pid, and the inode of its directory in /proc, which tells it from a later process with that pid"""
DEAD = ("", "Z", "X")
"""the states of a process that has exited"""
TRACED = "t"
HELD = ("T", TRACED, "D")
"""The states in which a process that has got SIGSTOP runs no further. One that waits in the kernel, as for a child
that it has started with vfork, stops when that wait ends."""
ROUNDS_MAX = 100
"""how often to look for processes that were started while the others were being stopped"""


def _processes() -> set[Process]:
    with suppress(OSError), os.scandir("/proc") as entries:
        return {(int(entry.name), entry.inode()) for entry in entries if entry.name.isdigit()}
    return set()


def send(pids: Iterable[int], number: int) -> None:
    """Send a signal to each of these processes, in this order."""
    for pid in pids:
        with suppress(ProcessLookupError, PermissionError):  # it has exited, or belongs to another user
            os.kill(pid, number)


def living(pids: Iterable[int]) -> list[int]:
    """Return those that still have a thread. The first thread of a process may end before the others."""
    return [pid for pid in pids if state(pid) not in DEAD or len(_threads(pid)) > 1]


def _threads(pid: int) -> list[int]:
    try:
        return list(map(int, os.listdir(f"/proc/{pid}/task")))  # noqa: PTH208
    except OSError:
        return []


def are_held(pids: Iterable[int]) -> bool:
    """Return whether none of these processes can run, if they have all got SIGSTOP."""
    return all(state(thread) in (*HELD, *DEAD) for pid in pids for thread in _telling_threads(pid))


def _telling_threads(pid: int) -> list[int]:
    """Return the threads whose states show a stop. A tracer gets SIGSTOP first, while the other threads run on."""
    return _threads(pid) if state(pid) == TRACED else [pid]


class NodeProcesses:
    """One node's processes. Create this before its first start. ``mark`` and ``network``: see ``end_strays``."""

    def __init__(self, mark: str, network: str) -> None:
        self._mark = mark
        self._network = network
        self._strangers = _processes()

    def find(self, leader: int) -> list[int]:
        """Return the processes of the node whose first one is ``leader``, each before its children."""
        present = _processes()
        self._strangers &= present
        unknown = present - self._strangers
        stats = {pid: stat for pid, _ in unknown if (stat := stat_of(pid))}
        parents = {pid: int(stat[PARENT]) for pid, stat in stats.items()}
        family = {pid for pid, stat in stats.items() if int(stat[GROUP]) == leader}
        family |= {pid for pid in stats.keys() - family if is_stray(pid, self._mark, self._network)}
        while children := {pid for pid, parent in parents.items() if parent in family} - family:
            family |= children
        # A child of the harness may be about to execute a program of this node.
        others = {pid for pid, parent in parents.items() if parent != os.getpid()} - family
        self._strangers |= {(pid, inode) for pid, inode in unknown if pid in others and self._lacks_mark(pid)}
        return _parents_first(family, parents)

    def freeze(self, leader: int) -> list[int]:
        """Send SIGSTOP to all processes of the node, and return them, each before its children.

        Parents are stopped first, because a shell or ``sudo`` would react to the stop of its child.
        """
        send([-leader], signal.SIGSTOP)  # so that most nodes do nothing more while their processes are listed
        stopped: list[int] = []
        for _ in range(ROUNDS_MAX):
            found = [pid for pid in self.find(leader) if pid not in stopped]
            if not found:
                break
            send(found, signal.SIGSTOP)
            stopped += found
        return stopped

    def _lacks_mark(self, pid: int) -> bool:
        """Return whether that is certain. The environment reads as empty while a process executes a new program."""
        try:
            variables = read_proc(pid, "environ")
        except OSError as e:
            return isinstance(e, PermissionError)  # it belongs to another user
        return bool(variables) and self._mark.encode() not in variables.split(b"\0")


def _parents_first(pids: set[int], parents: dict[int, int]) -> list[int]:
    ordered: list[int] = []
    left = set(pids)
    while generation := {pid for pid in left if parents[pid] not in left}:
        ordered += sorted(generation)
        left -= generation
    return ordered
