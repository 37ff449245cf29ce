"""Does every running member catch up with the others once the faults are over? ("catch-up")

Members report their progress in the trace (docs/formats.md) as a commit index, applied index, decided height or
update count. After the last fault is healed, a running member that lags behind another must make progress within
``settle_s``, or it is reported as ``left-behind``. Catching up fully may take longer, as long as the member keeps
advancing or its stored data keeps growing (``usage`` events), as it does while a snapshot arrives.

Byzantine members are not checked. If the run ends before ``settle_s`` has passed, or no member reports progress, the
result is valid, with a note in ``why`` that nobody was checked.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

import msgspec

from checkers.history import Op
from checkers.liveness.startup import OUTSIDE
from checkers.record import TraceEvent
from checkers.result import NOT_CHECKED, Anomaly, Result
from checkers.stepwise import SECOND, Disturbances, Stepwise, names, number
from checkers.testimony import LYING
from checkers.words import seconds

SETTLE_S = 10.0
SCALES = {
    "commit": (("index",), "committed"),
    "apply": (("index",), "applied"),
    "decide": (("height", "index"), "decided"),
    "status": (("updates",), "has the updates up to"),
}
"""kind of event -> the fields that may hold a member's position, and the words for it"""
GROWTH_MIN = 100
"""the least growth in bytes that shows that a member is receiving a snapshot"""
ENDS = frozenset({"killed", "power_lost", "panic"})


class _Position(msgspec.Struct, gc=False):
    """A node's replication progress, and the trace event that reported it.

    ``at`` is the position, such as a commit index. ``since`` is the time from which the node has been both at this
    position and behind another node, or None if no node is ahead.
    """

    at: int
    event: int
    moved: int
    since: int | None = None


class _Scale:
    """The progress of every node by one measure, such as commit index or applied index. Positions start at 0."""

    def __init__(self) -> None:
        self.begun = 0
        """when the first member left position 0"""
        self.top = _Position(0, -1, 0)
        self.positions: dict[str, _Position] = {}
        self._first: set[str] = set()
        """the members at the greatest position, ``top``"""

    def restart(self, member: str) -> None:
        """Forget the progress of a node that has restarted."""
        self.positions.pop(member, None)
        self._first.discard(member)

    def move(self, member: str, at: int, event: TraceEvent) -> None:
        """Record that ``member`` has advanced to position ``at``."""
        before = self.positions.get(member)
        if before is not None and before.at == at:
            return
        position = self.positions[member] = _Position(at, event.index, event.time, event.time)
        self._first.discard(member)
        if at > self.top.at:
            self.begun = self.begun or event.time
            self.top = position
            for name in self._first:
                self.positions[name].since = event.time
            self._first.clear()
        if at == self.top.at:
            position.since = None
            self._first.add(member)

    def behind(self, member: str, running: Mapping[str, int]) -> tuple[_Position, str] | None:
        """Return a member's position and the running member that is furthest ahead of it; None if nobody is ahead.

        ``running`` maps each running member to its start time. Stopped members are ignored.
        """
        started = max(running[member], self.begun)
        own = self.positions.get(member) or _Position(0, -1, started, started)
        ahead = [name for name in running if name in self.positions and self.positions[name].at > own.at]
        if own.since is None or not ahead:
            return None
        first = max(ahead, key=lambda name: self.positions[name].at)
        is_top = self.positions[first].at == self.top.at
        since = own.since if is_top else max(own.since, self.positions[first].moved)
        return msgspec.structs.replace(own, since=since), first


