"""The runner of nodes on remote hosts. A node keeps running if the connection to the host drops."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import Any, Protocol, TypeVar

from harness.live.errors import OutOfReachError, StartError
from harness.live.faults import power, resources
from harness.live.hosts.feed import Feed, NodeExit
from harness.live.hosts.host import Machine, Process
from harness.live.hosts.tunnel import tunnel
from harness.live.members.channel import CLIENT, PORT_NAMES, Dial
from harness.live.members.connection import dialled
from harness.live.members.program import Program
from harness.live.members.runner import Runner
from harness.live.remote.port import Channel, RemoteError
from harness.planning.random_streams import Stream

T = TypeVar("T")

LOOPBACK = "127.0.0.1"
KILL_AGAIN_S = 30.0


class HostManager(Protocol):
    """The callbacks that a ``HostRunner`` needs from the manager of the hosts."""

    async def reached(self, name: str) -> None:
        """Report that the node's host is reachable. Raises RemoteError."""
        ...

    def troubled(self, name: str, why: str) -> None:
        """Report that something failed on the host of this node."""
        ...

    def lost(self, name: str, why: str) -> None:
        """Report that the host of this node is out of reach."""
        ...


class HostRunner(Runner):
    """Runs a protocol's node on a host, and is also its ``ClientPort``. ``exit_status`` is None if the host is lost.

    The node gets the host's variables, not those of its program.
    """

    def __init__(
        self, name: str, folder: Path, program: Program, machine: Machine, manager: HostManager
    ) -> None:
        super().__init__(name, folder, program)
        self.machine = machine
        self.ports: dict[str, int] = {}
        """the current incarnation's ports on its host, by use: peer, client, metrics"""
        self.process: Process | None = None
        self._manager = manager
        self._feed: Feed | None = None
        self._was_paused = False
        self._has_tunnel = False

    async def start(self, incarnation: int) -> None:
        await self.close()
        self._ended = asyncio.Event()
        self._was_paused = False
        self.ports = {}
        command = self.program.command(incarnation)
        try:
            self.process = await asyncio.to_thread(
                self.machine.start, self.name, incarnation, command, self.process
            )
            await self._manager.reached(self.name)
        except RemoteError as e:
            # Warn only on restarts: a failed first start aborts the run with its own error message.
            if incarnation > 1:
                self._manager.troubled(self.name, str(e))
            raise OutOfReachError(f"node {self.name}: {e}") from e
        self.up = True
        loop = asyncio.get_running_loop()
        self._feed = Feed(
            partial(self.machine.feed, self.name, incarnation),
            self.folder / f"trace-{incarnation}.jsonl",
            lambda ports: _call_soon(loop, partial(self.ports.update, ports)),
            lambda end: _call_soon(loop, partial(self._ends, end)),
            lambda why: _call_soon(loop, partial(self._lost, why)),
            self.machine.ahead_ns,
        )

    async def find(self) -> Dial | None:
        if self.ports and not self.machine.host.direct and not self._has_tunnel:
            try:  # a host that forwards no connections gets a clear error, once
                (await asyncio.to_thread(self._forwarded(CLIENT))).close()
            except RemoteError as e:
                raise StartError(f"node {self.name}: {e}") from e
            self._has_tunnel = True
        return self.dialer(CLIENT)

    def dialer(self, port: int) -> Dial | None:
        if not self.ports:
            return None
        if self.machine.host.direct:
            return partial(dialled, (self.machine.host.at, self.ports[PORT_NAMES[port]]))
        return partial(tunnel, self._forwarded(port))

    def _forwarded(self, port: int) -> Callable[[], Channel]:
        address = (self.machine.host.dialled_there, self.ports[PORT_NAMES[port]])
        return partial(self.machine.station.dial, address)

    def forget(self) -> None:
        self.ports = {}

    async def kill(self) -> None:
        while self.up:
            await self._signal("KILL", "false")
            # The signal may have been lost while the host was out of reach. So it is sent again after a while.
            with suppress(TimeoutError):
                await asyncio.wait_for(self._ended.wait(), KILL_AGAIN_S)

    async def stop(self) -> None:
        if self.up:
            await self._signal("TERM", "true")
            await self._kill_after_grace()

    async def pause(self) -> None:
        if self.up:
            self._was_paused = True
            await self._signal("STOP", '[ "$state" = T ]')

    async def resume(self) -> None:
        if self.up:
            await self._signal("CONT", "true")

    async def _signal(self, name: str, until: str) -> None:
        """Send a signal to the node's process. Does nothing if the host is unreachable."""
        assert self.process is not None
        with suppress(RemoteError):
            await asyncio.to_thread(self.machine.signal, self.process, name, until)

    async def paused(self) -> bool:
        """Return whether the process is stopped. Asks the host only if ``pause`` was called on this process."""
        if not self.up or not self._was_paused or self.process is None:
            return False
        try:
            return await asyncio.to_thread(self.machine.stopped, self.process)
        except RemoteError:
            return False

    # --- disk and memory faults -------------------------------------------------------------------------

    async def lose_power(self, draws: Stream, *, may_tear: bool = True) -> int:
        del may_tear  # only for third-party nodes
        seed = draws.bits()
        return await self._on_host(power.lose_power, self._data, self.machine.packages, seed) or 0

    async def on_data(self, act: Callable[..., T], *arguments: Any) -> T | None:
        return await self._on_host(act, self._data, *arguments)

    async def limit_memory(self, headroom_kb: int | None) -> None:
        if self.up and self.process is not None:
            await self._on_host(resources.limit_memory, self.process.pid, headroom_kb)

    @property
    def _data(self) -> str:
        return f"{self.machine.run}/{self.name}/data"

    async def _on_host(self, act: Callable[..., T], *arguments: Any) -> T | None:
        """Call ``act(remote, *arguments)`` in a thread. On RemoteError, report the error and return None."""
        try:
            return await asyncio.to_thread(act, self.machine.remote, *arguments)
        except RemoteError as e:
            self._manager.troubled(self.name, str(e))
            return None

    async def close(self) -> None:
        feed = self._feed
        self._feed = None
        if feed is not None:
            await asyncio.to_thread(feed.close)

    def _ends(self, end: NodeExit) -> None:
        # Save the tail of the log for now; the full log is fetched after the run.
        (self.folder / "stderr.log").write_text(end.words)
        if self.up:
            self._report_exit(end.status)

    def _lost(self, why: str) -> None:
        self._manager.lost(self.name, why)
        if self.up:
            self._report_exit(None)


def _call_soon(loop: asyncio.AbstractEventLoop, act: partial[None]) -> None:
    with suppress(RuntimeError):  # the loop has been closed meanwhile
        loop.call_soon_threadsafe(act)
