"""A client's end of the client port (guarded.py), without I/O."""

from __future__ import annotations

import os
from collections.abc import Callable

from nodes.lines import LineParser
from nodes.tcp.frames import FrameError, FrameParser, frame
from nodes.tcp.guarded import PIECE_MAX
from nodes.tcp.seal import NONCE_BYTES, Channel, Dialler, Opener, RefusedError, Sealer, derive
from nodes.tcp.settings import CLUSTER

RESPONSE_MAX = 128 << 20


class ClientSession:
    """One connection of a client that holds the cluster's secret.

    ``write`` sends bytes to the node. ``channel`` describes the connection, whose TLS is the caller's job.
    """

    def __init__(
        self,
        secret: bytes,
        write: Callable[[bytes], object],
        cluster: str = CLUSTER,
        channel: Channel | None = None,
    ) -> None:
        self._write = write
        self._channel = channel or Channel()
        self._dialler = Dialler(derive(secret), cluster, "client", "", os.urandom(NONCE_BYTES))
        self._frames = FrameParser()
        self._lines = LineParser(RESPONSE_MAX)
        self._early: list[bytes] = []
        """what was sent before the node's challenge arrived"""
        self._sealer: Sealer | None = None
        self._opener: Opener
        write(frame(self._dialler.hello()))

    def send(self, lines: bytes) -> None:
        """Send requests, each of which ends with a newline, once the node has proved that it holds the secret."""
        if self._sealer is None:
            self._early.append(lines)
            return
        seal = frame if self._channel.certificate else self._sealer.seal
        for at in range(0, len(lines), PIECE_MAX):
            self._write(seal(lines[at : at + PIECE_MAX]))

    def feed(self, data: bytes) -> list[bytes]:
        """Return the responses that ``data`` completes. Raises RefusedError."""
        if self._sealer is None or not self._channel.certificate:
            try:
                data = b"".join(map(self._open, self._frames.feed(data)))
            except FrameError as e:  # a node gives its reason in a line of JSON
                raise RefusedError(f"the node rejected this client: {data[:200]!r}") from e
        return [line for line in self._lines.feed(data) if line is not None]

    def _open(self, body: bytes) -> bytes:
        if self._sealer is not None:
            if (payload := self._opener.open_next(body)) is None:
                raise RefusedError("a response was altered in transit")
            return payload
        proof, self._sealer = self._dialler.prove(body, self._channel)
        self._opener = self._dialler.opener()
        self._write(frame(proof))
        while self._early:
            self.send(self._early.pop(0))
        return b""
