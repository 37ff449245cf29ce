"""Shows and stops a reference cluster that release 0.5.0 or an earlier one left running. It has no supervisor.

Its containers have the label ``splitbrain.cluster``, and its processes are listed in a file. All methods raise
UsageError.
"""

from __future__ import annotations

import shutil
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import Any

import msgspec

from harness.live.containers import engine
from harness.live.members.channel import CLIENT, METRICS
from harness.live.playground.health import Health, fetch_health, health_of
from harness.live.playground.messages import Node
from harness.storage.json_file import read_json
from nodes.daemon import Daemon, end

CLUSTER = "splitbrain.cluster"
STATE_FILE = "cluster.json"
ASK = (
    f"import http.client as h; c = h.HTTPConnection('{engine.HERE}', {METRICS}, timeout=2); "
    "c.request('GET', '/healthz'); print(c.getresponse().read().decode())"
)
"""a program that prints a node's health page"""


class Running(Daemon, kw_only=True):
    """A node's background process, with its name and its client and metrics ports."""

    name: str
    client: int
    metrics: int


class LegacyProcesses:
    """The cluster of processes whose files are in ``folder``."""

    def __init__(self, folder: Path) -> None:
        self._folder = folder

    def nodes(self) -> list[Node]:
        """List the nodes; none if there is no such cluster."""
        return [self._node(process) for process in self._processes()]

    def down(self) -> int:
        """Stop the nodes, delete their files, and return their number."""
        processes = self._processes()
        end(processes)
        if processes:
            shutil.rmtree(self._folder, ignore_errors=True)
        return len(processes)

    def _processes(self) -> list[Running]:
        return read_json(self._folder / STATE_FILE, list[Running]) or []

    def _node(self, process: Running) -> Node:
        if not process.up:
            return Node(process.name, "exited", "-", [])
        health = fetch_health(engine.HERE, process.metrics)
        return _running(process.name, engine.HERE, process.client, process.metrics, health)


class LegacyContainers:
    """The cluster of containers that has the name of ``folder``, where its clients' keys may be."""

    def __init__(self, folder: Path, host: engine.Engine) -> None:
        self._folder = folder
        self._host = host
        self._filter = {"label": f"{CLUSTER}={folder.name}"}

    def nodes(self) -> list[Node]:
        """List the nodes; none if there is no such cluster."""
        with engine.reported(), ThreadPoolExecutor() as pool:
            nodes = list(pool.map(self._node, self._containers()))
        return sorted(nodes, key=lambda node: (len(node.name), node.name))

    def down(self) -> int:
        """Remove the containers and their network, and return the number of nodes."""
        with engine.reported():
            containers = self._containers()
            for container in containers:
                engine.remove(partial(container.remove, force=True, v=True))
            for network in self._host.client.networks.list(filters=self._filter):
                engine.remove(network.remove)
        if containers and not (self._folder / STATE_FILE).exists():
            shutil.rmtree(self._folder, ignore_errors=True)
        return len(containers)

    def _containers(self) -> list[Any]:
        return list(self._host.client.containers.list(all=True, filters=self._filter, ignore_removed=True))

    def _node(self, container: Any) -> Node:
        name = container.labels[engine.NODE]
        if container.status != "running":
            return Node(name, container.status, "-", [])
        ports = engine.published(container)
        return _running(name, self._host.address, ports[CLIENT], ports[METRICS], self._health(container))

    def _health(self, container: Any) -> Health | None:
        """The ports of a remote engine may be out of reach, so there the container asks its own node."""
        if self._host.here:
            return fetch_health(self._host.address, engine.published(container)[METRICS])
        with suppress(*engine.TROUBLE, msgspec.MsgspecError):
            return health_of(container.exec_run(["python3", "-c", ASK], stderr=False).output)
        return None


def _running(name: str, host: str, client: int, metrics: int, health: Health | None) -> Node:
    node = Node(name, "running", "-", [f"{host}:{client}"], metrics=f"{host}:{metrics}")
    node.report(health)
    return node
