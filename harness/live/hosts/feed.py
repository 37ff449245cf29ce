"""Streams a remote node's ports, trace and exit status from its host, reconnecting when necessary.

The remote end is harness/live/hosts/supervisor.py. Trace lines are written to a local file with timestamps
converted to the local clock. The clock offset is estimated from repeated samples, preferring those with short
round trips.
"""

from __future__ import annotations

import re
import threading
import time
from collections.abc import Callable
from contextlib import closing
from pathlib import Path
from typing import Any

import msgspec
import paramiko

from harness.live.remote.port import Channel, RemoteError

CHUNK = 1 << 18
READINGS = 5
"""how often to read the host's clock before its first trace line"""
READINGS_ALONE = 25
"""how often to read a host's clock if it is measured only once for the whole run"""
READ_AGAIN_S = 1.0
GOOD_ENOUGH = 2.0
"""a reading counts if its round trip took at most this many times the shortest one"""
PAUSE_S = 0.2
BOOT = Path("/proc/sys/kernel/random/boot_id")
LOST_S = 5.0
"""a host that is out of reach for this long is lost, and its node counts as down"""
BEGIN_S = 15.0
"""Seconds beyond ``LOST_S`` for the first answer, as a machine on which many nodes start at once is busy."""


class NodeExit(msgspec.Struct):
    """A node's exit status (None if unknown) and the tail of its log (``words``)."""

    status: int | None
    words: str


class _Line(msgspec.Struct):
    time: int
    kind: str
    data: Any


_CLOCK = re.compile(rb"^c(\d+)\n", re.MULTILINE)
_decode = msgspec.json.Decoder(_Line).decode
_encode = msgspec.json.Encoder().encode


class Offset:
    """The local monotonic clock minus a host's, in ns. ``ahead_ns``: the difference, if already known."""

    def __init__(self, ahead_ns: int | None = None) -> None:
        self.ns = ahead_ns or 0
        self.known = ahead_ns is not None
        """whether ``ns`` is exact, so that the host's clock need not be read again"""
        self._shortest_ns = 0
        self._last = 0

    def reading(self, asked_ns: int, theirs_ns: int, answered_ns: int) -> None:
        trip = answered_ns - asked_ns
        if self.known:
            return
        if not self._shortest_ns or trip <= self._shortest_ns * GOOD_ENOUGH:
            self.ns = (asked_ns + answered_ns) // 2 - theirs_ns
            self._shortest_ns = min(trip, self._shortest_ns or trip)

    def to_local(self, theirs_ns: int) -> int:
        """Convert a host timestamp to the local clock. Successive results never decrease."""
        self._last = max(self._last, theirs_ns + self.ns)
        return self._last


def ahead_ns(channel: Channel) -> int:
    """Measure how far the local monotonic clock is ahead of a host's, using the sample with the shortest round
    trip.

    ``channel`` is connected to ``supervisor.py follow`` on the host. Its errors propagate.
    """
    channel.settimeout(LOST_S)
    with closing(channel):
        return min(_reading(channel) for _ in range(READINGS_ALONE))[1]


def _reading(channel: Channel) -> tuple[int, int]:
    """Sample the host's clock once. Return the round-trip time and the offset (local minus remote), in ns."""
    received = b""
    asked_ns = time.monotonic_ns()
    channel.sendall(b"c")
    while not (clock := _CLOCK.search(received)):
        more = channel.recv(CHUNK)
        if not more:
            raise EOFError
        received += more
    answered_ns = time.monotonic_ns()
    return answered_ns - asked_ns, (asked_ns + answered_ns) // 2 - int(clock[1])


class Feed:
    """A thread that streams events from one remote node process. ``open_at(offset)`` connects at a byte offset of
    its trace.

    The thread calls ``listening(ports)`` when the node has opened its ports. Its last call is either ``ended(end)``
    or ``lost(why)``.
    """

    def __init__(
        self,
        open_at: Callable[[int], Channel],
        trace: Path,
        listening: Callable[[dict[str, int]], None],
        ended: Callable[[NodeExit], None],
        lost: Callable[[str], None],
        ahead_ns: int | None = None,
    ) -> None:
        self._open_at = open_at
        self._trace = trace.open("ab", buffering=0)
        self._listening = listening
        self._ended = ended
        self._lost = lost
        self._offset = Offset(ahead_ns)
        self._read_bytes = 0
        self._closed = False
        self._channel: Channel | None = None
        self._heard = time.monotonic() + BEGIN_S
        self._thread = threading.Thread(target=self._run, daemon=True, name="splitbrain-feed")
        self._thread.start()

    def close(self) -> None:
        """Close the connection and wait for the thread to stop."""
        self._closed = True
        channel = self._channel
        if channel is not None:
            channel.close()
        self._thread.join(LOST_S)

    def _run(self) -> None:
        why = "the connection was closed"
        with self._trace:
            while not self._closed:
                try:
                    self._channel = self._open_at(self._read_bytes)
                    end = self._follow(self._channel)
                except RemoteError as e:
                    why = str(e)
                except (OSError, EOFError, paramiko.SSHException) as e:
                    why = " ".join(str(e).split()) or "the connection was closed"
                else:
                    if end is not None:
                        self._ended(end)
                        return
                if self._closed:
                    return
                if time.monotonic() - self._heard > LOST_S:
                    self._lost(why)
                    return
                time.sleep(PAUSE_S)

    def _follow(self, channel: Channel) -> NodeExit | None:
        """Read events until the node exits; None if disconnected. Raises OSError, EOFError or SSHException."""
        channel.settimeout(READ_AGAIN_S)
        partial, readings = b"", 0
        asked_ns, asking = time.monotonic_ns(), True
        channel.sendall(b"c")
        with closing(channel):
            while True:
                try:
                    data = channel.recv(CHUNK)
                except TimeoutError:
                    data = None
                now_ns = time.monotonic_ns()
                if data is not None:
                    if not data:
                        return None
                    self._heard = time.monotonic()
                    *lines, partial = (partial + data).split(b"\n")
                    for line in lines:
                        if line[:1] == b"c":
                            self._offset.reading(asked_ns, int(line[1:]), now_ns)
                            asking = False
                            readings += 1
                            if readings == READINGS:
                                channel.sendall(b"g")
                        elif (end := self._handle_line(line)) is not None:
                            return end
                elif time.monotonic() - self._heard > LOST_S:
                    return None
                if not asking and (readings < READINGS or now_ns - asked_ns > READ_AGAIN_S * 1e9):
                    asked_ns, asking = time.monotonic_ns(), True
                    channel.sendall(b"c")

    def _handle_line(self, line: bytes) -> NodeExit | None:
        kind, rest = line[:1], line[1:]
        if kind == b"t":
            event = _decode(rest)
            event.time = self._offset.to_local(event.time)
            self._trace.write(_encode(event) + b"\n")
            self._read_bytes += len(rest) + 1
        elif kind == b"b":  # the host's boot id: if it is also ours, both have the same kernel and clock
            self._offset.known |= rest == BOOT.read_bytes().strip()
        elif kind == b"p":
            self._listening(msgspec.json.decode(rest, type=dict[str, int]))
        elif kind == b"x":
            return msgspec.json.decode(rest, type=NodeExit)
        return None
