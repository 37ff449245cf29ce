"""Timestamps for writes: the local wall clock, corrected if it is far from the median of the cluster's clocks.

Each probe reply carries the peer's clock reading, which gives the clock offset to within one round trip. CockroachDB
measures offsets the same way, but stops a skewed node instead of correcting its timestamps.
"""

from __future__ import annotations

from collections.abc import Callable

from nodes.gossip.outbox import MS
from nodes.kernel import Now

HEARD_MAX = 15
"""the number of members whose clocks are remembered: those that answered a probe last"""
ASKED_MAX = 8
"""the number of latest probes whose answers still count"""


TABLE_LIMITS = {
    "_asked": lambda _: ASKED_MAX + 2,
    "_heard": lambda _: HEARD_MAX + 2,
}


class Clocks:
    """Estimates of peers' wall clocks, as offsets from the monotonic clock, so that they survive local jumps."""

    __slots__ = ("_answers", "_answers_max", "_asked", "_heard", "_off_max_ns")

    def __init__(self, off_max_ms: int, answers_max: int) -> None:
        self._answers_max = answers_max
        self._off_max_ns = off_max_ms * MS
        self._asked: dict[int, int] = {}
        """number of a probe that has no answer yet -> when it was sent, by the monotonic clock"""
        self._answers = 0
        self._heard: dict[str, tuple[int, int, int]] = {}
        """member -> (least, most) ns by which its wall clock may be ahead of this member's monotonic clock, and the
        number of the answer that showed it; oldest first
        """

    @property
    def known(self) -> int:
        """How many clocks count for the median, including this member's own."""
        return 1 + len(self._heard)

    def asked(self, seq: int, now: Now) -> None:
        self._asked[seq] = now.monotonic_ns
        if len(self._asked) > ASKED_MAX:
            del self._asked[next(iter(self._asked))]

    def answered(self, seq: int, member: str, wall_ns: int, now: Now) -> None:
        """Note what the wall clock of ``member`` showed when it answered the probe ``seq``."""
        asked_ns = self._asked.pop(seq, None)
        if asked_ns is None or not wall_ns:
            return
        self._heard.pop(member, None)
        self._answers += 1
        self._heard[member] = wall_ns - now.monotonic_ns, wall_ns - asked_ns, self._answers
        oldest = next(iter(self._heard))
        if len(self._heard) > HEARD_MAX or self._answers - self._heard[oldest][2] > self._answers_max:
            del self._heard[oldest]

    def forget(self, has_left: Callable[[str], bool], *, alone: bool) -> None:
        """Drop the clocks of the members that have left, so that they no longer count for the median.

        Unless this member is ``alone``, they stay until another clock is known. Otherwise it would know no time.
        """
        left = [*filter(has_left, self._heard)]
        if alone or len(left) < len(self._heard):
            for member in left:
                del self._heard[member]

    def off_ns(self, now: Now) -> int:
        """Return how far the local wall clock is ahead of the median of all known clocks (negative if behind).

        An offset of at most ``clock_off_max_ms`` counts as 0. If the number of clocks is even, the earlier of the
        middle two is the median. Erring early is safe, because a write's timestamp is always raised above those of
        the writes that it overwrites.
        """
        own = now.wall_ns - now.monotonic_ns
        clocks = sorted([own, *(min(max(own, least), most) for least, most, _ in self._heard.values())])
        off = own - clocks[(len(clocks) - 1) // 2]
        return off if abs(off) > self._off_max_ns else 0

    def read(self, now: Now, *, alone: bool) -> int:
        """Return the wall-clock time in ns, corrected for skew against the peers.

        Return 0 while no peer's clock has been sampled, since the local clock alone cannot be trusted, unless this
        member is ``alone`` in its cluster.
        """
        return now.wall_ns - self.off_ns(now) if alone or self._answers else 0
