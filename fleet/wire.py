"""TCP connections from a client to a cluster member, using only the standard library.

If the cluster has a key, both ends authenticate in a handshake, which runs inside TLS. Without a key, data is
sent unframed and unencrypted. A client with an identity uses its own secret, and then shows its credential.

All I/O methods are coroutines. With the ``Blocking`` transport they never suspend, so synchronous code can run them
without an event loop.
"""

from __future__ import annotations

import os
import socket
import time
from contextlib import suppress
from hashlib import blake2b
from hmac import compare_digest
from typing import TYPE_CHECKING, Protocol

from fleet.errors import NOT_ALLOWED, Refused

if TYPE_CHECKING:
    from fleet.keyfile import Identity
    from fleet.tls import Tls

CLUSTER = "splitbrain"
CONNECT_S = 2.0
READ_MAX = 1 << 18
CHALLENGE_BYTES = 51
TAG_BYTES = 16


class Transport(Protocol):
    """A TCP connection, to one address at a time. All its methods raise OSError if the connection fails."""

    async def connect(self, host: str, port: int) -> None: ...
    async def write(self, data: bytes) -> None: ...
    async def read(self, timeout_s: float) -> bytes:
        """Wait for data and return the available bytes, or empty bytes at the end of the stream."""
        ...

    async def sleep(self, seconds: float) -> None: ...
    def close(self) -> None: ...


class _Socket:
    """Base class of the blocking and non-blocking transports, which owns the socket."""

    def __init__(self) -> None:
        self._socket = socket.socket()
        self._reading = False

    def close(self) -> None:
        """Shut down the connection. If a read is in progress, it is interrupted and the reader closes the socket."""
        with suppress(OSError):
            self._socket.shutdown(socket.SHUT_RDWR)
        if not self._reading:
            self._socket.close()


class Blocking(_Socket):
    """A connection whose calls block their thread."""

    async def connect(self, host: str, port: int) -> None:
        self._socket.close()
        self._socket = socket.create_connection((host, port), CONNECT_S)
        self._socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)

    async def write(self, data: bytes) -> None:
        self._socket.sendall(data)

    async def read(self, timeout_s: float) -> bytes:
        self._socket.settimeout(max(timeout_s, 0.001))
        self._reading = True
        try:
            return self._socket.recv(READ_MAX)
        finally:
            self._reading = False

    async def sleep(self, seconds: float) -> None:
        time.sleep(seconds)  # noqa: ASYNC251  this transport runs without an event loop


class NonBlocking(_Socket):
    """A connection for asyncio. It is not bound to one event loop, so successive loops can use it."""

    def __init__(self) -> None:
        import asyncio  # noqa: PLC0415  slow to import, and blocking clients do not need it

        super().__init__()
        self._asyncio = asyncio

    async def connect(self, host: str, port: int) -> None:
        loop = self._asyncio.get_running_loop()
        async with self._asyncio.timeout(CONNECT_S):
            try:  # without the loop's thread pool, which stops when the main thread ends
                found = socket.getaddrinfo(host, port, type=socket.SOCK_STREAM, flags=socket.AI_NUMERICHOST)
            except socket.gaierror:
                found = await loop.getaddrinfo(host, port, type=socket.SOCK_STREAM)
            for family, kind, protocol, _, sockaddr in found:
                self._socket.close()
                self._socket = socket.socket(family, kind, protocol)
                self._socket.setblocking(False)
                self._socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                try:
                    return await loop.sock_connect(self._socket, sockaddr)
                except OSError as e:
                    refused = e
        raise refused

    async def write(self, data: bytes) -> None:
        await self._asyncio.get_running_loop().sock_sendall(self._socket, data)

    async def read(self, timeout_s: float) -> bytes:
        self._reading = True
        try:
            async with self._asyncio.timeout(timeout_s):
                return await self._asyncio.get_running_loop().sock_recv(self._socket, READ_MAX)
        finally:
            self._reading = False

    async def sleep(self, seconds: float) -> None:
        await self._asyncio.sleep(seconds)


