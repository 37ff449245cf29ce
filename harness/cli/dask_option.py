"""The ``--dask`` option of the commands ``run`` and ``hunt``."""

from __future__ import annotations

from typing import Annotated

import typer

from harness.campaigns.jobs import Place
from harness.errors import UsageError

DaskOption = Annotated[
    str | None,
    typer.Option(
        "--dask", help="Run simulations on the Dask cluster at this address.", metavar="tcp://HOST:PORT"
    ),
]


def place_of(scheduler: str | None, jobs: int | None, *, simulated: bool) -> Place | None:
    """Connect to the Dask scheduler, or return None if none was given. Raises UsageError if it cannot be used."""
    if scheduler is None:
        return None
    if not simulated:
        raise UsageError("--dask: expected simulated runs; those on real clusters are made on this machine")
    from harness.campaigns.dask_cluster import DaskCluster  # noqa: PLC0415 (optional dependency)

    return DaskCluster(scheduler, jobs)
