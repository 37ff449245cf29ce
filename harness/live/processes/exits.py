"""Waits for the exit of a process, without reaping it."""

from __future__ import annotations

import os
import threading
import time
from contextlib import suppress

from harness.live.processes.family import living

POLL_S = 0.01


def exit_descriptor(pid: int) -> int:
    """Return a file descriptor that becomes readable when the process has exited.

    Some builds of Python lack ``os.pidfd_open``, and some kernels and sandboxes reject it. A thread waits instead.
    """
    with suppress(AttributeError, OSError):
        return os.pidfd_open(pid)
    readable, writable = os.pipe()

    def wait() -> None:
        try:
            os.waitid(os.P_PID, pid, os.WEXITED | os.WNOWAIT)
        except ChildProcessError:  # it is a daemon, or has been reaped
            while living([pid]):
                time.sleep(POLL_S)
        os.close(writable)

    threading.Thread(target=wait, daemon=True, name=f"splitbrain-wait-{pid}").start()
    return readable


def has_succeeded(child: int) -> bool:
    """Return whether a child process that has exited did so with status 0. This waits for its tracer to see it."""
    ended = os.waitid(os.P_PID, child, os.WEXITED | os.WNOWAIT)
    return ended is not None and ended.si_code == os.CLD_EXITED and ended.si_status == 0
