"""Treats containers on a remote Docker engine as the hosts of a run (harness/live/hosts/host_group.py).

A remote engine shares no files or clock with this machine, and its published ports may be unreachable. Each container
therefore idles, and the harness uses ``docker exec`` to start, monitor and talk to the node inside. Partitions use
iptables if the image has it. All other link faults use a proxy that runs next to each node
(harness/live/hosts/relay.py). A local engine is used in the same way if its containers cannot connect to this
machine.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import AsyncIterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import asynccontextmanager
from functools import partial
from pathlib import Path

from harness.errors import UsageError
from harness.live.cluster import Hear, LiveCluster
from harness.live.containers import engine
from harness.live.containers.engine import TROUBLE, Engine, one_line
from harness.live.containers.image import PACKAGES, USER, base_of, ensure
from harness.live.containers.network import SLEEP, RunNetwork
from harness.live.containers.node import PEER
from harness.live.hosts.feed import LOST_S, ahead_ns
from harness.live.hosts.host import Machine
from harness.live.hosts.host_group import Found, clustered, everywhere
from harness.live.remote.container import ContainerRemote
from harness.live.remote.hosts_file import Host
from harness.planning.spec import RunSpec
from harness.planning.subject import Subject

FOLDER = "/node"
PAUSE_S = 0.2
ANSWER_S = 10
"""once the containers are made, an engine that takes longer to answer counts as gone"""


def check(spec: RunSpec) -> None:
    """Raise UsageError for options that a remote Docker engine does not support."""
    for name, value in (("links", "gateway"), ("link_faults", "netem")):
        if spec.options.get(name) == value:
            raise UsageError(f"options.{name}: `{value}` needs a local Docker engine")


def _created(subject: Subject, folder: Path, host: Engine) -> Found:
    """Create the containers and return them as hosts. Blocks; raises UsageError or a Docker error."""
    image = ensure(host.client, base_of(subject.spec))
    network, names = RunNetwork(host.client, subject, folder), subject.spec.node_names()

    def made(name: str) -> Machine:
        # only root may filter packets; nodes run as the image's user
        box = network.create(name, image, entrypoint=SLEEP, user="root", cap_add=["NET_ADMIN"])
        box.start()
        at = Host(name=name, host=network.addresses[name], peer_port=PEER, folder=FOLDER)
        return Machine(at, ContainerRemote(name, box, USER), ContainerRemote(name, box), PACKAGES)

    with ThreadPoolExecutor(len(names)) as pool:
        machines = list(pool.map(made, names))
    facts = everywhere(machines, Machine.probe)
    # The containers share a clock, so measure its offset only once. Separate estimates could reorder events from
    # different nodes.
    ahead = ahead_ns(machines[0].feed("none", 0, 0))
    for machine in machines:
        machine.ahead_ns = ahead
    host.client.api.timeout = ANSWER_S
    return Found(
        dict(zip(names, machines, strict=True)),
        dict(zip(names, facts, strict=True)),
        next((fact.no_filters for fact in facts if fact.no_filters), ""),
        "splitbrain cluster sweep",
        partial(_gone, host, network),
    )


def _gone(host: Engine, network: RunNetwork) -> str:
    """Return an error message, or "" if all containers are running. Blocks, retrying for up to ``LOST_S``."""
    running = {"label": f"{engine.RUN}={network.labels[engine.RUN]}", "status": "running"}
    deadline = time.monotonic() + LOST_S
    while True:
        try:
            if len(host.client.api.containers(quiet=True, filters=running)) == len(network.addresses):
                return ""
            why = "reports that some of the run's containers are no longer running"
        except TROUBLE:
            why = "has stopped responding"
        if time.monotonic() > deadline:
            return f"docker: the engine at {host.url} {why}"
        time.sleep(PAUSE_S)


@asynccontextmanager
async def opened(
    subject: Subject, folder: Path, able: frozenset[str], hear: Hear
) -> AsyncIterator[LiveCluster]:
    """Open a cluster whose hosts are containers, which are removed when the block ends. Raises UsageError."""
    async with engine.held(len(subject.spec.node_names())) as host:
        try:
            found = await asyncio.to_thread(_created, subject, folder, host)
        except (*TROUBLE, OSError, EOFError) as e:
            raise UsageError(f"docker: {one_line(e) or 'no response'}") from e
        async with clustered(subject, folder, able, hear, found) as cluster:
            yield cluster
