"""Per-link state shared by all real network transports: partitions (cuts), fault rules and message counters."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterable, Iterator
from typing import NamedTuple

from harness.planning.random_streams import Stream, Streams
from nemeses.port import Link, LinkCount, LinkRule

US = 1_000_000


class Wire:
    """One directed link."""

    __slots__ = ("_queued", "busy_until_us", "count", "cuts", "dst", "rules", "src", "stream")

    def __init__(self, src: str, dst: str, stream: Stream) -> None:
        self.src = src
        self.dst = dst
        self.stream = stream
        self.count = LinkCount()
        self.cuts = 0
        self.rules: tuple[LinkRule, ...] = ()
        self.busy_until_us = 0
        """under a limited rate: when the last frame that was sent so far will have passed the link"""
        self._queued: dict[asyncio.TimerHandle, Callable[[], None]] = {}
        """frames that wait on a throttled link, oldest first: timer -> delivery"""

    @property
    def throttled(self) -> bool:
        return any(rule.rate_bytes_s for rule in self.rules)

    def delay(self, seconds: float, deliver: Callable[[], None]) -> None:
        """Call ``deliver`` after ``seconds``. ``drain`` may call it sooner."""

        def land() -> None:
            self._queued.pop(timer, None)
            deliver()

        timer = asyncio.get_running_loop().call_later(seconds, land)
        if self.throttled:
            self._queued[timer] = deliver

    def drain(self) -> None:
        """Empty the queue of a link that is no longer throttled, so that a healed fault delays nothing.

        Unlike in simulation, the queued frames also skip any latency and any delay from other faults.
        """
        queued, self._queued, self.busy_until_us = self._queued, {}, 0
        for timer, deliver in queued.items():
            timer.cancel()
            asyncio.get_running_loop().call_soon(deliver)


class Delivery(NamedTuple):
    """What a link's rules do to one frame: by how much it is delayed, how many copies arrive, whether it is
    damaged.
    """

    delay_us: int
    copies: int
    corrupt: bool


class Wires:
    """The state of all links, created on first use. ``cut`` and ``shape`` return a handle that ``release`` takes
    to undo them.
    """

    def __init__(self, streams: Streams) -> None:
        self.in_flight = 0
        """frames that are delayed and have not arrived yet"""
        self.delivered_bytes = 0
        self._streams = streams
        self._wires: dict[Link, Wire] = {}
        self._handles: dict[int, tuple[list[Wire], LinkRule | None]] = {}
        self._last_handle = 0

    def wire(self, link: Link) -> Wire:
        found = self._wires.get(link)
        if found is None:
            found = self._wires[link] = Wire(*link, self._streams.stream("link", ">".join(link)))
        return found

    def cut(self, links: Iterable[Link]) -> int:
        wires = [self.wire(link) for link in links]
        for wire in wires:
            wire.cuts += 1
        return self._handle(wires, None)

    def shape(self, links: Iterable[Link], rule: LinkRule) -> int:
        wires = [self.wire(link) for link in links]
        for wire in wires:
            wire.rules = (*wire.rules, rule)
        return self._handle(wires, rule)

    def release(self, handle: int) -> None:
        wires, rule = self._handles.pop(handle)
        for wire in wires:
            if rule is None:
                wire.cuts -= 1
                if not wire.cuts:
                    self.mended(wire)
            else:
                rules = list(wire.rules)
                rules.remove(rule)
                wire.rules = tuple(rules)
                if not wire.throttled:
                    wire.drain()

    def mended(self, wire: Wire) -> None:
        """React when ``wire`` is no longer blocked by any partition. Subclasses may override this hook."""

    async def settled(self) -> None:
        """Wait until the latest fault change has taken effect. In this process it has already."""

    async def refresh(self) -> None:
        """Bring ``counts`` up to date. In this process they always are."""

    def counts(self) -> dict[Link, LinkCount]:
        """Return a snapshot of the message counters of all known links."""
        return {
            link: LinkCount(w.count.delivered, w.count.refused, w.count.altered)
            for link, w in sorted(self._wires.items())
        }

    def _handle(self, wires: list[Wire], rule: LinkRule | None) -> int:
        self._last_handle += 1
        self._handles[self._last_handle] = (wires, rule)
        return self._last_handle


def apply_rules(wire: Wire, delay_us: int, size: int, now_us: int) -> Delivery:
    """Decide how the link's faults affect a frame of ``size`` bytes, and update the link's count of altered frames.

    A result with zero copies means that the frame is dropped.
    """
    draw = wire.stream
    copies, corrupt, altered = 1, False, False
    for rule in wire.rules:
        if rule.loss_ppm and draw.chance(rule.loss_ppm):
            wire.count.altered += 1
            return Delivery(0, 0, corrupt=False)
        extra = rule.delay_us + (draw.below(rule.jitter_us + 1) if rule.jitter_us else 0)
        if rule.reorder_ppm and draw.chance(rule.reorder_ppm):
            extra += 1 + draw.below(max(rule.reorder_us_max, 1))
        if rule.rate_bytes_s:
            wire.busy_until_us = max(wire.busy_until_us, now_us) + size * US // rule.rate_bytes_s
            extra += wire.busy_until_us - now_us
        if rule.duplicate_ppm and draw.chance(rule.duplicate_ppm):
            copies += 1
            altered = True
        if rule.corrupt_ppm and draw.chance(rule.corrupt_ppm):
            corrupt = altered = True
        altered = altered or extra > 0
        delay_us += extra
    wire.count.altered += altered
    return Delivery(delay_us, copies, corrupt)


def arrivals(wire: Wire, delay_us: int, copies: int) -> Iterator[int]:
    """Yield the delay of each copy of a frame. A duplicate arrives some time after the original."""
    for copy in range(copies):
        yield delay_us + wire.stream.below(delay_us + 1) if copy else delay_us


def damaged(wire: Wire, data: bytes, header: int) -> bytes:
    """Flip a random bit after the first ``header`` bytes, which the data need in order to arrive."""
    bit = wire.stream.below(8 * (len(data) - header))
    flipped = bytearray(data)
    flipped[header + bit // 8] ^= 1 << bit % 8
    return bytes(flipped)
