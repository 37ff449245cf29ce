"""Local worker processes, each executing one run at a time.

Workers are forked from a warm server (harness/live/forking.py) or spawned, so no thread state leaks from the parent.
They ignore Ctrl-C, which the parent handles, and exit when their pipe to the parent closes.
"""

from __future__ import annotations

import gc
import os
import signal
import socket
import subprocess
import sys
from collections.abc import Callable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import ExitStack, contextmanager, suppress
from multiprocessing.connection import Connection
from threading import Event, Lock
from typing import Any, Self, TypeVar

from harness.campaigns.executing.jobs import Batch, DiedError, Job, attempt
from harness.live.cut_off import cut_off_when
from harness.live.faults import lazyfs
from harness.live.forking import ForkServer
from harness.planning.spec import RunSpec
from splitbrain_io.platforms import is_linux

T = TypeVar("T")
A = TypeVar("A")

IDLE_S = 60.0
"""a process that gets nothing to do for this long ends"""
EXIT_S = 2.0
"""how long an idle process may take to exit; a user's driver may wait for a dead server when Python exits"""
_STARTING = Lock()
"""keeps a new worker from inheriting the pipe of another"""


class IdleExitError(DiedError):
    """A worker exited on its idle timeout just as it was called. The call is retried in a new worker."""


class RunProcess:
    """A local worker process. It runs functions in its main thread, where signal-based resource limits work."""

    def __init__(self, server: ForkServer | None = None) -> None:
        here, there = socket.socketpair()
        for end in (here, there):
            end.setblocking(True)  # even if the user has set a default timeout
        self._pipe = Connection(here.detach())
        # This process closes its copy of the child's end. Otherwise the pipe would stay open when the child dies.
        with there:
            self._process = _spawned(there) if server is None else server.fork([], {}, there.fileno())

    @property
    def alive(self) -> bool:
        return self._process.poll() is None

    def call(self, function: Callable[[A], T], argument: A) -> T:
        """Run ``function(argument)`` in the worker and return the result. Raises DiedError if the worker dies."""
        try:
            self._pipe.send((function, argument))
            result: T = self._pipe.recv()
        except (EOFError, OSError) as e:
            status = self._process.wait()
            error = DiedError if status else IdleExitError
            raise error(f"the worker process executing this run died with exit status {status}") from e
        return result

    def end(self) -> None:
        """Shut down the process, which must be idle."""
        self._pipe.close()
        try:
            self._process.wait(EXIT_S)
        except subprocess.TimeoutExpired:
            self._process.kill()
            self._process.wait()

    def interrupt(self) -> None:
        """Terminate the process; a ``call`` pending in another thread fails."""
        self._process.terminate()


def _spawned(pipe: socket.socket) -> subprocess.Popen[bytes]:
    with _STARTING, pipe:
        pipe.set_inheritable(not is_linux())  # Windows has no ``pass_fds``
        arguments = [str(pipe.fileno()), os.environ.get("PYTHONPATH", "")]
        return subprocess.Popen(
            [sys.executable, "-P", "-m", "splitbrain_loader", __name__, *arguments],
            pass_fds=[pipe.fileno()] if is_linux() else (),
            close_fds=is_linux(),
            stdin=subprocess.DEVNULL,
            env={**os.environ, "PYTHONPATH": os.pathsep.join(sys.path)},
        )


