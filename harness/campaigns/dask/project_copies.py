"""Executes jobs on Dask workers, in each worker's own copy of a project.

A worker makes its copy once, before its first job. The paths in a job and in its results are translated, so the
submitter sees only its own. A job that no worker can execute runs locally.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Sequence
from concurrent.futures import Future, ThreadPoolExecutor, wait
from contextlib import ExitStack, suppress
from functools import partial
from pathlib import Path
from threading import Lock, RLock, Thread
from typing import Any, NamedTuple, Self
from urllib.parse import urlsplit
from uuid import uuid4

from harness.campaigns.dask import remote_probes
from harness.campaigns.dask.cluster import DaskCluster, build
from harness.campaigns.dask.execution import (
    Copy,
    Files,
    Wrapper,
    execute,
    inside,
    needs_of,
    obstacle_to,
    write_files,
)
from harness.campaigns.dask.moved_paths import Moves, packed
from harness.errors import UsageError, one_line
from harness.executing.jobs import Batch, DiedError, Job, with_report
from harness.executing.planned_run import CLUSTERS_MAX
from harness.executing.worker_pool import TRIES, LocalPool, warm_server
from harness.planning import cache
from harness.planning.spec import RunSpec

NOTICE_S = 5.0
"""how often a waiting thread checks whether the workers of its runs have left"""
_NO_CLUSTER = RunSpec()


class Task(NamedTuple):
    """A job, and a function that is given its execution. Tasks of different ``lanes`` never share a process."""

    job: Job | Batch
    around: Wrapper | None = None
    lane: str = ""


class _TaskRequest(NamedTuple):
    """Tasks for one worker, each with its lane and its run, and packed with the probes."""

    copy: str
    pool: str
    tasks: list[tuple[str, RunSpec, bytes]]
    at_once: int


# --- on a worker --------------------------------------------------------------------------------------------

_copies: dict[str, Copy] = {}
_pools: dict[str, dict[str, LocalPool]] = {}
"""the name of a submitter's pool -> the processes of each lane"""
_held: dict[str, list[ExitStack]] = {}
"""the name of a copy -> its holds on the cache, which outlast idle processes"""
_changing = Lock()
_server = warm_server()


def _call(pool: str, lane: str, spec: RunSpec, work: Callable[[], Any]) -> Any:
    with _changing:
        lanes = _pools.setdefault(pool, {})
        if lane not in lanes:
            lanes[lane] = LocalPool(CLUSTERS_MAX, _server)
        future = lanes[lane].begin(Batch("", work, spec))
    return future.result()


async def _close(pool: str) -> None:
    """End the processes of a submitter's pool, and their runs."""
    with _changing:
        lanes = _pools.pop(pool, {})
    for processes in lanes.values():
        processes.interrupt()
    for processes in lanes.values():
        await asyncio.to_thread(processes.__exit__)
    for holding in _held.pop(pool, ()):
        holding.close()


async def _make_copy(name: str, wanted: str, make: Callable[[], Copy]) -> str:
    """Return why this worker has no copy, or "" once it has one. It must have the ``wanted`` build of Splitbrain."""
    if await asyncio.to_thread(_call, name, "", _NO_CLUSTER, build) != wanted:
        return "it has another build of Splitbrain"
    made = await asyncio.to_thread(_call, name, "", _NO_CLUSTER, partial(_copy_or_why, make))
    if isinstance(made, str):
        return made
    _copies[name] = made
    _held[name] = [cache.hold(Path(place)) for place in made.moves.places.values()]
    return ""


def _copy_or_why(make: Callable[[], Copy]) -> Copy | str:
    try:
        return make()
    except (UsageError, OSError) as e:
        return str(e)


async def _lacks_copy(name: str) -> bool:
    return name not in _copies


async def _obstacle(name: str, spec: bytes) -> str:
    """Return why this worker cannot execute a run, or "" if it can."""
    copy = _copies[name]
    planning = partial(obstacle_to, copy, copy.moves.unpacked(spec))
    why: str = await asyncio.to_thread(_call, name, "plans", _NO_CLUSTER, planning)
    return why


def _run(request: _TaskRequest) -> list[tuple[Moves, bytes]]:
    """Execute the tasks in subprocesses. This is the function submitted to Dask."""
    if (copy := _copies.get(request.copy)) is None:
        raise DiedError("the Dask worker executing this run was restarted")

    def in_subprocess(task: tuple[str, RunSpec, bytes]) -> tuple[Moves, bytes]:
        lane, spec, data = task
        return copy.moves.reversed(), _call(request.pool, lane, spec, partial(_made, copy, data))

    with ThreadPoolExecutor(request.at_once) as threads:
        return list(threads.map(in_subprocess, request.tasks))


def _made(copy: Copy, data: bytes) -> bytes:
    """Return the packed outcome of a task, its files, and what the probes have seen."""
    with inside(copy):  # unpacking may import from the copy
        task, probes = copy.moves.unpacked(data)
        if probes:
            remote_probes.install(probes)
        outcome, files = execute(copy, task.job, task.around)
        return packed((outcome, files, probes and remote_probes.seen()))


# --- on the submitting machine ------------------------------------------------------------------------------


