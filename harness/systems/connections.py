"""A pool of reusable connections to one address. Each connection carries one request at a time."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager
from typing import TypeVar

from harness.eager import Handover
from harness.systems.port import UNSERVED, RefusedError
from splitbrain_io.client_errors import CONNECT_FAILED

CONNECT_S = 1.0
IDLE_MAX = 32
CHUNK = 1 << 20

Streams = tuple[asyncio.StreamReader, asyncio.StreamWriter]
T = TypeVar("T")


class IncompleteError(Exception):
    """The rest of a reply has yet to arrive."""


class _Reader(asyncio.StreamReader):
    """A reader that can also pass the next data straight to a waiting coroutine."""

    def __init__(self, loop: asyncio.AbstractEventLoop) -> None:
        super().__init__(loop=loop)
        self._event_loop = loop
        self._next: Handover[bytes] | None = None
        self._is_untouched = True
        """whether everything that has arrived has gone through ``_next``"""
        self.has_ended = False
        """unlike ``at_eof()``, also true if data are left unread, such as a server's keep-alive message"""

    def next_data(self) -> Awaitable[bytes]:
        """Return the next data, which are empty if the connection has ended."""
        if not self._is_untouched:
            return self.read(CHUNK)
        self._next = Handover(loop=self._event_loop)
        return self._next

    def feed_data(self, data: bytes) -> None:  # type: ignore[override]
        if self._next is None or self._next.done():
            self._is_untouched = False
            super().feed_data(data)
        else:
            self._next.give(data)

    def feed_eof(self) -> None:
        super().feed_eof()
        self._end()

    def set_exception(self, exc: Exception) -> None:
        super().set_exception(exc)
        self._end()

    def _end(self) -> None:
        self.has_ended = True
        self._is_untouched = False
        if self._next is not None:
            self._next.give(b"")


class Connections:
    """The connections to one address.

    A failure before a request is sent raises RefusedError; after any later failure the outcome is unknown. ``greet``
    is called on a new connection before its first request.
    """

    def __init__(
        self, host: str, port: int, greet: Callable[[Streams], Awaitable[None]] | None = None
    ) -> None:
        self._host = host
        self._port = port
        self._greet = greet
        self._idle: list[tuple[_Reader, asyncio.StreamWriter]] = []

    @asynccontextmanager
    async def one(self) -> AsyncIterator[Streams]:
        """Lend a connection for one request and its reply. It is closed if anything fails."""
        streams = self._reusable() or await self._connect()
        try:
            yield streams
        except BaseException:
            streams[1].close()
            raise
        self._keep(*streams)

    async def exchange(self, request: bytes, parse: Callable[[bytes], T]) -> T:
        """Send a request, and return its parsed reply. This is faster than ``one``, and needs no task.

        ``parse`` gets all that has arrived, and raises IncompleteError if that is not enough.
        """
        streams = self._reusable()
        if streams is None:
            streams = await asyncio.create_task(self._connect())  # its timeout needs a task
        reader, writer = streams
        try:
            writer.write(request)
            reply = await _reply(reader, parse)
        except BaseException:
            writer.close()
            raise
        self._keep(reader, writer)
        return reply

    def _keep(self, reader: _Reader, writer: asyncio.StreamWriter) -> None:
        if len(self._idle) < IDLE_MAX:
            self._idle.append((reader, writer))
        else:
            writer.close()

    def _reusable(self) -> tuple[_Reader, asyncio.StreamWriter] | None:
        while self._idle:
            reader, writer = self._idle.pop()
            if not reader.has_ended and not writer.is_closing():
                return reader, writer
            writer.close()
        return None

    async def _connect(self) -> tuple[_Reader, asyncio.StreamWriter]:
        loop = asyncio.get_running_loop()
        reader = _Reader(loop)
        protocol = asyncio.StreamReaderProtocol(reader)
        try:
            async with asyncio.timeout(CONNECT_S):
                transport, _ = await loop.create_connection(lambda: protocol, self._host, self._port)
                writer = asyncio.StreamWriter(transport, protocol, reader, loop)
                if self._greet is not None:
                    try:
                        await self._greet((reader, writer))
                    except BaseException:
                        writer.close()
                        raise
                return reader, writer
        except (OSError, EOFError, TimeoutError) as e:
            raise RefusedError(UNSERVED, f"{CONNECT_FAILED} to {self._host}:{self._port}: {e}") from e

    def close(self) -> None:
        for _, writer in self._idle:
            writer.close()
        self._idle.clear()


async def _reply(reader: _Reader, parse: Callable[[bytes], T]) -> T:
    received = b""
    while data := await reader.next_data():
        received += data
        try:
            return parse(received)
        except IncompleteError:
            continue
    raise reader.exception() or EOFError("the server closed the connection")
