"""Compares what a client file says about its nodes with what their processes do: files, ports and the leader."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path
from typing import cast

from checkers.history import Op
from harness.live.cluster import LiveCluster
from harness.live.third_party.conversation import PROBE_S, AdapterChannel
from harness.live.third_party.open_files import listeners, written_files
from harness.planning.plan import Plan
from harness.running.verdict.client_mistakes import writing_nodes
from harness.storage.walking import paths_below
from splitbrain_io.english import listing

NO_DATA = (".log", ".out", ".err", ".pid", ".lock")
"""the suffixes of files that a node may keep anywhere"""
SHARED_MEMORY = Path("/dev/shm")  # noqa: S108 (only compared)
ROLES_S = 5.0
"""how long `leads` may disagree with the requests, as it may during an election"""


def is_visible(planned: Plan) -> bool:
    """Return whether the nodes are a third-party system's processes, with this machine's paths and ports.

    The nodes of an embedded library or of MCP servers may share their files on purpose.
    """
    sut = planned.sut
    return (
        sut.has_own_files
        and planned.spec.traits.has_native_processes
        and not (sut.embedded_file or sut.clients_start_servers)
    )


def misplaced_data(cluster: LiveCluster, since: float) -> str:
    """Say so if, after the Unix time ``since``, nodes wrote to one file, or only outside their directories."""
    writers: dict[Path, list[str]] = {}
    for node in cluster.nodes:
        for path in sorted(written_files(cluster.member(node).runner.local_pids())):
            if path.suffix not in NO_DATA and SHARED_MEMORY not in path.parents and _is_newer(path, since):
                writers.setdefault(path, []).append(node)
    for path, nodes in writers.items():
        if nodes[1:]:
            return f"{listing(nodes)} share the file {path}; give each node its own `place.folder`"
    if not writers or uses_data_directory(cluster, since):
        return ""
    path, [node] = next(iter(writers.items()))
    return (
        f"{node} writes to {path}, and not to its data directory, so later runs find its data and disk faults miss "
        "them; make the server keep its data in `place.folder`"
    )


def uses_data_directory(cluster: LiveCluster, since: float) -> bool:
    """Return whether some node has changed its data directory, or has a file in it open for writing."""
    for node in cluster.nodes:
        data = _channel(cluster, node).place.folder.resolve()
        is_open = any(
            data in path.parents and path.suffix not in NO_DATA
            for path in written_files(cluster.member(node).runner.local_pids())
        )
        if is_open or any(_is_newer(path, since) for path in (data, *paths_below(data))):
            return True
    return False


def shared_port(planned: Plan, cluster: LiveCluster) -> str:
    """Say so if a node without a network of its own listens where the next cluster's node would too."""
    for node in planned.spec.member_names():
        address = _channel(cluster, node).place.address
        for one in listeners(cluster.member(node).runner.local_pids()) if address.startswith("127.") else ():
            if one.address.is_unspecified:
                return (
                    f"{node} listens on {one}, so without root no second cluster may be able to start; make it "
                    "listen only on `place.address`, or declare __splitbrain__ = {'max_clusters': 1}"
                )
    return ""


async def wrong_leader(planned: Plan, cluster: LiveCluster, history: Sequence[Op]) -> str:
    """Say so if `leads` keeps contradicting a ``history`` without faults, in which writes were acknowledged."""
    writers = writing_nodes(history, planned.workload.reads)
    deadline = time.monotonic() + ROLES_S
    while (text := _contradiction(planned, cluster, writers)) and time.monotonic() < deadline:  # noqa: ASYNC110
        await asyncio.sleep(PROBE_S)
    return text


def _contradiction(planned: Plan, cluster: LiveCluster, writers: set[str | None]) -> str:
    channels = {node: _channel(cluster, node) for node in planned.served if node in cluster.members}
    leaders = [node for node, one in channels.items() if one.seen.get("role", {}).get("role") == "leader"]
    if not leaders:
        error = next(
            (f"on {node}, {one.probe_error}" for node, one in channels.items() if one.probe_error), ""
        )
        usual = "return True or the term number for the leader"
        return f"`leads` names no leader, although writes succeed; {error or usual}"
    if leaders[1:] and not planned.sut.groups:
        return (
            f"`leads` says that {listing(leaders)} lead at once; return False for a follower (any number means "
            "the leader's term), or if they do all lead, check that they have formed one cluster"
        )
    if writers.isdisjoint(leaders) and not planned.sut.groups:
        accepting = listing(sorted(map(str, writers)))
        return f"`leads` names {leaders[0]}, but only {accepting} accepted writes; ask the node at its `host`"
    return ""


def _channel(cluster: LiveCluster, node: str) -> AdapterChannel:
    return cast("AdapterChannel", cluster.member(node).channel)


def _is_newer(path: Path, since: float) -> bool:
    with suppress(OSError):
        return path.stat().st_mtime >= since
    return False
