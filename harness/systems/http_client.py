"""A blocking client of JSON over HTTP for client files, whose errors say whether a request may have had an effect.

Each request has its own connection. A failure to connect then proves that nothing was sent, whereas a reused
connection that the server has closed looks like a lost reply.
"""

from __future__ import annotations

import json
from collections.abc import Mapping
from contextlib import closing
from contextvars import ContextVar
from http import HTTPStatus
from http.client import HTTPConnection, HTTPMessage
from typing import Any, NamedTuple
from urllib.parse import quote, urlencode

from harness.systems.http import HttpError, code_of
from harness.systems.port import UNAVAILABLE, UNSERVED, RefusedError
from splitbrain_io.client_errors import CONNECT_FAILED

READ_METHODS = ("GET", "HEAD")
SUCCESS = range(200, 300)

_MAY_HAVE_WRITTEN: ContextVar[bool] = ContextVar("may_have_written", default=False)
"""Whether an earlier request of this operation may have had an effect. Each operation runs in a new context."""


class _RejectedError(HttpError, RefusedError):
    """An error status that shows that the operation had no effect."""

    code = UNAVAILABLE


class _UnreachableError(ConnectionError, RefusedError):
    """A failure to connect before the operation had any effect."""

    def __init__(self, text: str) -> None:
        ConnectionError.__init__(self, text)
        self.code = UNSERVED


class Response(NamedTuple):
    status: int
    headers: HTTPMessage
    content: bytes

    def value(self) -> Any:
        """Return the content as JSON, or else as text; None if it is empty. Raises ValueError for broken JSON."""
        if not self.content:
            return None
        try:
            return json.loads(self.content)
        except ValueError:
            if self.status in SUCCESS and self.headers.get_content_type().endswith("json"):
                raise
            return self.content.decode(errors="replace")


class HttpClient:
    """Sends requests to one server. A client file's ``Client`` can extend it, and then needs only ``invoke``.

    A ``body`` of bytes is sent as it is, and any other as JSON. Every failure is an OSError, an ``http.client``
    error or a ValueError, which ``invoke`` should let pass. The operation then counts as rejected if the server was
    unreachable or rejected the request (``code_of``), and no earlier request of the operation may have written.
    """

    host, port = "", 0
    timeout_s = 5.0
    headers: Mapping[str, str] = {}
    """headers for every request, such as credentials"""

    def __init__(self, host: str = "", port: int = 0) -> None:
        self.host, self.port = host, port

    def open(self, host: str, port: int) -> None:
        self.host, self.port = host, port

    def close(self) -> None:
        """Do nothing, because no connection stays open."""

    def get(self, path: str, **options: Any) -> Any:
        """Return the response's value, or None if the status is 404."""
        try:
            return self.request("GET", path, **options).value()
        except HttpError as e:
            if e.status != HTTPStatus.NOT_FOUND:
                raise
            return None

    def put(self, path: str, body: Any = None, **options: Any) -> Any:
        return self.request("PUT", path, body, **options).value()

    def post(self, path: str, body: Any = None, **options: Any) -> Any:
        return self.request("POST", path, body, **options).value()

    def delete(self, path: str, body: Any = None, **options: Any) -> Any:
        return self.request("DELETE", path, body, **options).value()

    def request(
        self,
        method: str,
        path: str,
        body: Any = None,
        *,
        params: Mapping[str, Any] | None = None,
        headers: Mapping[str, str] | None = None,
    ) -> Response:
        """Send one request, without retries or redirects. Raises HttpError unless the status is 2xx."""
        target = quote(path, safe="/?&=%:;+,@!$*'()")
        if params:
            target += ("&" if "?" in target else "?") + urlencode(params, doseq=True)
        fields = {**self.headers, **(headers or {})}
        if body is not None and not isinstance(body, bytes):
            body = json.dumps(body).encode()
            if "content-type" not in map(str.lower, fields):
                fields["Content-Type"] = "application/json"
        has_written = _MAY_HAVE_WRITTEN.get()
        with closing(HTTPConnection(self.host, self.port, timeout=self.timeout_s)) as connection:
            try:
                connection.connect()
            except OSError as e:
                failure = ConnectionError if has_written else _UnreachableError
                raise failure(f"{CONNECT_FAILED} to {self.host}:{self.port}: {e}") from e
            _MAY_HAVE_WRITTEN.set(has_written or method not in READ_METHODS)
            connection.request(method, target, body, fields)
            with connection.getresponse() as answer:
                response = Response(answer.status, answer.headers, answer.read())
        if response.status in SUCCESS:
            return response
        if code_of(response.status) != UNAVAILABLE or has_written:
            raise HttpError(response.status, response.value())
        _MAY_HAVE_WRITTEN.set(False)
        raise _RejectedError(response.status, response.value())
