"""Executes runs, simulated or real, here or on Dask, as many at once as ``admission.py`` allows."""

from __future__ import annotations

import math
import time
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from concurrent.futures import Future
from contextlib import AbstractContextManager, ExitStack
from functools import partial
from itertools import starmap
from pathlib import Path
from threading import Thread
from typing import Any, NamedTuple, Self

from msgspec.structs import replace

from harness.alarms import repeating
from harness.executing.admission import POLL_S, Admission, Priority, Ticket
from harness.executing.entries.journal_entry import Entry
from harness.executing.job_stream import JobStream, WaitingJob
from harness.executing.jobs import Batch, Job, JobError, Metered, attempt, standalone_job
from harness.executing.planned_run import CLUSTERS_MAX
from harness.executing.worker_pool import LocalPool, WorkerPool
from harness.live.cut_off import cut_off_when
from harness.planning.spec import RunSpec

__all__ = ["ALONE", "Ended", "Executor", "Priority"]

PATIENCE_S = 60.0
"""If no run ends for this many seconds, the display is told that the command is still waiting."""
ALONE = "-alone"
"""This ends the name of the second try of a cluster that did not start beside others."""
NOT_BEGUN = JobError("the time limit was reached before the run began", traceback="", cut_off=True)


class Ended(NamedTuple):
    """A job and its result, which for a run is an ``Entry`` or a ``JobError``."""

    job: Any
    result: Any
    ticket: Ticket
    first_error: JobError | None = None
    """If this is the second try of a cluster that did not start beside others, the first had this error."""

    @property
    def shared(self) -> bool:
        """Whether another real cluster ran at the same time."""
        return self.ticket.is_shared

    @property
    def may_be_crowded(self) -> bool:
        """Whether other clusters may have kept this one from starting or responding."""
        return self.shared and isinstance(self.result, JobError) and self.result.may_be_crowded


