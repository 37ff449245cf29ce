"""The rules of the time by which a node orders its writes."""

from __future__ import annotations

from collections import deque

from nodes.gossip import clocks
from nodes.gossip.invariants.observed import Observed, by_design
from nodes.gossip.messages import (
    Ack,
    Update,
)
from nodes.gossip.outbox import MS


class Timestamps:
    """Compares one node's time with the clocks that its probes have shown."""

    def __init__(self, seen: Observed) -> None:
        self._seen, self._core = seen, seen.core
        self._asked: deque[int] = deque(maxlen=clocks.ASKED_MAX)
        """the numbers of the recent probes"""
        self._knows_time = False
        """whether a peer has answered one of them with its clock"""
        self._earliest_ns: int | None = None
        """the least offset of any peer's wall clock from this node's monotonic clock"""

    def asked(self, seq: int) -> None:
        self._asked.append(seq)

    def answered(self, ack: Ack) -> None:
        was_asked = ack.seq in self._asked
        if was_asked:
            self._asked.remove(ack.seq)
        if not ack.wall_ns:
            return
        offset_ns = ack.wall_ns - self._seen.now.monotonic_ns
        if self._earliest_ns is None or offset_ns < self._earliest_ns:
            self._earliest_ns = offset_ns
        self._knows_time |= was_asked

    def check(self, update: Update) -> None:
        """Check a new update."""
        if self._knows_time and self._earliest_ns is not None and not self._core.members.alone:
            now, slack_ns = self._seen.now, self._core.config.clock_off_max_ms * MS
            is_timely = update.stamp + slack_ns >= min(now.wall_ns, now.monotonic_ns + self._earliest_ns)
            by_design(
                is_timely,
                "the timestamp of update {} was behind both the node's own clock and its peers' clocks",
                update.dot,
            )
