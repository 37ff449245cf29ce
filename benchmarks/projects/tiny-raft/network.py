"""A node's sockets. Clients send one JSON object per line over TCP, and peers send one per datagram."""

import json
import selectors
import socket
import sys
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from typing import Any

CLIENT_PORT, PEER_PORT = 9000, 9001
ERRORS_MAX = 12
"""A node gives up after so many unexpected errors on its sockets."""

Message = dict[str, Any]
Reply = Callable[[Message], None]


class Network:
    """Calls ``on_request(request, reply)`` and ``on_message(peer, message)``."""

    def __init__(
        self,
        address: str,
        on_request: Callable[[Message, Reply], None],
        on_message: Callable[[str, Message], None],
    ) -> None:
        self._on_request = on_request
        self._on_message = on_message
        self._errors = 0
        self._received: dict[socket.socket, bytes] = {}
        self._unsent: dict[socket.socket, bytes] = {}
        self._peers = socket.socket(type=socket.SOCK_DGRAM)
        self._peers.bind((address, PEER_PORT))
        self._peers.setblocking(False)
        self._listener = socket.create_server((address, CLIENT_PORT))
        self._selector = selectors.DefaultSelector()
        self._selector.register(self._peers, selectors.EVENT_READ, self._receive)
        self._selector.register(self._listener, selectors.EVENT_READ, self._accept)

    def poll(self, timeout_s: float) -> None:
        """Wait for input, and then handle all that has arrived."""
        ready = self._selector.select(max(0.0, timeout_s)) or self._selector.select(0)
        for key, _ in ready:
            key.data()
        for client in list(self._unsent):
            self._write(client)

    def send(self, peer: str, message: Message) -> None:
        """Send a datagram, which may be lost."""
        with suppress(OSError):
            self._peers.sendto(json.dumps(message).encode(), (peer, PEER_PORT))

    def _receive(self) -> None:
        while True:
            try:
                data, (peer, _) = self._peers.recvfrom(1 << 16)
            except BlockingIOError:
                return
            self._on_message(peer, json.loads(data))

    def _accept(self) -> None:
        client, _ = self._listener.accept()
        client.setblocking(False)
        self._received[client] = b""
        self._selector.register(client, selectors.EVENT_READ, partial(self._read, client))

    def _read(self, client: socket.socket) -> None:
        if client not in self._received:
            return
        data = b""
        try:
            data = client.recv(1 << 16)
        except ConnectionError:
            pass
        except OSError as error:
            self._count(error)
        if not data:
            self._close(client)
            return
        *lines, self._received[client] = (self._received[client] + data).split(b"\n")
        for line in lines:
            self._on_request(json.loads(line), partial(self._reply, client))

    def _reply(self, client: socket.socket, reply: Message) -> None:
        if client in self._received:
            self._unsent[client] = self._unsent.get(client, b"") + json.dumps(reply).encode() + b"\n"
            self._write(client)

    def _write(self, client: socket.socket) -> None:
        data = self._unsent.pop(client)
        try:
            data = data[client.send(data) :]
        except BlockingIOError:
            pass
        except OSError:
            self._close(client)
            return
        if data:
            self._unsent[client] = data

    def _count(self, error: OSError) -> None:
        self._errors += 1
        print(f"socket error {self._errors}: {error}", file=sys.stderr)
        if self._errors >= ERRORS_MAX:
            raise RuntimeError("too many socket errors")

    def _close(self, client: socket.socket) -> None:
        del self._received[client]
        self._unsent.pop(client, None)
        self._selector.unregister(client)
        client.close()
