"""Does every healthy node catch up with the others? ("catch-up")

Nodes report their progress in the trace (nodes/README.md) as a commit index, applied index, decided height or update
count. A node that lags behind another must advance within ``settle_s``, or it is reported as ``left-behind``. This
holds at any time of a run in which no fault is active, or in which both nodes belong to a healthy quorum
(checkers/liveness/quorums.py). Catching up fully may take longer, as long as the node keeps advancing or keeps
reporting ``progress`` in ``ready`` events. Growing memory is not progress.

A node that says that it is not ready, and does not catch up for three allowances in such a time, is ``never-ready``.
The verdict is unknown if the run ends after only one of those allowances.

Byzantine nodes are not checked. If no node reports progress, or the run has no such time, the result is valid, with a
note in ``why`` that nothing was checked.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any

from checkers import options as shared
from checkers.declarations import NUMBER, Anomalies, AnomalyType, Extent, Option, Severity
from checkers.exemptions import Exemption, with_exemptions
from checkers.faults import MAIN, phase_position
from checkers.formatting import seconds
from checkers.honest_trace import LYING
from checkers.liveness.positions import NEVER, SCALES, Stall
from checkers.liveness.quorums import CONTESTED, KINDS, STEPS, Health, allowance_ns
from checkers.liveness.startup import OUTSIDE
from checkers.liveness.timeline import Spans, Timeline
from checkers.record import TraceEvent
from checkers.result import Anomaly, Result, not_checked, partly_checked
from checkers.stepwise import SECOND, FaultAware, names, number
from splitbrain_io.english import listing

SETTLE_S = 10.0


class CatchUp(FaultAware):
    name = "catch-up"
    summary = "Does every healthy node catch up with the others?"
    guarantee = "Every healthy node catches up with the others."
    severity = Severity.LIVENESS
    accepts = (
        shared.SETTLE_S.using("how long a lagging node may stall", SETTLE_S),
        Option("catch_up_s", NUMBER, "replaces `settle_s` for this checker alone, if it is longer", 0),
        shared.ALLOWANCE_S.using(
            "how long a stall may last if it ends before the run does, or while other nodes have faults", 0
        ),
        shared.FOUNDERS,
        *shared.QUORUM,
    )
    anomalies = Anomalies(
        AnomalyType("left-behind", "a node did not catch up with the others"),
        AnomalyType(
            "never-ready",
            "a node stayed unready for too long, although nothing hindered it",
            extent=Extent.UNREADY,
        ),
    )

    def __init__(self, options: Mapping[str, Any] | None = None) -> None:
        super().__init__(options)
        settle_s = max(self.option("settle_s"), self.option("catch_up_s"))
        self._settle = max(STEPS, int(settle_s * SECOND))
        self._allowance = max(self._settle, int(self.option("allowance_s") * SECOND))
        self._unready_limit = max(self._settle, CONTESTED * allowance_ns(self.options))
        self._health = Health(self.options, self._settle // STEPS)
        self._silent: set[str] = set()
        """nodes without activity since they started; these are left to the "startup" checker"""
        self._reports: dict[tuple[str, int], int] = {}
        """(node, time) -> the index of an event that may have made the node unready"""
        self._fetching = Spans()
        """when each node lacked its gossip replica, which it needs whether or not it has a vote"""
        self._founders = names(self.options, "nodes")[: int(number(self.options, "founders", 0)) or None]
        self._known_to: dict[str, Spans] = {}
        """node that has lacked its replica -> when each other node held it alive. Founders do so from the start"""
        self._excused: dict[tuple[str, int], int] = {}
        """(node, start of a stall) -> ns of it in which the node reported progress"""

    def observe_trace(self, event: TraceEvent) -> None:
        self._last_event = max(self._last_event, event.time)
        kind, node = event.kind, event.node
        if kind == "started":
            self._silent.add(node)
            self._fetching.set(node, event.time, on=False)
        elif self._silent and kind not in OUTSIDE:
            self._silent.discard(node)
        if kind == LYING:
            self._liars.add(node)
        elif kind in KINDS and node not in self._liars:
            self._health.observe(event)
            self._observe_replica(event)
            if kind in ("started", "ready") and "progress" not in event.data:
                self._reports[node, event.time] = event.index
            if kind == "started" and self._health.unready.within(node, event.time, NEVER):
                self._silent.discard(node)  # it has said that it is not ready, which need not be repeated

    def _observe_replica(self, event: TraceEvent) -> None:
        data = event.data
        if event.kind == "ready" and data.get("part") == "replica":
            self._fetching.set(event.node, event.time, on=data.get("ready") is False)
            if event.node not in self._known_to:
                peers = self._founders if event.node in self._founders else ()
                self._known_to[event.node] = Spans({peer: [[0, NEVER]] for peer in peers})
        elif event.kind == "member" and (member := str(data.get("member"))) in self._known_to:
            self._known_to[member].set(event.node, event.time, on=data.get("state") == "alive")

    def result(self) -> Result:
        end = self._last_op or self._last_event  # events after the last op come from shutting the run down
        if not end:
            return Result("unknown", self.name, why="the history and the trace are both empty")
        positions = self._health.positions
        coverage = {"positions": positions.reports, "running": len(self._running(end, end))}
        self._excused = {}
        faults = Timeline(self._nemesis.faults())
        found: dict[str, Anomaly] = {}
        for kind in positions.scales:
            if kind == "decide" and "apply" in positions.scales:
                continue  # a node that installs a snapshot skips ``decide`` events, so use ``apply``
            for node, stall in positions.stalls(kind, self._settle, end):
                if node not in found and (anomaly := self._left_behind(kind, node, stall, faults, end)):
                    found[node] = anomaly
        found = {a.data["node"]: a for a in self._never_ready(faults, end)} | found
        if not found and (undecided := self._unready_at_end(faults, end)):
            return Result("unknown", self.name, why=undecided, coverage=coverage)
        why = ""
        if not found and not positions.reports:
            why = "no node reported its progress in the trace"
        elif not found and (end < self._settle or not self._groups(faults, end - self._settle, end)):
            why = f"the history ends less than {seconds(self._settle)} after the last fault"
        if why:
            return not_checked(self.name, why, coverage)
        total = len(self._health.lives) * end / SECOND
        excused = Exemption(
            sum(self._excused.values()) / SECOND, total, "node-second", "a lagging node reported progress"
        )
        result = self._verdict(coverage, "", [found[node] for node in sorted(found)])
        return with_exemptions(partly_checked(result, self._health.skipped), excused)

    def _never_ready(self, faults: Timeline, end: int) -> Iterator[Anomaly]:
        """Yield an anomaly for each time that a member stayed unready after the start of the main phase."""
        health, main = self._health, phase_position(self._nemesis.ops, MAIN)
        begin = 0 if main is None else self._nemesis.ops[main].time
        limit = self._unready_limit
        for node in sorted(health.unready):
            for since, until in health.unready.within(node, begin, end):
                starts = range(min(until, end) - limit, max(since, begin) - 1, -(limit // STEPS))
                first = next((at for at in starts if self._is_stuck(node, faults, at, at + limit)), None)
                if first is not None:
                    text = (
                        f"{node} had not been ready since {seconds(since)}. Although no fault hindered it, it made "
                        f"no progress from {seconds(first)} to {seconds(first + limit)}. If it needs longer, "
                        "declare `recovery_s`"
                    )
                    cited = [self._reports[node, since]] if (node, since) in self._reports else []
                    data = {"node": node, "since_ns": first, "until_ns": first + limit}
                    yield Anomaly("never-ready", [], cited, text, data)

    def _unready_at_end(self, faults: Timeline, end: int) -> str:
        """Describe the members that ran unready for the last allowance, and stayed stuck after the last fault."""
        first = end - max(self._settle, allowance_ns(self.options))
        calm = min(max(first, faults.calm + 1), end)
        unready = self._health.unready.throughout(first, end) & self._running(first, end)
        advancing = self._health.positions.catching_up(unready, end - self._unready_limit, end)
        stuck = [
            node for node in sorted(unready.difference(advancing)) if self._is_stuck(node, faults, calm, end)
        ]
        if not stuck:
            return ""
        return (
            f"{listing(stuck)} had not been ready since at least {seconds(first)}, and the run ended too early to "
            "tell whether that lasts. Check the node logs, or increase `quiet`"
        )

    def _is_stuck(self, node: str, faults: Timeline, first: int, last: int) -> bool:
        is_member = self._is_member(node, faults, first, last)
        return (
            any(node in group for group in self._groups(faults, first, last))
            and (is_member or self._can_fetch(node, first, last))
            and not self._health.positions.catching_up([node], first, last)
        )

    def _is_member(self, node: str, faults: Timeline, first: int, last: int) -> bool:
        if self._health.voters.known:
            return self._health.voters.includes(node, node, first, last)
        return faults.has_member(node, first, last)

    def _can_fetch(self, node: str, first: int, last: int) -> bool:
        """Return whether a node lacked its replica, although it had joined and a ready node could send it one."""
        if node not in self._fetching.throughout(first, last):
            return False
        ready = self._running(first, last) - self._health.unready.sometime(first, last)
        return not ready.isdisjoint(self._known_to[node].throughout(first, last))

    def _running(self, first: int, last: int) -> frozenset[str]:
        return self._health.lives.throughout(first, last) - self._liars - self._silent

    def _groups(self, faults: Timeline, first: int, last: int) -> list[frozenset[str]]:
        """Return the sets of nodes that must catch up with each other between the two times."""
        running = self._running(first, last)
        if not faults.during(first, last):
            return [running]
        quorums = self._health.quorums(faults, first, last)
        return [q.members & running for q in quorums if q.whole and self._health.ready(q, first, last)]

    def _intervals(self, stall: Stall, faults: Timeline, end: int) -> Iterator[tuple[int, int]]:
        """Yield intervals of a stall that are long enough to be checked, the latest first."""
        if stall.until == end and not faults.during(end - self._settle, end):
            yield end - self._settle, end
        for first in range(stall.until - self._allowance, stall.since - 1, -(self._allowance // STEPS)):
            yield first, first + self._allowance

    def _left_behind(self, kind: str, node: str, stall: Stall, faults: Timeline, end: int) -> Anomaly | None:
        positions, voters = self._health.positions, self._health.voters
        for start, last in self._intervals(stall, faults, end):
            first = self._health.extended(start, last)
            if first < stall.since or node not in self._running(first, last):
                continue
            ahead = {
                other: sample
                for other in positions.scales[kind]
                if positions.at(kind, other, first)[1] > stall.at
                and (sample := positions.at(kind, other, last))[1] > stall.at
            }
            if not ahead:
                continue
            for group in self._groups(faults, first, last):
                if node not in group or group.isdisjoint(ahead):
                    continue
                other = max(sorted(group.intersection(ahead)), key=lambda name: ahead[name][1])
                if not voters.includes(other, node, first, last):
                    continue  # the node is not a member, so it need not catch up
                if positions.progresses(node, first, last):
                    self._excused.setdefault((node, stall.since), last - stall.since)
                    continue
                since = max(
                    stall.since, positions.passed(kind, other, stall.at, first), faults.last_heal(first)
                )
                disturbed = bool(faults.during(since, last))
                since = first if disturbed else since
                _, further, event = ahead[other]
                until = f"the end ({seconds(end)})" if last == end else seconds(last)
                healthy = f"{listing(sorted(group))} were up, connected and fault-free"
                text = (
                    f"{node} {SCALES[kind][1]} {stall.at}, while {other} had reached {further}. {node} made no "
                    f"progress from at least {seconds(since)} to {until}, although "
                    f"{healthy if disturbed else 'no fault was active'}"
                )
                data = {
                    "member": node,
                    "kind": kind,
                    "position": stall.at,
                    "ahead": other,
                    "ahead_position": further,
                }
                data |= {"since_ns": since, "until_ns": last}
                return Anomaly(
                    "left-behind", [], sorted(e for e in (stall.event, event) if e >= 0), text, data
                )
        return None
