"""The network between simulated nodes, with one object for each directed link.

A frame is dropped if its link is cut (partitioned) when it arrives, so frames in flight are lost too, as with a
firewall. A ``LinkRule`` adds delay, loss or duplication, and can reorder frames.

``ActiveFaults`` holds the active cuts and rules, with a version number. A link refreshes its cached copy only when it
carries a frame and the version has changed, so idle links cost nothing.
"""

from __future__ import annotations

from collections.abc import Callable, Container
from typing import Any

import msgspec

from harness.planning.random_streams import Stream, mix
from harness.sim.event_loop import World
from nemeses.port import Link, LinkCount, LinkRule

US = 1_000
SECOND = 1_000_000_000

_encode = msgspec.msgpack.Encoder().encode


class Latency(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """The one-way delay of a fault-free link, in microseconds.

    ``dist`` selects the distribution: ``constant`` (always the mean), ``uniform`` (from min to 2 * mean - min) or
    ``exponential`` (starting at min, capped at min + 6 * (mean - min)). Latency alone never reorders messages.
    """

    dist: str = "uniform"
    mean_us: int = 1_000
    min_us: int = 300

    def __post_init__(self) -> None:
        if self.dist not in ("constant", "uniform", "exponential"):
            raise ValueError(f"latency: dist must be constant, uniform or exponential, got {self.dist!r}")
        if not 0 <= self.min_us <= self.mean_us:
            raise ValueError("latency: expected 0 <= min_us <= mean_us")


def exponential(bits: int, mean_ns: int) -> int:
    """Convert 64 random bits to an exponentially distributed delay with mean ``mean_ns``.

    This computes ``-ln(bits / 2**64) * mean_ns`` in integer arithmetic, so the result is identical on all machines.
    For the mantissa 1 + f, log2(1 + f) is approximated by f + 0.346 * f * (1 - f), with an error below 0.009.
    """
    bits |= 1
    length = bits.bit_length()
    fraction = ((bits << (64 - length)) & ((1 << 63) - 1)) >> 31  # 32 bits below the leading one
    fraction += (fraction * ((1 << 32) - fraction) >> 32) * 346 // 1000
    log2_fp32 = ((length - 1) << 32) + fraction
    minus_log2_fp32 = (64 << 32) - log2_fp32
    return (minus_log2_fp32 * mean_ns * 693_147 // 1_000_000) >> 32


class ActiveFaults:
    """The active partitions (``cuts``) and link-fault rules, keyed by the handle that releases them."""

    def __init__(self) -> None:
        self.version = 0
        """increases with each change of the cuts and rules"""
        self.cuts: dict[int, Container[Link]] = {}
        self.rules: dict[int, tuple[Container[Link], LinkRule]] = {}
        self.leaks: dict[Link, int] = {}
        """frames that reached a node over a link that was cut: there should be none"""
        self.busy_until: dict[Link, int] = {}
        """throttled link -> when the last frame that was sent so far will have passed it"""
        self.detain: Callable[[SimLink, Any], None] | None = None
        """if set, it takes each frame that is sent, and decides when it arrives (``SimLink.hand_over``)"""
        self._last_handle = 0
        self._severed: dict[Link, bool] = {}
        """link -> whether it is cut, as ``is_cut`` has computed since the cuts last changed"""

    def cut(self, links: Container[Link]) -> int:
        handle = self._next()
        self.cuts[handle] = links
        self._severed.clear()
        return handle

    def shape(self, links: Container[Link], rule: LinkRule) -> int:
        handle = self._next()
        self.rules[handle] = (links, rule)
        return handle

    def release(self, handle: int) -> None:
        self.version += 1
        if handle in self.cuts:
            del self.cuts[handle]
        else:
            del self.rules[handle]
        self._severed.clear()

    def drain(self, world: World) -> None:
        """Empty the queues of links that are no longer throttled, so that a healed fault delays nothing."""
        freed = {link for link in self.busy_until if not any(r.rate_bytes_s for r in self.rules_of(link))}
        if not freed:
            return
        for link in freed:
            del self.busy_until[link]

        def arrival(time: int, call: object, unthrottled: Any) -> int:
            link = getattr(call, "__self__", None)
            is_freed = isinstance(link, SimLink) and (link.src, link.dst) in freed
            return unthrottled if is_freed and unthrottled is not None else time

        world.reschedule(arrival)

    def is_cut(self, link: Link) -> bool:
        found = self._severed.get(link)
        if found is None:
            found = self._severed[link] = any(link in links for links in self.cuts.values())
        return found

    def passed(self, link: Link) -> None:
        """Record a leak if a frame was just delivered over a partitioned link, which would be a simulator bug."""
        if self.is_cut(link):
            self.leaks[link] = self.leaks.get(link, 0) + 1

    def rules_of(self, link: Link) -> tuple[LinkRule, ...]:
        """Return the active fault rules for a link, oldest first."""
        return tuple(rule for links, rule in self.rules.values() if link in links)

    def _next(self) -> int:
        self.version += 1
        self._last_handle += 1
        return self._last_handle


class SimLink:
    """A directed link.

    ``deliver(src, message)`` hands a frame to the receiving node. ``sender`` holds the counters shared by all
    links of the sending node. ``stream`` names the link's random streams.
    """

    __slots__ = (
        "_exponential",
        "_in_force",
        "_last",
        "_min",
        "_rule_stream",
        "_span",
        "_stream",
        "_version",
        "_world",
        "altered",
        "cut",
        "deliver",
        "delivered",
        "doubled",
        "dst",
        "lost",
        "refused",
        "rules",
        "sender",
        "src",
    )

    def __init__(
        self,
        world: World,
        src: str,
        dst: str,
        latency: Latency,
        deliver: Callable[[str, Any], None],
        in_force: ActiveFaults,
        sender: LinkCount,
        stream: str,
    ) -> None:
        self._world = world
        self.src = src
        self.dst = dst
        self.deliver = deliver
        self.sender = sender
        self._in_force = in_force
        self._version = 0
        """the version of ``ActiveFaults`` from which ``cut`` and ``rules`` were read"""
        self._stream: Stream = world.streams.stream("link", stream)
        self._rule_stream: Stream = world.streams.stream("link-rule", stream)
        self._min = (latency.mean_us if latency.dist == "constant" else latency.min_us) * US
        spread = (latency.mean_us - latency.min_us) * US
        self._exponential = spread if latency.dist == "exponential" else 0
        self._span = 2 * spread + 1 if latency.dist == "uniform" else 1
        self._last = 0
        self.cut = False
        self.rules: tuple[LinkRule, ...] = ()
        self.delivered = 0
        self.refused = 0
        self.altered = 0
        self.lost = 0
        """frames that a rule lost"""
        self.doubled = 0
        """copies of frames that a rule added"""

    def _refresh(self) -> None:
        """Refresh the cached ``cut`` and ``rules`` after the active faults have changed."""
        link = (self.src, self.dst)
        self._version = self._in_force.version
        self.cut = self._in_force.is_cut(link)
        self.rules = self._in_force.rules_of(link)

    def send(self, message: Any) -> None:
        if self._in_force.detain is not None:
            self._in_force.detain(self, message)
            return
        if self._version != self._in_force.version:
            self._refresh()
        world, bits = self._world, self._stream.bits()
        delay = self._min + (bits * self._span >> 64)
        if self._exponential:
            delay += min(exponential(bits, self._exponential), 6 * self._exponential)
        if self.rules:
            self._send_by_rules(message, delay)
        else:
            time = world.time + delay
            if time > self._last:  # noqa: PLR1730  ``max`` takes several times as long
                self._last = time
            world.at(self._last, self._arrive, message)

    def hand_over(self, message: Any) -> None:
        """Let a detained frame arrive now."""
        self._arrive(message, None)

    def discard(self, message: Any) -> None:  # noqa: ARG002  a recording link needs it
        """Lose a detained frame."""
        self.lost += 1

    def misdeliver(self, message: Any, time: int | None, *, copy: bool) -> None:
        """Deliver a frame, or a ``copy`` of it, at ``time`` instead of in its turn. With None the frame is lost."""
        self.altered += 1
        self.sender.altered += 1
        self.doubled += copy
        if time is None:
            self.lost += 1
        else:
            self._world.at(time, self._arrive, message)

    def _send_by_rules(self, message: Any, delay: int) -> None:
        """Send a frame, applying the link's fault rules: loss, corruption, delay and duplication."""
        draw = self._rule_stream
        copies, altered, queued = 1, False, 0
        for rule in self.rules:
            lost = rule.loss_ppm and draw.chance(rule.loss_ppm)
            # the receiver drops a damaged frame, because its authentication tag is wrong
            if lost or (rule.corrupt_ppm and draw.chance(rule.corrupt_ppm)):
                self.altered += 1
                self.sender.altered += 1
                self.lost += copies
                self.doubled += copies - 1
                return
            extra = rule.delay_us + (draw.below(rule.jitter_us + 1) if rule.jitter_us else 0)
            if rule.reorder_ppm and draw.chance(rule.reorder_ppm):
                extra += 1 + draw.below(max(rule.reorder_us_max, 1))
            if rule.rate_bytes_s:
                wait = self._queue(message, rule.rate_bytes_s)
                extra += wait
                queued += wait * US
            if rule.duplicate_ppm and draw.chance(rule.duplicate_ppm):
                copies += 1
                altered = True
            altered = altered or extra > 0
            delay += extra * US
        self.altered += altered
        self.sender.altered += altered
        self.doubled += copies - 1
        world = self._world
        unthrottled = world.time + delay - queued if queued else None  # for ``ActiveFaults.drain``
        for copy in range(copies):
            gap = mix(draw.count + copy) % (delay + 1) if copy else 0
            world.at(world.time + delay + gap, self._arrive, message, unthrottled)

    def _queue(self, message: Any, rate_bytes_s: int) -> int:
        """Queue a message on the rate-limited link. Return its queueing plus transmission delay in microseconds."""
        now = self._world.time
        took = len(_encode(message)) * SECOND // rate_bytes_s
        busy_until, link = self._in_force.busy_until, (self.src, self.dst)
        busy_until[link] = max(busy_until.get(link, 0), now) + took
        return (busy_until[link] - now) // US

    def _arrive(self, message: Any, _: Any) -> None:
        if self._version != self._in_force.version:
            self._refresh()
        if self.cut:
            self.refused += 1
            self.sender.refused += 1
        else:
            self.delivered += 1
            self._world.delivered += 1
            self.deliver(self.src, message)

    def count(self) -> LinkCount:
        return LinkCount(self.delivered, self.refused, self.altered)
