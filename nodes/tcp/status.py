"""Serves ``/metrics`` and ``/healthz`` over HTTP/1.0: GET only, one request per connection."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from typing import cast

import msgspec

from nodes.tcp.reading import ReadingProtocol

REQUEST_MAX = 8 << 10
REQUEST_S = 10.0
"""how long a connection may take to send its request and read the response"""
PROMETHEUS = "text/plain; version=0.0.4; charset=utf-8"

Page = tuple[int, str, bytes]
"""status, content type, body"""

REASONS = {
    200: "OK",
    400: "Bad Request",
    404: "Not Found",
    405: "Method Not Allowed",
    503: "Service Unavailable",
}


class Status(ReadingProtocol):
    """A minimal HTTP handler that serves one request. ``pages`` maps each path to a function that renders it."""

    def __init__(self, pages: dict[str, Callable[[], Page]]) -> None:
        self._pages = pages
        self._data = b""
        self._transport: asyncio.Transport
        self._deadline: asyncio.TimerHandle

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast("asyncio.Transport", transport)
        self._deadline = asyncio.get_running_loop().call_later(REQUEST_S, self._transport.abort)

    def connection_lost(self, exc: Exception | None) -> None:
        del exc
        self._deadline.cancel()

    def data_received(self, data: bytes) -> None:
        self._data += data
        if b"\r\n\r\n" in self._data or b"\n\n" in self._data or len(self._data) > REQUEST_MAX:
            status, kind, body = self._answer()
            head = (
                f"HTTP/1.0 {status} {REASONS[status]}\r\n"
                f"Content-Type: {kind}\r\nContent-Length: {len(body)}\r\nConnection: close\r\n\r\n"
            )
            self._transport.write(head.encode() + body)
            self._transport.close()

    def _answer(self) -> Page:
        if len(self._data) > REQUEST_MAX:
            return plain(400, f"the request is longer than {REQUEST_MAX} bytes")
        words = self._data.partition(b"\n")[0].decode("latin-1").split()
        if len(words) != 3:
            return plain(400, "not an HTTP request")
        method, target, _ = words
        page = self._pages.get(target.partition("?")[0])
        if page is None:
            return plain(404, f"expected one of {', '.join(self._pages)}")
        return page() if method == "GET" else plain(405, "expected GET")


def plain(status: int, text: str) -> Page:
    return status, "text/plain; charset=utf-8", text.encode() + b"\n"


def document(status: int, fields: dict[str, object]) -> Page:
    return status, "application/json", msgspec.json.encode(fields) + b"\n"
