"""Lets a node's FUSE directory learn of the calls that the kernel does not pass on (``CACHE_CALLS`` in intercept.py).

A node with crash points already runs under intercept.py, which does this. Any other gets a seccomp filter for these
calls alone. A thread of the harness answers it, so the node remains the harness's own child.

A process can have only one listener, so the same filter and thread serve the option ``trace_files``.
"""

from __future__ import annotations

import os
import select
import shutil
import socket
import stat
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from functools import cache, partial
from pathlib import Path
from typing import NamedTuple

from harness.live.faults import intercept
from harness.live.members.footprint import Start
from splitbrain_io.console import say_error


class FileTrace(NamedTuple):
    """Adds the files that processes read, execute or look for to ``start``, except for the programs ``helpers``."""

    start: Start
    helpers: set[str]

    def note(self, tid: int, number: int, arguments: list[int]) -> None:
        try:
            program = str(Path(f"/proc/{tid}/exe").readlink())
            path = intercept.file_of(tid, number, arguments)
        except PermissionError:  # the process hides its memory
            if _runs_own_program(tid):
                self.start.is_traced = False
            return
        except OSError, OverflowError:  # the call has bad arguments, or the thread has died
            return
        call = intercept.file_calls_of(os.uname().machine)[number][0]
        if call.startswith("exec"):
            self.start.paths.add(path)
        elif path and program not in self.helpers and not path.startswith("/proc/"):
            self.start.paths.add(program)  # no call names the interpreter on a #! line
            (self.start.paths if call.startswith("open") else self.start.looked_up).add(path)


def _runs_own_program(tid: int) -> bool:
    """Return whether a thread is alive, and no longer in the copy of the harness that launches a node."""
    with suppress(OSError):
        return Path(f"/proc/{tid}/cmdline").read_bytes() not in (b"", Path("/proc/self/cmdline").read_bytes())
    return False


@contextmanager
def watched(data: Path | None, program: str, trace: FileTrace | None = None) -> Iterator[Callable[[], None]]:
    """Yield a function that a child must call between fork and exec. Its calls are then answered until it has ended.

    ``data`` is the FUSE directory, if there is one. If no filter is possible, the child runs all the same. The user
    is then warned about ``data``, and the ``trace`` stays empty.
    """
    if why := _obstacle(program):
        if data is not None:
            _warn(why)
        yield lambda: None
        return
    own, other = socket.socketpair()
    thread = threading.Thread(
        target=_serve, args=(own, data, trace), daemon=True, name="splitbrain-cache-calls"
    )
    thread.start()
    machine = os.uname().machine
    if trace is None:
        code = intercept.filter_of(machine, points=False)
    else:
        code = intercept.file_filter_of(machine, cache_calls=data is not None)
    with other:
        yield partial(_install, code, other)


def _obstacle(program: str) -> str:
    """Say why a program cannot have the filter. Without root, a filtered process can gain no privileges."""
    if not intercept.is_known_machine():
        return "that needs an x86-64 or arm64 processor"
    if os.geteuid() != 0 and (found := shutil.which(program)):
        path = Path(found).resolve()
        if path.name == "snap" or path.stat().st_mode & stat.S_ISUID:
            return f"{program} gains privileges, so that needs root"
    return ""


@cache
def _warn(why: str) -> None:
    say_error(f"warning: disk faults ignore sync, syncfs and posix_fadvise, and may wrongly lose data: {why}")


def _install(code: list[intercept.Instruction], harness: socket.socket) -> None:
    try:
        socket.send_fds(harness, [b"+"], [intercept.install_filter(code)])
    except OSError as e:
        harness.send(str(e.strerror).encode())


def _serve(child: socket.socket, data: Path | None, trace: FileTrace | None) -> None:
    with child:
        error, listeners, _, _ = socket.recv_fds(child, 256, 1)
    if not listeners:
        if error and data is not None:
            _warn(f"cannot add a seccomp listener, which needs Linux 5.19 ({error.decode()})")
        return
    [listener] = listeners
    if trace is not None:
        trace.start.is_traced = True
    cache_calls = intercept.cache_calls_of(os.uname().machine)
    poll = select.poll()
    poll.register(listener, select.POLLIN)
    while not poll.poll()[0][1] & select.POLLHUP:
        with suppress(OSError):  # a signal has interrupted the call
            ident, tid, number, arguments = intercept.receive(listener)
            if number in cache_calls:
                intercept.pass_on(str(data), tid, number, arguments)
            elif trace is not None:
                trace.note(tid, number, arguments)
            intercept.release(listener, ident)
    os.close(listener)