class Wire:
    """A byte stream to one cluster member, authenticated and encrypted unless there is no secret or identity."""

    def __init__(self, transport: Transport, secret: bytes, identity: Identity | None = None) -> None:
        self._transport = transport
        self._secret = identity.secret if identity else secret
        self._identity = identity
        self._tls: Tls | None = None

    async def open(self, name: str, host: str, port: int) -> None:
        """Connect and authenticate as the client ``name``. Raises OSError, or Refused if the keys differ."""
        await self._transport.connect(host, port)
        self._tls = None
        if self._secret:
            self._tls = await self._start_tls(f"{host}:{port}")
            await self._handshake(self._tls, name, f"{host}:{port}")
        if self._identity:
            await self.write(self._identity.credential)

    async def write(self, data: bytes) -> None:
        if self._tls:
            data = self._tls.encrypt(_frame(data))
        await self._transport.write(data)

    async def read(self, timeout_s: float) -> bytes:
        """Return the received payload, which is empty until a TLS record is complete. Raises OSError on EOF."""
        data = await self._transport.read(timeout_s)
        if not data:
            raise ConnectionError("the connection was closed")
        return self._tls.decrypt(data) if self._tls else data

    def close(self) -> None:
        self._transport.close()

    async def _start_tls(self, where: str) -> Tls:
        """Run the TLS handshake. A member without TLS responds in JSON."""
        from fleet.tls import Tls  # noqa: PLC0415  slow to import, and `splitbrain-mcp` starts without it

        tls = Tls()
        await self._transport.write(tls.handshake(b""))
        data = await self._read_handshake()
        if data.startswith(b"{"):
            raise ConnectionError(
                f"{where} did not begin TLS; upgrade a node of an earlier release to 0.9.0 first, start one of "
                "0.9.0 with --encrypt --guarded, and a later one without --no-encrypt"
            )
        while True:
            if output := tls.handshake(data):
                await self._transport.write(output)
            if tls.certificate:
                return tls
            data = await self._read_handshake()

    async def _read_handshake(self) -> bytes:
        if data := await self._transport.read(CONNECT_S):
            return data
        raise ConnectionError("the connection was closed during the handshake")

    async def _handshake(self, tls: Tls, name: str, where: str) -> None:
        """Run the mutual challenge-response handshake of nodes/tcp/seal.py."""
        key = self._secret if self._identity else blake2b(self._secret, person=b"splitbrain-link").digest()
        key = blake2b(tls.certificate, key=key).digest()
        hello = (
            b"\x96"
            + _pack_str("hello")
            + b"\x01"
            + _pack_str(CLUSTER)
            + _pack_str(name)
            + _pack_str("")
            + _pack_bytes(os.urandom(16))
        )
        await self.write(hello)
        answer = b""
        while len(answer) < READ_MAX and (
            b"\n" not in answer if answer.startswith(b"{") else len(answer) < CHALLENGE_BYTES
        ):
            answer += tls.decrypt(await self._read_handshake())
        if answer.startswith(b"{") and b"timed out" in answer:
            raise ConnectionError("the handshake was too slow")
        if len(answer) != CHALLENGE_BYTES:
            raise Refused(
                NOT_ALLOWED,
                f"{where} does not authenticate clients, or rejected this client: {answer[:200]!r}",
            )
        nonce, tag = answer[-34:-18], answer[-TAG_BYTES:]

        def derived(role: str) -> bytes:
            return blake2b(
                b"\x93" + _pack_str(role) + hello + _pack_bytes(nonce), key=key, digest_size=TAG_BYTES
            ).digest()

        if not compare_digest(tag, derived("acceptor")):
            why = "has a different key, or the connection is intercepted"
            raise Refused(NOT_ALLOWED, f"wrong key: the node at {where} {why}")
        await self.write(b"\x92" + _pack_str("proof") + _pack_bytes(derived("dialler")))


def _frame(body: bytes) -> bytes:
    return len(body).to_bytes(4, "big") + body


def _pack_str(text: str) -> bytes:
    data = text.encode()
    return bytes([0xA0 | len(data)] if len(data) < 32 else [0xD9, len(data)]) + data


def _pack_bytes(data: bytes) -> bytes:
    return b"\xc4" + bytes([len(data)]) + data
