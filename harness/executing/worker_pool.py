"""Local worker processes, each executing one run at a time.

Workers are spawned, or forked from a server that has already imported the harness (harness/live/forking.py). Either
way no thread state leaks from the parent. They ignore Ctrl-C, which the parent handles, and exit when their pipe to
the parent closes, even in the middle of a run.
"""

from __future__ import annotations

import gc
import os
import select
import signal
import socket
import subprocess
import sys
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import ExitStack, contextmanager, suppress
from multiprocessing.connection import Connection
from threading import Event, Lock, Thread
from types import TracebackType
from typing import Any, Protocol, Self, TypeVar

from harness.executing.jobs import Batch, DiedError, Job, JobError, attempt
from harness.executing.planned_run import CLUSTERS_MAX
from harness.live.cut_off import cut_off_when
from harness.live.faults import lazyfs
from harness.live.forking import Forked, ForkServer
from harness.planning.spec import RunSpec
from splitbrain_io.platforms import is_linux

T = TypeVar("T")
A = TypeVar("A")

TRIES = 3
"""A job whose worker process dies is tried this many times in all."""
IDLE_S = 60.0
"""A worker exits if it gets nothing to do for this many seconds."""
EXIT_S = 2.0
"""An idle worker is killed if it takes longer to exit, as when a client library waits for a dead server."""
_STARTING = Lock()
"""Workers are spawned under this lock, so that none inherits the pipe of another."""


class WorkerPool(Protocol):
    """A pool of worker processes that execute runs. Leaving the ``with`` block shuts it down."""

    def __enter__(self) -> Self: ...

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None: ...

    def capacity(self) -> int:
        """Return how many runs the pool can currently have in flight."""

    def machines_for(self, spec: RunSpec) -> int:
        """Return how many of the pool's machines have what this run on a real cluster needs."""

    def begin(self, job: Job | Batch) -> Future[Any]:
        """Submit a job to a worker."""

    def result_of(self, job: Job | Batch, future: Future[Any]) -> Any:
        """Return the outcome of a finished job, making sure that its files are in ``job.folder``.

        Raises DiedError if the worker died, and UsageError if the pool has become unusable.
        """


def after_deaths(error: DiedError) -> JobError:
    """Return the result of a job whose worker has died in every try."""
    return JobError(f"{error} (tried {TRIES} times)", traceback="")


class IdleExitError(DiedError):
    """A worker exited on its idle timeout just as it was called. The call is retried in a new worker."""


class RunProcess:
    """A local worker process. It runs functions in its main thread, where signal-based resource limits work."""

    def __init__(self, server: ForkServer | None = None) -> None:
        parent_end, child_end = socket.socketpair()
        for end in (parent_end, child_end):
            end.setblocking(True)  # The user's code may have set a default timeout.
        self._pipe = Connection(parent_end.detach())
        # This process closes its copy of the child's end. Otherwise the pipe would stay open when the child dies.
        with child_end:
            self._process = _spawn(child_end) if server is None else _fork(server, child_end)

    @property
    def alive(self) -> bool:
        return self._process.poll() is None

    def call(self, function: Callable[[A], T], argument: A) -> T:
        """Run ``function(argument)`` in the worker and return the result. Raises DiedError if the worker dies."""
        try:
            self._pipe.send((function, argument))
            result: T = self._pipe.recv()
        except (EOFError, OSError) as error:
            status = self._process.wait()
            error_type = IdleExitError if status == 0 else DiedError
            message = f"the worker process executing this run died with exit status {status}"
            raise error_type(message) from error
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


def _fork(server: ForkServer, pipe: socket.socket) -> Forked:
    """Fork a worker that runs ``main``. The server appends the ``passed`` descriptor to the arguments."""
    return server.fork(arguments=[], streams={}, passed=pipe.fileno())


def _spawn(pipe: socket.socket) -> subprocess.Popen[bytes]:
    """Start this module as a program. Its arguments are the pipe's descriptor and the user's ``PYTHONPATH``."""
    with _STARTING, pipe:
        pipe.set_inheritable(not is_linux())  # Windows has no ``pass_fds``.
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
        self._has_ended = False

    def call(self, function: Callable[[A], T], argument: A) -> T:
        """Return ``function(argument)`` from an idle process or a new one. May be called from any thread."""
        try:
            return self._call_in(self._take_process(), function, argument)
        except IdleExitError:
            return self._call_in(RunProcess(self._server), function, argument)

    def _call_in(self, process: RunProcess, function: Callable[[A], T], argument: A) -> T:
        self._busy.add(process)
        if self._has_ended:
            process.interrupt()
        try:
            result = process.call(function, argument)
        finally:
            self._busy.discard(process)
        self._idle.append(process)
        return result

    def _take_process(self) -> RunProcess:
        """Return an idle worker that is still alive, or else a new one."""
        with suppress(IndexError):  # Another thread may empty the list between a test and a ``pop``.
            while True:
                process = self._idle.pop()
                if process.alive:
                    return process
                process.end()
        return RunProcess(self._server)

    def stop_idle(self) -> None:
        """Stop the idle workers, so that later calls start new ones with freshly imported code."""
        with suppress(IndexError):  # Another thread may empty the list between a test and a ``pop``.
            while True:
                self._idle.pop().end()

    def end(self) -> None:
        """Terminate all workers, aborting any runs in progress."""
        self._has_ended = True
        for process in tuple(self._busy):
            process.interrupt()
        self.stop_idle()


