"""A cluster whose nodes are the services of a Compose file."""

from __future__ import annotations

import asyncio
import errno
import socket
import sys
import time
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import Any

from harness.errors import UsageError, one_line
from harness.live.cluster import Hear
from harness.live.compose.service import Service
from harness.live.compose.stack import LOG, Stack
from harness.live.containers.container import ContainerRunner, Watch
from harness.live.containers.engine import HERE, TROUBLE
from harness.live.errors import StartError
from harness.live.faults.faketime import FakeClock
from harness.live.links.client_proxies import Streams
from harness.live.members.member import Member
from harness.live.remote.port import RemoteError
from harness.live.settings import latency
from harness.live.third_party.cluster import Backend, ForeignCluster
from harness.live.third_party.pod import PodPackets, firewall_of
from harness.live.third_party.program import AdapterProgram
from harness.planning.subject import Subject
from harness.systems.compose import advertised
from harness.systems.compose.adapter import ComposeAdapter
from harness.systems.port import group_of
from nemeses.lose_reply import CLIENTS

START_S, RECOVER_S = 180.0, 60.0
"""how long the stack may take to start, and to be healthy again after the last fault, without ``init_timeout_s``"""
POLL_S = 0.2
BACK_OFF_S, BACK_OFF_MAX_S, STABLE_S = 0.1, 5.0, 10.0
"""As with the engine, the wait before a restart doubles until a container has run for ``STABLE_S``."""


def _services(subject: Subject, stack: Stack) -> dict[str, Service]:
    adapter = subject.adapter
    assert isinstance(adapter, ComposeAdapter)
    services = {}
    for node in subject.spec.node_names():
        group = group_of(adapter, node)
        assert group is not None
        services[node] = Service(stack, node, adapter.awaited_ports(group))
    return services


def _backend(subject: Subject, stack: Stack, services: dict[str, Service], watch: Watch) -> Backend:
    def runner(program: AdapterProgram, clock: FakeClock | None) -> ContainerRunner:
        place = program.place
        return ContainerRunner(place.name, place.folder.parent, program, services[place.name], watch, clock)

    nodes = subject.spec.node_names()
    pods = {node: stack.pods[node] for node in nodes if node in stack.pods}
    return Backend(
        {
            node: next(iter(pod.addresses.values())) if (pod := stack.pod_for(node)) else HERE
            for node in nodes
        },
        runner,
        firewall_of(pods),
        PodPackets(pods, subject.streams, latency(subject.spec)),
        dial=partial(_dial, stack),
        is_ready={node: service.is_ready for node, service in services.items()},
    )


async def _dial(stack: Stack, node: str, port: int) -> Streams:
    if (pod := stack.pod_for(node)) is not None:
        return await pod.dial(port)
    if stack.project.services[stack.replicas[node].service].get("network_mode") != "host":
        raise ConnectionRefusedError(f"{node} has no network")
    return await asyncio.open_connection(HERE, port)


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


