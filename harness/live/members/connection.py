"""The harness's connection to a member's client port, re-established as long as the member is running."""

from __future__ import annotations

import asyncio
import socket
from collections.abc import Callable
from contextlib import suppress
from functools import partial

from nodes.channel import Channel

REDIAL_S = 0.02


class Connection:
    """A connection that reconnects as long as ``alive()`` is true. Requests in flight when it breaks are lost."""

    def __init__(self, on_line: Callable[[bytes], None], alive: Callable[[], bool]) -> None:
        self._on_line = on_line
        self._alive = alive
        self._dial: Callable[[], socket.socket]
        self._socket: socket.socket | None = None
        self._channel: Channel | None = None
        self._redialling: asyncio.Task[None] | None = None

    def open(self, address: tuple[str, int]) -> None:
        """Connect, and try again while that fails."""
        self.open_by(partial(dialled, address))

    def open_by(self, dial: Callable[[], socket.socket]) -> None:
        """Connect like ``open``, but obtain the socket from ``dial``, which may raise OSError."""
        self._dial = dial
        try:
            self._connect()
        except OSError:
            self._hung_up()

    def write(self, line: bytes) -> None:
        if self._channel is not None:
            self._channel.write(line)

    def drain(self) -> None:
        """Process any input that has already arrived."""
        if self._channel is not None:
            self._channel.drain()

    def close(self) -> None:
        if self._redialling is not None:
            self._redialling.cancel()
            self._redialling = None
        self._hang_up()

    def _connect(self) -> None:
        self._socket = self._dial()
        fd = self._socket.fileno()
        self._channel = Channel(fd, fd, self._on_line, self._hung_up, lambda: None)

    def _hang_up(self) -> None:
        if self._channel is not None:
            self._channel.close()
            self._channel = None
        if self._socket is not None:
            self._socket.close()
            self._socket = None

    def _hung_up(self) -> None:
        self._hang_up()
        if self._alive():
            self._redialling = asyncio.get_running_loop().create_task(self._redial())

    async def _redial(self) -> None:
        while self._alive() and self._channel is None:
            await asyncio.sleep(REDIAL_S)
            with suppress(OSError):
                self._connect()


def dialled(address: tuple[str, int]) -> socket.socket:
    """Open a TCP connection with TCP_NODELAY set. Raises OSError."""
    made = socket.create_connection(address, timeout=1)
    made.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    return made
