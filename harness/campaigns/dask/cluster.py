"""Connects to a Dask cluster, and executes a campaign's runs there.

Each task is one run, or one batch of a hunt's short runs. It carries the user's files, so that any worker can execute
it (``execution.py``), and Dask reschedules the tasks of a dead worker.
To bound memory, only enough tasks to keep the workers busy are submitted at a time.
"""

from __future__ import annotations

import asyncio
import ipaddress
import logging
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import CancelledError, Future
from contextlib import contextmanager
from functools import cache
from pathlib import Path, PurePath
from tempfile import TemporaryDirectory
from typing import Any, Self
from urllib.parse import urlsplit

import msgspec
lazy from distributed import KilledWorker

from harness.campaigns.dask.execution import Copy, Files, execute, inside, needs_of, obstacle_to, write_files
from harness.campaigns.dask.moved_paths import Moves
from harness.errors import UsageError, one_line
from harness.executing.jobs import Batch, DiedError, Job, with_report
from harness.executing.worker_pool import Processes, cleaning_up
from harness.live.leftovers import run_scratch
from harness.planning.spec import RunSpec
from harness.storage.provenance import made_by, own_files, program_files

CONNECT_S = 10
"""how long the scheduler may take to answer, and then the first worker to come"""
AHEAD = 4
"""One extra task is queued per this many worker threads, so that an idle thread need not wait for a submission."""


class RunRequest(msgspec.Struct, frozen=True):
    """A Dask task's input: the job, the user files that it needs, and the submitter's working directory."""

    job: Job | Batch
    own: Files
    folder: str


class RunResponse(msgspec.Struct, frozen=True):
    """The output of a Dask task: the run's outcome, its files, and the Splitbrain build that executed it."""

    outcome: Any
    files: Files
    build: str


# --- on a worker --------------------------------------------------------------------------------------------

_processes = Processes()


def build() -> str:
    """Return a string identifying this Splitbrain build: its version and source hash."""
    made = made_by()
    return f"splitbrain {made['splitbrain']} with sources {made['sources']}"


def run(request: RunRequest) -> RunResponse:
    """Execute one run in a subprocess. This is the function submitted to Dask."""
    return _processes.call(_made, request)


async def installed() -> str:
    """Return the Splitbrain build loaded in this worker, and also the build on its disk if the two differ."""
    _processes.stop_idle()
    own, new = build(), await asyncio.to_thread(_processes.call, _build, None)
    return own if own == new else f"{own} loaded (and {new} installed on disk)"


async def obstacle(request: RunRequest) -> str:
    """Return why this worker cannot execute a run on a real cluster, or "" if it can."""
    return await asyncio.to_thread(_processes.call, _obstacle, request)


def _obstacle(request: RunRequest) -> str:
    return obstacle_to(_copy_for(request), request.job.spec)


def _build(_: None) -> str:
    return build()


def _made(request: RunRequest) -> RunResponse:
    copy = _copy_for(request)
    with inside(copy), cleaning_up(request.job):
        outcome, files = execute(copy, request.job)
    return RunResponse(outcome, files, build())


def _copy_for(request: RunRequest) -> Copy:
    directory = Path(_user_folder(request.own).name).resolve()
    return Copy(Moves({request.folder: str(directory)}), directory)


@cache
def _user_folder(own: Files) -> TemporaryDirectory[str]:
    """Write the user's files to a temporary folder, once per process. It is removed when the process ends."""
    folder = run_scratch()
    write_files(Path(folder.name), own)
    for name, _ in own:
        Path(folder.name, name).chmod(0o755)  # it may be a node's program
    return folder


# --- on the submitting machine ------------------------------------------------------------------------------


def _check_protected(address: str) -> None:
    """Raise UsageError for a scheduler on the network without TLS, which runs code for anyone who reaches it."""
    try:
        where = urlsplit(address if "://" in address else f"tcp://{address}")
        is_protected = (
            where.scheme in ("tls", "wss")
            or where.hostname == "localhost"
            or ipaddress.ip_address(where.hostname or "").is_loopback
        )
    except ValueError:
        is_protected = False
    if not is_protected:
        raise UsageError(
            one_line(
                f"--dask: {address}: expected tls://HOST:PORT, or an address on 127.0.0.1. Without TLS, anyone "
                "on the network could read your files and run code on the workers; see docs/campaigns.md"
            )
        )


