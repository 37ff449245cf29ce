"""Executes a run in real time: opens a cluster, runs a coroutine on it, cleans up, and merges the node traces."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Coroutine, Sequence
from contextlib import AbstractAsyncContextManager, AsyncExitStack, ExitStack, nullcontext, suppress
from pathlib import Path
from typing import Any, BinaryIO
lazy import resource

import msgspec

from checkers.record import TraceEvent
from harness.live import cut_off
from harness.live.cluster import Hear, LiveCluster
from harness.live.runtime import cancel_all
from harness.live.third_party.client_output import logging_to, record_stacks
from harness.live.trace import Line, merged
from harness.planning.environment import Observer
from harness.planning.subject import Subject
from harness.storage.messages_file import TRACE, Activity, write_messages
from harness.storage.privacy import reachable

Open = Callable[[Subject, Path, Hear], AbstractAsyncContextManager[LiveCluster]]
"""makes a cluster for a run's folder, without starting its members; raises StartError, UsageError"""
Main = Callable[[LiveCluster], Coroutine[Any, Any, None]]

FILES_PER_NODE, FILES_BESIDE_NODES = 8, 256
"""how many files the harness may have open"""

_encode = msgspec.json.Encoder().encode


def run(
    opened: Open, subject: Subject, folder: Path, main: Main, hear: Hear = lambda *_: None
) -> LiveCluster:
    """Open a cluster, run ``main`` on it, close it and return it. Exceptions from ``main`` propagate."""

    async def whole() -> LiveCluster:
        async with AsyncExitStack() as leaving:
            afterwards = leaving.enter_context(ExitStack())
            cluster = await leaving.enter_async_context(opened(subject, folder, hear))
            afterwards.callback(cluster.finish_logs)  # the logs of other hosts arrive last
            watching = asyncio.ensure_future(cluster.watch_logs())
            try:
                await either(main(cluster), cluster.failed)
            finally:
                watching.cancel()
                await cluster.close()
                cluster.write_used()
        return cluster

    _allow_open_files(FILES_BESIDE_NODES + FILES_PER_NODE * len(subject.spec.node_names()))
    spec = subject.spec
    may_change_user = spec.traits.has_local_processes and (subject.adapter is not None or bool(spec.bin))
    with reachable(folder, spec.node_names(), may_change_user=may_change_user):
        return asyncio.run(whole())


def _allow_open_files(count: int) -> None:
    """Raise the soft limit on open files if it is lower, but no further, because the nodes inherit it."""
    with suppress(ImportError, OSError, ValueError):  # Windows has no such limit, and macOS may refuse
        soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
        if 0 <= soft < count:
            resource.setrlimit(resource.RLIMIT_NOFILE, (count if hard < 0 else min(count, hard), hard))


async def either(work: Coroutine[Any, Any, None], failed: asyncio.Future[None]) -> None:
    """Run ``work``. If ``failed`` gets an exception first, or the run is cut off, cancel it and raise that."""
    task, cut = asyncio.ensure_future(work), asyncio.ensure_future(cut_off.watch())
    try:
        await asyncio.wait({task, failed, cut}, return_when=asyncio.FIRST_COMPLETED)
        next(first for first in (task, failed, cut) if first.done()).result()
    finally:
        await cancel_all((task, cut))
        if not failed.done():
            failed.cancel()


def drive(
    opened: Open,
    subject: Subject,
    folder: Path,
    trace: BinaryIO,
    observers: Sequence[Observer],
    early: Observer,
    main: Main,
) -> dict[str, Any]:
    """Run ``main`` on a real cluster, write the merged trace to ``trace``, and return the run's statistics.

    ``early`` receives events as they arrive. ``observers`` receive them in time order after the run. This function
    implements ``harness.planning.environment.Drive``.
    """

    def hear(node: str, line: Line) -> None:
        early(0, line.time, node, line.kind, line.data)

    clusters: list[LiveCluster] = []

    async def noted(cluster: LiveCluster) -> None:
        clusters.append(cluster)
        await main(cluster)
        if subject.sut.embedded_file is not None:
            await record_stacks(cluster)

    try:
        with nullcontext() if subject.adapter is None else logging_to(folder):
            run(opened, subject, folder, noted, hear)
    finally:  # write the trace even if the run was interrupted
        events = _write(clusters, trace, observers)
    if (recorded := clusters[0].recorded) is not None:
        origin_ns = clusters[0].origin_ns
        told = (
            Activity(time_ns=event.time, kind=TRACE, src=event.node, type=event.kind, body=event.data)
            for _, event in merged(clusters[0].folders, clusters[0].world, origin_ns)
        )
        write_messages(folder, recorded.activities(origin_ns, told))
    return {**clusters[0].figures(), "events": events}


def _write(clusters: Sequence[LiveCluster], trace: BinaryIO, observers: Sequence[Observer]) -> int:
    """Merge and write the traces of the nodes. Returns the number of events."""
    events = 0
    for cluster in clusters:
        for index, event in merged(cluster.folders, cluster.world, cluster.origin_ns):
            trace.write(_encode(TraceEvent(index, event.time, event.node, event.kind, event.data)) + b"\n")
            for observer in observers:
                observer(index, event.time, event.node, event.kind, event.data)
            events += 1
    return events