class ComposeCluster(ForeignCluster):
    """Compose starts the services. From then on the harness stops and starts them, and applies restart policies."""

    def __init__(
        self, subject: Subject, folder: Path, able: frozenset[str], stack: Stack, watch: Watch, hear: Hear
    ) -> None:
        self._services = _services(subject, stack)
        super().__init__(subject, folder, able, _backend(subject, stack, self._services, watch), hear)
        self._stack = stack
        self._folder = folder.absolute()
        is_stated = "init_timeout_s" in subject.spec.options
        self._start_s = self._init_timeout_s if is_stated else START_S
        self._init_timeout_s = self._init_timeout_s if is_stated else RECOVER_S
        self._finished: set[str] = set()
        """nodes that exited with status 0 while the stack started, and turned out to be one-shot services"""
        self._crashes: dict[str, list[float]] = {node: [] for node in self.nodes}
        self._traffic: dict[str, Any] = {}
        self._event_loop = asyncio.get_running_loop()
        self._redirects = {name: advertised.redirects(one) for name, one in stack.project.services.items()}

    def address(self, node: str, port: int) -> str:
        """Also end the run if a client would be sent on from there to a broker of the user's own."""
        try:
            self._check_redirect(node, port)
        except UsageError as e:
            self._event_loop.call_soon_threadsafe(self.fail, e)  # a driver's exception alone would not end it
            raise
        return super().address(node, port)

    def _check_redirect(self, node: str, port: int) -> None:
        service = self._stack.replicas[node].service
        if (outer := self._redirects[service].get(port)) and _is_taken(outer):
            why = advertised.warning(service, outer)
            raise UsageError(f"system: another program listens on port {outer}, and {why}")

    async def start_all(self) -> None:
        """Start the stack, and wait until all services are ready. Raises StartError."""
        assert isinstance(self._adapter, ComposeAdapter)
        for node in self.nodes:
            self._check_redirect(node, self._adapter.port())  # that of the client file
        try:
            async with asyncio.timeout(self._start_s):
                await self._stack.start()
                await asyncio.gather(*map(self._await_first_start, self.nodes))
        except TimeoutError:
            raise StartError(await self._overdue()) from None
        except TROUBLE as e:
            raise StartError(one_line(f"docker: {e}")) from e
        for node in self._finished:
            self._roster.kept_down.add(node)
            self._note(node, "started", {})
        await super().start_all()

    async def _await_first_start(self, node: str) -> None:
        member = self._services[node]
        while why := await member.trouble():
            state = await member.state()
            if state["Status"] == "exited" and state["ExitCode"]:
                clues = await asyncio.to_thread(self._stack.clues, node)
                raise StartError(one_line(f"{node} {why} while the stack started; {clues}"))
            if state["Status"] == "exited":
                self._finished.add(node)
                return
            await asyncio.sleep(POLL_S)

    async def _overdue(self) -> str:
        waited = (
            f"after {self._start_s:g} s (to wait longer, use --option init_timeout_s={2 * self._start_s:g})"
        )
        for node, member in self._services.items():
            if (await member.state())["Running"] and (why := await member.trouble()):
                clues = await asyncio.to_thread(self._stack.clues, node)
                return one_line(f"{node} {why} {waited}; {clues}")
        return f"docker compose has not started all services {waited}; see {self._folder / LOG}"

    def _ended_by_itself(self, state: Member) -> None:
        member = self._services[state.name]
        crashes, limit = self._crashes[state.name], member.policy.get("MaximumRetryCount")
        crashes.append(time.monotonic())
        failed = state.runner.exit_status and (not limit or len(crashes) <= limit)
        if member.policy["Name"] in ("always", "unless-stopped") or (
            member.policy["Name"] == "on-failure" and failed
        ):
            recent = sum(crashes[-1] - crash < STABLE_S for crash in crashes[:-1])
            self.spawn(self._restart(state.name, min(BACK_OFF_MAX_S, BACK_OFF_S * 2**recent)))

    async def tend(self) -> None:
        """Wait until every service is healthy again, and record in the trace whether it is."""
        deadline = time.monotonic() + self._init_timeout_s
        nodes = [node for node in self.nodes if node not in self._roster.kept_down]
        try:
            await asyncio.gather(*(self._await_health(node, deadline) for node in nodes))
        except TROUBLE as e:
            raise UsageError(one_line(f"docker: {e}")) from e
        await self._repair()

    async def _await_health(self, node: str, deadline: float) -> None:
        member = self._services[node]
        checked = await member.last_check()
        while (why := await member.trouble(checked)) and time.monotonic() < deadline:
            if not self.up(node) and member.policy["Name"] in ("", "no"):
                break
            await asyncio.sleep(POLL_S)
        self._note(node, "health", {"healthy": not why, **({"why": why} if why else {})})

    def figures(self) -> dict[str, Any]:
        return {**super().figures(), **self._traffic}

    async def close(self) -> None:
        with suppress(RemoteError):
            self._traffic = await asyncio.to_thread(self._stack.traffic)
            called = {(CLIENTS, self._stack.replicas[node].service) for node in self._clients.reached}
            self._traffic["connections"] += sorted(called)
        await super().close()
        for node in self._stack.replicas:
            if node not in self._states or not self._states[node].incarnation:
                with suppress(*TROUBLE):
                    await asyncio.to_thread(self._stack.save_log, node)
