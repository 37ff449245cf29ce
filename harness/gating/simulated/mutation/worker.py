"""Runs the hunts of mutants in another process, and ends it if a mutant hangs or exhausts memory.

The limits are enforced from outside, because a mutant may swallow any exception, or never return from a built-in.
"""

from __future__ import annotations

import os
from concurrent.futures import Future
from contextlib import suppress
from typing import Any

import psutil

from harness.alarms import repeating
from harness.executing.jobs import Batch, DiedError, Job
from harness.executing.worker_pool import LocalPool, RunProcess
from harness.gating.simulated.mutation.search import Search

LOOK_S = 0.05
MEMORY_MB = 1024
"""by how much a worker may grow in one slice"""
SLICES_MAX = 40
"""A worker is replaced after this many slices, because it keeps the modules of all its mutants."""


class Supervisors(LocalPool):
    """A pool whose batches execute in threads of this process, because each only supervises a ``Worker``."""

    def begin(self, job: Job | Batch) -> Future[Any]:
        assert isinstance(job, Batch)
        return self._threads.submit(job.work)


class Worker:
    """One process at a time, which works until it ``is_stopped``. Call ``close`` afterwards."""

    def __init__(self) -> None:
        self.is_stopped = False
        self._process: RunProcess | None = None
        self._slices = 0

    def advanced(self, search: Search, cpu_s: float, hang_s: float) -> Search:
        """Return ``search.advanced(cpu_s)``, or ``search`` itself if the process has ended.

        A mutant that takes ``hang_s`` more counts as noticed, because the gate passes no change that hangs.
        """
        process, usage = self._ready()
        cpu_max_s = _cpu_s(usage) + cpu_s - search.cpu_s + hang_s
        memory_max = usage.memory_info().rss + (MEMORY_MB << 20)

        def look() -> None:
            with suppress(psutil.Error):
                if _cpu_s(usage) > cpu_max_s:
                    search.noticed = "a run hangs"
                elif usage.memory_info().rss > memory_max:
                    search.noticed = "a run exhausts memory"
                if search.noticed or self.is_stopped:
                    usage.kill()

        try:
            with repeating(LOOK_S, look):
                return process.call(search.advanced, cpu_s)
        except DiedError:
            self.close()
        if not search.noticed and not self.is_stopped:
            search.error = "its process died"
        return search

    def _ready(self) -> tuple[RunProcess, psutil.Process]:
        """Return a process that has finished its imports, which must not count against a mutant."""
        self._slices += 1
        if self._process is not None and self._slices % SLICES_MAX:
            with suppress(DiedError):  # it was idle for too long, or was killed just as it finished
                return self._process, psutil.Process(self._process.call(_process_id, None))
        self.close()
        self._process = RunProcess()
        return self._process, psutil.Process(self._process.call(_process_id, None))

    def stop(self) -> None:
        self.is_stopped = True

    def close(self) -> None:
        if self._process is not None:
            self._process.interrupt()
            self._process.end()
            self._process = None


def _process_id(_: None) -> int:
    return os.getpid()


def _cpu_s(process: psutil.Process) -> float:
    times = process.cpu_times()
    return float(times.user + times.system)