class Executor:
    """Executes jobs in workers, which start when they are needed. Leaving the ``with`` block cuts off any runs.

    ``jobs`` simulated runs execute at once; by default, one for each CPU. ``clusters`` is the number of real ones,
    None for as many as fit, or an admission that is shared with other executors. The ``remote`` pool gets the runs
    that it can execute. Runs that go one at a time execute in this process, unless ``is_isolated``.
    """

    def __init__(
        self,
        jobs: int | None = None,
        clusters: int | Admission | None = None,
        remote: WorkerPool | None = None,
        *,
        local: LocalPool | None = None,
        is_isolated: bool = False,
    ) -> None:
        self.admission = clusters if isinstance(clusters, Admission) else Admission(clusters)
        self.jobs = jobs or math.ceil(self.admission.capacity.cores)
        self._local = local or LocalPool(self.jobs + CLUSTERS_MAX)
        self._remote = remote
        self._is_isolated = is_isolated
        self._has_exited = False
        self._streams: list[JobStream] = []
        self._closing = ExitStack()

    def __enter__(self) -> Self:
        if self._remote is not None:
            self._closing.enter_context(self._remote)
        self._closing.enter_context(self._local)
        return self

    def __exit__(self, *_: object) -> None:
        self._has_exited = True
        self._closing.close()
        # Another executor may go on with the same admission.
        for stream in self._streams:
            for started in stream.under_way.values():
                self.admission.release(started.ticket)
        if self._remote is not None:
            self.admission.capacity.remote_machines = 0

    def stop(self) -> None:
        """Cut off all runs, also those of executors that share the admission. May be called from any thread."""
        self.admission.is_closed = True
        self._local.interrupt()

    def at_once(self, spec: RunSpec) -> int:
        """Estimate how many runs like this can execute at once."""
        return self.jobs if spec.simulated else self.admission.at_once(spec)

    def has_room(self, spec: RunSpec) -> bool:
        """Return whether a run like this would start now."""
        _, most = self._place(spec)
        return self.admission.has_room(Ticket([spec], most=most))

    def _most_here(self, spec: RunSpec) -> int:
        return self.jobs if spec.simulated else self.admission.most(spec)

    def _place(self, spec: RunSpec, *, is_alone: bool = False) -> tuple[WorkerPool | None, int]:
        """Return the pool for a run, or None for this process, and how many such runs may be under way."""
        most = 1 if is_alone else self._most_here(spec)
        if self._remote is not None and not (is_alone or spec.traits.has_remote_hosts):
            capacity = self._remote.capacity()
            if spec.simulated:
                return self._remote, capacity
            self.admission.capacity.remote_machines = self._remote.machines_for(spec)
            if self.admission.capacity.remote_machines:
                # Submit no more than the remote pool can start now. A queued run would end too late.
                return self._remote, min(most, capacity)
        return (None if most == 1 and not self._is_isolated else self._local), most

    def run(
        self, specs: Mapping[str, RunSpec], directory: Path, until: float = math.inf
    ) -> dict[str, Entry | JobError]:
        """Execute the named runs without explaining them, and return each one's result.

        Each keeps its files in ``directory / entry.folder``. At the monotonic time ``until``, real runs are cut off,
        and no others begin.
        """
        jobs = (
            standalone_job(spec, directory, name, within_s=left_s, is_explained=False)
            for name, spec in specs.items()
            if (left_s := until - time.monotonic()) > 0
        )
        results: dict[str, Entry | JobError] = dict.fromkeys(specs, NOT_BEGUN)
        for ended in self.each(jobs):
            name = ended.job.name.removesuffix(ALONE) if ended.first_error else ended.job.name
            results[name] = ended.result
        return results

    def each(self, jobs: Iterable[Job]) -> Iterator[Ended]:
        """Take a job whenever there is room, and yield each as it ends.

        A cluster that does not start beside others lowers their number. It is tried again alone at the end, under
        its name with the suffix ``ALONE``.
        """
        crowded = []
        for ended in self.results(partial(next, iter(jobs), None)):
            if ended.may_be_crowded:
                self.admission.halve(ended.ticket)
                crowded.append((WaitingJob(ended.job, time.monotonic()), ended.result))
            else:
                yield ended
        for waiting, first_error in crowded:
            job = waiting.begun()
            assert isinstance(job, Job)
            job = replace(job, folder=job.folder + ALONE, relative=job.relative + ALONE, is_alone=True)
            for ended in self.results(partial(next, iter([job]), None)):
                if isinstance(ended.result, JobError) and ended.result.may_be_crowded:
                    self.admission.recover(ended.ticket, CLUSTERS_MAX)  # The others were not the cause.
                yield ended._replace(first_error=first_error)

    def results(
        self,
        next_job: Callable[[], Job | Batch | None],
        like: RunSpec | None = None,
        *,
        waiting: Callable[[], None] = lambda: None,
        patience_s: float | None = None,
    ) -> Iterator[Ended]:
        """Call ``next_job`` whenever there is room for a run ``like`` this or the last, and yield each as it ends.

        If it returns None, it is called again after the next result. The iteration ends when it has no job and none
        is under way. ``waiting`` is called when nothing has ended for ``patience_s``.
        """
        patience_s = patience_s or PATIENCE_S
        stream, last_spec = JobStream(self.admission), like
        self._streams.append(stream)
        has_more, last_news = True, time.monotonic()
        while not self.admission.is_closed:
            # A job is taken only when it is likely to start, because a hunt plans each for the time that is left.
            if has_more and not stream.waiting and (last_spec is None or self.has_room(like or last_spec)):
                job = next_job()
                has_more = job is not None
                if job is not None:
                    last_spec = job.spec
                    stream.waiting.append(WaitingJob(job, time.monotonic()))
            if not (has_more or stream.waiting or stream.under_way):
                return
            for ended in self._advance(stream, repeating(patience_s, waiting)):
                stream.suspend()
                yield ended
                has_more, last_news = True, time.monotonic()
            if time.monotonic() - last_news > patience_s:
                last_news = time.monotonic()
                waiting()
                if self._remote is not None:
                    self._remote.capacity()  # The call makes the pool notice workers that have left.

    def _advance(self, stream: JobStream, heartbeat: AbstractContextManager[None]) -> Iterator[Ended]:
        """Start the first waiting job if there is room for it. Otherwise wait a moment for results."""
        if stream.waiting:
            job = stream.waiting[0].job
            pool, most = self._place(job.spec, is_alone=isinstance(job, Job) and job.is_alone)
            ticket = Ticket([job.spec], most=most)
            if self.admission.try_admit(ticket):
                if pool is None:
                    yield self._execute_here(stream.waiting.popleft().begun(), ticket, heartbeat)
                else:
                    stream.begin(stream.waiting.popleft(), ticket, pool)
                return
        if stream.under_way:
            yield from starmap(self._ended, stream.collect())
        else:
            time.sleep(POLL_S)

    def _execute_here(
        self, job: Job | Batch, ticket: Ticket, heartbeat: AbstractContextManager[None]
    ) -> Ended:
        try:
            with heartbeat, cut_off_when(lambda: self.admission.is_closed):
                return self._ended(job, attempt(job), ticket)
        finally:
            self.admission.release(ticket)

    def _ended(self, job: Job | Batch, result: object, ticket: Ticket) -> Ended:
        if isinstance(result, Entry | Metered) and result.use is not None:
            self.admission.learn(ticket, job.spec, result.use)
        return Ended(job, result, ticket)

    def submit(
        self, jobs: Sequence[Job | Batch], priority: Priority = Priority.COMPARISON
    ) -> list[Future[Ended]]:
        """Start jobs together in local workers, once it is their turn, unless all their futures are cancelled.

        Any thread may call this.
        """
        specs = [job.spec for job in jobs]
        ticket = Ticket(specs, priority, self._most_here(specs[0]))
        futures = [Future[Ended]() for _ in jobs]

        def is_cancelled() -> bool:
            return self._has_exited or all(future.cancelled() for future in futures)

        def execute() -> None:
            try:
                results = self._execute_together(jobs, ticket, is_cancelled)
            except Exception as error:  # noqa: BLE001 (the futures raise it)
                for future in filter(Future.set_running_or_notify_cancel, futures):
                    future.set_exception(error)
                return
            for future, job, result in zip(futures, jobs, results, strict=True):
                if future.set_running_or_notify_cancel():
                    future.set_result(self._ended(job, result, ticket))

        self.admission.enqueue(ticket)
        Thread(target=execute, name="splitbrain-submission", daemon=True).start()
        return futures

    def _execute_together(
        self, jobs: Sequence[Job | Batch], ticket: Ticket, is_cancelled: Callable[[], bool]
    ) -> list[Any]:
        waiting = [WaitingJob(job, time.monotonic()) for job in jobs]
        if not self.admission.await_turn(ticket, is_cancelled):
            return [NOT_BEGUN] * len(jobs)
        try:
            return self._local.together([job.begun() for job in waiting], ticket.size)
        finally:
            self.admission.release(ticket)
