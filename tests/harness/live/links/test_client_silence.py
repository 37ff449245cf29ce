"""What clients see through their proxy when a node vanishes."""

from __future__ import annotations

import asyncio
import socket

import pytest

from harness.live.links.client_proxies import ClientProxies, Streams


def test_only_a_client_that_sends_learns_that_its_connection_is_gone() -> None:
    async def main() -> None:
        servers: list[socket.socket] = []

        async def dial(_node: str, _port: int) -> Streams:
            near, far = socket.socketpair()
            servers.append(far)
            far.send(b"+")
            return await asyncio.open_connection(sock=near)

        async def connect(node: str) -> Streams:
            reader, writer = await asyncio.open_connection(*proxies.endpoint(node, 1))
            writers.append(writer)
            return reader, writer

        proxies = ClientProxies(dial)
        writers: list[asyncio.StreamWriter] = []
        replies, requests = await connect("db")
        other, _ = await connect("api")
        assert await replies.read(1) == await other.read(1) == b"+"

        proxies.silence("db")
        assert (proxies.silenced("db"), proxies.silenced("api")) == (1, 0)
        late, _ = await connect("db")
        for server in servers:
            server.close()
        assert await other.read(1) == b""
        assert len(servers) == 2

        proxies.end_silence("db")
        assert await late.read(1) == b"+"
        with pytest.raises(TimeoutError):
            await asyncio.wait_for(replies.read(1), 0.05)
        requests.write(b"more")
        with pytest.raises(ConnectionResetError):
            await replies.read(1)

        proxies.close()
        for end in (*writers, *servers):
            end.close()

    asyncio.run(asyncio.wait_for(main(), 60))
