"""What an authenticated client (guarded.py) speaks: Maelstrom's protocol, with one JSON object per line.

A request is either an envelope ``{"src": ..., "dest": ..., "body": {...}}`` or a bare body, and its reply uses the
same form. Bare bodies on one connection count as one client. Requests may be pipelined; replies can arrive out of
order and are matched by ``in_reply_to``. If a client stops reading replies, the node stops reading its requests.
"""

from __future__ import annotations

import asyncio
from typing import Any, Protocol, cast

import msgspec

from nodes.kernel import ABORT, MALFORMED_REQUEST, error, is_msg_id
from nodes.lines import LineParser
from nodes.request_limits import BYTES_MAX, rejection
from nodes.sessions import identity_of
from nodes.tcp.metrics import Metrics
from nodes.tcp.reading import ReadingProtocol

LINE_MAX = BYTES_MAX + (1 << 20)
"""a longer line gets an error, and its connection is closed"""
OUTPUT_MAX = 64 << 20
"""if more bytes than this wait until a client reads them, the next response closes its connection instead"""

_decode = msgspec.json.Decoder(dict[str, Any]).decode
_encode = msgspec.json.Encoder().encode


class _Envelope(msgspec.Struct, gc=False):
    src: str
    dest: str
    body: dict[str, Any]


class RequestHandler(Protocol):
    """The node callbacks that a client connection uses."""

    metrics: Metrics

    def request(self, client: str, msg_id: int, body: dict[str, Any], connection: Connection) -> None: ...
    def touch(self, connection: Connection) -> None:
        """Mark the connection as having output to flush at the end of this event-loop iteration."""
        ...

    def connected(self, connection: Connection) -> str:
        """Register a new connection, and return the client name to use for its requests that have no ``src``."""
        ...

    def hung_up(self, connection: Connection) -> None: ...


class Connection(ReadingProtocol):
    """A connection that several logical clients may share. ``name`` is the client of requests without a ``src``."""

    authenticated = True
    identity = ""
    """the fingerprint of the credential that the client has shown, if any (guarded.py)"""

    def __init__(self, handler: RequestHandler, node: str) -> None:
        self._handler = handler
        self._node = node
        self._transport: asyncio.Transport
        self._lines = LineParser(LINE_MAX)
        self._out: list[bytes] = []
        self._out_size = 0
        """the bytes in ``_out``, and those that the transport still held before them"""
        self.name = ""

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast("asyncio.Transport", transport)
        self.name = self._handler.connected(self)

    def data_received(self, data: bytes) -> None:
        self._handler.metrics.client_bytes_in += len(data)
        for line in self._lines.feed(data):
            if line is None:
                self.answer(
                    self.name, None, error(MALFORMED_REQUEST, f"the line is longer than {LINE_MAX} bytes")
                )
                self.close()
                return
            self._line(line)

    def connection_lost(self, exc: Exception | None) -> None:
        del exc
        self._out.clear()
        self._handler.hung_up(self)

    def pause_writing(self) -> None:
        self._transport.pause_reading()

    def resume_writing(self) -> None:
        self._transport.resume_reading()

    def answer(self, client: str, msg_id: int | None, body: dict[str, Any]) -> None:
        """Queue a reply; ``flush`` sends it. The body is neither kept nor changed."""
        if not self._out and not self._transport.is_closing():
            self._out_size = self._transport.get_write_buffer_size()
        if self._out_size > OUTPUT_MAX:  # small requests can ask for large responses
            self._transport.abort()
            return
        reply = {**body, "in_reply_to": msg_id}
        line = _encode(reply if client == self.name else _Envelope(self._node, client, reply))
        self._out.append(line)
        self._out_size += len(line)
        self._handler.touch(self)

    def flush(self) -> None:
        if self._out:
            self._out.append(b"")
            data = b"\n".join(self._out)
            self._out, self._out_size = [], 0
            if self._transport.is_closing():
                return
            self._handler.metrics.client_bytes_out += len(data)
            self._write(data)

    @property
    def idle(self) -> bool:
        return self._transport.is_closing() or not (self._out or self._transport.get_write_buffer_size())

    def close(self) -> None:
        """Flush, and then close the connection."""
        self.flush()
        self._transport.close()

    def _write(self, data: bytes) -> None:
        self._transport.write(data)

    def _line(self, line: bytes) -> None:
        client, msg_id = self.name, None
        try:
            body: Any = _decode(line)
            if "body" in body and "type" not in body:
                src, body = body.get("src"), body["body"]
                if not isinstance(src, str) or not isinstance(body, dict):
                    raise TypeError("expected src to be a string and body to be an object")  # noqa: TRY301
                client = src
            msg_id = body.pop("msg_id", None)
            if "in_reply_to" in body:
                return
            if not is_msg_id(msg_id) or not isinstance(body.get("type"), str):
                raise TypeError("expected type to be a string and msg_id to be a 64-bit integer")  # noqa: TRY301
        except (msgspec.MsgspecError, UnicodeDecodeError, RecursionError, TypeError) as e:
            if line.strip():
                known = msg_id if type(msg_id) is int else None
                self.answer(client, known, error(MALFORMED_REQUEST, f"malformed request: {e}"))
            return
        rejected = rejection(client, body)
        if identity_of(client) != self.identity:
            rejected = error(ABORT, "src does not name the identity that this connection has proved")
        if rejected is None:
            self._handler.request(client, msg_id, body, self)
        else:
            self.answer(client, msg_id, rejected)