def warm_server() -> ForkServer:
    """Return a server from which workers can be forked."""
    return ForkServer(__name__, "harness.executing.worker_preload")


class LocalPool:
    """A ``WorkerPool`` of local processes, which executes up to ``runs`` runs concurrently.

    Pools may share a ``warm_server``. The server counts its users, and stops when the last one exits.
    """

    def __init__(self, runs: int = CLUSTERS_MAX, server: ForkServer | None = None) -> None:
        self._runs = runs
        self._closing = ExitStack()
        if is_linux():
            server = warm_server() if server is None else server
            self._processes = Processes(self._closing.enter_context(server))
        else:
            self._processes = Processes()
        self._threads = ThreadPoolExecutor(runs, thread_name_prefix="splitbrain-run")

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self._processes.end()
        self._threads.shutdown()
        self._processes.stop_idle()  # These workers finished a call while the pool was ending.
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
        return self._threads.submit(self._processes.call, _attempt_in_worker, job)

    def result_of(self, job: Job | Batch, future: Future[Any]) -> Any:
        del job
        return future.result()

    def together(self, jobs: Sequence[Job | Batch], at_once: int) -> list[Any]:
        """Execute jobs, so many ``at_once``, and return their results."""
        with ThreadPoolExecutor(at_once, "splitbrain-together") as threads:
            return list(threads.map(self._execute, jobs))

    def _execute(self, job: Job | Batch, tries: int = TRIES) -> Any:
        try:
            return self.result_of(job, self.begin(job))
        except DiedError as error:
            return self._execute(job, tries - 1) if tries > 1 else after_deaths(error)


def _attempt_in_worker(job: Job | Batch) -> Any:
    with cleaning_up(job):
        return attempt(job)


@contextmanager
def cleaning_up(job: Job | Batch) -> Iterator[None]:
    """In a worker, close a job's real cluster before the process ends on SIGTERM."""
    if job.spec.simulated:
        yield
        return
    # Linux may divide the CPUs equally between sessions, and each node has a session of its own. So that workers
    # are not starved, each gets its own session too.
    with suppress(PermissionError, AttributeError):  # It has a session already, or this is Windows.
        os.setsid()
    terminated = Event()
    previous_handler = signal.signal(signal.SIGTERM, lambda *_: terminated.set())
    try:
        with cut_off_when(terminated.is_set):
            yield
    finally:
        signal.signal(signal.SIGTERM, previous_handler)


def serve_calls(pipe: Connection) -> None:
    """Call the functions that arrive on the pipe and send back results, until it closes or idles for ``IDLE_S``."""
    signal.signal(signal.SIGINT, lambda *_: None)  # Unlike SIG_IGN, a handler is not inherited by nodes.
    busy = Event()
    if hasattr(select, "poll"):  # Windows lacks it.
        Thread(target=_terminate_if_abandoned, args=(pipe.fileno(), busy), daemon=True).start()
    # The server from which the runs' LazyFS file systems are forked lasts as long as the worker.
    with lazyfs.SERVER, suppress(EOFError, OSError):
        while pipe.poll(IDLE_S):
            function, argument = pipe.recv()
            busy.set()
            result = function(argument)
            busy.clear()
            pipe.send(result)


def _terminate_if_abandoned(pipe: int, busy: Event) -> None:
    """Send SIGTERM to this worker if it is busy after its parent has closed the pipe, which means that it died."""
    closing = select.poll()
    closing.register(pipe, select.POLLHUP)
    closing.poll()
    busy.wait()
    os.kill(os.getpid(), signal.SIGTERM)


def main(arguments: list[str]) -> None:
    """Run a worker. The first argument is the descriptor of its pipe. The fork server calls this too."""
    serve_calls(Connection(int(arguments[0])))


if __name__ == "__main__":
    # ``_spawn`` passed the parent's ``sys.path`` as PYTHONPATH. Nodes must inherit the user's own value instead, or
    # a client file ``db.py`` would hide the package ``db`` from them.
    user_python_path = sys.argv[2]
    if user_python_path:
        os.environ["PYTHONPATH"] = user_python_path
    else:
        del os.environ["PYTHONPATH"]
    gc.freeze()  # The imported modules are never freed, so the garbage collector need not scan them.
    main(sys.argv[1:])
