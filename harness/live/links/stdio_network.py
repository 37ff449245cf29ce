"""The network of nodes that speak over stdio: the harness carries every message between them.

Partitions are checked on arrival, so messages in flight are lost too. Link faults can drop, delay, reorder and
duplicate messages, as in simulation.
"""

from __future__ import annotations

import asyncio
import math
from collections.abc import Callable
from functools import partial
from typing import Literal

import msgspec

from harness.live.links.wires import US, Wire, Wires, apply_rules, arrivals
from harness.planning.random_streams import Stream, Streams


class Latency(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """The base one-way latency that the harness adds to every link between nodes, in microseconds.

    ``dist``: ``constant`` (always the mean), ``uniform`` (between min and 2 * mean - min), or ``exponential`` (min
    plus an exponentially distributed part, whose mean is mean - min).
    """

    dist: Literal["constant", "uniform", "exponential"] = "constant"
    mean_us: int = 0
    min_us: int = 0

    def __post_init__(self) -> None:
        if not 0 <= self.min_us <= self.mean_us:
            raise ValueError("expected 0 <= min_us <= mean_us")

    def draw(self, stream: Stream) -> int:
        """Draw one delay in microseconds."""
        spread = self.mean_us - self.min_us
        if self.dist == "constant" or not spread:
            return self.mean_us
        if self.dist == "uniform":
            return self.min_us + stream.below(2 * spread + 1)
        return self.min_us + int(-math.log((stream.bits() + 1) / 2**64) * spread)


class Network(Wires):
    """A network that relays JSON lines between nodes by calling ``deliver(node, line)``.

    Lines have no checksum, so a corruption fault drops the line instead of altering it.
    """

    def __init__(self, latency: Latency, streams: Streams, deliver: Callable[[str, bytes], None]) -> None:
        super().__init__(streams)
        self._latency = latency
        self._deliver = deliver
        self._loop = asyncio.get_running_loop()

    def send(self, src: str, dst: str, line: bytes) -> None:
        wire = self.wire((src, dst))
        delay = self._latency.draw(wire.stream) if self._latency.mean_us else 0
        copies = 1
        if wire.rules:
            delay, copies, corrupt = apply_rules(wire, delay, len(line), int(self._loop.time() * US))
            if corrupt:
                return
        for after in arrivals(wire, delay, copies):
            if after:
                self.in_flight += 1
                wire.delay(after / US, partial(self._land, wire, line))
            else:
                self._arrive(wire, line)

    def _land(self, wire: Wire, line: bytes) -> None:
        self.in_flight -= 1
        self._arrive(wire, line)

    def _arrive(self, wire: Wire, line: bytes) -> None:
        if wire.cuts:
            wire.count.refused += 1
        else:
            wire.count.delivered += 1
            self.delivered_bytes += len(line)
            self._deliver(wire.dst, line)
