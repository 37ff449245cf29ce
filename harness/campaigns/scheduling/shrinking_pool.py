"""Executes the candidates of shrinking on real clusters, in as many workers as the machine has room for."""

from __future__ import annotations

from collections.abc import Iterator
from concurrent.futures import Future
from contextlib import contextmanager
from functools import partial
from itertools import count
from typing import Any

from harness.executing.admission import CPU_SHARE, SideBySide, most_clusters
from harness.executing.entries.starved_failures import is_overloaded, is_timing
from harness.executing.jobs import Batch, DiedError
from harness.executing.planned_run import CLUSTERS_MAX
from harness.executing.worker_pool import LocalPool
from harness.live.leftovers import scratch_prefix
from harness.planning.spec import RunSpec
from harness.running.recording.resource_use import ResourceMeter, Use
from harness.shrinking.real_search import Clusters, Shown, Work

UNMEASURED = Use(elapsed_s=1.0, cpu_s=CPU_SHARE, memory_mb=1)
"""Until a cluster has been measured, it is assumed to use this much, which allows one for each CPU."""


@contextmanager
def clusters_for(spec: RunSpec, clusters: int | None, use: Use | None = None) -> Iterator[Clusters]:
    """Yield a pool for runs like ``spec``, which had this ``use``. ``clusters`` is the user's number, if any."""
    clusters_max = most_clusters(spec)
    if spec.simulated or clusters == 1 or clusters_max == 1:
        yield Clusters()
        return
    with LocalPool(CLUSTERS_MAX) as workers:
        side_by_side = SideBySide(clusters, use or UNMEASURED, clusters_max, nodes=spec.nodes)
        yield _Pool(spec, workers, side_by_side)


class _Pool(Clusters):
    """Executes runs on real clusters side by side, each in a worker."""

    def __init__(self, spec: RunSpec, workers: LocalPool, side_by_side: SideBySide) -> None:
        self._spec = spec
        self._workers = workers
        self._side_by_side = side_by_side
        self._numbers = count()
        self._names: dict[Future[Any], str] = {}
        """This has the name by which ``_side_by_side`` knows each run that is under way."""

    def has_room(self) -> bool:
        return self._side_by_side.has_room()

    def begin(self, work: Work) -> Future[Any]:
        name = str(next(self._numbers))
        delay_s = self._side_by_side.begin(name)
        batch = Batch(name, partial(_execute_and_meter, work, delay_s), self._spec)
        future = self._workers.begin(batch)
        self._names[future] = name
        return future

    def ended(self, future: Future[tuple[Shown, Use]]) -> Shown:
        name = self._names.pop(future)
        try:
            signatures, use = future.result()
        except DiedError:
            signatures = None
        if signatures is None:
            self._side_by_side.end(name)
            return None
        shared_machine = self._side_by_side.end(name, use)
        failed_under_load = bool(signatures) and shared_machine and is_overloaded(use)
        if failed_under_load and is_timing(signatures[0], self._spec.eventually, self.timing):
            self.starved = True
        return signatures


def _execute_and_meter(work: Work, delay_s: float) -> tuple[Shown, Use]:
    """In a worker, execute one run after ``delay_s``. Return its result and the resources that it used."""
    with ResourceMeter(scratch_prefix()) as meter:
        shown = work(delay_s)
    return shown, meter.use
