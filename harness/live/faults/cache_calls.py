"""Lets a node's FUSE directory learn of the calls that the kernel does not pass on (``CACHE_CALLS`` in intercept.py).

A node with crash points already runs under intercept.py, which does this. Any other gets a seccomp filter for these
calls alone. A thread of the harness answers it, so the node remains the harness's own child.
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

from harness.live.faults import intercept
from splitbrain_io.console import say_error


@contextmanager
def watched(data: Path, program: str) -> Iterator[Callable[[], None]]:
    """Yield a function that a child must call between fork and exec. Its calls are then answered until it has ended.

    If that is impossible, the child runs all the same, and the user is warned.
    """
    if why := _obstacle(program):
        _warn(why)
        yield lambda: None
        return
    own, other = socket.socketpair()
    thread = threading.Thread(target=_serve, args=(own, data), daemon=True, name="splitbrain-cache-calls")
    thread.start()
    with other:
        yield partial(_install, intercept.filter_of(os.uname().machine, points=False), other)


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


def _serve(child: socket.socket, data: Path) -> None:
    with child:
        error, listeners, _, _ = socket.recv_fds(child, 256, 1)
    if not listeners:
        if error:
            _warn(f"cannot add a seccomp listener, which needs Linux 5.19 ({error.decode()})")
        return
    [listener] = listeners
    poll = select.poll()
    poll.register(listener, select.POLLIN)
    while not poll.poll()[0][1] & select.POLLHUP:
        with suppress(OSError):  # a signal has interrupted the call
            ident, tid, number, arguments = intercept.receive(listener)
            intercept.pass_on(str(data), tid, number, arguments)
            intercept.release(listener, ident)
    os.close(listener)
