"""Inbound peer connections: authenticates the peer, then delivers its frames as messages."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from typing import Any, Protocol, cast

from nodes.tcp.frames import FRAME_MAX, UNDECODABLE, FrameError, FrameParser, frame
from nodes.tcp.listener import HANDSHAKE_S
from nodes.tcp.log import Log
from nodes.tcp.metrics import Metrics
from nodes.tcp.reading import ReadingProtocol
from nodes.tcp.seal import HANDSHAKE_MAX, Acceptor, Opener, RefusedError

FORGED_MAX = 8
"""after so many forged frames in a row the connection is closed"""


class Receiver(Protocol):
    """The node callbacks that an inbound peer connection uses."""

    metrics: Metrics
    log: Log
    replays: bool

    def acceptor(self) -> Acceptor: ...
    def received(self, src: str, payload: bytes) -> None:
        """Deliver a message from ``src``. Raises one of ``UNDECODABLE`` for a payload that is no message."""
        ...


class InboundLinks:
    """The set of inbound peer connections: one authenticated link per peer, plus those still in the handshake."""

    def __init__(self, receiver: Receiver) -> None:
        self.receiver = receiver
        self.strangers: set[Incoming] = set()
        self.links: dict[str, Incoming] = {}

    def __call__(self) -> Incoming:
        return Incoming(self)

    def close(self) -> None:
        for link in [*self.strangers, *self.links.values()]:
            link.abort()


class Incoming(ReadingProtocol):
    """One connection that a peer dialled."""

    def __init__(self, inbound: InboundLinks) -> None:
        self._inbound = inbound
        self._receiver = inbound.receiver
        self._acceptor = inbound.receiver.acceptor()
        self._parser = FrameParser(HANDSHAKE_MAX)
        self._transport: asyncio.Transport
        self._deadline: asyncio.TimerHandle
        self._step: Callable[[bytes], None] = self._hello
        self._opener: Opener
        self._src = ""
        self._forged_in_a_row = 0

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast("asyncio.Transport", transport)
        self._deadline = asyncio.get_running_loop().call_later(
            HANDSHAKE_S, self._refuse, "authentication timed out"
        )
        self._inbound.strangers.add(self)

    def data_received(self, data: bytes) -> None:
        try:
            for body in self._parser.feed(data):
                self._step(body)
        except RefusedError as e:
            self._refuse(str(e))
        except FrameError as e:
            self._refuse(str(e)) if not self._src else self._hang_up(str(e))

    def connection_lost(self, exc: Exception | None) -> None:
        self._deadline.cancel()
        self._inbound.strangers.discard(self)
        if self._inbound.links.get(self._src) is self:
            del self._inbound.links[self._src]
        if self._step == self._proof and not self._src:
            self._step = self._nothing
            self._tell_refusal(
                str(exc)
                if exc
                else "the peer closed the connection during the handshake; it may have a different key"
            )

    def abort(self) -> None:
        self._step = self._nothing
        self._transport.abort()

    def _hello(self, body: bytes) -> None:
        channel = self._transport.get_extra_info("channel")
        self._transport.write(frame(self._acceptor.challenge(body, channel)))
        self._step = self._proof

    def _proof(self, body: bytes) -> None:
        src, self._opener = self._acceptor.admit(body, replays=self._receiver.replays)
        certificate = self._transport.get_extra_info("peercert")
        if certificate is not None and src not in names(certificate):
            raise RefusedError(
                f"the peer's certificate was issued to {', '.join(names(certificate))}, not to {src}"
            )
        self._src = src
        self.authenticated = True
        self._deadline.cancel()
        self._inbound.strangers.discard(self)
        older = self._inbound.links.get(src)
        self._inbound.links[src] = self
        if older is not None:
            older.abort()
        self._receiver.metrics.accepted += 1
        self._parser.limit = FRAME_MAX
        self._counters = self._receiver.metrics.link(src)
        self._step = self._frame

    def _frame(self, body: bytes) -> None:
        opener, counters = self._opener, self._counters
        replayed = opener.replayed
        payload = opener.open(body)
        counters.replayed_frames += opener.replayed - replayed
        if payload is not None:
            counters.received_frames += 1
            counters.received_bytes += len(body) + 4
            self._forged_in_a_row = 0
            try:
                self._receiver.received(self._src, payload)
            except UNDECODABLE as e:
                self._hang_up(f"invalid message: {e}")
        elif opener.replayed == replayed:
            counters.forged_frames += 1
            self._forged_in_a_row += 1
            if self._forged_in_a_row == 1:
                self._receiver.log.warning("frame_forged", peer=self._src, forged=counters.forged_frames)
            if self._forged_in_a_row >= FORGED_MAX:
                self._hang_up(f"{FORGED_MAX} forged frames in a row")

    def _nothing(self, body: bytes) -> None:
        """Discard frames that arrive after the connection was rejected."""

    def _refuse(self, reason: str) -> None:
        self._step = self._nothing
        self._tell_refusal(reason)
        self._transport.abort()

    def _tell_refusal(self, reason: str) -> None:
        self._receiver.metrics.refused += 1
        where = self._transport.get_extra_info("peername")
        self._receiver.log.error(
            "handshake_refused", reason=reason, address=f"{where[0]}:{where[1]}" if where else ""
        )

    def _hang_up(self, reason: str) -> None:
        self._receiver.log.error("link_refused", peer=self._src, reason=reason)
        self.abort()


def names(certificate: dict[str, Any] | None) -> list[str]:
    """Return the DNS names of a certificate that the TLS layer has verified."""
    return [value for kind, value in (certificate or {}).get("subjectAltName", ()) if kind == "DNS"]
