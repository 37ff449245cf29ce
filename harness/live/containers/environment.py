"""The environment ``docker``: nodes as containers on a private network, reached through published ports.

The harness controls the links between nodes in one of two ways (``options.links``):

| | ``inside`` | ``gateway`` |
|---|---|---|
| needs | root and a local Docker engine | containers that can connect to this machine |
| nodes connect to | their peers, or proxies on the node's loopback interface | proxies on this machine |
| partitions | packet filters in the nodes' networks | proxies |
| link faults | proxies with sockets in the nodes' networks, or netem there | proxies |

The engine runs on this machine, or shares its folders and ports as Docker Desktop does. For other engines, and for
one whose containers cannot connect to this machine, there is ``harness/live/containers/hosts.py``.

Containers and networks carry labels (harness/live/containers/engine.py). They are removed when the run ends or, if
the harness was killed, by the next cleanup of orphans.
"""

from __future__ import annotations

import asyncio
import threading
from collections.abc import AsyncIterator, Callable, Mapping
from contextlib import AsyncExitStack, asynccontextmanager, closing, suppress
from functools import partial
from pathlib import Path
from typing import Any

from harness.errors import UsageError
from harness.live import protocol_files, signing_keys
from harness.live.cluster import Hear, LiveCluster
from harness.live.containers import context, engine, gateway, hosts
from harness.live.containers.container import ContainerRunner
from harness.live.containers.engine import Engine
from harness.live.containers.image import base_of, ensure
from harness.live.containers.network import RunNetwork
from harness.live.containers.node import DIRECTORY, PEER, WAITING, GatedSlot
from harness.live.drive import drive
from harness.live.faults.firewall import Firewall
from harness.live.faults.netem import Netem, mixes_duplicates
from harness.live.faults.netem import trouble as netem_trouble
from harness.live.interfaces import PROTOCOL_REMOTE
from harness.live.links.namespace_proxy import InsideProxies
from harness.live.links.tcp_proxies import LinkProxies
from harness.live.members.channel import CLIENT, METRICS, TcpChannel
from harness.live.members.member import Member, node_folder
from harness.live.members.program import Build, ProtocolProgram, secret_of, tcp_arguments
from harness.live.remote.container import namespaces
from harness.live.remote.local import LocalRemote
from harness.live.remote.port import RemoteError
from harness.live.settings import latency
from harness.live.signing_keys import SIGNING_KEYS
from harness.planning.environment import Environment
from harness.planning.run_options import LINKS
from harness.planning.spec import RunSpec
from harness.planning.subject import Subject
from nemeses.port import TrafficPort
from nemeses.types.upgrade import NEW

NODES_MAX = 100


def check(subject: Subject) -> None:
    """Raise UsageError if the run cannot be executed in containers or Docker is unreachable."""
    spec = subject.spec
    latency(spec)
    if spec.bin is not None:
        raise UsageError(f"bin: {spec.bin}: --bin is not supported in containers; set `env` to `process`")
    nodes = len(spec.node_names())
    if nodes > NODES_MAX:
        raise UsageError(f"nodes: the run needs {nodes} containers, but the limit is {NODES_MAX}")
    if spec.options.get("latency") and spec.options.get("link_faults") == "netem":
        raise UsageError(
            "options.link_faults: `netem` cannot be combined with `options.latency`, which needs proxies"
        )
    host = Engine()
    host.close()
    if not host.here:
        hosts.check(spec)


def _way(spec: RunSpec, host: Engine, network: RunNetwork, image: str) -> str:
    """Choose where link faults are injected. This call blocks."""
    return LINKS.of(spec) or ("inside" if gateway.can_enter(host, network, image) else "gateway")


