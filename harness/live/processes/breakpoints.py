"""The harness's side of tracer.py: writes the plan for the option ``breakpoints``, and has nodes traced."""

from __future__ import annotations

import ctypes
import os
import socket
import struct
import subprocess
import sys
from collections.abc import Callable, Iterable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from functools import partial
from pathlib import Path

from harness.live.faults import clock_build
from harness.live.processes import tracer
from harness.live.processes.tracer import LOG, PLAN, REFUSED, Breakpoint

PR_SET_PTRACER = 0x59616D61

_libc = ctypes.CDLL(None, use_errno=True)


def write_plan(directory: Path, breakpoints: Iterable[Breakpoint]) -> None:
    """Make ``directory`` a value for the option ``breakpoints``, with an empty log."""
    directory.mkdir(parents=True, exist_ok=True)
    (directory / PLAN).write_bytes(os.fsencode("".join(f"{one}\n" for one in breakpoints)))
    (directory / LOG).write_bytes(b"")


def has_pending_lines(directory: str) -> bool:
    """Return whether a line has yet to run. A stored run may have outlived its plan, and then needs no tracer."""
    try:
        return bool(tracer.pending_lines(directory, tracer.read_plan(directory)))
    except OSError, ValueError:
        return False


@contextmanager
def tracing(directory: str | None, *, clocks: bool = False) -> Iterator[Callable[[], None] | None]:
    """Yield a function that a child calls between fork and exec to be traced; None if there is nothing to do.

    ``directory`` has the breakpoints, and ``clocks`` says that the nodes have a ``VdsoClock``. The processes that are
    still traced at the end are killed.
    """
    plan = directory if directory is not None and has_pending_lines(directory) else ""
    if not plan and not clocks:
        yield None
        return
    with ExitStack() as cleanup:
        library = str(clock_build.install(cleanup) / clock_build.TRACER) if clocks else ""
        yield cleanup.enter_context(_tracer(plan, library))


@contextmanager
def _tracer(directory: str, clock_library: str) -> Iterator[Callable[[], None]]:
    own, other = socket.socketpair(type=socket.SOCK_SEQPACKET)
    with other:
        command = [sys.executable, "-IS", tracer.__file__, directory, clock_library]
        process = subprocess.Popen(command, stdin=other.fileno(), start_new_session=True)
    try:
        yield partial(_await_tracer, own, process.pid)
    finally:
        own.shutdown(socket.SHUT_RDWR)  # a forked helper may have a copy of it
        own.close()
        if process.wait() and directory:
            with suppress(OSError):
                tracer.write_log(directory, REFUSED, f"the tracer ended with status {process.returncode}")


def _await_tracer(requests: socket.socket, tracer_pid: int) -> None:
    _libc.prctl(PR_SET_PTRACER, tracer_pid, 0, 0, 0)  # Yama would otherwise allow only an ancestor
    readable, writable = os.pipe()
    pipe = (socket.SOL_SOCKET, socket.SCM_RIGHTS, struct.pack("i", writable))
    with suppress(OSError):  # the tracer has died, so the program runs without it
        requests.sendmsg([b"%d" % os.getpid()], [pipe], socket.MSG_NOSIGNAL)
    os.close(writable)
    os.read(readable, 1)
    os.close(readable)
