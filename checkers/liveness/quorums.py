"""Which nodes formed a healthy quorum during an interval? The checkers "progress" and "catch-up" demand work of them.

A healthy quorum is a set of nodes that were up, connected to each other and free of faults for the whole interval,
and that lacks at most ``may_fail`` voters of the configuration in effect. The other nodes are *outsiders*:

| outsiders | what is demanded of the quorum |
|---|---|
| down, paused or cut off completely | each node serves and catches up |
| half connected, degraded or Byzantine, and none leads | the same; nothing without the option ``half_connected`` |
| one is half connected and leads | some node serves: the leader may reach a majority without reaching all of it |
| one is degraded and leads | nothing: a slow or lossy leader may keep its office |

*Degraded* means any fault other than a crash, a pause or a partition, including those of unknown families. A fault
without targets disturbs all nodes. An interval has no healthy quorum if the configuration changed in it, or if a new
fault struck while an outsider led, because the system then needs time to recover again.

A node that has started with a damaged state must catch up. It counts toward a quorum only if that has an intact
voter which needs no snapshot from it.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Iterable, Mapping, Sequence
from typing import Any, NamedTuple

from checkers.faults import Fault
from checkers.liveness.positions import NEVER, RECEIVING, SCALES, Positions
from checkers.liveness.timeline import MEMBERSHIP, Timeline
from checkers.record import TraceEvent
from checkers.stepwise import SECOND, names, number
from checkers.voters import Voters

RECOVERIES = 4
"""after a fault, a system may take this many times its usual recovery time until it serves again"""
REAL_TIME_S = 5.0
"""the least allowance in real time, where a busy machine may stall a node; also that of a system that does not state
its recovery time
"""
CONTESTED = 3
"""the allowance is this many times as long while elections keep failing, as randomized ones may do by bad luck"""
STEPS = 8
"""intervals are examined at steps of 1 / STEPS of their length"""
CANDIDATES_MAX = 64
"""each partition may double the number of candidate quorums; only this many of the largest are kept"""

STOPPING = frozenset({"kill", "power-loss", "pause"})
"""families of faults whose targets do nothing at all, and so cannot disrupt others"""
ENDS = frozenset({"killed", "power_lost", "panic"})
KINDS = frozenset({*ENDS, *SCALES, RECEIVING, "started", "role", "member", "members", "snapshot"})
"""the kinds of trace events that ``Health`` uses"""


def allowance_s(recovery_s: float | None, *, simulated: bool, alone: bool = False) -> float:
    """Return how many seconds a quorum may be healthy without serving, given the system's usual recovery time.

    ``alone``: each node serves without the others. Such a system holds no elections that could fail, and gets half.
    """
    if not recovery_s:
        return REAL_TIME_S
    return max(0.0 if simulated else REAL_TIME_S, RECOVERIES * recovery_s / (2 if alone else 1))


def allowance_ns(options: Mapping[str, Any]) -> int:
    """Return the option ``allowance_s`` in ns."""
    return max(STEPS, int(number(options, "allowance_s", REAL_TIME_S) * SECOND))


class Quorum(NamedTuple):
    """A healthy quorum.

    ``nodes`` includes healthy learners. ``voters`` are those that vote in every configuration that may be in effect.
    ``whole``: each of the nodes must work, not only one of them. ``majority``: it has most of the voters.
    ``founded``: it has most of the initial members that remain, or none remain.
    """

    nodes: frozenset[str]
    voters: frozenset[str]
    whole: bool
    majority: bool
    founded: bool


class Health:
    """What the trace says about the nodes' lives, roles, configurations and positions, and their quorums."""

    def __init__(self, options: Mapping[str, Any], grain: int) -> None:
        self.options = options
        self._leader = str(options.get("leader", "leader"))
        self.positions = Positions(grain)
        self.voters = Voters()
        self._lives: dict[str, list[list[int]]] = {}
        """node -> the intervals [since, until] in which it ran and had not left the cluster"""
        self._tenures: dict[str, list[list[int]]] = {}
        """node -> the intervals in which it claimed to lead"""
        self._damages: dict[str, list[list[int]]] = {}
        """node -> the intervals in which it waited for a snapshot in place of its damaged state"""
        self._starts: dict[str, list[TraceEvent]] = {}
        self._epoch = str(options.get("epoch", "term"))
        self._term = 0
        self._elections: list[int] = []
        """when each new term began"""

    def observe(self, event: TraceEvent) -> None:
        """Process the next trace event."""
        kind, node = event.kind, event.node
        if kind in SCALES:
            self.positions.move(event)
        elif kind == "role":
            self._observe_role(event)
        elif kind == "started" or kind in ENDS:
            _set(self._tenures, node, event.time, on=False)
            _set(self._lives, node, event.time, on=False)
            if kind == "started":
                _set(self._lives, node, event.time, on=True)
                _set(self._damages, node, event.time, on=bool(event.data.get("damaged")))
                self._starts.setdefault(node, []).append(event)
                self.positions.start(event)
        elif kind == "snapshot":
            _set(self._damages, node, event.time, on=False)
        elif kind == "member" and event.data.get("member") == node:
            _set(self._lives, node, event.time, on=event.data.get("state") != "left")
        elif kind == "members":
            self.voters.observe(event)
        elif kind == RECEIVING:
            self.positions.receive(event)

    def _observe_role(self, event: TraceEvent) -> None:
        if not self._leader:
            return
        _set(self._tenures, event.node, event.time, on=event.data.get("role") == self._leader)
        term = event.data.get(self._epoch)
        if type(term) is int and term > self._term:
            self._term = term
            self._elections.append(event.time)

    def extended(self, first: int, last: int) -> int:
        """Return where an allowance from ``first`` to ``last`` must begin: earlier, if it saw several elections."""
        elections = bisect_right(self._elections, last) - bisect_right(self._elections, first)
        return last - CONTESTED * (last - first) if elections > 1 else first

    def running(self, first: int, last: int) -> frozenset[str]:
        """Return the nodes that the trace shows to have run from ``first`` to ``last`` without a break."""
        return frozenset(
            node
            for node, lives in self._lives.items()
            if (begun := bisect_right(lives, [first, NEVER])) and last <= lives[begun - 1][1]
        )

    def quorums(self, faults: Timeline, first: int, last: int, asked: Iterable[str] = ()) -> list[Quorum]:
        """Return the healthy quorums of an interval, given all injected ``faults``.

        ``asked``: the nodes to which clients sent requests. They are the members if the options name none.
        """
        founders = frozenset(names(self.options, "nodes") or asked)
        active = faults.during(first, last)
        liars = faults.byzantine(last).union(names(self.options, "byzantine"))
        if len(liars) > number(self.options, "may_lie", 0) or not all(f.targets for f in active):
            return []
        partitions = [f for f in active if f.sides is not None]
        others = [f for f in active if f.sides is None and f.family != MEMBERSHIP]
        degraded = liars.union(*(f.targets for f in others if f.family not in STOPPING))
        # A founder that never reported a start is not excused: it should have started.
        up = self.running(first, last) | {node for node in founders if not self._lives.get(node)}
        healthy = up.difference(degraded, *(f.targets for f in others))
        electorates, members = self._configurations(faults, first, last, founders, healthy)
        candidates = [healthy & members] if electorates else []
        for fault in partitions:
            parts = {nodes - side for nodes in candidates for side in fault.sides or ()}
            large = (nodes for nodes in parts if self._suffices(nodes, electorates))
            candidates = sorted(large, key=lambda nodes: (-len(nodes), sorted(nodes)))[:CANDIDATES_MAX]
        damaged = {n for n, spans in self._damages.items() if any(a < last and b > first for a, b in spans)}
        found = []
        for nodes in candidates:
            half = not all(_is_clean(fault, nodes) for fault in partitions)
            intact = (nodes - damaged).intersection(frozenset().union(*electorates))
            repairable = any(all(self._can_follow(n, d, first) for d in nodes & damaged) for n in intact)
            if not self._suffices(nodes if repairable else nodes - damaged, electorates):
                continue
            if (half or degraded) and not self.options.get("half_connected"):
                continue
            leading = self._leading_outsiders(nodes, first, last, members)
            if any(
                node in degraded or _struck(active, first, since, until) for node, since, until in leading
            ):
                continue
            majority = all(2 * len(nodes & voters) > len(voters) for voters in electorates)
            founded = founders.isdisjoint(members) or 2 * len(nodes & founders) > len(members & founders)
            whole = not (half and leading)
            found.append(Quorum(nodes, nodes.intersection(*electorates), whole, majority, founded))
        return found

    def _can_follow(self, node: str, damaged: str, time: int) -> bool:
        """Return whether ``node`` is known at ``time`` to have the entry just before the log of ``damaged``."""
        own, other = (
            next((e.data for e in reversed(self._starts.get(name, ())) if e.time <= time), {})
            for name in (node, damaged)
        )
        match other.get("log_after"), own.get("last_index"):
            case [int(index), term], int(last_index):
                applied = self.positions.at("apply", node, time)[1] if "apply" in self.positions.scales else 0
                return applied >= index or (last_index >= index and own.get("last_term") == term)
        return False

    def _suffices(self, nodes: frozenset[str], electorates: Sequence[frozenset[str]]) -> bool:
        """Return whether ``nodes`` lacks no more voters of each configuration than may fail."""
        stated = self.options.get("may_fail", 0)
        table = stated if isinstance(stated, list | tuple) else (stated,)
        return all(
            not voters.isdisjoint(nodes) and len(voters - nodes) <= table[min(len(voters), len(table) - 1)]
            for voters in electorates
        )

    def _configurations(
        self,
        faults: Timeline,
        first: int,
        last: int,
        founders: frozenset[str],
        healthy: frozenset[str],
    ) -> tuple[list[frozenset[str]], frozenset[str]]:
        """Return the voters of each configuration that may be in effect (none if unknown), and all members."""
        changing = any(f.family == MEMBERSHIP for f in faults.during(first, last))
        if self.voters.known:
            # Real nodes may report a change late, as a third-party system does that is polled.
            unsure = changing and not self.options.get("simulated")
            found = [] if unsure else self.voters.in_force(first, last, healthy)
            return [c.voters for c in found], frozenset().union(*(c.voters | c.learners for c in found))
        change = faults.last_change(last)
        if change is None:
            return [founders], founders
        after = None if changing else change.evidence.get("after")
        return ([frozenset(after)], frozenset(after)) if after else ([], frozenset())

    def _leading_outsiders(
        self, nodes: frozenset[str], first: int, last: int, members: frozenset[str]
    ) -> list[tuple[str, int, int]]:
        """Return (node, since, until) for each tenure of an outsider in the interval. If the system may have a leader
        and the trace names none, any outsider may lead.
        """
        if not self._leader:
            return []
        if not any(self._tenures.values()):
            return [(node, 0, NEVER) for node in members - nodes]
        return [
            (node, since, until)
            for node, tenures in self._tenures.items()
            if node not in nodes
            for since, until in tenures
            if since < last and until > first
        ]


def _struck(faults: Iterable[Fault], first: int, since: int, until: int) -> bool:
    """Return whether a fault was injected after ``first``, during the tenure from ``since`` to ``until``."""
    return any(
        f.start is not None and max(first + 1, since) <= f.start.time and f.since <= until for f in faults
    )


def _is_clean(partition: Fault, nodes: frozenset[str]) -> bool:
    """Return whether a partition cuts its other side off from all of ``nodes``, in both directions."""
    two_way = partition.detail.get("direction", "both") == "both"
    return two_way and any(nodes <= side for side in partition.sides or ())


def _set(intervals: dict[str, list[list[int]]], node: str, time: int, *, on: bool) -> None:
    """Open or close the node's last interval at ``time``, unless it is in that state already."""
    own = intervals.setdefault(node, [])
    is_on = bool(own) and own[-1][1] == NEVER
    if on and not is_on:
        own.append([time, NEVER])
    elif is_on and not on:
        own[-1][1] = time