class Containers:
    """The Docker containers of one run, and the means of their link faults."""

    def __init__(self, subject: Subject, folder: Path, host: Engine, image: str, network: RunNetwork) -> None:
        spec, streams = subject.spec, subject.streams
        assert subject.system is not None
        self.address = host.address
        self.proxies: LinkProxies | None = None
        self.firewall: Firewall | None = None
        self.netem: Netem | None = None
        self.means: dict[str, str] = {}
        """family of faults -> the means that injects it; the run's record shows it"""
        self._spec = spec
        self._files = protocol_files.pack(spec)
        self._subject = subject
        self._folder = folder
        self._host = host
        self._image = image
        self._streams = streams
        self._secret = secret_of(subject)
        self._names = spec.node_names()
        self._network, self._addresses = network, network.addresses
        self._remotes: dict[str, LocalRemote] = {}
        self._exits = Exits(host.client, asyncio.get_running_loop())

    async def open(self, way: str) -> None:
        """Create the signing keys, and prepare the link faults that the run may have."""
        signing_keys.generate(self._subject, self._folder)
        if way == "gateway":
            self.proxies = LinkProxies(self._names, self._streams, *gateway.addresses(self._network.gateway))
            await self.proxies.open()
            self.means = {"partition": "proxies", "link": "proxies"}
            return
        self.firewall = Firewall(self._remotes, self._addresses, dict.fromkeys(self._addresses, PEER))
        self.means = {"partition": "packet filter"}
        if not (self._spec.options.get("latency") or self._subject.may_use(TrafficPort)):
            return
        if await asyncio.to_thread(self._uses_netem):
            with closing(LocalRemote("this machine")) as here:
                mixes = await asyncio.to_thread(mixes_duplicates, here)
            self.netem = Netem(self._remotes, self._addresses, PEER, mixes=mixes)
            self.means["link"] = "netem"
        else:
            self.proxies = InsideProxies(self._names, self._streams)
            await self.proxies.open()
            self.means["link"] = "proxies"

    def _uses_netem(self) -> bool:
        """Return whether netem does the link faults. Blocks. Raises UsageError if it is demanded but unavailable."""
        if self._spec.options.get("link_faults") != "netem":
            return False
        with closing(LocalRemote("this machine")) as here:
            why_not = netem_trouble(here)
        if why_not:
            raise UsageError(f"options.link_faults: netem is not available on this machine: {why_not}")
        return True

    def close(self) -> None:
        """Release everything; blocking. Deletes the members' private keys and keeps the public ones."""
        signing_keys.delete_private(self._folder)
        if self.proxies is not None:
            self.proxies.close()
        self._exits.close()
        for remote in self._remotes.values():
            remote.close()

    def member(self, name: str) -> Member:
        folder = node_folder(self._folder, name)
        links = partial(self._links, name, folder)
        builds = {NEW: Build(self._files.spec_at(self._spec, ""))}
        program = ProtocolProgram(
            name,
            builds,
            self._streams,
            DIRECTORY,
            links=links,
            secret=self._secret,
        )
        slot = GatedSlot(name, folder, program, self)
        return Member(
            ContainerRunner(name, folder, program, slot, self._exits.watch), TcpChannel(slot, self._secret)
        )

    def _links(self, name: str, folder: Path, incarnation: int) -> list[str]:
        del incarnation
        if self.proxies is not None:
            book = self.proxies.address_book(name)
        else:
            book = {peer: (self._addresses[peer], PEER) for peer in self._names if peer != name}
        keys = f"{DIRECTORY}/{SIGNING_KEYS}" if (folder / SIGNING_KEYS).exists() else None
        return [
            *tcp_arguments(name, book, keys),
            *("--bind", "0.0.0.0"),  # noqa: S104
            *("--peer-port", str(PEER), "--client-port", str(CLIENT), "--metrics-port", str(METRICS)),
        ]

    # --- called by GatedSlot --------------------------------------------------------------------------------

    def create(self, name: str, folder: Path, variables: Mapping[str, str]) -> Any:
        published = (CLIENT, METRICS) if self.firewall is not None else (CLIENT, METRICS, PEER)
        container = self._network.create(
            name,
            self._image,
            entrypoint=WAITING,
            ports={f"{port}/tcp": self._host.publish for port in published},
            extra_hosts=gateway.HOSTS if self.firewall is None else {},
            mounts=[engine.mount(folder, DIRECTORY)],
            user=self._host.user,
            environment=dict(variables),
        )
        if self._files.archive:
            container.put_archive("/", self._files.archive)
        return container

    async def connect(self, name: str, container: Any) -> None:
        if self.firewall is None:
            assert self.proxies is not None
            self.proxies.listens(name, (self.address, engine.published(container)[PEER]))
            return
        self._remotes[name] = self._remote(name, container)
        await self.firewall.rebuilt(name)
        if self.netem is not None:
            await self.netem.rebuilt(name)
        if isinstance(self.proxies, InsideProxies):
            await self.proxies.enter(name, int(container.attrs["State"]["Pid"]))
            self.proxies.listens(name, (self._addresses[name], PEER))

    def _remote(self, name: str, container: Any) -> LocalRemote:
        """Return a shell in the container's network namespace. Raises RemoteError."""
        entered = namespaces(name, container)
        if entered is None:
            raise RemoteError(
                "`links=inside` does not work, because the container's process is not visible on this "
                "machine; try --option links=gateway"
            )
        return entered

    def disconnect(self, name: str) -> None:
        if self.firewall is not None:
            self.firewall.gone(name)
        if self.netem is not None:
            self.netem.gone(name)
        if self.proxies is not None:
            self.proxies.gone(name)
        if isinstance(self.proxies, InsideProxies):
            self.proxies.leave(name)
        remote = self._remotes.pop(name, None)
        if remote is not None:
            # ``close`` waits for a command that is still running, so it runs in another thread
            asyncio.get_running_loop().run_in_executor(None, remote.close)


