"""A client of Redis's protocol (RESP 2)."""

from __future__ import annotations

from collections.abc import Awaitable
from typing import Any

from harness.systems.connections import Connections, IncompleteError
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

    def _exchange(self, commands: list[tuple[str | int, ...]]) -> Awaitable[list[Any]]:
        """Send the commands as a pipeline and return their replies. Error replies are returned, not raised."""
        request = b"".join(map(encode, commands))
        return self._connections.exchange(request, lambda data: _replies(data, 0, len(commands))[0])

    def close(self) -> None:
        self._connections.close()


def _raise_on_error(replies: list[Any]) -> list[Any]:
    """Return the replies if none is an error; else raise the first error."""
    for reply in replies:
        if isinstance(reply, RespError):
            raise reply
    return replies


def encode(words: tuple[str | int, ...]) -> bytes:
    parts = [b"*%d\r\n" % len(words)]
    for word in words:
        data = str(word).encode()
        parts.append(b"$%d\r\n%s\r\n" % (len(data), data))
    return b"".join(parts)


def _replies(data: bytes, at: int, count: int) -> tuple[list[Any], int]:
    """Parse ``count`` replies that begin at ``at``, and return them with the position after them.

    An error is returned, not raised, so that the replies after it are read too.
    """
    replies: list[Any] = []
    for _ in range(count):
        end = data.find(b"\r\n", at)
        if end < 0:
            raise IncompleteError
        kind, rest = data[at : at + 1], data[at + 1 : end]
        at = end + 2
        if kind == b"+":
            replies.append(rest)
        elif kind == b"-":
            replies.append(RespError(rest.decode(errors="replace")))
        elif kind == b":":
            replies.append(int(rest))
        elif (size := int(rest)) < 0:
            replies.append(None)
        elif kind == b"$":
            replies.append(data[at : at + size])
            at += size + 2
        elif kind == b"*":
            items, at = _replies(data, at, size)
            replies.append(items)
        else:
            raise ValueError(f"invalid Redis reply: {(kind + rest)[:40]!r}")
    if at > len(data):
        raise IncompleteError
    return replies, at
