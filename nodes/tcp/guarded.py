"""The authenticated client port: clients must prove that they hold the cluster key.

It carries the same JSON lines as ``clients.py``, inside authenticated frames. The handshake is that of peer links
(seal.py), with "" as the destination name. A rejected client gets the reason as one line of JSON. Each direction
has its own MAC key. Inside TLS, to which the handshake is bound, MACs would add nothing: the client's frames hold
only the lines, and the node's lines are not framed.

A client with an *identity* begins its name with ``key:FINGERPRINT:``, and holds only a key that is derived from the
cluster's for that fingerprint. Since every node could derive that too, its first frame is a credential whose hash is
the fingerprint. This needs TLS. The client may then use only names that begin in the same way.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from hashlib import blake2b

import msgspec

from nodes.kernel import ABORT, error
from nodes.sessions import identity_of
from nodes.tcp.clients import LINE_MAX, Connection, RequestHandler
from nodes.tcp.frames import FrameError, FrameParser, frame
from nodes.tcp.listener import HANDSHAKE_S
from nodes.tcp.log import Log
from nodes.tcp.seal import HANDSHAKE_MAX, Acceptor, Opener, RefusedError, Sealer
from nodes.tcp.tls import CLIENT_HELLO

PIECE_MAX = 1 << 20
"""the most bytes of output in one frame"""


class GuardedConnection(Connection):
    authenticated = False

    def __init__(self, handler: RequestHandler, node: str, acceptor: Acceptor, log: Log) -> None:
        super().__init__(handler, node)
        self._acceptor = acceptor
        self._log = log
        self._parser = FrameParser(HANDSHAKE_MAX)
        self._step: Callable[[bytes], None] = self._hello
        self._deadline: asyncio.TimerHandle
        self._opener: Opener
        self._sealer: Sealer
        self._encrypted = False

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        super().connection_made(transport)
        self._deadline = asyncio.get_running_loop().call_later(
            HANDSHAKE_S, self._refuse, "authentication timed out"
        )

    def connection_lost(self, exc: Exception | None) -> None:
        self._deadline.cancel()
        super().connection_lost(exc)

    def data_received(self, data: bytes) -> None:
        try:
            for body in self._parser.feed(data):
                if not self._transport.is_closing():
                    self._step(body)
        except RefusedError as e:
            self._refuse(str(e))
        except FrameError:
            if self._step == self._hello and data.startswith(CLIENT_HELLO):  # ask.py then tries without TLS
                self._hang_up("this node runs without TLS")
            else:
                self._refuse("this port serves only clients that authenticate with the cluster's key")

    def _hello(self, body: bytes) -> None:
        channel = self._transport.get_extra_info("channel")
        self._encrypted = bool(channel and channel.certificate)
        self._transport.write(frame(self._acceptor.challenge(body, channel)))
        self._step = self._proof

    def _proof(self, body: bytes) -> None:
        name, self._opener = self._acceptor.admit(body)
        self._sealer = self._acceptor.sealer()
        self.identity = identity_of(name)
        if self.identity:
            self._step = self._credential
        else:
            self._admit()

    def _credential(self, body: bytes) -> None:
        if not self._encrypted or blake2b(body, digest_size=32).hexdigest() != self.identity:
            raise RefusedError("an identity needs its own credential, and TLS")
        self._admit()

    def _admit(self) -> None:
        self.authenticated = True
        self._deadline.cancel()
        self._parser.limit = LINE_MAX + HANDSHAKE_MAX
        self._step = super().data_received if self._encrypted else self._frame

    def _frame(self, body: bytes) -> None:
        lines = self._opener.open_next(body)
        if lines is None:
            raise RefusedError("a frame was altered, dropped, repeated or reordered in transit")
        super().data_received(lines)

    def _write(self, data: bytes) -> None:
        for at in range(0, len(data), PIECE_MAX):
            piece = data[at : at + PIECE_MAX]
            super()._write(piece if self._encrypted else self._sealer.seal(piece))

    def _refuse(self, reason: str) -> None:
        where = self._transport.get_extra_info("peername")
        self._log.error("client_refused", reason=reason, address=f"{where[0]}:{where[1]}" if where else "")
        self._handler.metrics.refused += 1
        self._hang_up(reason)

    def _hang_up(self, reason: str) -> None:
        if not (self._encrypted and self.authenticated):  # the client would take it for a response
            super()._write(msgspec.json.encode(error(ABORT, reason)) + b"\n")
        self._transport.close()
