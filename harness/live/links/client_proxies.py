"""Proxies on the loopback interface, through which the harness's clients reach nodes. They can drop replies."""

from __future__ import annotations

import asyncio
import socket
import struct
import threading
from collections.abc import Awaitable, Callable, Iterator, Mapping
from contextlib import suppress
from functools import partial
from typing import Any, NamedTuple

from nemeses.types.lose_reply import CLIENTS, Exchange, ReplyLoss

HOST = "127.0.0.1"
CHUNK = 1 << 16
BACKLOG = 1024

Streams = tuple[asyncio.StreamReader, asyncio.StreamWriter]
Dial = Callable[[str, int], Awaitable[Streams]]
"""connects to a port of a node; raises OSError or EOFError"""


class _AnyPort(Mapping[int, tuple[str, int]]):
    """Opens a port's endpoint when it is first looked up. Only such ports are listed."""

    def __init__(self, endpoint: Callable[[int], tuple[str, int]]) -> None:
        self._endpoint = endpoint
        self._known: dict[int, tuple[str, int]] = {}

    def __getitem__(self, port: int) -> tuple[str, int]:
        return self._known.setdefault(port, self._endpoint(port))

    def __iter__(self) -> Iterator[int]:
        return iter(self._known)

    def __len__(self) -> int:
        return len(self._known)


class _Silence(NamedTuple):
    """The time for which a node has vanished, and the number of connections that it left behind."""

    ended: asyncio.Event
    connections: int


class ClientProxies:
    """One listener for each port of a node that clients ask for. It stays the same while the node restarts."""

    def __init__(self, dial: Dial) -> None:
        self.losses: list[ReplyLoss] = []
        self._dial = dial
        self._loop = asyncio.get_running_loop()
        self._lock = threading.Lock()
        self._listeners: dict[tuple[str, int], socket.socket] = {}
        self._servers: list[asyncio.Server] = []
        self._writers: set[asyncio.StreamWriter] = set()
        self._relays: dict[asyncio.Future[Any], tuple[str, asyncio.StreamReader]] = {}
        """the copying of each open connection -> its node, and that node's replies"""
        self._silences: dict[str, _Silence] = {}

    def endpoint(self, node: str, port: int) -> tuple[str, int]:
        """Return where to connect in order to reach ``port`` of ``node``. Any thread may call this."""
        with self._lock:
            if (node, port) not in self._listeners:
                listener = self._listeners[node, port] = socket.create_server((HOST, 0), backlog=BACKLOG)
                asyncio.run_coroutine_threadsafe(self._listen(listener, node, port), self._loop)
            address: tuple[str, int] = self._listeners[node, port].getsockname()
            return address

    def endpoints(self, node: str) -> Mapping[int, tuple[str, int]]:
        """Return a mapping that has an ``endpoint`` for any port of ``node``."""
        return _AnyPort(partial(self.endpoint, node))

    def silence(self, node: str) -> None:
        """Leave the connections to a node half open, and hold new ones until ``end_silence``."""
        relays = [
            relay
            for relay, (server, replies) in self._relays.items()
            if server == node and not replies.at_eof()
        ]
        self._silences[node] = _Silence(asyncio.Event(), len(relays))
        for relay in relays:
            del self._relays[relay]
            relay.cancel()

    def silenced(self, node: str) -> int:
        """Return how many connections the present silence of a node has left half open."""
        return self._silences[node].connections if node in self._silences else 0

    def end_silence(self, node: str) -> None:
        self._silences.pop(node).ended.set()

    def close(self) -> None:
        for server in self._servers:
            server.close()
        for listener in self._listeners.values():
            listener.close()
        for writer in self._writers:
            _reset(writer)

    async def _listen(self, listener: socket.socket, node: str, port: int) -> None:
        self._servers.append(await asyncio.start_server(partial(self._serve, node, port), sock=listener))

    async def _serve(
        self, node: str, port: int, requests: asyncio.StreamReader, client: asyncio.StreamWriter
    ) -> None:
        exchange, writers = Exchange((node, CLIENTS)), [client]

        def check_reply(data: bytes) -> None:
            is_new, exchange.is_answered = not exchange.is_answered, True
            if is_new and any(loss.drops(exchange, data) for loss in self.losses):
                raise ConnectionResetError

        self._writers.add(client)
        try:
            replies, server = await self._connect(node, port)
            writers.append(server)
            relay = asyncio.gather(
                _copy(requests, server, exchange.asked), _copy(replies, client, check_reply)
            )
            if await self._is_silenced(node, relay, replies):
                await requests.read(CHUNK)  # only a client that sends something learns of the loss
                await self._outlast_silence(node)
                raise ConnectionResetError
        except OSError, EOFError, asyncio.CancelledError:  # asyncio would log a cancelled handler
            for writer in writers:
                _reset(writer)
        finally:
            self._writers.discard(client)
            for writer in writers:
                writer.close()

    async def _connect(self, node: str, port: int) -> Streams:
        """Dial a node. An attempt that its silence overtakes gets no answer either, and is repeated afterwards."""
        while True:
            await self._outlast_silence(node)
            try:
                streams = await self._dial(node, port)
            except OSError, EOFError:
                if node not in self._silences:
                    raise
            else:
                if node not in self._silences:
                    return streams
                _reset(streams[1])

    async def _is_silenced(
        self, node: str, relay: asyncio.Future[Any], replies: asyncio.StreamReader
    ) -> bool:
        """Wait for the end of a connection's copying, and return whether ``silence`` ended it."""
        self._relays[relay] = (node, replies)
        try:
            await relay
        except asyncio.CancelledError:
            if relay in self._relays:
                raise
            return True
        finally:
            self._relays.pop(relay, None)
        return False

    async def _outlast_silence(self, node: str) -> None:
        if (silence := self._silences.get(node)) is not None:
            await silence.ended.wait()


async def _copy(
    reader: asyncio.StreamReader, writer: asyncio.StreamWriter, see: Callable[[bytes], None]
) -> None:
    while data := await reader.read(CHUNK):
        see(data)
        writer.write(data)
        await writer.drain()
    if not writer.is_closing():
        writer.write_eof()


def _reset(writer: asyncio.StreamWriter) -> None:
    with suppress(OSError):
        writer.get_extra_info("socket").setsockopt(
            socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0)
        )
    writer.transport.abort()
