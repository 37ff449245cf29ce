"""Deploys the working tree over the old version of a stack, as the fault ``upgrade`` directs.

The fault decides when a node changes its version. This module does what an operator would do around that. It awaits
the previous step, runs the migrations, replaces the container, and finally stops the services that were removed.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import Mapping
from contextlib import suppress
from typing import Any

from harness.errors import one_line
from harness.live.cluster import DependentNodes
from harness.live.compose.networks import Networks, OwnerDownError
from harness.live.compose.service import Service
from harness.live.compose.stack import Stack
from harness.live.containers import engine
from harness.live.members.member import Member
from harness.live.members.startup import until_serving
from harness.live.operators import Operator
from harness.planning.subject import Subject
from harness.systems.compose.project import tcp_ports
from harness.systems.compose.upgrade import Upgrade
from nemeses.types.upgrade import NAME, NEW, OLD

MIXED_S = 2.0
"""how long the versions work together after each step, even if the next step is overdue"""
POLL_S = 0.2
RETRY_S = 2.0


class Deployment(Operator):
    """Changes the versions of the ``services``, by node. A job may take ``job_s`` seconds."""

    def __init__(
        self,
        subject: Subject,
        upgrade: Upgrade,
        stack: Stack,
        networks: Networks,
        services: Mapping[str, Service],
        job_s: float,
    ) -> None:
        self._upgrade = upgrade
        self._stack = stack
        self._networks = networks
        self._services = services
        self._job_s = job_s
        self._has_other_faults = bool(set(subject.families or ()) - {NAME})
        self._wanted = dict.fromkeys(self._nodes_of(*upgrade.replaced), OLD)
        """node -> the version of its next start"""
        self._deployed = dict(self._wanted)
        """node -> the version of its container"""
        self._done: set[str] = set()
        """the jobs that have succeeded on the new version"""
        self._failure = ""
        """why the deployment was given up"""
        self._skipped: dict[str, str] = {}
        """node -> the failure because of which it missed a step"""
        self._first = ""
        """the node with which it began"""
        self._retired: list[str] = []
        """the nodes of removed services that it has stopped"""
        self._migrating = asyncio.Lock()

    @property
    def _dependents(self) -> DependentNodes:
        assert self.cluster.dependents is not None
        return self.cluster.dependents

    def _nodes_of(self, *services: str) -> list[str]:
        return [node for node, replica in self._stack.replicas.items() if replica.service in services]

    def _service_of(self, node: str) -> str:
        return self._stack.replicas[node].service

    async def prepare(self) -> None:
        for node in self._wanted:
            if self._service_of(node) in self._upgrade.added:
                await self.cluster.hold_back(node)
            else:
                self._expect_ports(node, NEW, OLD)

    def _expect_ports(self, node: str, before: str, version: str) -> None:
        """Make a node's readiness depend on the ports of this version, unless a client file has named others."""
        projects = {OLD: self._upgrade.old, NEW: self._upgrade.new}
        name = self._service_of(node)
        if self._services[node].ports == tcp_ports(projects[before].services[name]):
            self._services[node].ports = tcp_ports(projects[version].services[name])

    async def installing(self, node: str, version: str) -> None:
        if self._wanted.get(node, version) == version:
            return
        if not self._failure:
            await self._prepare_step(node, version)
        if node in self._stack.finished:
            return
        if self._failure:
            self._skipped[node] = self._failure
            return
        self._wanted[node] = version
        if self._service_of(node) in self._upgrade.added:
            await self._admit(node, version)
        else:
            await self._dependents.stop(node)
            self._dependents.release(node)

    async def _prepare_step(self, node: str, version: str) -> None:
        """Await the previous step, and run the jobs that this one needs. A rollback revives removed services."""
        if NEW in self._deployed.values():
            await self._await_deployed()
            await asyncio.sleep(MIXED_S)
        if version == NEW:
            self._first = self._first or node
            await self._migrate(self._upgrade.needs(self._service_of(node)))
        else:
            await self._revive()

    async def _admit(self, node: str, version: str) -> None:
        """Let an added service start, or end it for a rollback."""
        if version == NEW:
            self.cluster.let_start(node)
            return
        await self.cluster.hold_back(node)
        self._deployed[node] = self.cluster.member(node).runner.program.version = OLD

    async def starting(self, member: Member) -> None:
        node = member.name
        before = self._deployed.get(node)
        if before is None or before == self._wanted[node]:
            return
        version = self._wanted[node]
        if self._service_of(node) not in self._upgrade.added:
            await self._networks.detach(node)
            with engine.reported():
                await self._stack.deploy(node, version)
            self._expect_ports(node, before, version)
        self._deployed[node] = member.runner.program.version = version
        if not self._old_nodes():
            self.cluster.spawn(self._retire())

    def _old_nodes(self) -> list[str]:
        return [
            node for node, has in self._deployed.items() if has == OLD and node not in self._stack.finished
        ]

    async def _await_deployed(self) -> None:
        members = [self.cluster.member(node) for node, has in self._deployed.items() if has == NEW]
        await until_serving(members, self.cluster.startup.rules.timeout_s)

    async def _migrate(self, needed: set[str]) -> None:
        """Run the jobs that are ``needed``, or whose dependencies have been deployed. Note a failure."""
        upgrade = self._upgrade
        finished = (
            self._service_of(node) for node in self._stack.finished if self._deployed.get(node) == OLD
        )
        jobs = sorted({*upgrade.jobs, *finished}, key=lambda job: (len(upgrade.needs(job)), job))
        waiting = set(map(self._service_of, self._old_nodes()))
        async with self._migrating:
            for job in jobs:
                is_due = job in needed or waiting.isdisjoint(upgrade.needs(job))
                if is_due and job not in self._done and not self._failure:
                    self._failure = await self._replace_job(job)

    async def _replace_job(self, job: str) -> str:
        """Run a job as ``_run_job`` does, and restart its dependents, except those that have steps of their own."""
        nodes = self._nodes_of(job)
        for node in nodes:
            await self._dependents.stop(node, but=self._wanted)
        failure = await self._run_job(job)
        for node in nodes:
            self._dependents.release(node)
            await self._dependents.started(node)
        return failure

    async def _run_job(self, job: str) -> str:
        """Run a job on the new version, and return why it failed; "" if it succeeded.

        It is tried again for a while if another fault may be to blame, or if its restart policy says so.
        """
        has_policy = self._upgrade.new.services[job].get("restart", "no") != "no"
        retries = self._has_other_faults or has_policy
        deadline = time.monotonic() + (self.cluster.startup.rules.timeout_s if retries else 0)
        for node in self._nodes_of(job):
            while why := await self._attempt(node):
                if time.monotonic() > deadline:
                    return one_line(f"{node} {why}; {await asyncio.to_thread(self._stack.clues, node)}")
                await asyncio.sleep(RETRY_S)
        self._done.add(job)
        return ""

    async def _attempt(self, node: str) -> str:
        """Run a job's container to its end, and return how it failed; "" if it did not. Raises UsageError."""
        await self._networks.detach(node)
        with engine.reported():
            await self._stack.deploy(node, NEW)
        try:
            await self._networks.attach(node)
        except OwnerDownError as e:
            return str(e)
        try:
            return await self._run_to_end(node)
        finally:
            self._networks.exited(node)

    async def _run_to_end(self, node: str) -> str:
        with engine.reported():
            container = self._stack.containers[node]
            await asyncio.to_thread(container.update, restart_policy={"Name": "no"})
            await asyncio.to_thread(container.start)
            deadline = time.monotonic() + self._job_s
            while True:
                await asyncio.to_thread(container.reload)
                state = container.attrs["State"]
                if not state["Running"]:
                    return f"exited with status {state['ExitCode']}" if state["ExitCode"] else ""
                if time.monotonic() > deadline:
                    await asyncio.to_thread(container.stop, timeout=0)
                    return f"did not finish within {self._job_s:g} s (see the option init_timeout_s)"
                await asyncio.sleep(POLL_S)

    async def _retire(self) -> None:
        """Stop the services that the working tree no longer has."""
        for node in self._nodes_of(*self._upgrade.removed):
            container = self._stack.containers[node]
            with suppress(*engine.TROUBLE):  # its grace period may outlast the request
                await asyncio.to_thread(container.reload)
                if container.attrs["State"]["Running"]:
                    self._retired.append(node)
                    await asyncio.to_thread(container.stop)
                    self._networks.exited(node)

    async def _revive(self) -> None:
        while self._retired:
            node = self._retired.pop(0)
            with engine.reported():
                await asyncio.to_thread(self._stack.containers[node].stop)
                await self._networks.detach(node)
                await self._networks.attach(node)
                await asyncio.to_thread(self._stack.containers[node].start)

    async def await_recovery(self) -> None:
        """Run the jobs that had to wait for the last step. Record a failed job or a missed step in the trace."""
        if not self._first:
            return
        if self._has_other_faults:  # a job is to blame only if it also fails without them
            self._failure = ""
            members = map(self.cluster.member, self.cluster.nodes)
            await until_serving(members, self.cluster.startup.rules.timeout_s)
        await self._await_deployed()
        await self._migrate(set())
        if self._failure:
            why = f"is part of a deployment that failed: {self._failure}"
            self.cluster.note(self._first, "health", {"healthy": False, "why": why})
        elif self._skipped:
            node, failure = next(iter(self._skipped.items()))
            why = f"kept its version, because the deployment stopped under other faults: {failure}"
            self.cluster.note(node, "health", {"healthy": None, "why": why})

    def figures(self) -> dict[str, Any]:
        return {"upgrade": {"changes": self._upgrade.changes, "jobs": sorted(self._done)}}
