"""The rules of the time by which a node orders its writes."""

from __future__ import annotations

from typing import Any

from nodes.gossip import clocks
from nodes.gossip.invariants.observed import Observed, by_design
from nodes.gossip.messages import (
    Ack,
    Update,
)
from nodes.gossip.outbox import MS

STATUS_STEP_NS = 100 * MS
"""the precision of ``clock_off_ms``"""


class Timestamps:
    """Compares one node's time with the clocks that its probes have shown."""

    def __init__(self, seen: Observed) -> None:
        self._seen, self._core = seen, seen.core
        self._asked: dict[int, int] = {}
        """recent probe without a response -> when it was sent"""
        self._clocks: dict[str, tuple[int, int]] = {}
        """peer -> the least and greatest offset of its wall clock from this node's monotonic clock"""
        self._answers = 0
        self._numbers: dict[str, int] = {}
        """peer -> the number of its last answer"""
        self.departed: set[str] = set()
        """the peers whose clocks the node may have dropped, because they had left"""
        self._earliest_ns: int | None = None
        """the least offset of any peer's wall clock from this node's monotonic clock"""

    def asked(self, seq: int) -> None:
        self._asked[seq] = self._seen.now.monotonic_ns
        if len(self._asked) > clocks.ASKED_MAX:
            del self._asked[next(iter(self._asked))]

    def answered(self, src: str, ack: Ack) -> None:
        asked_ns = self._asked.pop(ack.seq, None)
        if not ack.wall_ns:
            return
        offset_ns = ack.wall_ns - self._seen.now.monotonic_ns
        if self._earliest_ns is None or offset_ns < self._earliest_ns:
            self._earliest_ns = offset_ns
        if asked_ns is not None:
            self._answers += 1
            self._numbers[src] = self._answers
            self._clocks[src] = offset_ns, ack.wall_ns - asked_ns
            if self._core.members.has_left(src):
                self.departed.add(src)
            else:
                self.departed.discard(src)

    def _median(self) -> tuple[int, int] | None:
        """Return bounds on the time that most members' clocks show, unless the node may have forgotten some."""
        now, members = self._seen.now, self._core.members
        if len(self._clocks) > clocks.HEARD_MAX:
            return None
        oldest = self._answers - self._core.config.clock_answers_max
        peers = [
            peer for peer, number in self._numbers.items() if number >= oldest and not members.has_left(peer)
        ]
        if not peers or not self.departed.isdisjoint(peers):
            return None
        own = now.wall_ns - now.monotonic_ns
        least, most = map(sorted, zip((own, own), *map(self._clocks.__getitem__, peers), strict=True))
        middle, slack_ns = len(peers) // 2, self._core.config.clock_off_max_ms * MS
        return now.monotonic_ns + least[middle] - slack_ns, now.monotonic_ns + most[middle] + slack_ns

    def check_offset(self, off_ms: int) -> None:
        if bounds := self._median():
            time_ns = self._seen.now.wall_ns - off_ms * MS
            is_right = bounds[0] - STATUS_STEP_NS <= time_ns <= bounds[1] + STATUS_STEP_NS
            by_design(is_right, "the clock offset in the node's status was not that from the median clock")

    def check(self, update: Update, request: dict[str, Any], seen_ns: int) -> None:
        """Check a new update. ``seen_ns`` is the latest timestamp that it overwrites."""
        now, slack_ns = self._seen.now, self._core.config.clock_off_max_ms * MS
        if self._core.members.alone:
            is_own = abs(update.stamp - max(now.wall_ns, seen_ns)) <= slack_ns
            by_design(
                is_own,
                "the node was the only member, but the timestamp of update {} was far from its own clock",
                update.dot,
            )
        elif self._earliest_ns is None:
            if request["type"] == "write" and not self._seen.cluster.is_embedded:
                loses = update.stamp <= seen_ns + MS
                by_design(loses, "update {} was stamped by a clock that no peer had confirmed", update.dot)
        elif self._answers:
            is_timely = update.stamp + slack_ns >= min(now.wall_ns, now.monotonic_ns + self._earliest_ns)
            by_design(
                is_timely,
                "the timestamp of update {} was behind both the node's own clock and its peers' clocks",
                update.dot,
            )
            if bounds := self._median():
                is_right = bounds[0] <= update.stamp <= max(bounds[1], seen_ns) + MS
                by_design(is_right, "the timestamp of update {} was far from the median clock", update.dot)
