"""A small asynchronous client of JSON over HTTP/1.1, which knows whether a request was sent."""

from __future__ import annotations

from http import HTTPStatus
from typing import Any

import h11
import msgspec

from harness.systems.connections import Connections, IncompleteError
from harness.systems.http import HttpError


class Http:
    """A client that posts to one server. Raises HttpError, RefusedError, OSError, EOFError, ValueError."""

    def __init__(self, host: str, port: int) -> None:
        self._connections = Connections(host, port)
        self._host = f"{host}:{port}"

    async def post(self, path: str, body: dict[str, Any]) -> dict[str, Any]:
        data = msgspec.json.encode(body)
        head = (
            f"POST {path} HTTP/1.1\r\nHost: {self._host}\r\nContent-Type: application/json\r\n"
            f"Content-Length: {len(data)}\r\n\r\n"
        )
        status, content = await self._connections.exchange(head.encode() + data, _response)
        try:
            reply = msgspec.json.decode(content, type=dict[str, Any])
        except msgspec.MsgspecError:
            reply = {"error": content.decode(errors="replace")}
        if status != HTTPStatus.OK:
            raise HttpError(status, reply)
        return reply

    def close(self) -> None:
        self._connections.close()


def _response(data: bytes) -> tuple[int, bytes]:
    """Return the status and content of a response. Raises IncompleteError, ValueError."""
    parser = h11.Connection(h11.CLIENT)
    parser.receive_data(data)
    status, content = 0, b""
    try:
        while not isinstance(event := parser.next_event(), h11.EndOfMessage):
            if isinstance(event, h11.Response):
                status = event.status_code
            elif isinstance(event, h11.Data):
                content += event.data
            elif event is h11.NEED_DATA:
                raise IncompleteError
    except h11.RemoteProtocolError as e:
        raise ValueError(f"invalid HTTP response: {e}") from e
    return status, content
