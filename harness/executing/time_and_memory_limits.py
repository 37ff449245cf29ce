"""Aborts a simulated run that takes too much wall-clock time or memory, so that it cannot stall a campaign.

Where the kernel reports it, as Linux does, the time in which the process waits for a CPU does not count.
Resource use depends on the machine, so a run that exceeds a limit is unknown, unless its history already shows harm.
Message storms and nodes that hang are stopped much earlier, by harness/sim/storm_limit.py and harness/sim/hangs.py.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager

import psutil

from harness.alarms import looking
from harness.errors import EarlyEndError
from harness.executing.planned_run import Limits
from harness.running.recording.resource_use import unstarved_time_s

CHECKING = Limits(real_s=60, memory_mb=1024)
"""Checking the history of an aborted run may take this much more, or the run's own limits again if they are lower."""


class SpentError(EarlyEndError):
    """A run exceeded its time or memory limit. It is no Exception, so that simulated code does not swallow it."""


@contextmanager
def within(limits: Limits) -> Iterator[None]:
    """Raise SpentError inside the block when a limit is exceeded, and again after ``CHECKING``. Main thread only."""
    end, most_mb = unstarved_time_s() + limits.real_s, resident_mb() + limits.memory_mb

    def look(_frame: object) -> None:
        nonlocal end, most_mb
        now, used_mb = unstarved_time_s(), resident_mb()
        if now >= end:
            limit = f"time limit of {limits.real_s} s"
        elif used_mb > most_mb:
            limit = f"memory limit of {limits.memory_mb} MB"
        else:
            return
        end = now + min(limits.real_s, CHECKING.real_s)
        most_mb = used_mb + min(limits.memory_mb, CHECKING.memory_mb)
        raise SpentError(f"the run was aborted after exceeding its {limit}")

    with looking(look):
        yield


def resident_mb() -> int:
    """Return this process's resident memory in MB."""
    resident: int = psutil.Process().memory_info().rss
    return resident >> 20
