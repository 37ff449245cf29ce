"""One replica of a Compose service as a node. It keeps its container, and so its files, across restarts."""

from __future__ import annotations

import asyncio
import time
from collections import Counter
from collections.abc import Sequence
from contextlib import suppress
from typing import Any

import docker.errors

from harness.live.compose.networks import Networks
from harness.live.compose.service_pod import OUTSIDE
from harness.live.compose.stack import Stack
from harness.live.containers.container import Slot
from harness.live.containers.engine import TROUBLE, one_line
from harness.live.third_party.sockets import Socket, sockets_at
from harness.systems.compose.inputs import variables

BACK_OFF_S = 0.1
BACK_OFF_MAX_S = 5.0
STABLE_S = 10.0
"""As with the engine, the wait before a restart doubles until a container has run for ``STABLE_S``."""
DIAL_S = 2.0
"""A service that has stopped accepting would otherwise hold a connection attempt for minutes."""
CONNECT_S = 10.0
"""how long a restarted service without ports or a health check may take to call the others again"""
UPDATE_ATTEMPTS = 20
UPDATE_AGAIN_S = 0.1


class Service(Slot):
    """A container that Compose has created, and starts for the first time. The harness then takes over.

    The service is ready only when it listens on one of ``ports``, if there are any.
    """

    is_reused = True
    is_borrowed = True

    def __init__(self, stack: Stack, networks: Networks, node: str, ports: Sequence[int]) -> None:
        self._stack = stack
        self._networks = networks
        self._node = node
        self.policy: dict[str, Any] = self.container.attrs["HostConfig"]["RestartPolicy"]
        """the restart policy that Compose gave the container"""
        self.variables = variables(stack.project.files, stack.project.settings)
        self._pod = stack.pod_for(node)
        self.ports = ports
        self._segments: int | None = None
        """how many TCP segments the pod had received when the present pause was last observed"""
        self._unread: Counter[Socket] = Counter()
        """the connections with unread data when the service was last observed outside a pause"""
        self._stalled = 0
        self._crashes: list[float] = []
        self._provided: Any = self.container
        """the container of which ``policy`` was read"""
        self._started_at: float | None = None
        self._connections = 0
        """how many connections it had opened before its latest restart, if only they show that it is ready"""

    @property
    def container(self) -> Any:
        return self._stack.containers[self._node]

    def is_current(self, container: Any) -> bool:
        return container is self.container

    def provide(self, incarnation: int) -> Any:
        del incarnation
        if self._provided is not self.container:
            self._provided = self.container
            self.policy = self.container.attrs["HostConfig"]["RestartPolicy"]
        if self.policy["Name"] not in ("", "no"):
            self._disable_restarts()
        return self.container

    def _disable_restarts(self) -> None:
        """Restarts by the engine would race with faults. It rejects the change while the container is exiting."""
        for _ in range(UPDATE_ATTEMPTS):
            with suppress(docker.errors.APIError):
                self.container.update(restart_policy={"Name": "no"})
                return
            time.sleep(UPDATE_AGAIN_S)
        self.container.update(restart_policy={"Name": "no"})

    async def starting(self) -> None:
        check = (self.container.attrs["Config"].get("Healthcheck") or {}).get("Test") or ["NONE"]
        if self._started_at is not None and not self.ports and check[0] == "NONE":
            self._connections = await self._count_connections()
        self._started_at = time.monotonic()

    def exited(self) -> None:
        self._networks.exited(self._node)

    async def _count_connections(self) -> int:
        opened = {} if self._pod is None else await asyncio.to_thread(self._pod.connections)
        return sum(count for peer, count in opened.items() if peer != OUTSIDE)

    async def _is_yet_to_connect(self) -> bool:
        """A worker shows no other sign of having started than to connect to the services that it used before."""
        if not self._connections or time.monotonic() > (self._started_at or 0.0) + CONNECT_S:
            return False
        return await self._count_connections() == self._connections

    async def stalled_traffic(self, *, is_paused: bool) -> int:
        """Count the segments that have reached the pod between two observations of the same pause.

        What arrived before the first observation is still unread, and counts once for each connection. What the
        service had left unread before the pause does not count.
        """
        before = self._segments
        self._segments = None
        if not is_paused:
            self._unread = await self._unread_connections()
        elif self._pod is not None:
            received = await asyncio.to_thread(self._pod.segments_received)
            self._segments = received
            if before is not None:
                self._stalled += max(0, received - before)
            else:
                unread = await self._unread_connections()
                self._stalled += (unread - self._unread).total()
        return self._stalled

    async def _unread_connections(self) -> Counter[Socket]:
        sockets = [] if self._pod is None else await asyncio.to_thread(sockets_at, self._pod.remote)
        return Counter(one for one in sockets if one.is_external and one.unread > 0)

    def note_crash(self, status: int | None) -> float | None:
        """Note an exit that the harness did not cause. Return the seconds until a restart, if there is one."""
        now = time.monotonic()
        recent = sum(now - crash < STABLE_S for crash in self._crashes)
        self._crashes.append(now)
        limit = self.policy.get("MaximumRetryCount")
        may_retry = bool(status) and (not limit or len(self._crashes) <= limit)
        name = self.policy["Name"]
        if name in ("always", "unless-stopped") or (name == "on-failure" and may_retry):
            return min(BACK_OFF_MAX_S, BACK_OFF_S * 2.0**recent)
        return None

    async def state(self) -> dict[str, Any]:
        """Return the container's state, as the engine has it."""
        found: dict[str, Any] = await asyncio.to_thread(
            self.container.client.api.inspect_container, self.container.id
        )
        return dict(found["State"])

    async def trouble(self, checked_after: str = "") -> str:
        """Say why the service is not ready; "" if it is.

        It must run, pass its health check, and listen on one of its ports. The check must have begun later than
        ``checked_after``, a time as the engine writes it.
        """
        state = await self.state()
        if state["Status"] != "running":
            return f"is {state['Status']}" if state["Running"] else f"exited with status {state['ExitCode']}"
        if health := state.get("Health"):
            last = (health.get("Log") or [{}])[-1]
            if last.get("ExitCode"):
                return f"fails its health check: {one_line(last['Output']) or 'no output'}"
            if health["Status"] != "healthy" or last.get("Start", "") <= checked_after:
                return "has not passed its health check yet"
        if self._pod is None or not self.ports:
            return ""
        for port in self.ports:
            with suppress(OSError):
                _, writer = await asyncio.wait_for(self._pod.dial(port), DIAL_S)
                writer.close()
                return ""
        return f"does not listen on port {' or '.join(map(str, self.ports))}"

    async def last_check(self) -> str:
        """Return when the latest health check began; "" if none has."""
        checks = ((await self.state()).get("Health") or {}).get("Log") or [{}]
        return str(checks[-1].get("Start", ""))

    async def is_ready(self) -> bool:
        try:
            return not await self.trouble() and not await self._is_yet_to_connect()
        except TROUBLE:
            return False
