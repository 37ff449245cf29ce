"""Watches a guest from the host, and notices when a program spins or the guest hangs."""

from __future__ import annotations

import mmap
import select
import struct
from contextlib import suppress
from typing import NamedTuple

import psutil

from harness.errors import UsageError, one_line
from harness.live import cut_off

SPIN_S = 20.0
"""A program spins if it uses this much CPU time without a system call. The host's load does not change that."""
SILENT_S = 600.0
"""The guest hangs if it makes no system call for this long."""
POLL_S = 0.5
STATUS = struct.Struct("<2Q16s")


class GuestError(UsageError):
    """The guest has died or hangs, so its run has no verdict."""


class Status(NamedTuple):
    """``struct replay_status`` of the kernel."""

    calls: int
    is_sealed: int
    program: bytes


class Watchdog:
    """Watches the kernel with this ``pid``, which keeps its ``Status`` in ``shared``."""

    def __init__(self, pid: int, shared: mmap.mmap) -> None:
        self.is_on = True
        """whether a guest without system calls counts as hanging"""
        self._pid = pid
        self._shared = shared

    def wait_for_data(self, descriptor: int) -> None:
        """Wait until the guest sends something or ends. Raises GuestError if it makes no progress."""
        waiting = select.poll()
        waiting.register(descriptor, select.POLLIN)
        calls, silent_s, cpu_before_s = self.status.calls, 0.0, None
        while not waiting.poll(POLL_S * 1000):
            cut_off.check()
            status = self.status
            if status.calls != calls or status.is_sealed or not self.is_on:
                calls, silent_s, cpu_before_s = status.calls, 0.0, None
                continue
            silent_s += POLL_S
            cpu_before_s = cpu_before_s or self._cpu_s()
            if self._cpu_s() - cpu_before_s >= SPIN_S:
                program = one_line(status.program.partition(b"\0")[0].decode(errors="replace"))
                raise GuestError(
                    f"`{program}` ran for {SPIN_S:g} CPU seconds without a system call, which stops the guest's "
                    "time; a program that spins needs `--env process`"
                )
            if silent_s >= SILENT_S:
                raise GuestError(f"the guest made no system call for {SILENT_S:g} s")

    @property
    def status(self) -> Status:
        return Status(*STATUS.unpack(self._shared))

    def reset(self) -> None:
        self._shared[:] = bytes(STATUS.size)

    def processes(self) -> list[psutil.Process]:
        with suppress(psutil.Error):
            kernel = psutil.Process(self._pid)
            return [kernel, *kernel.children(recursive=True)]
        return []

    def _cpu_s(self) -> float:
        total_s = 0.0
        for process in self.processes():
            with suppress(psutil.Error):
                total_s += sum(process.cpu_times()[:2])
        return total_s
