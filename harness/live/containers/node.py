"""A protocol's node in a container. The container is reused across restarts, keeping its address and data.

After starting the container, the harness applies the active network faults and then creates the file ``gate`` in the
node's folder. The node sends nothing until this file exists. (Docker Desktop cannot share a named pipe with a
container, hence the plain file.) The harness connects to the node through a published port.
"""

from __future__ import annotations

import asyncio
import shlex
from collections.abc import Mapping
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import Any, Protocol

from harness.live.containers.container import Slot
from harness.live.containers.engine import published
from harness.live.members.channel import CLIENT, METRICS, Dial
from harness.live.members.connection import dialled
from harness.live.members.program import Program

PEER = 7100
"""the port for links inside a container, beside ``CLIENT`` and ``METRICS``"""
GATE = "gate"
DIRECTORY = "/node"
"""where a container has its node's folder"""
WAITING = ["sh", "-c", f"until [ -e {DIRECTORY}/{GATE} ]; do sleep 0.01; done; . {DIRECTORY}/{GATE}"]
"""The entry point of a container. It waits until the harness writes the file ``gate``, and runs the command in it."""
POLL_S = 0.005


class Place(Protocol):
    """What a ``GatedSlot`` needs from the container environment."""

    address: str
    """the address at which published ports are reached"""

    def create(self, name: str, folder: Path, variables: Mapping[str, str]) -> Any:
        """Create a container without starting it; blocking."""
        ...

    async def connect(self, name: str, container: Any) -> None:
        """Apply the faults in force to the network of a started container. Raises OSError, RemoteError."""
        ...

    def disconnect(self, name: str) -> None:
        """Release the network-fault state of a container that has exited."""
        ...


class GatedSlot(Slot):
    """The slot of a protocol's node, and also its ``ClientPort``."""

    is_reused = True

    def __init__(self, name: str, folder: Path, program: Program, place: Place) -> None:
        self.ports: dict[int, int] = {}
        """the current incarnation's ports: port in the container -> published port"""
        self._name = name
        self._folder = folder
        self._program = program
        self._place = place

    def provide(self, incarnation: int) -> Any:
        del incarnation
        (self._folder / "data").mkdir(exist_ok=True)
        return self._place.create(self._name, self._folder, self._program.variables())

    def command(self, container: Any) -> list[str]:
        del container
        return self._program.command(1)

    async def started(self, container: Any, incarnation: int) -> None:
        await asyncio.to_thread(container.reload)
        self.ports = published(container)
        await self._place.connect(self._name, container)
        written = self._folder / f"{GATE}.new"
        written.write_text(f"exec {shlex.join(self._program.command(incarnation))}\n", "utf-8")
        written.chmod(0o644)
        written.rename(self._folder / GATE)

    def vacated(self) -> None:
        self._place.disconnect(self._name)
        (self._folder / GATE).unlink(missing_ok=True)

    async def find(self) -> Dial | None:
        """The engine accepts connections to a published port before the node listens, so ask for its health."""
        ports = self.ports  # the container may exit meanwhile
        with suppress(OSError, TimeoutError):
            async with asyncio.timeout(1):
                if METRICS in ports and await healthy(self._place.address, ports[METRICS]):
                    return self.dialer(CLIENT)
        await asyncio.sleep(POLL_S)
        return None

    def dialer(self, port: int) -> Dial | None:
        return partial(dialled, (self._place.address, self.ports[port])) if self.ports else None

    def forget(self) -> None:
        self.ports = {}


async def healthy(host: str, port: int) -> bool:
    """Return whether a node's /healthz answers. Raises OSError."""
    reader, writer = await asyncio.open_connection(host, port)
    try:
        writer.write(b"GET /healthz HTTP/1.0\r\n\r\n")
        status = (await reader.readline()).split()[1:2]
        return status in ([b"200"], [b"503"])  # a board needs its peers to serve
    finally:
        writer.close()
