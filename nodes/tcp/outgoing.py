"""An outgoing link to a peer: connects, authenticates, sends, and reconnects on failure.

Messages wait in a bounded queue while connecting or under backpressure; any overflow is dropped and counted.
Queued frames are sent in one write per event-loop iteration.
"""

from __future__ import annotations

import asyncio
import os
import socket
import ssl
from collections import deque
from collections.abc import Callable
from typing import cast

from nodes.tcp.frames import FrameError, FrameParser, frame
from nodes.tcp.log import Log
from nodes.tcp.metrics import LinkCounters
from nodes.tcp.reading import ReadingProtocol
from nodes.tcp.seal import HANDSHAKE_MAX, NEEDS_TLS, NONCE_BYTES, PAYLOAD_MAX, Dialler, RefusedError, Sealer
from nodes.tcp.settings import Address
from nodes.tcp.tls import Encryption, Layer

QUEUE_BYTES_MAX = 8 << 20
"""while this many bytes wait for a peer, further messages are lost. The largest message does not count, or it would
displace those that a protocol sends along with it, at every attempt
"""
WRITE_HIGH = 1 << 20
"""while the transport has more unsent bytes than this, further messages wait in the queue"""
DIAL_S = 1.0
"""the time limit for connecting, and again for each handshake"""
BACKOFF_S_MIN = 0.02
BACKOFF_S_MAX = 0.5
TROUBLES_MAX = 8
ABANDON_S = 60.0
"""how long a link that may be abandoned keeps dialling after the last message for its peer"""
UNACKNOWLEDGED_MS = 2_000
"""a connection is closed after its peer's kernel has acknowledged nothing for this long. So a new one works soon
after a partition, while the old one would still wait for its next retransmission
"""


class Outgoing:
    """An outgoing link to one peer. ``make_dialler(nonce)`` creates the initiating side of the handshake.

    ``address()`` is called before each connection attempt, since the peer may have moved. The callback raises
    ValueError if the address is unknown. If ``abandoned`` is given, the link ends once its peer is unreachable and
    has had no message for ``ABANDON_S``, and calls it with the peer's name.
    """

    def __init__(
        self,
        peer: str,
        address: Callable[[], Address],
        make_dialler: Callable[[bytes], Dialler],
        tls: Encryption | None,
        counters: LinkCounters,
        log: Log,
        abandoned: Callable[[str], None] | None = None,
    ) -> None:
        self.peer = peer
        self._abandoned = abandoned
        self._used = False
        """whether a message was sent since the last failed attempt to connect"""
        self._address = address
        self._make_dialler = make_dialler
        self._tls = tls
        self._counters = counters
        self._log = log
        self._queue: list[bytes] = []
        self._queue_bytes = self._largest_bytes = 0
        self._down = False
        """whether the last attempt to connect failed; until one succeeds, messages are lost"""
        self._troubles: deque[str] = deque(maxlen=TROUBLES_MAX)
        """the latest reasons that were logged since the link was last up"""
        self._wire: _Wire | None = None
        self._task: asyncio.Task[None] | None = None

    def open(self) -> None:
        """Start the task that keeps the link connected, unless it runs: two would evict each other's connections."""
        self._task = self._task or asyncio.get_running_loop().create_task(self._keep())

    def send(self, payload: bytes) -> None:
        """Queue a message; ``flush`` sends it."""
        self._used = True
        if len(payload) > PAYLOAD_MAX:  # the peer would close the link, with everything behind this message
            self._counters.lost_frames += 1
            self._log.error("message_too_large", peer=self.peer, bytes=len(payload))
            return
        if self._down or self._queue_bytes - self._largest_bytes >= QUEUE_BYTES_MAX:
            self._counters.lost_frames += 1
            return
        self._queue.append(payload)
        self._queue_bytes += len(payload)
        self._largest_bytes = max(self._largest_bytes, len(payload))

    def flush(self) -> None:
        wire = self._wire
        if wire is not None and self._queue and not wire.paused:
            seal = wire.sealer.seal
            data = b"".join([seal(payload) for payload in self._queue])
            self._counters.sent_frames += len(self._queue)
            self._counters.sent_bytes += len(data)
            self._clear_queue()
            wire.transport.write(data)
        self._counters.queue_frames = len(self._queue)
        self._counters.queue_bytes = self._queue_bytes

    @property
    def idle(self) -> bool:
        """Whether all queued data have been sent, or there is no connection."""
        wire = self._wire
        return wire is None or (not self._queue and not wire.transport.get_write_buffer_size())

    async def close(self) -> None:
        if self._task is not None:
            self._task.cancel()
            await asyncio.gather(self._task, return_exceptions=True)
        if self._wire is not None:
            self._wire.transport.close()

    async def _keep(self) -> None:
        backoff, clock = BACKOFF_S_MIN, asyncio.get_running_loop().time
        used_at = clock()
        while True:
            try:
                wire = await self._dial()
            except (OSError, ValueError, RefusedError, FrameError) as e:
                self._lose_queue()
                self._down = True
                self._trouble(e)
                if self._used:
                    self._used, used_at = False, clock()
                elif self._abandoned is not None and clock() - used_at >= ABANDON_S:
                    self._log.info("link_abandoned", peer=self.peer)
                    self._abandoned(self.peer)
                    return
                await asyncio.sleep(backoff)
                backoff = min(2 * backoff, BACKOFF_S_MAX)
                continue
            backoff = BACKOFF_S_MIN
            self._down = False
            self._troubles.clear()
            self._counters.connections += 1
            self._log.info("link_up", peer=self.peer)
            if not wire.ended.done():
                self._wire = wire
            self.flush()
            await wire.ended
            self._log.info("link_down", peer=self.peer)

    async def _dial(self) -> _Wire:
        """Connect and authenticate."""
        self._counters.dials += 1
        where = self._address()
        wire, tls = _Wire(self, self._make_dialler(os.urandom(NONCE_BYTES))), self._tls
        layer = Layer(tls, wire, self.peer) if tls is not None else None
        async with asyncio.timeout(DIAL_S):
            await asyncio.get_running_loop().create_connection(lambda: layer or wire, *where)
        try:
            async with asyncio.timeout(DIAL_S if layer is None else 2 * DIAL_S):
                await wire.ready
        except ConnectionError as e:
            if layer is None or layer.encrypted:
                raise
            raise ConnectionError(f"the peer hung up before TLS began; if it has no TLS, {NEEDS_TLS}") from e
        except BaseException:
            wire.transport.abort()
            raise
        return wire

    def _trouble(self, error: Exception) -> None:
        """Log a connection error, unless it repeats a recent one."""
        reason = str(error) or "timed out"
        refused = isinstance(error, RefusedError | ssl.SSLError)
        self._counters.refusals += refused
        if reason not in self._troubles:
            self._troubles.append(reason)
            say = self._log.error if refused else self._log.warning
            say("peer_refused" if refused else "peer_unreachable", peer=self.peer, reason=reason)

    def _lose_queue(self) -> None:
        self._counters.lost_frames += len(self._queue)
        self._clear_queue()

    def _clear_queue(self) -> None:
        self._queue = []
        self._queue_bytes = self._largest_bytes = 0

    def resumed(self) -> None:
        """Flush the queue once backpressure has ended."""
        self.flush()

    def lost(self, wire: _Wire) -> None:
        """Forget a connection that has ended, so that nothing more is written to it."""
        if self._wire is wire:
            self._wire = None


