"""The functions that ``harness.live`` exported in early releases. They take a specification instead of a plan."""

from __future__ import annotations

from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager
from functools import partial
from pathlib import Path
from typing import Any, BinaryIO

from msgspec.structs import replace

import harness.live.drive as drive  # noqa: PLR0402  ``from`` would ask the package, which asks this module
from harness.errors import UsageError
from harness.live.cluster import Hear, LiveCluster
from harness.planning.environment import Observer
from harness.planning.plan import Plan, looked_up, make_plan
from harness.planning.random_streams import Streams
from harness.planning.spec import RunSpec
from harness.running.faults.nemesis_driver import Triggers
from harness.systems.port import Adapter
from nemeses.schedule import Schedule


def capabilities(spec: RunSpec) -> frozenset[str]:
    """Name the faults that the run could have."""
    planned = looked_up(spec)
    return planned.environment.faults(planned)


def check(spec: RunSpec) -> None:
    """Raise UsageError if the environment cannot execute the run."""
    planned = looked_up(spec)
    planned.environment.check(planned)


def lacking(spec: RunSpec, foreign: Adapter) -> list[tuple[str, str]]:  # noqa: ARG001  ``spec`` names the adapter
    """List the fault types that a third-party system may lack on this machine, each with the reason or ""."""
    planned = looked_up(spec)
    names = ("partition", "link", "clock", "power-loss")
    return [(name, planned.environment.obstacle(planned, name)) for name in names]


def _planned(spec: RunSpec, folder: Path, streams: Streams) -> tuple[drive.Open, Plan]:
    """Return how to open the run's cluster, and its plan with the schedule in ``folder``, if there is one."""
    if spec.simulated:
        raise UsageError(f"env: expected process, docker or ssh, got {spec.env}")
    path = folder / "schedule.yaml"
    planned = make_plan(spec, Schedule.load(path)) if path.exists() else looked_up(spec)
    assert isinstance(planned.environment.drive, partial)
    return planned.environment.drive.args[0], replace(planned, streams=streams)


@asynccontextmanager
async def open_cluster(
    spec: RunSpec, folder: Path, streams: Streams, hear: Hear = lambda *_: None
) -> AsyncIterator[LiveCluster]:
    """Yield a cluster whose nodes have not started, and close it afterwards."""
    opened, planned = _planned(spec, folder, streams)
    async with opened(planned, folder, hear) as cluster:
        try:
            yield cluster
        finally:
            await cluster.close()


def run(
    main: drive.Main, spec: RunSpec, folder: Path, streams: Streams, hear: Hear = lambda *_: None
) -> LiveCluster:
    """Run ``main`` on a cluster, and return the closed cluster."""
    return drive.run(*_planned(spec, folder, streams), folder, main, hear)


def drive_spec(
    spec: RunSpec,
    folder: Path,
    streams: Streams,
    trace: BinaryIO,
    observers: Sequence[Observer],
    main: drive.Main,
) -> dict[str, Any]:
    """Implement ``harness.live.drive(...)``. Only the observers of triggers see events while they happen."""

    def early(*event: Any) -> None:
        for observer in observers:
            if isinstance(getattr(observer, "__self__", None), Triggers):
                observer(*event)

    return drive.drive(*_planned(spec, folder, streams), folder, trace, observers, early, main)
