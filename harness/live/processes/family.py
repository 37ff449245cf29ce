"""Finds the processes of one node among all those of the machine.

A machine that runs many clusters has hundreds of processes, and every kill has to find all of its node's. So a
process that is no part of a node is examined only once.
"""

from __future__ import annotations

import os
from contextlib import suppress

from harness.live.reaper import GROUP, PARENT, is_stray, read_proc, stat_of

Process = tuple[int, int]
"""a pid, and the inode of its directory in /proc, which tells it from a later process with that pid"""


def _processes() -> set[Process]:
    with suppress(OSError), os.scandir("/proc") as entries:
        return {(int(entry.name), entry.inode()) for entry in entries if entry.name.isdigit()}
    return set()


class NodeProcesses:
    """One node's processes. Create this before its first start. ``mark`` and ``network``: see ``end_strays``."""

    def __init__(self, mark: str, network: str) -> None:
        self._mark = mark
        self._network = network
        self._strangers = _processes()

    def find(self, leader: int) -> set[int]:
        """Return the process group of ``leader``, the node's daemons, and all their descendants."""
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
        return family

    def _lacks_mark(self, pid: int) -> bool:
        """Return whether that is certain. The environment reads as empty while a process executes a new program."""
        try:
            variables = read_proc(pid, "environ")
        except OSError as e:
            return isinstance(e, PermissionError)  # it belongs to another user
        return bool(variables) and self._mark.encode() not in variables.split(b"\0")
