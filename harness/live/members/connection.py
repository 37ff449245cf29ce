"""The harness's connection to a member's client port, re-established as long as the member is running."""

from __future__ import annotations

import asyncio
import socket
from collections import deque
from collections.abc import Callable
from contextlib import suppress

from nodes.channel import Channel
from nodes.tcp.client_session import ClientSession
from nodes.tcp.seal import RefusedError

REDIAL_S = 0.02
WAITING_MAX = 10_000
PROBE = b"{}\n"
"""a malformed request, whose rejection shows that the node has admitted the client"""


class Connection:
    """A connection that reconnects as long as ``alive()`` is true. Requests in flight when it breaks are lost.

    A handshake times out if the node is paused or starved meanwhile. So requests wait until one has succeeded.
    """

    def __init__(self, on_line: Callable[[bytes], None], alive: Callable[[], bool], secret: str) -> None:
        self._secret = secret.encode()
        self._session: ClientSession
        self._is_admitted = False
        self._waiting: deque[bytes] = deque(maxlen=WAITING_MAX)
        self._on_line = on_line
        self._alive = alive
        self._dial: Callable[[], socket.socket]
        self._socket: socket.socket | None = None
        self._channel: Channel | None = None
        self._redialling: asyncio.Task[None] | None = None

    def open_by(self, dial: Callable[[], socket.socket]) -> None:
        """Connect with a socket from ``dial``, and try again while that raises OSError."""
        self._dial = dial
        try:
            self._connect()
        except OSError:
            self._hung_up()

    def write(self, line: bytes) -> None:
        if self._is_admitted:
            self._session.send(line)
        elif self._channel is not None:
            self._waiting.append(line)

    def drain(self) -> None:
        """Process any input that has already arrived."""
        if self._channel is not None:
            self._channel.drain()

    def close(self) -> None:
        if self._redialling is not None:
            self._redialling.cancel()
            self._redialling = None
        self._waiting.clear()
        self._hang_up()

    def _connect(self) -> None:
        self._socket = self._dial()
        fd = self._socket.fileno()
        self._channel = Channel(fd, fd, self._received, self._hung_up, lambda: None, self._parse)
        self._session = ClientSession(self._secret, self._channel.write)
        self._session.send(PROBE)

    def _parse(self, data: bytes) -> list[bytes]:
        try:
            return self._session.feed(data)
        except RefusedError:
            assert self._socket is not None
            with suppress(OSError):
                self._socket.shutdown(socket.SHUT_RDWR)  # the channel then reports its end
            return []

    def _received(self, line: bytes) -> None:
        if self._is_admitted:
            self._on_line(line)
            return
        self._is_admitted = True
        while self._waiting:
            self._session.send(self._waiting.popleft())

    def _hang_up(self) -> None:
        self._is_admitted = False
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
