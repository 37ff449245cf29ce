"""Manages the hosts of a run, one per node: SSH machines, or containers on a remote Docker engine.

Nodes talk to each other directly. The harness reaches them through its connections to the hosts, so no extra
ports need to be open. Most faults use packet filters and signals on the hosts; clock faults are applied inside
the nodes.
"""

from __future__ import annotations

import asyncio
import tarfile
from collections.abc import AsyncIterator, Callable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import asynccontextmanager
from functools import partial
from pathlib import Path

import msgspec

from harness.errors import as_usage_error
from harness.live import protocol_files, signing_keys
from harness.live.cluster import Hear, LiveCluster
from harness.live.faults.firewall import Firewall
from harness.live.hosts.host import Facts, Lease, Machine
from harness.live.hosts.lost_hosts import LostHosts
from harness.live.hosts.node import LOOPBACK, HostRunner
from harness.live.hosts.relays import Relays
from harness.live.leftovers import scratch
from harness.live.members.channel import TcpChannel
from harness.live.members.member import Member, node_folder
from harness.live.members.program import Build, ProtocolProgram, secret_of, tcp_arguments
from harness.live.remote.packages import digest, libraries_of, vendor
from harness.live.remote.port import RemoteError
from harness.live.settings import latency
from harness.live.signing_keys import SIGNING_KEYS
from harness.planning.subject import Subject
from nemeses.port import NetworkPort, TrafficPort
from nemeses.types.upgrade import NEW
from splitbrain_io.console import say_error

LOOK_S = 1.0


class Found(msgspec.Struct, frozen=True):
    """The hosts of a run and their probed properties, by node name.

    ``no_filters`` is the reason why packet filters are unavailable, or empty. ``sweep`` is the cleanup command to
    suggest to the user. ``gone`` is a blocking health check that returns an error message or "". It is provided only
    for containers on one Docker engine, which can all become unreachable at once.
    """

    machines: Mapping[str, Machine]
    facts: Mapping[str, Facts]
    no_filters: str
    sweep: str
    gone: Callable[[], str] | None = None


class Fleet:
    """The hosts reserved for one run, with their firewall and link proxies. Created by ``clustered``."""

    def __init__(self, subject: Subject, folder: Path, found: Found) -> None:
        spec, streams = subject.spec, subject.streams
        assert subject.system is not None
        self._system = subject.system
        self._subject = subject
        self._spec = spec
        self._files = protocol_files.pack(spec)
        self._folder = folder
        self._streams = streams
        self._found = found
        self._machines = found.machines
        self._book = {n: (m.host.at, m.host.peer_port) for n, m in self._machines.items()}
        self._secret = secret_of(subject)
        self._held: list[str] = []
        self.lost_hosts = LostHosts(found.machines)
        self._troubles: dict[str, str] = {}
        """node -> the last error that was reported about its host"""
        self.given_up = False
        """whether all hosts are gone"""
        self._deferred: list[str] = []
        self.firewall: Firewall | None = None
        self.means = {"partition": "relays" if found.no_filters else "packet filter"}
        if not found.no_filters:
            self.firewall = Firewall(
                {n: m.root for n, m in self._machines.items()},
                {n: address for n, (address, _) in self._book.items()},
                {n: port for n, (_, port) in self._book.items()},
                chains={n: m.chain for n, m in self._machines.items()},
            )

        self.proxies: Relays | None = None
        relayed = (TrafficPort, NetworkPort) if found.no_filters else (TrafficPort,)
        if spec.options.get("latency") or any(map(subject.may_use, relayed)):
            self.means["link"] = "relays"
            self.proxies = Relays(
                {n: partial(m.relay, n) for n, m in self._machines.items()},
                self._book,
                streams,
                latency(spec),
                self.troubled,
            )

    def open(self) -> None:
        """Sweep and reserve the hosts, and install the node software. Blocks; raises RemoteError or UsageError."""
        machines = self._machines
        everywhere(list(machines.values()), Machine.sweep)
        lease = Lease.own(self._folder)
        for name, machine in machines.items():
            machine.hold(lease)
            self._held.append(name)
        with scratch() as folder:
            packed = {
                machine: _pack(self._found.facts[name], Path(folder), libraries_of(self._system))
                for name, machine in machines.items()
                if not machine.packages
            }
            everywhere(list(packed), lambda machine: machine.install(*packed[machine]))
        if self._files.archive:
            everywhere(list(machines.values()), lambda machine: machine.unpack(self._files.archive))
        try:
            keys = {
                machines[name]: path
                for name, path in signing_keys.generate(self._subject, self._folder).items()
            }
            everywhere(
                list(machines.values()), lambda machine: machine.share(self._secret, keys.get(machine))
            )
        finally:
            signing_keys.delete_private(self._folder)

    def close(self) -> None:
        """Fetch the nodes' data and clean up the hosts. Reports what fails. Blocking."""
        if self.proxies is not None:
            self.proxies.close()
        if not self.given_up:
            self._flush_warnings(len(self._deferred))
        try:
            for name in () if self.given_up else self._held:
                machine = self._machines[name]
                is_lost = name in self.lost_hosts.nodes
                if is_lost and not machine.is_reachable():
                    say_error(f"{machine.name} was not cleaned up; to clean it up, run: {self._found.sweep}")
                    continue
                try:
                    if is_lost:  # the firewall has left it out, and its node may still be writing
                        machine.clear_filters(machine.chain)
                    else:
                        machine.collect(name, self._folder / "nodes" / name)
                    machine.leave()
                except (RemoteError, OSError) as e:
                    say_error(str(e))
        finally:
            for machine in self._machines.values():
                machine.close()

    def member(self, name: str) -> Member:
        machine = self._machines[name]
        builds = {NEW: Build(self._files.spec_at(self._spec, machine.run))}
        links = partial(self._links, name)
        program = ProtocolProgram(name, builds, self._streams, f"{machine.run}/{name}", links=links)
        runner = HostRunner(name, node_folder(self._folder, name), program, machine, self)
        return Member(runner, TcpChannel(runner, self._secret))

    def _links(self, name: str, incarnation: int) -> list[str]:
        machine = self._machines[name]
        book = dict(self._book)
        if self.proxies is not None:
            book |= {peer: (LOOPBACK, port) for peer, port in self.proxies.ports(name).items()}
        keys = f"{machine.run}/{SIGNING_KEYS}" if self._system.make_keys else None
        return [
            *tcp_arguments(name, book, keys),
            *("--bind", machine.host.listens_on, "--key-file", f"{machine.run}/key"),
            *("--client-port", "0", "--metrics-port", "0"),
            *("--ports-file", f"{machine.run}/{name}/ports-{incarnation}.json"),
        ]

    async def monitor(self) -> None:
        """Watch the hosts while the cluster lives. Raises RemoteError when all of them are gone."""
        while self._found.gone is not None:
            count = len(self._deferred)
            why = await asyncio.to_thread(self._found.gone)
            if why:
                self.given_up = True
                raise RemoteError(f"{why}, so the run was aborted. To clean up, run: {self._found.sweep}")
            self._flush_warnings(count)
            await asyncio.sleep(LOOK_S)

    # --- called by HostRunner -------------------------------------------------------------------------------

    async def reached(self, name: str) -> None:
        self._troubles.pop(name, None)
        if name in self.lost_hosts.nodes:
            self.lost_hosts.nodes.remove(name)
            self._warn(f"{self._machines[name].name}: reachable again")
            if self.firewall is not None:
                await self.firewall.rebuilt(name)

    def troubled(self, name: str, why: str) -> None:
        if name not in self.lost_hosts.nodes and self._troubles.get(name) != why:
            self._troubles[name] = why
            self._warn(why)

    def lost(self, name: str, why: str) -> None:
        self.lost_hosts.add(name)
        self._warn(f"node {name} is considered down, and the run continues: {why}")
        if self.firewall is not None:
            self.firewall.gone(name)

    def _warn(self, line: str) -> None:
        """Print an error about one host.

        If the hosts are containers on one Docker engine, printing is deferred until ``monitor`` has checked the
        engine, so that an engine failure produces one error instead of one per host.
        """
        if self._found.gone is None:
            say_error(line)
        else:
            self._deferred.append(line)

    def _flush_warnings(self, count: int) -> None:
        for line in self._deferred[:count]:
            say_error(line)
        del self._deferred[:count]


