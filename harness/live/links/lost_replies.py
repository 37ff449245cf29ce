"""Drops replies among the packets that the harness carries, and resets their connections at both ends.

Working on packets needs no proxy in a connection's path, so it also affects pooled connections that are already open.
"""

from __future__ import annotations

import struct
import time
from collections.abc import Callable, Collection
from typing import NamedTuple

from nemeses.port import Link
from nemeses.types.lose_reply import Exchange, ReplyLoss

TCP = 6
SYN, RST, ACK = 0x02, 0x04, 0x10
PUSH_S = 0.05
"""data that a server sends after this much silence counts as a new reply, even without a request"""

End = tuple[bytes, int]
"""an IPv4 address and a port"""


class Segment(NamedTuple):
    """A TCP segment."""

    source: End
    target: End
    seq: int
    ack: int
    flags: int
    data: bytes


def parse(packet: bytes) -> Segment | None:
    """Return the segment in an IPv4 packet; None for other protocols and for fragments."""
    start = 4 * (packet[0] & 0xF)
    if packet[9] != TCP or int.from_bytes(packet[6:8]) & 0x3FFF or len(packet) < start + 20:
        return None
    source, target, seq, ack, offset, flags = struct.unpack_from("!HHIIBB", packet, start)
    data = packet[start + 4 * (offset >> 4) :]
    return Segment((packet[12:16], source), (packet[16:20], target), seq, ack, flags, data)


def reset(source: End, target: End, seq: int) -> bytes:
    """Return an IPv4 packet that resets a connection whose ``target`` expects the sequence number ``seq``."""
    addresses = source[0] + target[0]
    tcp = struct.pack("!HHIIBBH", source[1], target[1], seq, 0, 5 << 4, RST, 0)
    tcp += _checksum(addresses + struct.pack("!HH", TCP, 20) + tcp) + b"\0\0"
    ip = struct.pack("!BBHIBB", 0x45, 0, 40, 0, 64, TCP)
    return ip + _checksum(ip + addresses) + addresses + tcp


def _checksum(data: bytes) -> bytes:
    """Return the Internet checksum (RFC 1071) of an even number of bytes."""
    return (-int.from_bytes(data) % 0xFFFF).to_bytes(2)


class _Connection:
    def __init__(self, server: End, link: Link) -> None:
        self.server = server
        self.exchange = Exchange(link)
        self.replied_at = 0.0
        self.is_reset = False


class LostReplies:
    """Follows the TCP connections between nodes while any of ``losses`` is active."""

    def __init__(self) -> None:
        self.losses: list[ReplyLoss] = []
        self.listening: dict[str, Collection[int]] = {}
        """node -> the ports at which it listened when the latest loss began"""
        self.is_spared: Callable[[Link], bool] = lambda _: False
        """says whether the replies on a link must arrive for now"""
        self._connections: dict[frozenset[End], _Connection] = {}

    def remove(self, loss: ReplyLoss) -> None:
        self.losses.remove(loss)
        if not self.losses:
            self._connections.clear()

    def instead(self, link: Link, packet: bytes) -> list[tuple[Link, bytes]] | None:
        """Return the packets to deliver in place of one on ``link``, each with its link; None if it may pass."""
        segment = parse(packet) if self.losses else None
        if segment is None or segment.flags & RST:
            return None
        connection = self._connection(link, segment)
        back = (link[::-1], reset(segment.target, segment.source, segment.ack))
        if connection.is_reset:  # this end has missed its reset
            return [back]
        if not segment.data:
            return None
        exchange, now = connection.exchange, time.monotonic()
        if segment.source != connection.server:
            exchange.asked(segment.data)
            return None
        is_new = not exchange.is_answered or now - connection.replied_at > PUSH_S
        exchange.is_answered, connection.replied_at = True, now
        if not is_new or self.is_spared(link):
            return None
        if not any(loss.drops(exchange, segment.data) for loss in self.losses):
            return None
        connection.is_reset = True
        return [(link, reset(segment.source, segment.target, segment.seq)), back]

    def _connection(self, link: Link, segment: Segment) -> _Connection:
        """Find a segment's connection. If it was opened before the fault, the server is the end that listens."""
        ends = frozenset((segment.source, segment.target))
        opens = segment.flags & (SYN | ACK) == SYN
        if opens or ends not in self._connections:
            to_server = opens or self._rank(link[1], segment.target) < self._rank(link[0], segment.source)
            server = (segment.target, link[::-1]) if to_server else (segment.source, link)
            self._connections[ends] = _Connection(*server)
        return self._connections[ends]

    def _rank(self, node: str, end: End) -> tuple[bool, int]:
        """Sort a server before its client. The lower port decides if the server has stopped listening."""
        return end[1] not in self.listening.get(node, ()), end[1]