class _Wire(ReadingProtocol):
    """One TCP connection to a peer. The future ``ready`` resolves after the handshake, ``ended`` on disconnect."""

    def __init__(self, link: Outgoing, dialler: Dialler) -> None:
        loop = asyncio.get_running_loop()
        self.ready: asyncio.Future[None] = loop.create_future()
        self.ended: asyncio.Future[None] = loop.create_future()
        self.transport: asyncio.Transport
        self.sealer: Sealer
        self.paused = False
        self._link = link
        self._dialler = dialler
        self._parser = FrameParser(HANDSHAKE_MAX)

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self.transport = wire = cast("asyncio.Transport", transport)
        wire.set_write_buffer_limits(WRITE_HIGH)
        give_up_unacknowledged(wire)
        wire.write(frame(self._dialler.hello()))

    def data_received(self, data: bytes) -> None:
        if self.ready.done():
            return  # a peer sends nothing after the handshake
        try:
            for body in self._parser.feed(data):
                proof, self.sealer = self._dialler.prove(body, self.transport.get_extra_info("channel"))
                self.transport.write(frame(proof))
                self.ready.set_result(None)
                return
        except (RefusedError, FrameError) as e:
            self._fail(e)

    def connection_lost(self, exc: Exception | None) -> None:
        if not self.ready.done():
            self._fail(exc or ConnectionResetError("the peer closed the connection during the handshake"))
        self._link.lost(self)
        if not self.ended.done():
            self.ended.set_result(None)

    def _fail(self, error: Exception) -> None:
        self.ready.set_exception(error)
        self.ready.exception()  # mark it as retrieved, in case _dial has already timed out

    def pause_writing(self) -> None:
        self.paused = True

    def resume_writing(self) -> None:
        self.paused = False
        if self.ready.done():
            self._link.resumed()


def give_up_unacknowledged(transport: asyncio.Transport) -> None:
    connection = transport.get_extra_info("socket")
    if connection is not None and hasattr(socket, "TCP_USER_TIMEOUT"):
        connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT, UNACKNOWLEDGED_MS)