class CatchUp(Stepwise):
    """Checks that lagging members catch up after the last fault is healed.

    Options: ``settle_s`` (10), ``catch_up_s`` (0): a lagging member may stall for the longer of these two durations.
    ``settle_s`` is shared with other checkers; ``catch_up_s`` affects only this one. ``byzantine``: members to
    ignore.
    """

    name = "catch-up"
    anomalies = ("left-behind",)

    def __init__(self, options: Mapping[str, Any] | None = None) -> None:
        super().__init__(options)
        settle_s = number(self.options, "settle_s", SETTLE_S)
        self._settle = int(max(settle_s, number(self.options, "catch_up_s", 0)) * SECOND)
        self._liars = set(names(self.options, "byzantine"))
        self._nemesis = Disturbances()
        self._scales: dict[str, _Scale] = {}
        self._lives: dict[str, tuple[int, int | None]] = {}
        """member -> when it started, and when it ended, or None"""
        self._silent: set[str] = set()
        """nodes without activity since they started; these are left to the "startup" checker"""
        self._held: dict[str, tuple[int, int]] = {}
        """member -> how many bytes it held last, and when they last grew"""
        self._members: dict[str, frozenset[str]] = {}
        """node -> the members of the cluster, by the node's last ``members`` event"""
        self._last_op = self._last_event = self._reports = 0

    def observe(self, op: Op) -> None:
        self._last_op = max(self._last_op, op.time)
        self._nemesis.observe(op)

    def observe_trace(self, event: TraceEvent) -> None:
        self._last_event = max(self._last_event, event.time)
        kind, node = event.kind, event.node
        if kind not in OUTSIDE:
            self._silent.discard(node)
        if kind == LYING:
            self._liars.add(node)
        elif kind == "started":
            self._silent.add(node)
            self._lives[node] = event.time, None
            for scale in self._scales.values():
                scale.restart(node)
        elif kind in ENDS:
            since, ended = self._lives.get(node, (0, None))
            self._lives[node] = (
                since,
                event.time if ended is None else ended,
            )  # keep the earlier end time of a member that had already left the cluster
        elif kind == "member" and event.data.get("member") == node:
            since, ended = self._lives.get(node, (event.time, None))
            if event.data.get("state") == "left":
                self._lives[node] = since, event.time
            elif ended is not None:
                self._lives[node] = event.time, None
        elif kind == "members":
            self._members[node] = frozenset(
                name for way in ("voters", "learners") for name in event.data.get(way) or ()
            )
        elif kind == "usage" and type(size := event.data.get("data_bytes")) is int:
            before, grown = self._held.get(node, (0, 0))
            self._held[node] = size, event.time if size >= before + GROWTH_MIN else grown
        elif kind in SCALES and node not in self._liars:
            at = next((v for f in SCALES[kind][0] if type(v := event.data.get(f)) is int), None)
            if at is not None:
                self._reports += 1
                self._scales.setdefault(kind, _Scale()).move(node, at, event)

    def violated(self) -> bool:
        """Return False: no violation is certain before the run ends, because a lagging member may still catch up."""
        return False

    def result(self) -> Result:
        end = self._last_op or self._last_event  # events after the last op come from shutting the run down
        spans = self._nemesis.spans(end)
        calm = spans[-1][1] if spans else 0
        running = {
            node: started
            for node, (started, ended) in sorted(self._lives.items())
            if node not in self._liars | self._silent and (ended is None or ended > end)
        }
        if not self._last_op and not self._last_event:
            return Result("unknown", self.name, why="there is neither a history nor a trace")
        coverage = {"positions": self._reports, "running": len(running)}
        why = ""
        if not self._reports:
            why = "the trace tells of no member how far it is"
        elif end - calm < self._settle:
            why = f"the history ends less than {seconds(self._settle)} after the last fault"
        if why:
            return Result(
                "valid", self.name, why=f"nobody was judged: {why}", coverage=coverage, reason=NOT_CHECKED
            )
        found = [a for node in running if (a := self._left_behind(node, running, calm, end)) is not None]
        return self._verdict(coverage, "", found)

    def _left_behind(self, node: str, running: Mapping[str, int], calm: int, end: int) -> Anomaly | None:
        for kind, scale in self._scales.items():
            if kind == "decide" and "apply" in self._scales:
                continue  # a node that installs a snapshot skips ``decide`` events, so use ``apply``
            seen = scale.behind(node, running)
            if seen is None:
                continue
            position, first = seen
            if node not in self._members.get(first, (node,)):
                continue  # the node is not a cluster member, so it need not catch up
            since = max(position.since or 0, calm, self._held.get(node, (0, 0))[1])
            if end - since < self._settle:
                continue
            further = scale.positions[first]
            text = (
                f"{node} {SCALES[kind][1]} {position.at} of {further.at} that {first} has, and took no step "
                f"from {seconds(since)} to the end ({seconds(end)}), though no fault was in force"
            )
            events = sorted(e for e in (position.event, further.event) if e >= 0)
            return Anomaly("left-behind", [], events, text, {"member": node, "kind": kind})
        return None