def _pack(facts: Facts, folder: Path, libraries: tuple[str, ...]) -> tuple[Path, str]:
    """Build an archive of the node software for a host's platform. Return its path and content digest."""
    known = digest(facts.python, facts.suffix, facts.machine, *libraries)
    archive = folder / f"{known}.tar.gz"
    if not archive.exists():
        packages = folder / known
        packages.mkdir()
        with as_usage_error(ValueError, f"{facts.machine}: "):
            vendor(packages, facts.python, facts.suffix, libraries)
        with tarfile.open(archive, "w:gz", compresslevel=3) as tar:
            tar.add(packages, ".")
    return archive, known


@asynccontextmanager
async def clustered(
    subject: Subject, folder: Path, able: frozenset[str], hear: Hear, found: Found
) -> AsyncIterator[LiveCluster]:
    """Reserve these hosts, yield a cluster with a member on each, and then clean them up. Raises UsageError."""
    # The default thread pool is too small to make blocking calls to all hosts concurrently.
    asyncio.get_running_loop().set_default_executor(
        ThreadPoolExecutor(4 * len(subject.spec.node_names()) + 4)
    )
    fleet = Fleet(subject, folder, found)
    firewall = None
    try:
        await asyncio.to_thread(fleet.open)
        firewall = fleet.firewall  # until the hosts were reserved, their chains may have been another run's
        if firewall is not None:
            await firewall.open()
        if fleet.proxies is not None:
            await fleet.proxies.open()
        members = [fleet.member(name) for name in subject.spec.node_names()]
        cluster = LiveCluster(
            subject, able, members, hear, fleet.proxies, fleet.firewall, operators=[fleet.lost_hosts]
        )
        cluster.means = fleet.means
        cluster.spawn(fleet.monitor())
        yield cluster
    finally:
        if firewall is not None and not fleet.given_up:
            try:
                await firewall.close()
            except RemoteError as e:
                say_error(str(e))
        await asyncio.to_thread(fleet.close)


def everywhere[T](machines: Sequence[Machine], act: Callable[[Machine], T]) -> list[T]:
    """Run ``act`` on all hosts in parallel and return the results. If one fails, wait for the rest, then raise."""
    with ThreadPoolExecutor(max(len(machines), 1)) as pool:
        return [f.result() for f in [pool.submit(act, machine) for machine in machines]]
