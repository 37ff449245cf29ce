"""Per-link state shared by all real network transports: partitions (cuts), fault rules and message counters."""

from __future__ import annotations

import asyncio
import math
import time
from collections import deque
from collections.abc import Callable, Iterable
from heapq import heappop, heappush
from itertools import count

from harness.planning.random_streams import Stream, Streams
from nemeses.port import Link, LinkCount, LinkRule

US = 1_000_000


class Delays:
    """The frames that are under way on all links. One timer delivers all that are due."""

    def __init__(self) -> None:
        self._heap: list[tuple[float, int]] = []
        self._deliveries: dict[int, Callable[[], None]] = {}
        self._numbers = count()
        self._timer: asyncio.TimerHandle | None = None
        self._timer_at = math.inf

    def add(self, seconds: float, deliver: Callable[[], None]) -> int:
        """Call ``deliver`` after ``seconds``. Return a number for ``hasten``."""
        due, number = time.monotonic() + seconds, next(self._numbers)
        self._deliveries[number] = deliver
        heappush(self._heap, (due, number))
        if due < self._timer_at:
            self._set_timer(due)
        return number

    def __contains__(self, number: int) -> bool:
        return number in self._deliveries

    def hasten(self, number: int) -> None:
        """Deliver a frame at the event loop's next turn, unless it has arrived."""
        if (deliver := self._deliveries.pop(number, None)) is not None:
            asyncio.get_running_loop().call_soon(deliver)

    def _set_timer(self, due: float) -> None:
        if self._timer is not None:
            self._timer.cancel()
        self._timer_at = due
        self._timer = asyncio.get_running_loop().call_at(due, self._deliver_due)

    def _deliver_due(self) -> None:
        heap, now = self._heap, time.monotonic()
        try:
            while heap and heap[0][0] <= now:
                if (deliver := self._deliveries.pop(heappop(heap)[1], None)) is not None:
                    deliver()
        finally:
            self._timer, self._timer_at = None, math.inf
            if heap:
                self._set_timer(heap[0][0])


class Wire:
    """One directed link."""

    __slots__ = ("_delays", "_queued", "busy_until_us", "count", "cuts", "dst", "rules", "src", "stream")

    def __init__(self, src: str, dst: str, stream: Stream, delays: Delays) -> None:
        self._delays = delays
        self.src = src
        self.dst = dst
        self.stream = stream
        self.count = LinkCount()
        self.cuts = 0
        self.rules: tuple[LinkRule, ...] = ()
        self.busy_until_us = 0
        """under a limited rate: when the last frame that was sent so far will have passed the link"""
        self._queued: deque[int] = deque()
        """the numbers of the frames that wait on a throttled link, oldest first"""

    @property
    def throttled(self) -> bool:
        return any(rule.rate_bytes_s for rule in self.rules)

    def delay(self, seconds: float, deliver: Callable[[], None]) -> None:
        """Call ``deliver`` after ``seconds``. ``drain`` may call it sooner."""
        number = self._delays.add(seconds, deliver)
        if self.rules and self.throttled:
            self._queued.append(number)
            while self._queued[0] not in self._delays:
                self._queued.popleft()

    def drain(self) -> None:
        """Empty the queue of a link that is no longer throttled, so that a healed fault delays nothing.

        Unlike in simulation, the queued frames also skip any latency and any delay from other faults.
        """
        queued, self._queued, self.busy_until_us = self._queued, deque(), 0
        for number in queued:
            self._delays.hasten(number)


Delivery = tuple[int, int, bool]
"""what a link's rules do to one frame: its delay in microseconds, how many copies arrive, whether it is damaged"""


class Wires:
    """The state of all links, created on first use. ``cut`` and ``shape`` return a handle that ``release`` takes
    to undo them.
    """

    def __init__(self, streams: Streams) -> None:
        self.in_flight = 0
        """frames that are delayed and have not arrived yet"""
        self.delivered_bytes = 0
        self._streams = streams
        self._delays = Delays()
        self._wires: dict[Link, Wire] = {}
        self._handles: dict[int, tuple[list[Wire], LinkRule | None]] = {}
        self._last_handle = 0

    def wire(self, link: Link) -> Wire:
        found = self._wires.get(link)
        if found is None:
            found = self._wires[link] = Wire(
                *link, self._streams.stream("link", ">".join(link)), self._delays
            )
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
            return 0, 0, False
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
    return delay_us, copies, corrupt


def arrivals(wire: Wire, delay_us: int, copies: int) -> list[int]:
    """Return the delay of each copy of a frame. A duplicate arrives some time after the original."""
    if copies == 1:
        return [delay_us]
    return [delay_us + wire.stream.below(delay_us + 1) if copy else delay_us for copy in range(copies)]


def damaged(wire: Wire, data: bytes, header: int) -> bytes:
    """Flip a random bit after the first ``header`` bytes, which the data need in order to arrive."""
    bit = wire.stream.below(8 * (len(data) - header))
    flipped = bytearray(data)
    flipped[header + bit // 8] ^= 1 << bit % 8
    return bytes(flipped)
