"""A pool of reusable connections to one address. Each connection carries one request at a time."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager

from harness.systems.port import UNSERVED, RefusedError

CONNECT_S = 1.0
IDLE_MAX = 32

Streams = tuple[asyncio.StreamReader, asyncio.StreamWriter]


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
        self._idle: list[Streams] = []

    @asynccontextmanager
    async def one(self) -> AsyncIterator[Streams]:
        """Lend a connection for one request and its reply. It is closed if anything fails."""
        streams = await self._get()
        try:
            yield streams
        except BaseException:
            streams[1].close()
            raise
        if len(self._idle) < IDLE_MAX:
            self._idle.append(streams)
        else:
            streams[1].close()

    async def _get(self) -> Streams:
        while self._idle:
            reader, writer = self._idle.pop()
            if not reader.at_eof() and not writer.is_closing():
                return reader, writer
            writer.close()
        try:
            async with asyncio.timeout(CONNECT_S):
                streams = await asyncio.open_connection(self._host, self._port)
                if self._greet is not None:
                    try:
                        await self._greet(streams)
                    except BaseException:
                        streams[1].close()
                        raise
                return streams
        except (OSError, EOFError, TimeoutError) as e:
            raise RefusedError(UNSERVED, f"cannot connect to {self._host}:{self._port}: {e}") from e

    def close(self) -> None:
        for _, writer in self._idle:
            writer.close()
        self._idle.clear()
