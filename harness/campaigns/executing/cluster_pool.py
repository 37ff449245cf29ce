"""Executes the candidates of shrinking on real clusters, in as many workers as the machine has room for."""

from __future__ import annotations

from collections.abc import Iterator
from concurrent.futures import Future
from contextlib import contextmanager
from functools import partial
from itertools import count
from typing import Any, cast

from harness.campaigns.defining.campaign import CLUSTERS_MAX
from harness.campaigns.executing.cluster_concurrency import (
    CPU_SHARE,
    SideBySide,
    is_overloaded,
    is_timing,
    most_clusters,
)
from harness.campaigns.executing.jobs import Batch, DiedError
from harness.campaigns.executing.worker_pool import LocalPool
from harness.live.leftovers import scratch_prefix
from harness.planning.spec import RunSpec
from harness.running.recording.resource_use import ResourceMeter, Use
from harness.shrinking.real_search import Clusters, Shown, Work

UNMEASURED = Use(1.0, CPU_SHARE, 1)
"""what a cluster is assumed to use at first, which allows one for each CPU"""


@contextmanager
def clusters_for(spec: RunSpec, clusters: int | None, use: Use | None = None) -> Iterator[Clusters]:
    """Yield a pool for runs like ``spec``, which had this ``use``. ``clusters`` is the user's number, if any."""
    most = most_clusters(spec)
    if spec.simulated or 1 in (clusters, most):
        yield Clusters()
        return
    with LocalPool(CLUSTERS_MAX) as workers:
        yield _Pool(spec, workers, SideBySide(clusters, use or UNMEASURED, most, nodes=spec.nodes))


class _Pool(Clusters):
    def __init__(self, spec: RunSpec, workers: LocalPool, pace: SideBySide) -> None:
        self._spec, self._workers, self._pace = spec, workers, pace
        self._numbers = count()
        self._names: dict[Future[Any], str] = {}

    def has_room(self) -> bool:
        return self._pace.has_room()

    def begin(self, work: Work) -> Future[Any]:
        name = str(next(self._numbers))
        future = self._workers.begin(Batch(name, partial(_metered, work, self._pace.begin(name)), self._spec))
        self._names[future] = name
        return future

    def ended(self, future: Future[Any]) -> Shown:
        name = self._names.pop(future)
        try:
            shown, use = future.result()
        except DiedError:
            shown = None
        shared = self._pace.end(name, None if shown is None else use)
        if (
            shown
            and shared
            and is_overloaded(use)
            and is_timing(shown[0], self._spec.eventually, self.timing)
        ):
            self.starved = True
        return cast("Shown", shown)


def _metered(work: Work, delay_s: float) -> tuple[Shown, Use]:
    with ResourceMeter(scratch_prefix()) as meter:
        shown = work(delay_s)
    return shown, meter.use
