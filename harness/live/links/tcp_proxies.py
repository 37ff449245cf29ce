"""The network of nodes with TCP links: a proxy on each directed link, in user space, without root.

Nodes connect to the proxies instead of to each other. A proxy splits the stream into frames (nodes/tcp/frames.py)
and treats each like a packet. During a partition it drops frames but keeps the connection open; link faults delay,
drop, duplicate, reorder, corrupt or throttle them. Nodes must detect corruption themselves.

The first two frames of a connection are its handshake. They are subject to partitions and delays, but exempt from
random loss, duplication and reordering. The handshake reply, the only traffic in the reverse direction, is always
delivered.

With ``half_open``, a node is never told that its peer has closed a connection, as if the peer's machine had vanished.
"""

from __future__ import annotations

import asyncio
import socket
from collections.abc import Callable
from functools import partial
from typing import cast

from harness.live.links.stdio_network import Latency
from harness.live.links.wires import US, Wire, Wires, apply_rules, arrivals, damaged
from harness.planning.random_streams import Streams
from nemeses.port import Link
from nodes.tcp.frames import FrameError, FrameParser, frame

HANDSHAKE_FRAMES = 2
HIGH_WATER = 1 << 20
"""A proxy has two connections: the near end to the node that dials, the far end to the node that is dialled. While
more bytes than this wait to be sent to the far end, nothing is read from the near end."""
HOST = "127.0.0.1"
IP_MINTTL, TTL_MAX = 21, 255
"""With this socket option, Linux drops the segments that have a lower time to live. Nodes send with the usual 64."""

Address = tuple[str, int]


class LinkProxies(Wires):
    """One TCP proxy for each ordered pair of ``nodes``. ``arrived(node)`` is called for each frame delivered.

    The proxies bind to ``listen_on``, and nodes connect to them at ``dialled_at``.
    """

    def __init__(
        self,
        nodes: tuple[str, ...],
        streams: Streams,
        listen_on: str = HOST,
        dialled_at: str = HOST,
        *,
        half_open: bool = False,
    ) -> None:
        super().__init__(streams)
        self.nodes = nodes
        self.half_open = half_open
        self._silenced: list[asyncio.Transport] = []
        self._listen_on = listen_on
        self._dialled_at = dialled_at
        self.latency = Latency()
        self.arrived: Callable[[str], None] = lambda _: None
        self._servers: dict[Link, asyncio.Server] = {}
        self._targets: dict[str, Address] = {}
        self.near_ends: dict[Link, set[NearEnd]] = {}

    async def open(self) -> None:
        """Start to listen, before any node starts."""
        loop = asyncio.get_running_loop()
        for link in [(src, dst) for src in self.nodes for dst in self.nodes if src != dst]:
            self.near_ends[link] = set()
            wire = self.wire(link)
            self._servers[link] = await loop.create_server(partial(NearEnd, self, wire), self._listen_on, 0)

    def close(self) -> None:
        self.half_open = False
        for link, server in self._servers.items():
            server.close()
            for end in list(self.near_ends[link]):
                end.abort()
        for transport in self._silenced:
            transport.abort()

    def silence(self, transport: asyncio.Transport) -> None:
        """Keep a connection open until the run ends, but let the kernel acknowledge nothing more on it."""
        if transport.is_closing():
            return
        transport.get_extra_info("socket").setsockopt(socket.IPPROTO_IP, IP_MINTTL, TTL_MAX)
        transport.pause_reading()
        self._silenced.append(transport)

    def address_book(self, node: str) -> dict[str, Address]:
        """Return the address at which ``node`` dials each of the others."""
        return {
            dst: (self._dialled_at, server.sockets[0].getsockname()[1])
            for (src, dst), server in self._servers.items()
            if src == node
        }

    def listens(self, node: str, address: Address) -> None:
        """Record the address at which ``node`` now accepts peer connections."""
        self._targets[node] = address

    def gone(self, node: str) -> None:
        self._targets.pop(node, None)

    def target(self, node: str) -> Address | None:
        return self._targets.get(node)

    async def dial(self, wire: Wire, make: Callable[[], FarEnd]) -> asyncio.Transport:
        """Connect to the link's destination node. Raises OSError."""
        address = self.target(wire.dst)
        if address is None:
            raise ConnectionRefusedError
        transport, _ = await asyncio.get_running_loop().create_connection(make, *address)
        return transport

    def mended(self, wire: Wire) -> None:
        """When a partition heals, close the connections whose handshake it dropped, so that the nodes reconnect."""
        for end in list(self.near_ends[wire.src, wire.dst]):
            if end.handshake_dropped:
                end.abort()