class Copies:
    """The copies of a project, which each worker of ``cluster`` gets by calling ``make``. Any thread may use it."""

    def __init__(self, cluster: DaskCluster, make: Callable[[], Copy], note: Callable[[str], None]) -> None:
        self.cluster = cluster
        self.name = uuid4().hex
        self._make, self._note = make, note
        self._asking = RLock()
        self._invited: set[str] = set()
        self._ready: set[str] = set()
        """the workers that have their copy"""
        self._able: dict[object, dict[str, bool]] = {}
        """what a run needs -> whether each worker has it"""
        self._said: set[str] = set()

    def __enter__(self) -> Self:
        """Wait for the present workers' copies."""
        self._invited.update(workers := self.cluster.workers())
        self._copy_to(workers)
        return self

    def __exit__(self, *_: object) -> None:
        self.end(self.name)

    def end(self, pool: str) -> None:
        with suppress(UsageError):  # the scheduler is gone
            self.cluster.ask(_close, pool)

    def workers_for(self, spec: RunSpec) -> list[str]:
        """Return the workers that can execute a run. One that has joined gets none until it has made its copy."""
        with self._asking:
            workers = self.cluster.workers()
            able = self._able.setdefault(needs_of(spec), {})
            if any(worker in self._ready and worker not in able for worker in workers):
                self.forget_restarted()
            if joined := [worker for worker in workers if worker not in self._invited]:
                self._invited.update(joined)
                Thread(target=self._copy_meanwhile, args=(joined,), daemon=True).start()
            ready = [worker for worker in workers if worker in self._ready]
            if new := [worker for worker in ready if worker not in able]:
                able |= self._ask(new, _obstacle, packed(spec))
            return [worker for worker in ready if able[worker]]

    def forget_restarted(self) -> None:
        """Treat a worker that has lost its copy like one that has joined. It may have kept its address."""
        with self._asking:
            ready = set(self._ready)
            for worker, lacks_copy in self.cluster.ask(_lacks_copy, self.name).items():
                if lacks_copy and worker in ready:
                    self._ready.discard(worker)
                    self._invited.discard(worker)
                    for able in self._able.values():
                        able.pop(worker, None)

    def _copy_to(self, workers: Sequence[str]) -> None:
        answers = self._ask(workers, _make_copy, build(), self._make)
        self._ready.update(worker for worker, has_copy in answers.items() if has_copy)

    def _copy_meanwhile(self, workers: Sequence[str]) -> None:
        with suppress(Exception):  # the connection has been closed or lost, which the jobs will notice
            self._copy_to(workers)

    def _ask(self, workers: Sequence[str], obstacle: Callable[..., Any], *about: object) -> dict[str, bool]:
        """Return whether each worker is free of an obstacle, and report each new one."""
        answers = self.cluster.ask(obstacle, self.name, *about, workers=workers)
        for worker, why in answers.items():
            has_left = isinstance(why, OSError)
            if str(why) not in {"", *self._said} and not has_left:
                self._said.add(str(why))
                self._note(one_line(f"--dask: {worker} gets no such runs: {why}"))
        return {worker: answers.get(worker) == "" for worker in workers}


class CopyPool:
    """A worker pool on ``copies``, with ``runs`` local workers for what no Dask worker can execute."""

    def __init__(self, copies: Copies, runs: int = 1) -> None:
        self._copies, self._cluster = copies, copies.cluster
        self._name = uuid4().hex
        self._local = LocalPool(runs)
        self._remote: set[Future[Any]] = set()
        self._is_over = False

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.interrupt()
        self._local.__exit__()

    def interrupt(self) -> None:
        """End the runs that are under way. May be called from any thread."""
        self._is_over = True
        for future in tuple(self._remote):
            future.cancel()
        self._copies.end(self._name)

    def capacity(self) -> int:
        return self._cluster.capacity()

    def machines_for(self, spec: RunSpec) -> int:
        return len({urlsplit(worker).hostname for worker in self._copies.workers_for(spec)})

    def begin(self, job: Job | Batch) -> Future[Any]:
        return self._submit([Task(job)], 1) or self._local.begin(job)

    def result_of(self, job: Job | Batch, future: Future[Any]) -> Any:
        if future not in self._remote:
            return self._local.result_of(job, future)
        [outcome] = self._outcomes([job], future)
        return outcome if isinstance(job, Batch) else with_report(job, outcome)

    def together(self, tasks: Sequence[Task], at_once: int) -> list[Any] | None:
        """Execute tasks on one worker, and return their outcomes; None if no worker could. Jobs get no report.

        If the worker dies, all of them are repeated on another.
        """
        for _ in range(TRIES):
            if self._is_over or (future := self._submit(tasks, at_once)) is None:
                break
            while not (future.done() or self._is_over):
                wait([future], NOTICE_S)
                self._cluster.capacity()
            with suppress(DiedError):
                return None if self._is_over else self._outcomes([task.job for task in tasks], future)
        return None

    def _submit(self, tasks: Sequence[Task], at_once: int) -> Future[Any] | None:
        able = set.intersection(*(set(self._copies.workers_for(task.job.spec)) for task in tasks))
        if not able:
            return None
        probes = remote_probes.wanted()
        sent = [(task.lane, task.job.spec, packed((task, probes))) for task in tasks]
        future = self._cluster.submit(
            _run, _TaskRequest(self._copies.name, self._name, sent, at_once), sorted(able)
        )
        self._remote.add(future)
        return future

    def _outcomes(self, jobs: Sequence[Job | Batch], future: Future[Any]) -> list[Any]:
        self._remote.discard(future)
        try:
            results = self._cluster.result(future)
        except DiedError:
            self._copies.forget_restarted()
            raise
        outcomes = []
        for job, (back, data) in zip(jobs, results, strict=True):
            files: Files
            outcome, files, seen = back.unpacked(data)
            if isinstance(job, Job):
                write_files(Path(job.folder), files)
            if seen:
                remote_probes.add(seen)
            outcomes.append(outcome)
        return outcomes
