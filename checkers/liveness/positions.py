"""Each node's progress over time, according to the positions that it reports in the trace (docs/formats.md)."""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Iterator, Mapping
from itertools import pairwise
from typing import Any, NamedTuple

from checkers.record import TraceEvent

SCALES = {
    "commit": (("index",), "had committed up to"),
    "apply": (("index",), "had applied up to"),
    "decide": (("height", "index"), "had decided up to"),
    "status": (("updates",), "had received updates up to"),
}
"""kind of event -> the fields that may hold a node's position, and how a message describes it"""
RECEIVING = "receiving"
"""the event of a node that has accepted another piece of a snapshot; ``pieces`` is how many it has now"""
RESTARTS_MAX = 2
"""a snapshot transfer that starts over more often than this in one interval makes no progress"""

Sample = tuple[int, int, int]
"""(time, position, trace index)"""
NEVER = 1 << 62


def position(kind: str, data: Mapping[str, Any]) -> int | None:
    """Return the position that an event reports, whose kind is in ``SCALES``; None if it has none."""
    for field in SCALES[kind][0]:
        at = data.get(field)
        if type(at) is int:
            return at
    return None


class Stall(NamedTuple):
    """An interval in which a node stayed at position ``at``, reported in ``event`` (-1: its start)."""

    since: int
    until: int
    at: int
    event: int


class Positions:
    """The position of each node on each scale over time.

    About two samples are kept per ``grain`` ns, and always the last one before a longer pause. So memory does not
    grow with the rate of events, and the length of a stall is exact.
    """

    def __init__(self, grain: int) -> None:
        self._grain = grain
        self.scales: dict[str, dict[str, list[Sample]]] = {}
        """kind of event -> node -> its samples"""
        self.reports = 0
        self._starts: dict[str, Sample] = {}
        self._pieces: dict[str, list[tuple[int, int]]] = {}
        """node -> (time, number of pieces) of its ``receiving`` events"""

    def start(self, event: TraceEvent) -> None:
        """Record a ``started`` event. The node's positions are 0 until it reports others, unless the event names the
        ``height`` that it decides next.
        """
        height = event.data.get("height")
        sample = self._starts[event.node] = (event.time, max(0, height - 1) if type(height) is int else 0, -1)
        for scale in self.scales.values():
            scale.setdefault(event.node, []).append(sample)

    def move(self, event: TraceEvent) -> None:
        """Record an event whose kind is in ``SCALES``."""
        at = position(event.kind, event.data)
        if at is None:
            return
        self.reports += 1
        scale = self.scales.get(event.kind)
        if scale is None:
            scale = self.scales[event.kind] = {node: [start] for node, start in self._starts.items()}
        samples = scale.setdefault(event.node, [])
        if samples and samples[-1][1] == at:
            return
        if len(samples) > 1 and event.time - samples[-2][0] < self._grain:
            samples.pop()
        samples.append((event.time, at, event.index))

    def receive(self, event: TraceEvent) -> None:
        """Record a ``receiving`` event."""
        if type(pieces := event.data.get("pieces")) is int:
            self._pieces.setdefault(event.node, []).append((event.time, pieces))

    def at(self, kind: str, node: str, time: int) -> Sample:
        """Return the node's last sample up to ``time``."""
        samples = self.scales[kind].get(node, ())
        after = bisect_right(samples, (time, NEVER, NEVER))
        return samples[after - 1] if after else (0, 0, -1)

    def passed(self, kind: str, node: str, at: int, time: int) -> int:
        """Return since when ``node``, which is beyond the position ``at`` at ``time``, has been beyond it."""
        samples = self.scales[kind][node]
        first = bisect_right(samples, (time, NEVER, NEVER)) - 1
        while first and samples[first - 1][1] > at:
            first -= 1
        return samples[first][0]

    def stalls(self, kind: str, least: int, end: int) -> Iterator[tuple[str, Stall]]:
        """Yield each stall of at least ``least`` ns, up to ``end``, below the highest position."""
        scale = self.scales[kind]
        top = max(at for samples in scale.values() for _, at, _ in samples)
        for node in sorted(scale):
            for (since, at, event), (until, _, _) in pairwise([*scale[node], (end, 0, 0)]):
                if at < top and min(until, end) - since >= least:
                    yield node, Stall(since, min(until, end), at, event)

    def receives(self, node: str, first: int, last: int) -> bool:
        """Return whether a snapshot transfer to ``node`` advanced between the two times."""
        events = self._pieces.get(node, [])
        inside = events[bisect_left(events, (first, 0)) : bisect_right(events, (last, NEVER))]
        restarts = sum(later <= earlier for (_, earlier), (_, later) in pairwise(inside))
        return bool(inside) and restarts <= RESTARTS_MAX

    def catches_up(self, node: str, first: int, last: int) -> bool:
        """Return whether ``node`` still fetched, in the interval's second half, what others had at its start."""
        middle = (first + last) // 2
        return self.receives(node, middle, last) or any(
            self.at(kind, node, middle)[1]
            < self.at(kind, node, last)[1]
            <= max(self.at(kind, other, first)[1] for other in scale)
            for kind, scale in self.scales.items()
        )
