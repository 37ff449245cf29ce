"""Forks helper processes from a warm one, so that each of them need not start Python and import its modules.

    python -m splitbrain_loader harness.live.forking DESCRIPTOR MODULE...

This server imports the modules, and then reads requests from the socket DESCRIPTOR. It has no threads and runs no
user's code, which makes it safe to fork. Each child calls ``main(arguments)`` of the first module, with the present
environment and directory of the process that asked for it. The server writes the child's pid, and later its exit
status, to a pipe that came with the request. It ends when its socket closes. This works only on Linux.

``multiprocessing`` has such a server too, but only one for each process, and it imports the user's main module.
"""

from __future__ import annotations

import gc
import os
import pickle
import select
import signal
import socket
import struct
import subprocess
import sys
from collections.abc import Mapping, Sequence
from contextlib import suppress
from importlib import import_module
from multiprocessing.connection import Connection
from pathlib import Path
from threading import Lock
from typing import NamedTuple, Self

NUMBER = struct.Struct("i")
DESCRIPTORS_MAX = 8
EXIT_S = 5.0
"""how long the server may take to exit"""
LOST = 255
"""the exit status of a child whose server has died"""


class _Request(NamedTuple):
    arguments: Sequence[str]
    variables: dict[str, str]
    directory: Path
    targets: Sequence[int]
    """the number that each of the passed descriptors gets in the child; -1: any, which is added to the arguments"""


class Forked:
    """A child of the server. It has the methods of ``subprocess.Popen`` that concern its end."""

    def __init__(self, statuses: int) -> None:
        self._statuses = open(statuses, "rb", buffering=0)  # noqa: SIM115 (it is closed at the exit)
        self._waiting = Lock()
        self.returncode: int | None = None
        self.pid = self._number()
        if self.pid is None:
            self._end(LOST)

    def poll(self) -> int | None:
        with suppress(subprocess.TimeoutExpired):
            self.wait(0)
        return self.returncode

    def wait(self, timeout: float | None = None) -> int:
        """Return the exit status. Raises TimeoutExpired. Any thread may call this."""
        if self._waiting.acquire(timeout=-1 if timeout is None else timeout):
            try:
                if self.returncode is None and _is_readable(self._statuses.fileno(), timeout):
                    status = self._number()
                    self._end(LOST if status is None else status)
            finally:
                self._waiting.release()
        if self.returncode is None:
            raise subprocess.TimeoutExpired(str(self.pid), timeout or 0)
        return self.returncode

    def terminate(self) -> None:
        self._signal(signal.SIGTERM)

    def kill(self) -> None:
        self._signal(signal.SIGKILL)

    def _signal(self, number: int) -> None:
        if self.poll() is None and self.pid is not None:
            with suppress(ProcessLookupError):
                os.kill(self.pid, number)

    def _number(self) -> int | None:
        data = self._statuses.read(NUMBER.size)
        return NUMBER.unpack(data)[0] if data else None

    def _end(self, status: int) -> None:
        self.returncode = status
        self._statuses.close()


def _is_readable(descriptor: int, timeout_s: float | None) -> bool:
    waiting = select.poll()
    waiting.register(descriptor, select.POLLIN)
    return bool(waiting.poll(None if timeout_s is None else timeout_s * 1000))


class ForkServer:
    """The server for ``modules``. It starts with its first child, and runs until its last ``with`` block ends.

    It imports from the directories in ``path``; by default, from those of this process.
    """

    def __init__(self, *modules: str, path: Sequence[str] = ()) -> None:
        self._modules = modules
        self._path = path
        self._lock = Lock()
        self._users = 0
        self._running: tuple[subprocess.Popen[bytes], socket.socket] | None = None

    def __enter__(self) -> Self:
        with self._lock:
            self._users += 1
        return self

    def __exit__(self, *_: object) -> None:
        with self._lock:
            self._users -= 1
            if not self._users:
                self._stop()

    def fork(self, arguments: Sequence[str], streams: Mapping[int, int], passed: int | None = None) -> Forked:
        """Start a child. If the server cannot start, the child has already ended. Any thread may call this.

        ``streams`` maps the child's standard descriptors to ours. It also gets the descriptor ``passed``, whose
        number there becomes its last argument.
        """
        descriptors = {**streams, **({} if passed is None else {-1: passed})}
        request = _Request(arguments, dict(os.environ), Path.cwd(), list(descriptors))
        statuses, theirs = os.pipe()
        with self._lock, suppress(BrokenPipeError, ConnectionResetError):
            server = self._socket()
            socket.send_fds(server, [b"."], [theirs, *descriptors.values()])
            with Connection(os.dup(server.fileno())) as connection:
                connection.send_bytes(pickle.dumps(tuple(request)))
        os.close(theirs)
        return Forked(statuses)

    def _socket(self) -> socket.socket:
        if self._running is None or self._running[0].poll() is not None:
            self._stop()
            here, there = socket.socketpair()
            with there:
                for end in (here, there):
                    end.setblocking(True)  # even if the user has set a default timeout
                command = [sys.executable, "-P", "-m", "splitbrain_loader", __name__, str(there.fileno())]
                path = os.pathsep.join(self._path or sys.path)
                process = subprocess.Popen(
                    [*command, *self._modules],
                    pass_fds=[there.fileno()],
                    stdin=subprocess.DEVNULL,
                    # numpy would start a thread for each core
                    env={**os.environ, "PYTHONPATH": path, "OPENBLAS_NUM_THREADS": "1"},
                )
            self._running = process, here
        return self._running[1]

    def _stop(self) -> None:
        if self._running is not None:
            process, server = self._running
            self._running = None
            server.close()
            try:
                process.wait(EXIT_S)
            except subprocess.TimeoutExpired:
                process.kill()
                process.wait()


