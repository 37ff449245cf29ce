"""Measures what the nodes of a real cluster use during the main phase: CPU time, traffic and syncs.

A cost that cannot be read for every node is left out. So are all costs of a run in which a node restarted, because
its counters ended with it.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path

import psutil

from harness.live.faults import lazyfs
from harness.live.links.wires import Wires
from harness.live.members.member import Member
from harness.planning.run_options import COUNT_SYNCS
from harness.planning.spec import SECOND, RunSpec
from splitbrain_io.platforms import is_linux

SENT_BYTES, SENT_PACKETS = 8, 9
"""columns of /proc/net/dev"""


def counts_syncs(spec: RunSpec) -> bool:
    """Return whether the data directories are mounted through FUSE in order to count a program's syncs."""
    return COUNT_SYNCS.of(spec) and not lazyfs.missing()


class CostMeter:
    """``wires`` carries all messages between the nodes; None if they connect to each other directly."""

    def __init__(self, members: Sequence[Member], wires: Wires | None) -> None:
        self.costs: dict[str, int] = {}
        """the totals between ``begin`` and ``end``: some of cpu_ns, bytes, packets, messages and syncs"""
        self._members = members
        self._wires = wires
        self._first: dict[str, int] = {}
        self._incarnations: dict[str, int] = {}

    async def begin(self) -> None:
        self._incarnations = self._running()
        self._first = await self._totals()

    async def end(self) -> None:
        if self._running() == self._incarnations:
            last = await self._totals()
            self.costs = {name: last[name] - first for name, first in self._first.items() if name in last}

    def _running(self) -> dict[str, int]:
        return {member.name: member.incarnation for member in self._members if member.up}

    async def _totals(self) -> dict[str, int]:
        running = [member for member in self._members if member.up]
        totals = await asyncio.to_thread(_of_processes, running) if is_linux() else {}
        syncs = await asyncio.gather(*map(_syncs, running))
        if None not in syncs:
            totals["syncs"] = sum(filter(None, syncs))
        if self._wires is not None:
            totals["messages"] = sum(count.delivered for count in self._wires.counts().values())
            totals["bytes"] = self._wires.delivered_bytes
        return totals


async def _syncs(member: Member) -> int | None:
    return await (member.machine.syncs() if member.runner.program.is_ours else member.runner.syncs())


def _of_processes(members: Sequence[Member]) -> dict[str, int]:
    nodes = [member.runner.local_pids() for member in members]
    if not all(nodes):
        return {}
    totals = {"cpu_ns": sum(_cpu_ns(pid) for pids in nodes for pid in pids)}
    with suppress(OSError):
        totals |= _sent([pids[0] for pids in nodes])
    return totals


def _cpu_ns(pid: int) -> int:
    """Return the CPU time of a process, and of its descendants that have ended."""
    try:
        own_ns = time.clock_gettime_ns((~pid << 3) | 2)  # its CPU clock; /proc counts only in ticks
        times = psutil.Process(pid).cpu_times()
    except OSError, psutil.Error:
        return 0
    return own_ns + int((times.children_user + times.children_system) * SECOND)


def _sent(pids: Sequence[int]) -> dict[str, int]:
    """Return what the processes' networks have sent, also to clients; nothing if one is the machine's network."""
    # The file has an inode for each network, which even a user who does not own the process can read.
    tables = {file.stat().st_ino: file for file in (Path(f"/proc/{pid}/net/dev") for pid in pids)}
    if Path("/proc/self/net/dev").stat().st_ino in tables:
        return {}
    lines = (line.partition(":") for file in tables.values() for line in file.read_text().splitlines())
    rows = [counts.split() for device, _, counts in lines if counts and device.strip() != "lo"]
    return {
        "bytes": sum(int(row[SENT_BYTES]) for row in rows),
        "packets": sum(int(row[SENT_PACKETS]) for row in rows),
    }
