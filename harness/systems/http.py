"""What HTTP statuses say about a request's outcome, and a small asynchronous client of JSON over HTTP/1.1."""

from __future__ import annotations

from http import HTTPStatus
from typing import Any

import msgspec

from harness.systems.connections import Connections, IncompleteError
from harness.systems.port import TXN_CONFLICT, UNAVAILABLE, RefusedError

CLIENT_ERROR = 4
ABANDONED = (HTTPStatus.REQUEST_TIMEOUT, 499)
"""statuses for a request that was given up, perhaps after it took effect; gRPC gateways send 499"""
CUSTOM_CODE_BASE = 1000
"""Systems define their own error codes from this one on. Such an error leaves the outcome of the request unknown."""
SHOWN_CHARACTERS = 200
CONFLICTS = (HTTPStatus.CONFLICT, HTTPStatus.PRECONDITION_FAILED)
UNCONDITIONAL = frozenset(
    {"read", "write", "add", "enqueue", "send", "poll", "broadcast", "topology", "generate", "echo"}
)
"""requests that no state of a working server can rule out, so that to reject them all is an outage"""


def code_of(status: int) -> int:
    """Convert an HTTP error status to a Maelstrom error code.

    307, 308 and all 4xx statuses except ``ABANDONED`` map to ``UNAVAILABLE``: the request had no effect. Any other
    status maps to a custom code, which means that the outcome is unknown.
    """
    refused = status // 100 == CLIENT_ERROR and status not in ABANDONED
    elsewhere = status in (HTTPStatus.TEMPORARY_REDIRECT, HTTPStatus.PERMANENT_REDIRECT)
    return UNAVAILABLE if refused or elsewhere else CUSTOM_CODE_BASE + status


class HttpError(OSError):
    """A response with an error ``status``. ``body`` is its JSON value or its text."""

    def __init__(self, status: int, body: Any) -> None:
        reason = body.get("error") or body.get("message") or body if isinstance(body, dict) else body
        super().__init__(f"HTTP {status}: {str(reason or '').strip()[:SHOWN_CHARACTERS]}")
        self.status = status
        self.body = body

    def code_for(self, request: str) -> int:
        """Return the Maelstrom error code for a request of this type. A conflict counts as service."""
        if not isinstance(self, RefusedError):
            return CUSTOM_CODE_BASE + self.status
        return TXN_CONFLICT if self.status in CONFLICTS and request not in UNCONDITIONAL else UNAVAILABLE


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
    head, at = _until(data, 0, b"\r\n\r\n")
    lines = head.decode("latin-1").lower().split("\r\n")
    status = int(lines[0][len("http/1.1 ") :][:3])
    headers = dict(line.split(": ", 1) for line in lines[1:] if ": " in line)
    if headers.get("transfer-encoding") == "chunked":
        return status, _unchunked(data, at)
    end = at + int(headers["content-length"])
    if end > len(data):
        raise IncompleteError
    return status, data[at:end]


def _unchunked(data: bytes, at: int) -> bytes:
    chunks = []
    line, at = _until(data, at, b"\r\n")
    while size := int(line, 16):
        if size < 0:
            raise ValueError(f"invalid size of a chunk: {size}")
        chunks.append(data[at : at + size])
        line, at = _until(data, at + size + 2, b"\r\n")
    while line:  # skip the trailer fields
        line, at = _until(data, at, b"\r\n")
    return b"".join(chunks)


def _until(data: bytes, at: int, separator: bytes) -> tuple[bytes, int]:
    """Return the data from ``at`` up to the separator, and the position after that."""
    end = data.find(separator, at)
    if end < 0:
        raise IncompleteError
    return data[at:end], end + len(separator)