class NearEnd(asyncio.Protocol):
    """The proxy's inbound connection, from the sending node."""

    def __init__(self, proxies: LinkProxies, wire: Wire) -> None:
        self._proxies = proxies
        self._wire = wire
        self._loop = asyncio.get_running_loop()
        self._parser = FrameParser()
        self._transport: asyncio.Transport
        self._far: asyncio.Transport | None = None
        self._dialling: asyncio.Task[None] | None = None
        self._seen = 0
        self._early: list[bytes] = []
        """frames that arrived while the far end was being dialled"""
        self._handshake_in_flight = 0
        self._held: list[bytes] = []
        """frames that are due, but must not overtake a delayed frame of the handshake"""
        self.handshake_dropped = False
        """whether a cut has dropped a frame of this connection's handshake"""

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast("asyncio.Transport", transport)
        self._proxies.near_ends[self._wire.src, self._wire.dst].add(self)
        self._dialling = self._loop.create_task(self._dial())

    def data_received(self, data: bytes) -> None:
        wire = self._wire
        try:
            bodies = list(self._parser.feed(data))
        except FrameError:
            self.abort()
            return
        latency = self._proxies.latency
        connecting = self._seen < HANDSHAKE_FRAMES or self._handshake_in_flight or self._early
        if wire.cuts or wire.rules or latency.mean_us or connecting:
            for body in bodies:
                self._forward(frame(body))
        elif bodies:
            self._arrive(b"".join(map(frame, bodies)), len(bodies))

    def connection_lost(self, exc: Exception | None) -> None:
        del exc
        self._proxies.near_ends[self._wire.src, self._wire.dst].discard(self)
        if self._dialling is not None:
            self._dialling.cancel()
        if self._far is not None and self._proxies.half_open:
            self._proxies.silence(self._far)
        elif self._far is not None:
            self._far.close()

    def far_end_lost(self) -> None:
        if self._proxies.half_open:
            self._proxies.silence(self._transport)
        else:
            self.abort()

    def pause(self) -> None:
        self._transport.pause_reading()

    def resume(self) -> None:
        self._transport.resume_reading()

    def returned(self, data: bytes) -> None:
        """Forward data from the destination node back to the sender."""
        self._transport.write(data)

    def abort(self) -> None:
        self._transport.abort()

    async def _dial(self) -> None:
        try:
            transport = await self._proxies.dial(self._wire, lambda: FarEnd(self))
        except OSError:
            if self._wire.cuts:
                # Keep the sender's connection open: during a partition it must not learn that its peer is down.
                self.handshake_dropped = True
            else:
                self.abort()
            return
        self._far = transport
        early, self._early = self._early, []
        if early:
            self._arrive(b"".join(early), len(early))

    def _forward(self, data: bytes) -> None:
        """Apply the link's latency and rules to one frame."""
        wire, proxies = self._wire, self._proxies
        handshake = self._seen < HANDSHAKE_FRAMES
        self._seen += 1
        delay = proxies.latency.draw(wire.stream) if proxies.latency.mean_us else 0
        if handshake:
            delay += sum(rule.delay_us for rule in wire.rules)
            self._handshake_in_flight += 1
            self._plan(data, delay, handshake=True)
            return
        delay, copies, corrupt = apply_rules(wire, delay, len(data), int(self._loop.time() * US))
        if corrupt:
            data = damaged(wire, data, 4)  # the length prefix stays intact
        for after in arrivals(wire, delay, copies):
            self._plan(data, after)

    def _plan(self, data: bytes, delay_us: int, *, handshake: bool = False) -> None:
        self._proxies.in_flight += 1
        if delay_us > 0:
            self._wire.delay(delay_us / US, partial(self._land, data, handshake=handshake))
        else:
            self._land(data, handshake=handshake)

    def _land(self, data: bytes, *, handshake: bool = False) -> None:
        if self._handshake_in_flight and not handshake:
            self._held.append(data)
            return
        self._proxies.in_flight -= 1
        self._arrive(data, 1, handshake=handshake)
        if handshake:
            self._handshake_in_flight -= 1
            held, self._held = self._held, []
            for waiting in held:
                self._land(waiting)

    def _arrive(self, data: bytes, frames: int, *, handshake: bool = False) -> None:
        wire = self._wire
        if wire.cuts:
            wire.count.refused += frames
            self.handshake_dropped = self.handshake_dropped or handshake
        elif self._transport.is_closing():
            pass  # the connection was closed while the frame was delayed, so the frame is lost
        elif self._far is None:
            self._early.append(data)
        else:
            wire.count.delivered += frames
            self._proxies.delivered_bytes += len(data)
            self._far.write(data)
            for _ in range(frames):
                self._proxies.arrived(wire.dst)


class FarEnd(asyncio.Protocol):
    """The proxy's outbound connection, to the destination node."""

    def __init__(self, near: NearEnd) -> None:
        self._near = near

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        cast("asyncio.Transport", transport).set_write_buffer_limits(HIGH_WATER)

    def data_received(self, data: bytes) -> None:
        self._near.returned(data)

    def connection_lost(self, exc: Exception | None) -> None:
        del exc
        self._near.far_end_lost()

    def pause_writing(self) -> None:
        self._near.pause()

    def resume_writing(self) -> None:
        self._near.resume()