@asynccontextmanager
async def opened(subject: Subject, folder: Path, hear: Hear) -> AsyncIterator[LiveCluster]:
    """Open a cluster of containers, on this machine's engine or on the one that the user chose."""
    async with AsyncExitStack() as leaving:
        is_here = context.is_here(context.where()[0])
        if is_here and (cluster := await _local(subject, folder, hear, leaving)):
            yield cluster
            return
    async with hosts.opened(subject, folder, PROTOCOL_REMOTE.prepared(subject), hear) as cluster:
        yield cluster


async def _local(subject: Subject, folder: Path, hear: Hear, leaving: AsyncExitStack) -> LiveCluster | None:
    """Open a cluster on this machine's engine; None if its nodes could not reach their proxies."""
    spec = subject.spec
    host = await leaving.enter_async_context(engine.held(len(spec.node_names())))
    with engine.reported():
        image = await asyncio.to_thread(ensure, host.client, base_of(spec))
        network = await asyncio.to_thread(RunNetwork, host.client, subject, folder)
        way = await asyncio.to_thread(_way, spec, host, network, image)
        if way == "gateway" and not await asyncio.to_thread(gateway.is_open, host, network, image):
            if spec.options.get("links") or spec.options.get("link_faults") == "netem":
                raise UsageError(
                    "docker: containers cannot connect to this machine, as with a rootless engine or a firewall; "
                    "remove the options `links` and `link_faults` to use relays"
                )
            return None
        place = Containers(subject, folder, host, image, network)
        leaving.push_async_callback(asyncio.to_thread, place.close)
        await place.open(way)
    members = [place.member(name) for name in spec.node_names()]
    cluster = LiveCluster(
        subject, PROTOCOL_REMOTE.prepared(subject), members, hear, place.proxies, place.firewall, place.netem
    )
    cluster.means = place.means
    return cluster


class Exits:
    """A thread that follows Docker's event stream and reports when this process's containers exit."""

    def __init__(self, client: Any, loop: asyncio.AbstractEventLoop) -> None:
        self._loop = loop
        self._watched: dict[str, Callable[[int], None]] = {}
        self._events = client.events(
            decode=True,
            filters={"type": "container", "event": "die", "label": engine.own_labels()},
        )
        threading.Thread(target=self._read, daemon=True, name="splitbrain-exits").start()

    def watch(self, container: str, ended: Callable[[int], None]) -> None:
        """Have ``ended`` called with the container's exit status. Register before starting the container."""
        self._watched[container] = ended

    def close(self) -> None:
        with suppress(Exception):  # the engine may have closed the connection first
            self._events.close()

    def _read(self) -> None:
        with suppress(Exception):  # ``close`` has ended the stream of events
            for event in self._events:
                status = int(event["Actor"]["Attributes"]["exitCode"])
                self._loop.call_soon_threadsafe(self._notify, event["Actor"]["ID"], status)

    def _notify(self, container: str, status: int) -> None:
        ended = self._watched.pop(container, None)
        if ended is not None:
            ended(status)


ENVIRONMENT = Environment(lambda _: PROTOCOL_REMOTE, check, partial(drive, opened))
