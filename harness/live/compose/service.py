"""One replica of a Compose service as a node. It keeps its container, and so its files, across restarts."""

from __future__ import annotations

import asyncio
from contextlib import suppress
from typing import Any

from harness.live.compose.stack import Stack
from harness.live.containers.container import Watch
from harness.live.containers.engine import TROUBLE, one_line
from harness.live.third_party.conversation import Wiring
from harness.live.third_party.pods import AdapterContainer
from harness.systems.compose.adapter import ComposeAdapter
from harness.systems.compose.inputs import variables


class ServiceMember(AdapterContainer):
    """A container that Compose has created, and starts for the first time. The harness then takes over."""

    def __init__(self, stack: Stack, watch: Watch, wiring: Wiring) -> None:
        super().__init__(wiring.place.name, wiring.place.folder.parent, watch, wiring.on_exit)
        self._wire(wiring, self._is_ready)
        self.container = stack.containers[self.name]
        self.policy: dict[str, Any] = self.container.attrs["HostConfig"]["RestartPolicy"]
        """the restart policy that Compose gave the container"""
        self.variables = variables(stack.project.files, stack.project.settings)
        self._pod = stack.pod_for(self.name)
        assert self.talk.group is not None
        assert isinstance(wiring.adapter, ComposeAdapter)
        self._ports = wiring.adapter.awaited_ports(self.talk.group)

    async def spawn(self, incarnation: int) -> None:
        await self.discard()
        self._starting(incarnation)

        async def begin() -> None:
            if incarnation == 1:  # restarts by the engine would race with faults
                await asyncio.to_thread(self.container.update, restart_policy={"Name": "no"})
            self._attend()
            await asyncio.to_thread(self.container.start)

        if await self._begun(begin):
            self.talk.open()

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
        if self._pod is None or not self._ports:
            return ""
        for port in self._ports:
            with suppress(OSError):
                (await self._pod.dial(port))[1].close()
                return ""
        return f"does not listen on port {' or '.join(map(str, self._ports))}"

    async def last_check(self) -> str:
        """Return when the latest health check began; "" if none has."""
        checks = ((await self.state()).get("Health") or {}).get("Log") or [{}]
        return str(checks[-1].get("Start", ""))

    async def _is_ready(self) -> bool:
        try:
            return not await self.trouble()
        except TROUBLE:
            return False

    async def discard(self) -> None:
        """Keep the container, which is removed with the stack."""
        await self._settled()
        await self.talk.close()