def _serve(server: socket.socket) -> list[str] | None:
    """Fork a child for each request. Return its arguments in the child, and None in the server at its end."""
    statuses: dict[int, int] = {}
    """pid -> the pipe for its exit status"""

    signals, wakeup = os.pipe2(os.O_NONBLOCK | os.O_CLOEXEC)
    signal.set_wakeup_fd(wakeup, warn_on_full_buffer=False)
    signal.signal(signal.SIGCHLD, lambda *_: None)
    waiting = select.poll()
    for descriptor in (server.fileno(), signals):
        waiting.register(descriptor, select.POLLIN)
    while True:
        if signals in dict(waiting.poll()):
            os.read(signals, 1 << 12)
            _reap(statuses)
            continue
        if (received := _receive(server)) is None:
            return None
        request, (pipe, *descriptors) = received
        if not (pid := os.fork()):
            signal.set_wakeup_fd(-1)
            signal.signal(signal.SIGCHLD, signal.SIG_DFL)
            server.close()
            for descriptor in (pipe, signals, wakeup, *statuses.values()):
                os.close(descriptor)
            return _enter(request, descriptors)
        statuses[pid] = pipe
        _tell(pipe, pid)
        for descriptor in descriptors:
            os.close(descriptor)


def _reap(statuses: dict[int, int]) -> None:
    """Report the exit status of each child that has ended."""
    with suppress(ChildProcessError):
        while (ended := os.waitpid(-1, os.WNOHANG))[0]:
            if (pipe := statuses.pop(ended[0], None)) is not None:
                _tell(pipe, os.waitstatus_to_exitcode(ended[1]))
                os.close(pipe)


def _receive(server: socket.socket) -> tuple[_Request, list[int]] | None:
    with suppress(EOFError, ConnectionResetError):
        _, descriptors, _, _ = socket.recv_fds(server, 1, DESCRIPTORS_MAX)
        with Connection(os.dup(server.fileno())) as connection:
            return _Request(*pickle.loads(connection.recv_bytes())), descriptors  # noqa: S301 (from our parent)
    return None


def _tell(pipe: int, number: int) -> None:
    with suppress(BrokenPipeError):
        os.write(pipe, NUMBER.pack(number))


def _enter(request: _Request, descriptors: Sequence[int]) -> list[str]:
    """Give a new child the surroundings that the request describes, and return its arguments."""
    os.environ.clear()
    os.environ.update(request.variables)
    os.chdir(request.directory)
    arguments = list(request.arguments)
    for target, descriptor in zip(request.targets, descriptors, strict=True):
        if target < 0:
            os.set_inheritable(descriptor, False)
            arguments.append(str(descriptor))
        else:
            os.dup2(descriptor, target)
            os.close(descriptor)
    return arguments


def _run_server(descriptor: str, *names: str) -> None:
    signal.signal(signal.SIGINT, lambda *_: None)  # the harness handles Ctrl-C. Nodes would inherit SIG_IGN
    gc.disable()  # imports make many objects and little garbage
    modules = [import_module(name) for name in names]
    gc.freeze()  # the modules stay, so no child needs to scan them, which would copy their pages
    gc.enable()
    arguments = _serve(socket.socket(fileno=int(descriptor)))
    if arguments is not None:
        modules[0].main(arguments)


if __name__ == "__main__":
    _run_server(*sys.argv[1:])
