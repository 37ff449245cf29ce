"""Assembles and operates a cluster whose nodes are the services of a Compose file."""

from __future__ import annotations

import asyncio
import errno
import socket
import sys
import time
from collections.abc import Iterable, Mapping
from contextlib import suppress
from pathlib import Path
from typing import Any

from harness.errors import UsageError, one_line
from harness.live import settings, slow_starts
from harness.live.cluster import Hear, LiveCluster
from harness.live.compose.dependents import Dependents
from harness.live.compose.deployment import Deployment
from harness.live.compose.networks import Networks, OwnerDownError
from harness.live.compose.observations import Observations
from harness.live.compose.replacement import Replacements
from harness.live.compose.service import Service
from harness.live.compose.stack import LOG, Stack
from harness.live.containers.container import ContainerRunner, Watch
from harness.live.containers.engine import HERE, TROUBLE
from harness.live.errors import StartError
from harness.live.faults.fake_clock import FakeClock
from harness.live.leftovers import scratch
from harness.live.links.client_proxies import Streams
from harness.live.members.member import Member
from harness.live.members.startup import SLOW_S
from harness.live.operators import Operator
from harness.live.remote.port import RemoteError
from harness.live.runtime import cancel_all
from harness.live.third_party.cluster import Backend, adapter_cluster
from harness.live.third_party.program import AdapterProgram
from harness.planning.subject import Subject
from harness.systems.compose import advertised, jobs
from harness.systems.compose.adapter import ComposeAdapter
from harness.systems.port import group_of
from nemeses.types.lose_reply import CLIENTS
from workloads import drivers

START_S = 180.0
RECOVER_S = 60.0
"""how long the stack may take to start, and to be healthy again after the last fault, without ``init_timeout_s``"""
JOB_S = 30.0
UNLIKELY_JOB_S = 1.0
"""how long a run waits for a job that nothing awaits, and for any other service that could be one"""
POLL_S = 0.2
WATCH_S = 2.0
"""how often a starting stack is searched for services that keep exiting"""


def _services(subject: Subject, stack: Stack, networks: Networks) -> dict[str, Service]:
    adapter = subject.adapter
    assert isinstance(adapter, ComposeAdapter)
    services = {}
    for node in subject.spec.node_names():
        group = group_of(adapter, node)
        assert group is not None
        services[node] = Service(stack, networks, node, adapter.awaited_ports(group))
    return services


def _backend(
    subject: Subject, stack: Stack, networks: Networks, services: dict[str, Service], watch: Watch
) -> Backend:
    def runner(program: AdapterProgram, clock: FakeClock | None) -> ContainerRunner:
        place = program.place
        return ContainerRunner(place.name, place.folder.parent, program, services[place.name], watch, clock)

    nodes = subject.spec.node_names()
    return Backend(
        {
            node: next(iter(pod.addresses.values())) if (pod := stack.pod_for(node)) else HERE
            for node in nodes
        },
        runner,
        networks.firewall,
        networks.packets,
        is_ready={node: service.is_ready for node, service in services.items()},
    )


def _is_taken(port: int) -> bool:
    """Return whether a program of this machine listens on a loopback port, without connecting to it."""
    with socket.socket() as probe:
        if sys.platform == "linux":  # ignore closed connections; elsewhere this would also ignore listeners
            probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            probe.bind((HERE, port))
        except OSError as e:
            return e.errno == errno.EADDRINUSE
    return False


def compose_cluster(
    subject: Subject, folder: Path, able: frozenset[str], stack: Stack, watch: Watch, hear: Hear
) -> LiveCluster:
    """Return a cluster of the stack's services, which have not started yet."""
    stated_s = settings.init_timeout_s(subject.spec) if "init_timeout_s" in subject.spec.options else None
    networks = Networks(stack, subject)
    services = _services(subject, stack, networks)
    operator = StackOperator(subject, folder, stack, networks, services, stated_s or START_S)
    backend = _backend(subject, stack, networks, services, watch)._replace(dial=operator.dial)
    deployment = None
    if stack.versions is not None:
        deployment = Deployment(
            subject, stack.versions.upgrade, stack, networks, services, stated_s or START_S
        )
    cluster = adapter_cluster(
        subject,
        folder,
        able,
        backend,
        hear,
        supervisor=operator,
        deployment=deployment,
        timeout_s=stated_s or RECOVER_S,
    )
    assert cluster.cables is not None
    networks.cables = cluster.cables
    cluster.containers = Replacements(stack, networks)
    cluster.dependents = Dependents(stack, cluster, subject.sut.exemptions.stand_ins)
    cluster.services = Observations(stack, operator.lost)
    return cluster