class Processes:
    """A pool of local worker processes that grows to the number of concurrent calls.

    They are forked from ``server`` if that is given. Otherwise each imports the code afresh.
    """

    def __init__(self, server: ForkServer | None = None) -> None:
        self._server = server
        self._idle: list[RunProcess] = []
        self._busy: set[RunProcess] = set()
        self._over = False

    def call(self, function: Callable[[A], T], argument: A) -> T:
        """Return ``function(argument)`` from an idle process or a new one. May be called from any thread."""
        try:
            return self._called(self._taken(), function, argument)
        except IdleExitError:
            return self._called(RunProcess(self._server), function, argument)

    def _called(self, process: RunProcess, function: Callable[[A], T], argument: A) -> T:
        self._busy.add(process)
        if self._over:
            process.interrupt()
        try:
            result = process.call(function, argument)
        finally:
            self._busy.discard(process)
        self._idle.append(process)
        return result

    def _taken(self) -> RunProcess:
        with suppress(IndexError):
            while True:
                process = self._idle.pop()
                if process.alive:
                    return process
                process.end()
        return RunProcess(self._server)

    def stop_idle(self) -> None:
        """Stop the idle workers, so that later calls start new ones with freshly imported code."""
        with suppress(IndexError):
            while True:
                self._idle.pop().end()

    def end(self) -> None:
        """Terminate all workers, aborting any runs in progress."""
        self._over = True
        for process in tuple(self._busy):
            process.interrupt()
        self.stop_idle()


def warm_server() -> ForkServer:
    """Return a server from which workers can be forked."""
    return ForkServer(__name__, "harness.campaigns.executing.worker_preload")


class LocalPool:
    """A local worker pool that executes up to ``runs`` runs concurrently. Pools may share a ``warm_server``."""

    def __init__(self, runs: int, server: ForkServer | None = None) -> None:
        self._runs = runs
        self._closing = ExitStack()
        server = self._closing.enter_context(server or warm_server()) if is_linux() else None
        self._processes = Processes(server)
        self._threads = ThreadPoolExecutor(runs, "splitbrain-run")

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self._processes.end()
        self._threads.shutdown()
        self._processes.stop_idle()
        self._closing.close()

    def interrupt(self) -> None:
        """Cut off the runs that are under way, and any later ones. May be called from any thread."""
        self._processes.end()

    def capacity(self) -> int:
        return self._runs

    def machines_for(self, spec: RunSpec) -> int:
        del spec
        return 1

    def begin(self, job: Job | Batch) -> Future[Any]:
        return self._threads.submit(self._processes.call, _attempt, job)

    def ended(self, job: Job | Batch, future: Future[Any]) -> Any:
        del job
        return future.result()


def _attempt(job: Job | Batch) -> Any:
    with cleaning_up(job):
        return attempt(job)


@contextmanager
def cleaning_up(job: Job | Batch) -> Iterator[None]:
    """In a worker, close a job's real cluster before the process ends on SIGTERM or on the death of its parent."""
    if job.spec.simulated:
        yield
        return
    # Linux may divide the CPUs between sessions. Each node has its own, so workers that shared one would starve.
    with suppress(PermissionError, AttributeError):  # it has one already, or this is Windows
        os.setsid()
    terminated, parent = Event(), os.getppid()
    before = signal.signal(signal.SIGTERM, lambda *_: terminated.set())
    try:
        with cut_off_when(lambda: terminated.is_set() or os.getppid() != parent):
            yield
    finally:
        signal.signal(signal.SIGTERM, before)


def work(pipe: Connection) -> None:
    """Call the functions that arrive on the pipe and send back results, until it closes or idles for ``IDLE_S``."""
    signal.signal(signal.SIGINT, lambda *_: None)  # nodes would inherit SIG_IGN
    # The file systems of all runs are forked from one server.
    with lazyfs.SERVER, suppress(EOFError, OSError):
        while pipe.poll(IDLE_S):
            function, argument = pipe.recv()
            pipe.send(function(argument))


def main(arguments: list[str]) -> None:
    work(Connection(int(arguments[0])))


if __name__ == "__main__":
    # The parent's ``sys.path`` is not for nodes: there, a client file ``db.py`` would hide the package ``db``.
    del os.environ["PYTHONPATH"]
    os.environ.update({"PYTHONPATH": sys.argv[2]} if sys.argv[2] else {})
    gc.freeze()  # the modules stay, so neither a run nor the exit needs to scan them
    main(sys.argv[1:])
