"""The options of ``run`` and ``hunt`` that say where runs execute: ``--dask`` and ``--clusters``."""

from __future__ import annotations

from typing import Annotated

import typer

from harness.executing.jobs import WorkerPool
from harness.executing.planned_run import CLUSTERS_MAX
lazy from harness.campaigns.dask.cluster import DaskCluster

DaskOption = Annotated[
    str | None,
    typer.Option(
        "--dask", help="Execute runs on the Dask cluster at this address.", metavar="tls://HOST:PORT"
    ),
]
FittingClustersOption = Annotated[
    int | None,
    typer.Option(
        min=1,
        max=CLUSTERS_MAX,
        help="Number of real clusters at once (default: as many as fit).",
        metavar="N",
    ),
]
ClustersOption = Annotated[
    int | None,
    typer.Option(
        min=1,
        max=CLUSTERS_MAX,
        help="Number of parallel runs on real clusters. By default, campaigns use 1 and hunts use as many "
        "as CPU and memory allow.",
        metavar="N",
    ),
]


def place_of(scheduler: str | None, jobs: int | None) -> WorkerPool | None:
    """Connect to the Dask scheduler, or return None if none was given. Raises UsageError if it cannot be used."""
    if scheduler is None:
        return None
    return DaskCluster(scheduler, jobs)
