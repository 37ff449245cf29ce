"""The jobs of one call of ``Executor.results``: those that wait for room, and those that are under way."""

from __future__ import annotations

import time
from collections import deque
from collections.abc import Iterator
from concurrent.futures import FIRST_COMPLETED, Future, wait
from typing import Any, NamedTuple

from msgspec.structs import replace

from harness.executing.admission import POLL_S, Admission, Ticket
from harness.executing.jobs import Batch, DiedError, Job
from harness.executing.worker_pool import TRIES, WorkerPool, after_deaths


class WaitingJob(NamedTuple):
    job: Job | Batch
    since: float
    """It has been waiting since this monotonic time."""
    tries: int = 1

    def begun(self) -> Job | Batch:
        """Return the job, with its wait deducted from the time that it has."""
        if isinstance(self.job, Batch):
            return self.job
        return replace(self.job, within_s=self.job.within_s - (time.monotonic() - self.since))


class _Started(NamedTuple):
    job: Job | Batch
    ticket: Ticket
    pool: WorkerPool
    tries: int


class JobStream:
    """Jobs in workers keep their room until their results are collected, so later jobs can depend on those.

    While the caller handles a result, however, it may start other runs and wait for them, or never return. Jobs
    then free their room as soon as they end.
    """

    def __init__(self, admission: Admission) -> None:
        self.waiting: deque[WaitingJob] = deque()
        self.under_way: dict[Future[Any], _Started] = {}
        self._admission = admission
        self._is_suspended = False

    def begin(self, waiting: WaitingJob, ticket: Ticket, pool: WorkerPool) -> None:
        self._is_suspended = False
        job = waiting.begun()
        future = pool.begin(job)
        self.under_way[future] = _Started(job, ticket, pool, waiting.tries)

        def release_if_suspended(_: Future[Any]) -> None:
            if self._is_suspended:
                self._admission.release(ticket)

        future.add_done_callback(release_if_suspended)

    def suspend(self) -> None:
        """Note that the caller is about to handle a result."""
        self._is_suspended = True
        for future, started in self.under_way.items():
            if future.done():
                self._admission.release(started.ticket)

    def collect(self) -> Iterator[tuple[Job | Batch, Any, Ticket]]:
        """Wait a moment, and yield the jobs that have ended. One whose worker has died waits for another try."""
        wait(self.under_way, POLL_S, FIRST_COMPLETED)
        while future := self._resume():
            job, ticket, pool, tries = self.under_way.pop(future)
            self._admission.release(ticket)
            try:
                result = pool.result_of(job, future)
            except DiedError as error:
                if tries < TRIES:
                    self.waiting.appendleft(WaitingJob(job, time.monotonic(), tries + 1))
                    continue
                result = after_deaths(error)
            yield job, result, ticket

    def _resume(self) -> Future[Any] | None:
        """Take control back from the caller, and return a job that has ended, if there is one."""
        self._is_suspended = False
        return next((future for future in self.under_way if future.done()), None)
