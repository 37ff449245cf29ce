"""A client of Redis's protocol (RESP 2)."""

from __future__ import annotations

import asyncio
from typing import Any

from harness.systems.connections import Connections
from harness.systems.port import UnknownError


class RespError(Exception):
    """An error reply. Its first word is the kind of error."""


class Resp:
    """A client that sends commands to one server. Raises RespError, RefusedError, OSError, EOFError, ValueError."""

    def __init__(self, host: str, port: int) -> None:
        self._connections = Connections(host, port)

    async def command(self, *words: str | int) -> Any:
        """Execute one command. Returns its reply: bytes, int, None or a list of these."""
        return _raise_on_error(await self._exchange([words]))[0]

    async def atomic(self, commands: list[tuple[str | int, ...]]) -> list[Any]:
        """Execute commands in one transaction and return their replies. Raises the first error among them.

        Raises UnknownError if the server did not begin the transaction: it may then have executed the commands one by
        one.
        """
        replies = await self._exchange([("MULTI",), *commands, ("EXEC",)])
        if isinstance(replies[0], RespError):
            raise UnknownError(f"MULTI failed: {replies[0]}")
        found: list[Any] = _raise_on_error(replies)[-1]
        return _raise_on_error(found)

    async def _exchange(self, commands: list[tuple[str | int, ...]]) -> list[Any]:
        """Send the commands as a pipeline and return their replies. Error replies are returned, not raised."""
        async with self._connections.one() as (reader, writer):
            writer.write(b"".join(map(encode, commands)))
            return [await _reply(reader) for _ in commands]

    def close(self) -> None:
        self._connections.close()


def _raise_on_error(replies: list[Any]) -> list[Any]:
    """Return the replies if none is an error; else raise the first error."""
    for reply in replies:
        if isinstance(reply, RespError):
            raise reply
    return replies


def encode(words: tuple[str | int, ...]) -> bytes:
    parts = [f"*{len(words)}\r\n".encode()]
    for word in words:
        data = str(word).encode()
        parts.append(b"$%d\r\n%s\r\n" % (len(data), data))
    return b"".join(parts)


async def _reply(reader: asyncio.StreamReader) -> Any:
    """Read one reply. An error is returned, not raised, so that the replies after it are read too."""
    line = await reader.readuntil(b"\r\n")
    kind, rest = line[:1], line[1:-2]
    if kind == b"+":
        return rest
    if kind == b"-":
        return RespError(rest.decode(errors="replace"))
    if kind == b":":
        return int(rest)
    size = int(rest)
    if size < 0:
        return None
    if kind == b"$":
        return (await reader.readexactly(size + 2))[:-2]
    if kind == b"*":
        return [await _reply(reader) for _ in range(size)]
    raise ValueError(f"invalid Redis reply: {line[:40]!r}")
