"""Notices a client that connects to its file's ``port``, although the node can be reached only at another one."""

from __future__ import annotations

import errno
import os
import re
import socket
from collections.abc import Iterable

from harness.systems.port import UnusableClientError

Endpoint = tuple[str, int]
CONNECT_TIMEOUT_S = 1.0


class PortCheck:
    """Watches the requests to a node whose own ``port`` is forwarded from ``endpoint``, until one has succeeded.

    ``given`` has the endpoints of all nodes. If they accept connections and the client's was refused, then it has
    connected to none of them.
    """

    def __init__(self, endpoint: Endpoint, port: int, given: Iterable[Endpoint]) -> None:
        self._endpoint = endpoint
        self._port = port
        self._given = tuple(given)
        self._has_connected = False

    def explain(self, error: Exception | None) -> Exception | None:
        """Return a request's error, or an UnusableClientError if the port is its cause. This may block."""
        if error is None:
            self._has_connected = True
        if error is None or self._has_connected:
            return error
        if not any(map(self._is_refusal, _causes(error))) or not all(map(_accepts, self._given)):
            return error
        host, port = self._endpoint
        return UnusableClientError(
            f"its client's connection was refused, although {host}:{port} accepts connections; connect to the host "
            f"and port that the client gets as arguments, because this run forwards the file's `port` "
            f"({self._port}) from there"
        )

    def _is_refusal(self, error: BaseException) -> bool:
        """A driver written in C only describes the refusal. The address tells it from one that a server reports."""
        text = str(error)
        names_address = {self._endpoint[0], str(self._port)} <= set(re.findall(r"\d+(?:\.\d+)*", text))
        is_described = os.strerror(errno.ECONNREFUSED) in text and names_address
        return isinstance(error, ConnectionRefusedError) or is_described


def _causes(error: BaseException | None) -> list[BaseException]:
    causes = []
    while error is not None and error not in causes:
        causes.append(error)
        error = error.__cause__ or error.__context__
    return causes


def _accepts(endpoint: Endpoint) -> bool:
    try:
        socket.create_connection(endpoint, CONNECT_TIMEOUT_S).close()
    except OSError:
        return False
    return True
