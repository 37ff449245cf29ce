"""A listening port that limits its connections, so that nobody can use up the node's file descriptors.

The event loop's own servers accept without limit.
"""

from __future__ import annotations

import asyncio
import errno
import socket
from collections import Counter
from collections.abc import Callable
from contextlib import suppress
from typing import NamedTuple

from nodes.tcp.log import Log
from nodes.tcp.reading import ReadingProtocol

HANDSHAKE_S = 2.0
"""how long a connection may take to authenticate, including its TLS handshake"""
STRANGERS_MAX = 64
"""the most connections to one port that have not authenticated yet"""
DESCRIPTORS = 1 << 15
"""the limit on open files under which every port gets all of its connections"""
BACKLOG = 1024
ACCEPTS_MAX = 16
"""the most connections that a port accepts in one iteration of the event loop"""
PAUSE_S = 0.01


class Port(NamedTuple):
    """The policy of a port."""

    name: str
    connections_max: int
    divisor: int
    """the port takes at most the limit on open files divided by this"""
    evicts: bool
    """whether a new connection replaces one of ``STRANGERS_MAX`` unauthenticated ones, instead of waiting for it"""


PEER = Port("peer", 4096, 4, evicts=True)
CLIENT = Port("client", 16384, 2, evicts=False)
METRICS = Port("metrics", 2 * STRANGERS_MAX, 16, evicts=True)


def raise_descriptor_limit() -> None:
    """Raise this process's limit on open files to ``DESCRIPTORS``, as far as its hard limit allows."""
    import resource  # noqa: PLC0415 (clients import this module on Windows too)

    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    with suppress(OSError, ValueError):
        wanted = DESCRIPTORS if hard == resource.RLIM_INFINITY else min(hard, DESCRIPTORS)
        if 0 <= soft < wanted:
            resource.setrlimit(resource.RLIMIT_NOFILE, (wanted, hard))


class Listener:
    """Accepts connections on one port, and gives each a protocol from ``make``."""

    def __init__(self, port: Port, make: Callable[[], ReadingProtocol], log: Log) -> None:
        self._port = port
        self._make = make
        self._log = log
        self._loop = asyncio.get_running_loop()
        self._listening: list[socket.socket] = []
        self._accepted: list[socket.socket] = []
        """closed ones are removed when the port seems full"""
        self._strangers: dict[socket.socket, tuple[ReadingProtocol, str]] = {}
        """connection -> (protocol, remote host), the oldest first"""
        self._starting: set[asyncio.Task[None]] = set()

    def open(self, host: str, port: int) -> int:
        """Listen on all addresses of ``host``, and return the port. Raises OSError."""
        found = socket.getaddrinfo(host or None, port, type=socket.SOCK_STREAM, flags=socket.AI_PASSIVE)
        unavailable = OSError(f"{host}: no usable address")
        for family, _, _, _, address in dict.fromkeys(found):
            try:
                server = socket.create_server(
                    (address[0], port, *address[2:]), family=family, backlog=BACKLOG
                )
            except OSError as e:
                if e.errno not in (errno.EAFNOSUPPORT, errno.EADDRNOTAVAIL):
                    raise
                unavailable = e
                continue
            server.setblocking(False)
            port = server.getsockname()[1]
            self._listening.append(server)
            self._resume(server)
        if not self._listening:
            raise unavailable
        return port

    def close(self) -> None:
        """Stop listening. Established connections stay open."""
        for server in self._listening:
            self._loop.remove_reader(server.fileno())
            server.close()
        self._listening = []

    def _resume(self, server: socket.socket) -> None:
        if server in self._listening:
            self._loop.add_reader(server.fileno(), self._accept, server)

    def _pause(self, server: socket.socket) -> None:
        self._loop.remove_reader(server.fileno())
        self._loop.call_later(PAUSE_S, self._resume, server)

    def _accept(self, server: socket.socket) -> None:
        import resource  # noqa: PLC0415 (clients import this module on Windows too)

        files = resource.getrlimit(resource.RLIMIT_NOFILE)[0]
        capacity = min(
            self._port.connections_max, (files if files >= 0 else DESCRIPTORS) // self._port.divisor
        )
        strangers_max = min(STRANGERS_MAX, max(capacity // 2, 1))
        for _ in range(min(ACCEPTS_MAX, max(strangers_max // 4, 1))):
            self._strangers = {
                connection: found
                for connection, found in self._strangers.items()
                if connection.fileno() >= 0 and not found[0].authenticated
            }
            crowded = len(self._strangers) >= strangers_max
            if len(self._accepted) >= capacity:
                self._accepted = [each for each in self._accepted if each.fileno() >= 0]
            full = len(self._accepted) >= capacity
            if full:
                self._log.warning("port_full", port=self._port.name, connections=capacity)
            # An evicted connection takes a few iterations of the event loop to close.
            if full if self._port.evicts else crowded:
                self._pause(server)
                return
            try:
                connection, address = server.accept()
            except BlockingIOError:
                return
            except OSError as e:
                self._log.warning("accept_failed", port=self._port.name, reason=str(e))
                self._pause(server)
                return
            if full:
                connection.close()
                continue
            if crowded:
                self._evict()
            protocol = self._make()
            self._accepted.append(connection)
            self._strangers[connection] = protocol, address[0]
            task = self._loop.create_task(self._start(connection, protocol))
            self._starting.add(task)
            task.add_done_callback(self._starting.discard)

    def _evict(self) -> None:
        """End the oldest unauthenticated connection of the host with the most, so that it cannot keep others out."""
        ((busiest, _),) = Counter(host for _, host in self._strangers.values()).most_common(1)
        oldest = next(connection for connection, (_, host) in self._strangers.items() if host == busiest)
        del self._strangers[oldest]
        with suppress(OSError):
            oldest.shutdown(socket.SHUT_RDWR)

    async def _start(self, connection: socket.socket, protocol: ReadingProtocol) -> None:
        with suppress(OSError):  # the other end may be gone already
            connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        try:
            await self._loop.connect_accepted_socket(lambda: protocol, connection)
        except OSError as e:  # the transport closes the socket
            self._log.error("connection_failed", port=self._port.name, reason=str(e) or type(e).__name__)