class StackOperator(Operator):
    """Has Compose start the services within ``start_s``, applies restart policies, and checks health."""

    def __init__(
        self,
        subject: Subject,
        folder: Path,
        stack: Stack,
        networks: Networks,
        services: Mapping[str, Service],
        start_s: float,
    ) -> None:
        assert isinstance(subject.adapter, ComposeAdapter)
        self.lost: set[str] = set()
        """the nodes that have exited, are no jobs, and that no restart policy brings back"""
        self._adapter = subject.adapter
        self._folder = folder.absolute()
        self._stack = stack
        self._networks = networks
        self._services = services
        self._awaiting_owner: set[str] = set()
        """the nodes that start as soon as the owner of their network does"""
        self._start_s = start_s
        self._likely_jobs = jobs.likely_jobs(stack.project)
        self._is_undisturbed = True
        """whether no fault can have begun"""
        self._has_faults = subject.families is None or bool(subject.families)
        self._reached: set[str] = set()
        """the services to which clients have connected"""
        self._has_client_file = subject.spec.workload != drivers.NAME
        self._traffic: dict[str, Any] = {}
        self._redirects = {name: advertised.redirects(one) for name, one in stack.project.services.items()}

    async def dial(self, node: str, port: int) -> Streams:
        """Connect a client to a node's port. Raises OSError."""
        service = self._stack.replicas[node].service
        if (pod := self._stack.pod_for(node)) is not None:
            streams = await pod.dial(port)
        elif self._stack.project.services[service].get("network_mode") == "host":
            streams = await asyncio.open_connection(HERE, port)
        else:
            raise ConnectionRefusedError(f"{node} has no network")
        self._reached.add(service)
        return streams

    def check_address(self, node: str, port: int) -> None:
        """A client must not be sent on from there to a broker of the user's own."""
        service = self._stack.replicas[node].service
        if (outer := self._redirects[service].get(port)) and _is_taken(outer):
            why = advertised.warning(service, outer)
            raise UsageError(f"system: another program listens on port {outer}, and {why}")

    async def prepare(self) -> None:
        """Start the stack, and wait until all services are ready. Raises StartError."""
        for node in self._services:
            self.check_address(node, self._adapter.port())  # that of the client file
        try:
            await self._start()
            await asyncio.gather(*map(self._await_job, self._present(self._stack.replicas)))
            await asyncio.gather(*map(self._detach_if_down, self._stack.pods))
        except TimeoutError:
            raise StartError(await self._overdue()) from None
        except TROUBLE as e:
            raise StartError(one_line(f"docker: {e}")) from e
        for node in self._stack.finished:
            await self.cluster.keep_down(node)
            self.cluster.note(node, "started", {})

    async def _detach_if_down(self, node: str) -> None:
        """Stop the pod of a job that has finished, or of a service that only a later upgrade adds."""
        container = self._stack.containers[node]
        state = (await asyncio.to_thread(container.client.api.inspect_container, container.id))["State"]
        if not state["Running"]:
            await self._networks.detach(node)

    async def starting(self, member: Member) -> None:
        node = member.name
        self.lost.discard(node)
        if member.incarnation:  # one that has vanished, or has failed to start, still has its network
            self._networks.exited(node)
        try:
            await self._networks.attach(node)
        except OwnerDownError:
            self._awaiting_owner.add(node)
            raise
        for sharer in [other for other in self._awaiting_owner if self._stack.owner_of(other) == node]:
            self._awaiting_owner.remove(sharer)
            self.cluster.spawn(self.cluster.start(sharer))

    async def _start(self) -> None:
        watching = asyncio.ensure_future(self._watch_start())
        try:
            async with asyncio.timeout(self._start_s):
                await self._stack.start()
                await asyncio.gather(*map(self._await_first_start, self._present(self._services)))
        finally:
            await cancel_all([watching])

    async def _watch_start(self) -> None:
        """Report what the start is waiting for, as soon as a service keeps exiting or the start is slow.

        Exits do not end the start, because many services exit until their dependencies are ready.
        """
        slow_at = time.monotonic() + SLOW_S
        reported: set[str] = set()
        while True:
            await asyncio.sleep(WATCH_S)
            with suppress(RemoteError, *TROUBLE), scratch() as directory:
                obstacles = await self._crash_loops()
                if time.monotonic() > slow_at:
                    obstacles = await self._not_ready() | obstacles
                for node, why in obstacles.items():
                    if node not in reported:
                        clues = await asyncio.to_thread(self._stack.clues, node, Path(directory))
                        waiting = f"waiting up to {self._start_s:g} s for the stack"
                        slow_starts.report(one_line(f"{waiting}: {node} {why}; {clues}"))
                        reported.add(node)

    async def _crash_loops(self) -> dict[str, str]:
        """Describe the jobs and services that keep exiting, except those that have since become ready."""
        found = {}
        for node in self._present(self._stack.replicas):
            why = await asyncio.to_thread(self._stack.crash_loop, node)
            if why and node not in self._services:
                found[node] = why
            elif why and (trouble := await self._services[node].trouble()):
                found[node] = f"{why}, and {trouble}"
        return found

    async def _not_ready(self) -> dict[str, str]:
        """Say why each running service is not ready."""
        return {
            node: why
            for node, service in self._services.items()
            if (await service.state())["Running"] and (why := await service.trouble())
        }

    async def set_up(self) -> None:
        self._is_undisturbed = not self._has_faults

    def _present(self, nodes: Iterable[str]) -> list[str]:
        """Return the nodes that Compose starts: all but those that an upgrade adds."""
        later = self._stack.versions.added if self._stack.versions else []
        return [node for node in nodes if self._stack.replicas[node].name not in later]

    async def _await_job(self, node: str) -> None:
        """Give a job that nothing awaits some time to finish. A node that then has is recognized as a job."""
        project = self._stack.project
        name = self._stack.replicas[node].service
        is_expected = name in project.one_shot or name in self._likely_jobs
        if node in self._stack.finished or not (is_expected or jobs.may_be_job(project.services[name])):
            return
        container = self._stack.containers[node]
        deadline = time.monotonic() + (JOB_S if is_expected else UNLIKELY_JOB_S)
        while time.monotonic() < deadline:
            state = (await asyncio.to_thread(container.client.api.inspect_container, container.id))["State"]
            if not state["Running"]:
                if node in self._services:
                    await self._await_first_start(node)
                return
            await asyncio.sleep(POLL_S)

    async def _await_first_start(self, node: str) -> None:
        service = self._services[node]
        while why := await service.trouble():
            state = await service.state()
            if state["Status"] == "exited" and state["ExitCode"]:
                clues = await asyncio.to_thread(self._stack.clues, node)
                raise StartError(one_line(f"{node} {why} while the stack started; {clues}"))
            if state["Status"] == "exited":
                self._stack.finished.add(node)
                return
            await asyncio.sleep(POLL_S)

    async def _overdue(self) -> str:
        waited = (
            f"after {self._start_s:g} s (to wait longer, use --option init_timeout_s={2 * self._start_s:g})"
        )
        obstacles = await self._crash_loops() or await self._not_ready()
        for node, why in obstacles.items():
            clues = await asyncio.to_thread(self._stack.clues, node)
            return one_line(f"{node} {why} {waited}; {clues}")
        return f"docker compose has not started all services {waited}; see {self._folder / LOG}"

    def restart_delay_s(self, member: Member) -> float | None:
        if self.is_job(member) and self._is_undisturbed:  # after a fault, it may be a worker that gave up
            self._stack.finished.add(member.name)
            self.cluster.spawn(self.cluster.keep_down(member.name))
            return None
        delay_s = self._services[member.name].note_crash(member.runner.exit_status)
        if delay_s is None and not self.is_job(member):
            self.lost.add(member.name)
        return delay_s

    def is_job(self, member: Member) -> bool:
        name = self._stack.replicas[member.name].service
        return member.runner.exit_status == 0 and jobs.may_be_job(self._stack.project.services[name])

    async def await_recovery(self) -> None:
        """Wait until every service is healthy again, and record in the trace whether it is."""
        deadline = time.monotonic() + self.cluster.startup.rules.timeout_s
        nodes = [node for node in self._services if not self.cluster.is_kept_down(node)]
        try:
            await asyncio.gather(*(self._await_health(node, deadline) for node in nodes))
        except TROUBLE as e:
            raise UsageError(one_line(f"docker: {e}")) from e

    async def _await_health(self, node: str, deadline: float) -> None:
        service = self._services[node]
        checked = await service.last_check()
        while (why := await service.trouble(checked)) and time.monotonic() < deadline:
            if node in self._stack.finished:
                return
            if not self.cluster.up(node) and service.policy["Name"] in ("", "no"):
                break
            await asyncio.sleep(POLL_S)
        self.cluster.note(node, "health", self._trouble_event(node, why) if why else {"healthy": True})

    def _trouble_event(self, node: str, why: str) -> dict[str, Any]:
        """Describe a service that is not ready. If it looks like a job, its exit may be a success or giving up."""
        name = self._stack.replicas[node].service
        has_succeeded = self.cluster.member(node).runner.exit_status == 0 and not self.cluster.up(node)
        if not (has_succeeded and jobs.may_be_job(self._stack.project.services[name])):
            return {"healthy": False, "why": why}
        why += f"; if it is a one-shot job, use {jobs.option([name])}"
        return {"healthy": None if name in self._likely_jobs else False, "why": why}

    def figures(self) -> dict[str, Any]:
        finished = self._stack.finished
        one_shot = [group.name for group in self._adapter.groups if finished.issuperset(group.nodes)]
        return self._traffic | ({"one_shot": one_shot} if one_shot else {})

    def _called(self) -> set[str]:
        """Return the services to which clients have connected, except those that only checks have asked for."""
        if self._has_client_file:  # its clients connect without asking for an address
            return self._reached
        checked, driven = (
            {self._stack.replicas[node].service for node in nodes.copy()}
            for nodes in (self.cluster.checked_nodes, self.cluster.driven_nodes)
        )
        return self._reached - (checked - driven)

    async def close(self) -> None:
        with suppress(UsageError):
            await self._networks.settled()
            self._traffic = await asyncio.to_thread(self._stack.traffic)
            called = {(CLIENTS, service) for service in self._called()}
            self._traffic["connections"] += sorted(called)
        for node in self._stack.replicas:
            if node not in self._services or not self.cluster.member(node).incarnation:
                self._stack.footprints[node].write()
                with suppress(*TROUBLE):
                    await asyncio.to_thread(self._stack.save_log, node)
