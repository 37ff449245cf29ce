"""The options of ``run`` and ``hunt`` that say where runs execute: ``--dask`` and ``--clusters``."""

from __future__ import annotations

from typing import Annotated

import typer

from harness.executing.planned_run import CLUSTERS_MAX
from harness.executing.worker_pool import WorkerPool
lazy from harness.campaigns.dask.cluster import DaskCluster

DaskOption = Annotated[
    str | None,
    typer.Option(
        "--dask", help="Execute runs on the Dask cluster at this address.", metavar="tls://HOST:PORT"
    ),
]
ClustersOption = Annotated[
    int | None,
    typer.Option(
        min=1,
        max=CLUSTERS_MAX,
        help="Number of real clusters at once (default: as many as fit).",
        metavar="N",
    ),
]


def place_of(scheduler: str | None, jobs: int | None) -> WorkerPool | None:
    """Connect to the Dask scheduler, or return None if none was given. Raises UsageError if it cannot be used."""
    if scheduler is None:
        return None
    return DaskCluster(scheduler, jobs)
