"""Each node's progress over time, according to the positions that it reports in the trace (nodes/README.md)."""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Collection, Iterable, Iterator, Mapping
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
SNAPSHOT_SCALES = ("commit", "apply", "decide")
"""the scales that count log entries, on which a ``snapshot`` event advances its node"""
RESTARTS_MAX = 2
"""a count of progress that starts over more often than this in one interval shows none"""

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
        self._counts: dict[str, list[tuple[int, int]]] = {}
        """node -> (time, ``progress``) of its ``ready`` events"""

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
        self._add(scale.setdefault(event.node, []), event, at)

    def install(self, event: TraceEvent) -> None:
        """Record a ``snapshot`` event. A snapshot of entries that the node already has does not move it."""
        last_index = event.data.get("last_index")
        if type(last_index) is not int:
            return
        for kind in SNAPSHOT_SCALES:
            if kind in self.scales and last_index > self.at(kind, event.node, event.time)[1]:
                self._add(self.scales[kind].setdefault(event.node, []), event, last_index)

    def _add(self, samples: list[Sample], event: TraceEvent, at: int) -> None:
        if samples and samples[-1][1] == at:
            return
        if len(samples) > 1 and event.time - samples[-2][0] < self._grain:
            samples.pop()
        samples.append((event.time, at, event.index))

    def progress(self, node: str, time: int, count: int) -> None:
        """Record a step towards readiness that does not change the node's position."""
        counts = self._counts.setdefault(node, [])
        if not counts or counts[-1][1] != count:
            counts.append((time, count))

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

    def highest(self, kind: str, nodes: Iterable[str], time: int) -> int:
        """Return the highest position of these nodes at ``time``."""
        return max((self.at(kind, node, time)[1] for node in nodes if kind in self.scales), default=0)

    def progresses(self, node: str, first: int, last: int) -> bool:
        """Return whether the node's count of ``progress`` advanced between the two times."""
        return bool(self._counted(node, first, last)) and not self.starts_over(node, first, last)

    def starts_over(self, node: str, first: int, last: int) -> bool:
        """Return whether the node's count of ``progress`` fell too often between the two times."""
        counts = self._counted(node, first, last)
        return sum(later <= earlier for earlier, later in pairwise(counts)) > RESTARTS_MAX

    def _counted(self, node: str, first: int, last: int) -> list[int]:
        counts = self._counts.get(node, [])
        inside = counts[bisect_left(counts, (first, 0)) : bisect_right(counts, (last, NEVER))]
        return [count for _, count in inside]

    def catching_up(self, nodes: Collection[str], first: int, last: int) -> set[str]:
        """Return the nodes that still fetched, in the interval's second half, what others had at its start."""
        middle = (first + last) // 2
        found = {node for node in nodes if self.progresses(node, middle, last)}
        for kind, scale in self.scales.items():
            goal = self.highest(kind, scale, first)
            found.update(n for n in nodes if self.at(kind, n, middle)[1] < self.at(kind, n, last)[1] <= goal)
        return found
