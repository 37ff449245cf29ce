"""Treats containers on a remote Docker engine as the hosts of a run (harness/live/hosts/host_group.py).

A remote engine shares no files or clock with this machine, and its published ports may be unreachable. Each container
therefore idles, and the harness uses ``docker exec`` to start, monitor and talk to the node inside. Partitions use
iptables if the image has it. All other link faults use a proxy that runs next to each node
(harness/live/hosts/relay.py).
"""

from __future__ import annotations

import asyncio
import os
import time
from collections.abc import AsyncIterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any

from harness.errors import UsageError
from harness.live.cluster import Hear, LiveCluster
from harness.live.containers import engine
from harness.live.containers.engine import FIRST_ADDRESS, TROUBLE, Engine, one_line
from harness.live.containers.image import BASE, PACKAGES, USER, ensure
from harness.live.containers.node import PEER
from harness.live.hosts.feed import LOST_S, ahead_ns
from harness.live.hosts.host import Machine
from harness.live.hosts.host_group import Found, clustered, everywhere
from harness.live.remote.container import ContainerRemote
from harness.live.remote.hosts_file import Host
from harness.planning.random_streams import Streams
from harness.planning.spec import RunSpec
from harness.planning.subject import Subject

FOLDER = "/node"
SLEEP = ["sleep", "1000000000"]
PAUSE_S = 0.2
ANSWER_S = 10
"""once the containers are made, an engine that takes longer to answer counts as gone"""


def check(spec: RunSpec) -> None:
    """Raise UsageError for options that a remote Docker engine does not support."""
    for name, value in (("links", "gateway"), ("link_faults", "netem")):
        if spec.options.get(name) == value:
            raise UsageError(f"options.{name}: `{value}` needs a local Docker engine")


class ContainerHosts:
    """The containers on a remote Docker engine that serve as the hosts of one run."""

    def __init__(self, spec: RunSpec, folder: Path, streams: Streams, host: Engine) -> None:
        self._host = host
        self._names = spec.node_names()
        self._base = str(spec.options.get("base_image", BASE))
        self._marks = engine.labels(**{engine.RUN: str(folder.absolute())})
        self._network = f"splitbrain-{os.getpid()}-{streams.stream('network').bits() >> 40:06x}"

    def open(self) -> Found:
        """Create the containers and return them as hosts. Blocks; raises UsageError or a Docker error."""
        client = self._host.client
        image = ensure(client, self._base)
        _, prefix = engine.make_network(client, self._network, self._marks)

        def made(number: int, name: str) -> Machine:
            address = f"{prefix}.{FIRST_ADDRESS + number}"
            box = self._box(image, name, address)
            host = Host(name=name, host=address, peer_port=PEER, folder=FOLDER)
            return Machine(host, ContainerRemote(name, box, USER), ContainerRemote(name, box), PACKAGES)

        with ThreadPoolExecutor(len(self._names)) as pool:
            machines = list(pool.map(made, range(len(self._names)), self._names))
        facts = everywhere(machines, Machine.probe)
        # The containers share a clock, so measure its offset only once. Separate estimates could reorder events from
        # different nodes.
        ahead = ahead_ns(machines[0].feed("none", 0, 0))
        for machine in machines:
            machine.ahead_ns = ahead
        client.api.timeout = ANSWER_S
        return Found(
            dict(zip(self._names, machines, strict=True)),
            dict(zip(self._names, facts, strict=True)),
            next((fact.no_filters for fact in facts if fact.no_filters), ""),
            "splitbrain cluster sweep",
            self.gone,
        )

    def gone(self) -> str:
        """Return an error message, or "" if all containers are running. Blocks, retrying for up to ``LOST_S``."""
        mark = f"{engine.RUN}={self._marks[engine.RUN]}"
        running = {"label": mark, "status": "running"}
        deadline = time.monotonic() + LOST_S
        while True:
            try:
                count = len(self._host.client.api.containers(quiet=True, filters=running))
                why = (
                    ""
                    if count == len(self._names)
                    else "reports that some of the run's containers are no longer running"
                )
            except TROUBLE:
                why = "has stopped responding"
            if not why or time.monotonic() > deadline:
                return why and f"docker: the engine at {self._host.url} {why}"
            time.sleep(PAUSE_S)

    def _box(self, image: str, name: str, address: str) -> Any:
        at = self._host.client.api.create_endpoint_config(ipv4_address=address)
        box = self._host.client.containers.create(
            image,
            entrypoint=SLEEP,
            name=f"{self._network}-{name}",
            hostname=name,
            labels={**self._marks, engine.NODE: name},
            network=self._network,
            networking_config={self._network: at},
            # only root may filter packets; nodes run as the image's user
            user="root",
            cap_drop=["ALL"],
            cap_add=["NET_ADMIN"],
            security_opt=["no-new-privileges"],
            healthcheck={"test": ["NONE"]},
        )
        box.start()
        return box


@asynccontextmanager
async def opened(
    subject: Subject, folder: Path, able: frozenset[str], hear: Hear
) -> AsyncIterator[LiveCluster]:
    """Open a cluster whose hosts are containers, which are removed when the block ends. Raises UsageError."""
    async with engine.held(len(subject.spec.node_names())) as host:
        try:
            found = await asyncio.to_thread(ContainerHosts(subject.spec, folder, subject.streams, host).open)
        except (*TROUBLE, OSError, EOFError) as e:
            raise UsageError(f"docker: {one_line(e) or 'no response'}") from e
        async with clustered(subject, folder, able, hear, found) as cluster:
            yield cluster