class DaskCluster:
    """A worker pool on the Dask scheduler at ``address``. ``runs``, if given, limits the concurrent runs."""

    def __init__(self, address: str, runs: int | None = None) -> None:
        """Connect and wait for a worker. Raises UsageError on failure, or if a worker runs a different build."""
        _check_protected(address)
        try:
            from distributed import Client  # noqa: PLC0415 (an extra)
        except ImportError as e:
            raise UsageError("--dask: Dask is not installed; run: pip install distributed") from e
        # Dask would print tracebacks when the scheduler is gone; our own error says so in one line
        logging.getLogger("distributed.client").setLevel(logging.CRITICAL)
        self._address = address
        self._runs = runs
        self.remedy = "; use --resume to continue"
        """ends the message about a lost scheduler"""
        self._able: dict[tuple[object, ...], dict[str, bool]] = {}
        """what a run on a real cluster needs -> whether each worker has it"""
        self._workers: set[str] = set()
        self._pinned: dict[Future[Any], list[str]] = {}
        """run on a real cluster -> the workers and hosts that may execute it; none once they have all left"""
        self._client: Any = Client.__new__(Client)
        try:
            self._client.__init__(address, timeout=CONNECT_S, set_as_default=False)
        except Exception as e:  # TypeError, if certificates are missing or the scheduler is too old
            self._client.status = "closed"  # or its finalizer waits 20 s for a connection that never opened
            why = f"no Dask scheduler responded at {address}; expected a scheduler address such as tls://HOST:PORT"
            if not isinstance(e, OSError | ValueError):
                why = (
                    f"cannot connect to {address} ({type(e).__name__}: {e}). Check that the scheduler runs "
                    "the same Dask version as this machine. A tls:// address also needs certificates in "
                    "Dask's configuration."
                )
            raise UsageError(one_line(f"--dask: {why}")) from e
        try:
            self._check()
        except BaseException as e:
            self._client.close()
            if isinstance(e, UsageError) or not isinstance(e, Exception):
                raise
            why = (
                f"cannot use the scheduler at {address} ({type(e).__name__}: {e}). Check that it runs the "
                "same Dask version as this machine."
            )
            raise UsageError(one_line(f"--dask: {why}")) from e

    def _check(self) -> None:
        try:
            self._client.wait_for_workers(1, CONNECT_S)
        except TimeoutError as e:
            raise UsageError(
                f"--dask: the scheduler at {self._address} has no workers; start one with: dask worker "
                f"{self._address} --dashboard-address 127.0.0.1:0"
            ) from e
        for worker, found in self.ask(installed).items():
            if isinstance(found, Exception):
                raise UsageError(one_line(f"--dask: worker {worker} cannot run Splitbrain: {found}"))
            self._compare(worker, found)

    @contextmanager
    def _connected(self) -> Iterator[None]:
        """Convert connection errors in the block into a UsageError reporting the loss of the Dask scheduler."""
        try:
            yield
        except OSError as e:
            raise self._gone() from e

    def _gone(self) -> UsageError:
        return UsageError(f"--dask: the scheduler at {self._address} is no longer reachable{self.remedy}")

    def _compare(self, worker: str, found: str) -> None:
        if found != build():
            raise UsageError(
                f"--dask: {worker} has {found}, but this machine has {build()}. Install the same build on "
                "the worker and restart it."
            )

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self._client.close()

    def capacity(self) -> int:
        """Return how many tasks may be in flight: one per thread plus a backlog, and one even before any worker."""
        with self._connected():
            workers: dict[str, int] = self._client.nthreads()
        self._notice(set(workers))
        threads = sum(workers.values())
        return min(threads + threads // AHEAD + 1, self._runs or threads + AHEAD)

    def workers(self) -> list[str]:
        """Return the addresses of the workers that ``capacity`` saw last, or of the first ones."""
        if not self._workers:
            self.capacity()
        return sorted(self._workers)

    def ask(
        self, function: Callable[..., Any], *arguments: object, workers: Sequence[str] | None = None
    ) -> dict[str, Any]:
        """Call a function on these workers, by default on all. Return the result or the exception of each."""
        with self._connected():
            answers: dict[str, Any] = self._client.run(
                function, *arguments, workers=workers, on_error="return"
            )
        return answers

    def _notice(self, workers: set[str]) -> None:
        """Cancel the runs whose workers have all left, because Dask would wait for these for ever."""
        if workers != self._workers:
            self._workers, self._able = workers, {}
        present = workers | {urlsplit(worker).hostname for worker in workers}
        for future, allowed in self._pinned.copy().items():
            if present.isdisjoint(allowed) and future.cancel():
                allowed.clear()

    def machines_for(self, spec: RunSpec) -> int:
        return len({urlsplit(worker).hostname for worker, able in self._abilities(spec).items() if able})

    def _abilities(self, spec: RunSpec) -> dict[str, bool]:
        """Return for each worker whether it has the programs and privileges for this run on a real cluster."""
        needs = needs_of(spec)
        if needs not in self._able:
            try:
                request = _request(Batch("", str, spec))
            except UsageError:  # its files cannot be sent
                answers = {}
            else:
                answers = self.ask(obstacle, request)
            self._able[needs] = {worker: answer == "" for worker, answer in answers.items()}
        return self._able[needs]

    def _workers_for(self, spec: RunSpec) -> list[str]:
        """Name the workers for a run, by their hosts where all are able: a restarted worker has a new address."""
        abilities = self._abilities(spec)
        hosts = {worker: urlsplit(worker).hostname or worker for worker in abilities}
        mixed = {hosts[worker] for worker, able in abilities.items() if not able}
        return [
            worker if hosts[worker] in mixed else hosts[worker] for worker, able in abilities.items() if able
        ]

    def begin(self, job: Job | Batch) -> Future[RunResponse]:
        allowed = [] if job.spec.simulated else self._workers_for(job.spec)
        return self.submit(run, _request(job), allowed)

    def submit(self, function: Callable[[Any], Any], request: object, allowed: Sequence[str]) -> Future[Any]:
        """Have one of the ``allowed`` workers or hosts call a function; any, if none is named."""
        executor = self._client.get_executor(pure=False, workers=list(allowed) or None)
        future: Future[Any] = executor.submit(function, request)
        if allowed:
            self._pinned[future] = [*allowed]
        return future

    def result(self, future: Future[Any]) -> Any:
        """Return the result of ``submit``. Raises DiedError, or UsageError if the cluster has become unusable."""
        if self._pinned.pop(future, None) == []:
            raise DiedError("all Dask workers that can execute this run have left")
        try:
            return future.result()
        except DiedError:
            raise
        except CancelledError as e:
            raise self._gone() from e
        except KilledWorker as e:
            raise DiedError("the Dask worker executing this run died") from e
        except Exception as e:
            raise UsageError(one_line(f"--dask: a worker cannot run Splitbrain: {e}")) from e

    def result_of(self, job: Job | Batch, future: Future[RunResponse]) -> Any:
        """Return a finished job's outcome, after saving the worker's files and an HTML report in ``job.folder``."""
        response: RunResponse = self.result(future)
        self._compare("a newly joined worker", response.build)
        if isinstance(job, Batch):
            return response.outcome
        write_files(Path(job.folder), response.files)
        return with_report(job, response.outcome)


def _request(job: Job | Batch) -> RunRequest:
    names = dict.fromkeys((*own_files(job.spec), *(() if job.spec.simulated else program_files(job.spec))))
    return RunRequest(job, tuple(map(_read, names)), str(Path.cwd()))


def _read(name: str) -> tuple[str, bytes]:
    path = PurePath(name)
    if path.is_absolute() or ".." in path.parts:
        raise UsageError(
            f"--dask: {name}: expected a relative path inside the current directory, because the file is "
            "copied to the workers under that path"
        )
    return name, Path(name).read_bytes()
