"""Which nodes were healthy during an interval, and did they form a quorum? (docs/liveness.md)

A quorum is a set of nodes that were up, connected and free of faults throughout, and that lacks at most ``may_fail``
nodes of each group that is needed. A system without groups is one group, which consists of its current voters.
Readiness is applied separately (``Health.recovered``), so that checkers can tell what it excused.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Iterable, Mapping, Sequence
from collections.abc import Set as AbstractSet
from typing import Any, NamedTuple

from checkers.faults import Fault
from checkers.liveness.positions import NEVER, SCALES, Positions
from checkers.liveness.timeline import MEMBERSHIP, Spans, Timeline
from checkers.record import TraceEvent
from checkers.runs import earlier
from checkers.stepwise import SECOND, joined, names, number
from checkers.voters import Configuration, Voters

RECOVERIES = 4
"""after a fault, a system may take this many times its usual recovery time until it serves again"""
REAL_TIME_S = 5.0
"""the least allowance in real time, where a busy machine may stall a node, and if the recovery time is unknown"""
CONTESTED = 3
"""elections that keep failing, as randomized ones may by bad luck, and unready nodes get this many allowances"""
STEPS = 8
"""stalls are examined at steps of 1 / STEPS of their limit"""
CANDIDATES_MAX = 64
"""each partition may double the number of candidate quorums; only this many of the largest are kept"""

STOPPING = frozenset({"kill", "power-loss", "pause", "upgrade"})
"""families of faults whose targets do nothing at all, and so cannot disrupt others"""
CUTTING = frozenset({"partition", "link", "pause"})
"""families of faults that only keep a node from others, and leave it nothing to repair by itself"""
ENDS = frozenset({"killed", "power_lost", "panic"})
LIVES = frozenset({*ENDS, *earlier.READINESS, "started", "ready", "members"})
STATES = LIVES | {"role", "member"}
KINDS = STATES | SCALES.keys()
"""the kinds of trace events that ``Health`` uses. The rare ``LIVES`` suffice beside stopped nodes"""

Nodes = frozenset[str]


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


class Group(NamedTuple):
    """Nodes of which at most ``may_fail`` may be unhealthy."""

    nodes: Nodes
    may_fail: int

    def survives(self, healthy: Nodes) -> bool:
        return len(self.nodes - healthy) <= self.may_fail


class Quorum(NamedTuple):
    """Healthy, connected ``nodes`` that suffice for each of the needed ``groups``.

    ``members`` are those of the nodes that belong to these groups, or are learners. ``whole``: each node must work;
    otherwise a half-connected leader may reach only some of them. ``disturbed``: other nodes are half
    connected or degraded.
    """

    nodes: Nodes
    members: Nodes
    groups: tuple[Group, ...]
    whole: bool
    disturbed: bool

    @property
    def voters(self) -> Nodes:
        return self.nodes & Nodes().union(*(group.nodes for group in self.groups))

    @property
    def missing(self) -> Nodes:
        return Nodes().union(*(group.nodes for group in self.groups)) - self.nodes


class Health:
    """What the trace says about the nodes' lives, readiness, roles and positions, and the quorums that follow."""

    def __init__(self, options: Mapping[str, Any], grain: int = SECOND) -> None:
        self.options = options
        self.founders = Nodes(names(options, "nodes"))
        self.skipped = ""
        """what was not examined because of ``CANDIDATES_MAX``, for ``partly_checked``"""
        self.assumes_minority = False
        """whether a minority may fail, whatever the option ``may_fail`` says"""
        self._leader = str(options.get("leader", "leader"))
        self._epoch = str(options.get("epoch", "term"))
        self._groups: Mapping[str, Mapping[str, Any]] = options.get("groups") or {}
        self.positions = Positions(grain)
        self.voters = Voters()
        self.changes: list[int] = []
        """the times of all events that may change a quorum"""
        self.lives = Spans()
        """when each node ran and had not left the cluster"""
        self._duties = Spans()
        """the same, but not ended by a node's own crash"""
        self._tenures = Spans()
        self.unready = Spans()
        self._parts: dict[str, set[str]] = {}
        """node -> its parts that are not ready"""
        self._confirmed: dict[str, list[int]] = {}
        """node -> the times at which it said that it was ready"""
        self._needs: dict[str, list[tuple[int, int | None]]] = {}
        """node -> (time, position that a peer must have reached to make it ready)"""
        self._term = 0
        self._elections: list[int] = []
        """when each new term began"""

    def observe(self, event: TraceEvent) -> None:
        """Process the next trace event, whose kind is in ``KINDS``."""
        kind, node, time, data = event.kind, event.node, event.time, event.data
        if kind in SCALES:
            self.positions.move(event)
            if kind == "commit" and self.voters.commit(event):
                self.changes.append(time)
            return
        if kind == "role":
            if not self._leader:
                return
            self._tenures.set(node, time, on=data.get("role") == self._leader)
            if type(term := data.get(self._epoch)) is int and term > self._term:
                self._term = term
                self._elections.append(time)
        elif kind == "member":
            if data.get("member") != node:
                return
            for spans in (self.lives, self._duties):
                spans.set(node, time, on=data.get("state") != "left")
        elif kind == "members":
            self.voters.observe(event)
        elif kind == "snapshot":
            self.positions.install(event)
        elif kind == "started" or kind in ENDS:
            self._observe_life(event)
        if kind != "role" and (said := data if kind == "ready" else earlier.readiness(kind, data)):
            self._observe_readiness(node, time, said)
        self.changes.append(time)

    def _observe_life(self, event: TraceEvent) -> None:
        kind, node, time = event.kind, event.node, event.time
        # A program is probed as soon as it runs, so it may say that it is not ready before it has started.
        if kind in ENDS or self.lives.within(node, time, NEVER):
            self.unready.set(node, time, on=False)
            self._parts.pop(node, None)
        for spans in (self.lives, self._tenures):
            spans.set(node, time, on=False)
        self._duties.set(node, time, on=kind in ("started", "panic"))
        if kind == "started":
            self.lives.set(node, time, on=True)
            self.positions.start(event)
            self._needs.setdefault(node, []).append((time, None))

    def _observe_readiness(self, node: str, time: int, said: Mapping[str, Any]) -> None:
        if type(progress := said.get("progress")) is int:
            self.positions.progress(node, time, progress)
        parts, part = self._parts.setdefault(node, set()), str(said.get("part", ""))
        if said.get("ready") is False:
            parts.add(part)
            if type(needs := said.get("needs")) is int:
                self._needs.setdefault(node, []).append((time, needs))
        elif said.get("ready") is True:
            parts.discard(part)
            if not parts and (not part or self.unready.within(node, time, NEVER)):
                self._confirmed.setdefault(node, []).append(time)
        self.unready.set(node, time, on=bool(parts))

    def extended(self, first: int, last: int) -> int:
        """Return where an allowance from ``first`` to ``last`` must begin: earlier, if it saw several elections."""
        elections = bisect_right(self._elections, last) - bisect_right(self._elections, first)
        return last - CONTESTED * (last - first) if elections > 1 else first

    def quorums(self, faults: Timeline, first: int, last: int, needs: Sequence[str] = ()) -> list[Quorum]:
        """Return the quorums of an interval for the groups or nodes in ``needs`` (by default all), ready or not."""
        active = faults.during(first, last)
        if not all(fault.targets for fault in active):
            return []
        liars = faults.byzantine(last).union(names(self.options, "byzantine"))
        if len(liars) > number(self.options, "may_lie", 0):
            return []
        others = [f for f in active if f.sides is None and f.family != MEMBERSHIP]
        degraded = liars.union(*(f.targets for f in others if f.family not in STOPPING))
        # A founder that never reported a start is not excused, and neither is a crash after the last fault.
        up = (self.lives if first < faults.calm else self._duties).throughout(first, last)
        healthy = up.union(self.founders - self.lives.keys()).difference(
            degraded, *(f.targets for f in others)
        )
        partitions = [f for f in active if f.sides is not None]
        candidates = [healthy]
        for fault in partitions:
            parts = {nodes - side for nodes in candidates for side in fault.sides or ()}
            candidates = sorted(parts, key=lambda nodes: (-len(nodes), sorted(nodes)))[:CANDIDATES_MAX]
            if len(parts) > CANDIDATES_MAX:
                self.skipped = (
                    f"all but the {CANDIDATES_MAX} largest groups of nodes that partitions left connected"
                )
        found = []
        replaced = self._replaced(faults, first)
        for connected in candidates:
            groups, members = self._needed(faults, first, last, connected, needs)
            if replaced:
                groups = tuple(Group(group.nodes - replaced, group.may_fail) for group in groups)
            nodes = connected - self._stranded(connected, members, first, last)
            if not (groups and nodes) or not all(group.survives(nodes) for group in groups):
                continue
            involved = members if self._groups else members.union(degraded, healthy, self._tenures)
            half = not all(_is_clean(fault, nodes & members, involved) for fault in partitions)
            disturbed = half or bool(degraded & involved)
            if disturbed and not self.options.get("half_connected"):
                continue
            # A slow or lossy leader may keep its office, and each new fault on a leader needs a new recovery.
            leading = self._leading(involved - nodes, first, last)
            if not any(node in degraded or _struck(active, first, *tenure) for node, *tenure in leading):
                found.append(Quorum(nodes, nodes & members, groups, not (half and leading), disturbed))
        return found

    def _replaced(self, faults: Timeline, time: int) -> Nodes:
        """Return the nodes that the system must have replaced by ``time``, whether or not it says so.

        Each was killed for good and left a quorum, which no further fault disturbed for ``replacement_s``.
        """
        if not (spares := int(number(self.options, "may_replace", 0))):
            return Nodes()
        replacement = max(2, int(number(self.options, "replacement_s", 0) * SECOND))
        replaced, lost = Nodes(), Nodes()
        for fault in faults.permanent:
            assert fault.start is not None
            lost, died = lost.union(fault.targets), fault.start.time
            if fault.family != "kill" or len(lost) > spares or died + replacement > time:
                break
            is_calm = all(f.stop is None and f.since <= died for f in faults.during(died, died + replacement))
            if is_calm and any(
                self.ready(q, died, died + 2) for q in self.quorums(faults, died + 1, died + 2)
            ):
                replaced = replaced.union(fault.targets)
        return replaced

    def ready(self, quorum: Quorum, first: int, last: int) -> Quorum | None:
        """Return a quorum without the nodes that said that they were not ready; None if it needs them."""
        return self._without(quorum, self._waiting(quorum, first, last), first, last)

    def recovered(
        self, quorum: Quorum, faults: Timeline, first: int, last: int, behind: Iterable[str] = ()
    ) -> Quorum | None:
        """Return a quorum without the nodes that were recovering or ``behind``; None if it needs them.

        A node that is unready only because the cluster does not work stays in the quorum, and so must serve.
        """
        recovering = (
            node
            for node in self._waiting(quorum, first, last)
            if self._is_recovering(node, quorum, faults, first, last)
        )
        return self._without(quorum, {*recovering, *behind}, first, last)

    def has_relapsed(self, node: str, first: int, last: int) -> bool:
        """Return whether a node was unready more than once, or is unready at ``last`` long after its start."""
        spells = self.unready.within(node, first, last)
        return len(spells) > 1 or any(
            last <= until and not self._is_starting(node, since, until) for since, until in spells
        )

    def _waiting(self, quorum: Quorum, first: int, last: int) -> set[str]:
        unready = self.unready.sometime(first, last) & quorum.nodes
        return {node for node in unready if self._needs_at(node, last) is None}

    def _without(self, quorum: Quorum, absent: AbstractSet[str], first: int, last: int) -> Quorum | None:
        """Return what remains of a quorum; None if it is too little, or lacks a leader of the interval."""
        nodes = quorum.nodes - absent
        if not all(group.survives(nodes) for group in quorum.groups):
            return None
        if not absent.isdisjoint(self._tenures.sometime(first, last)):
            return None
        return quorum._replace(nodes=nodes, members=quorum.members - absent)

    def _is_recovering(self, node: str, quorum: Quorum, faults: Timeline, first: int, last: int) -> bool:
        """Return whether a node was unready because it had started, had had a fault, or had been cut off.

        A node that was only cut off recovers from the others, which it cannot do if none of them is ready.
        """
        has_source = not quorum.voters <= self.unready.throughout(first, last)
        for since, until in self.unready.within(node, first, last):
            earlier = faults.during(self._last_well(node, since), min(until, last))
            own = (fault for fault in earlier if _hits_node(fault, node, quorum.nodes))
            if self._is_starting(node, since, until) or any(
                has_source or f.family not in CUTTING for f in own
            ):
                return True
        return False

    def _is_starting(self, node: str, since: int, until: int) -> bool:
        """Return whether a node's start explains that it was unready between the two times."""
        well = self._last_well(node, since)
        if node not in self.lives:  # it does not report its starts
            return not any(time < since for time in self._confirmed.get(node, ()))
        return any(began > well for began, _ in self.lives.within(node, since, until))

    def _last_well(self, node: str, since: int) -> int:
        """Return the time after which an event may explain that a node became unready at ``since``."""
        confirmed = self._confirmed.get(node, [])
        before = bisect_left(confirmed, since)
        earliest = since - allowance_ns(self.options)
        return max(earliest, confirmed[before - 1]) if before else earliest

    def _stranded(self, nodes: Nodes, members: Nodes, first: int, last: int) -> set[str]:
        """Return the unready nodes that need a position which none of the ready members has reached."""
        needs = {node: self._needs_at(node, last) for node in self.unready.sometime(first, last) & nodes}
        ready = (node for node in nodes & members if needs.get(node) is None)
        reached = self.positions.highest("apply", ready, first) if needs else 0
        return {node for node, position in needs.items() if position is not None and position > reached}

    def _needs_at(self, node: str, time: int) -> int | None:
        return next(
            (position for since, position in reversed(self._needs.get(node, ())) if since < time), None
        )

    def may_fail(self, node: str, time: int) -> bool:
        """Return whether the node's group tolerates a failure at that time."""
        if self._groups:
            return any(node in group["nodes"] and group["may_fail"] for group in self._groups.values())
        return self.assumes_minority or self._tolerance(self.voters.at(time) or self.founders) > 0

    def _tolerance(self, voters: Nodes) -> int:
        """Return how many of these voters may fail, in a system without groups."""
        if self.assumes_minority:
            return (len(voters) - 1) // 2
        stated = self.options.get("may_fail", 0)
        table: Sequence[int] = stated if isinstance(stated, list | tuple) else (stated,)
        return min(table[min(len(voters), len(table) - 1)], len(voters) - 1)

    def _needed(
        self, faults: Timeline, first: int, last: int, healthy: Nodes, needs: Sequence[str]
    ) -> tuple[tuple[Group, ...], Nodes]:
        """Return the groups that must survive (none if they are unknown or changed), and all their members."""
        active = faults.during(first, last)
        changing, change = any(f.family == MEMBERSHIP for f in active), faults.last_change(last)
        if self._groups:
            chosen = (
                self._groups.get(name, {"nodes": [name], "may_fail": 0}) for name in needs or self._groups
            )
            groups = tuple(Group(Nodes(g["nodes"]), g["may_fail"]) for g in chosen if g["nodes"])
            return groups, Nodes().union(*(group.nodes for group in groups))
        members = Nodes()
        if not self.voters.known:
            after = self.founders if change is None else None if changing else change.evidence.get("after")
            electorates = [Nodes(after)] if after else []
        elif changing and not self.options.get("simulated"):
            electorates = []  # real nodes may report a change late, as a third-party system does that is polled
        else:
            found = self.voters.in_force(first, last, healthy)
            electorates, members = [c.voters for c in found], members.union(*(c.learners for c in found))
            committed = self.voters.committed(first, last) if found and change is None else []
            uncommitted = (c for c in found if c.voters not in committed)
            if committed and not any(self._is_held_up(faults, c, last) for c in uncommitted):
                # A change that the system began by itself, and has not committed, does not lower its promise.
                voters = Nodes().union(*committed, *electorates)
                group = Group(voters, self._tolerance(committed[0]))
                return (group,) if len(committed) == 1 else (), members | voters
        if not electorates and not active and first >= faults.calm:
            return (Group(healthy, 0),), healthy  # whoever the members are, none of them has a fault
        return tuple(Group(v, self._tolerance(v)) for v in electorates), members.union(*electorates)

    def _is_held_up(self, faults: Timeline, change: Configuration, time: int) -> bool:
        """Return whether new faults have kept an uncommitted change of the voters from committing until ``time``.

        Nodes use a configuration before it commits, and cannot go back: it may have committed without their knowing.
        So the system is to blame only if it had an allowance to notice a fault before, or to commit the change after.
        """
        began, allowance = self.voters.first_used(change), allowance_ns(self.options)
        earliest = began - allowance
        crashed = self.lives.throughout(earliest, earliest) - self.lives.throughout(
            earliest, began + allowance
        )
        hitting = (f for f in faults.during(began, time) if _hits(f, change.voters))
        new = (f for f in hitting if f.since > earliest or not crashed.isdisjoint(f.targets))
        spans = joined((f.since - allowance, NEVER if f.stop is None else f.stop.time) for f in new)
        return any(since < began and time - allowance < until for since, until in spans)

    def may_have_leader(self, quorum: Quorum, first: int, last: int) -> bool:
        """Return whether a node of the quorum led in the interval, or the trace does not say."""
        return bool(self._leading(quorum.nodes, first, last))

    def _leading(self, nodes: Iterable[str], first: int, last: int) -> list[tuple[str, int, int]]:
        """Return (node, since, until) for each tenure of these nodes. If the trace names no leader, any may lead."""
        if self._leader and not self._tenures:
            return [(node, 0, NEVER) for node in nodes]
        return [(node, *span) for node in nodes for span in self._tenures.within(node, first, last)]


def _struck(faults: Iterable[Fault], first: int, since: int, until: int) -> bool:
    """Return whether a fault was injected after ``first``, during the tenure from ``since`` to ``until``."""
    return any(
        f.start is not None and max(first + 1, since) <= f.start.time and f.since <= until for f in faults
    )


def _hits(fault: Fault, nodes: Nodes) -> bool:
    """Return whether a fault affects one of these nodes, or a link between them."""
    if fault.sides is None:
        return not fault.targets or not nodes.isdisjoint(fault.targets)
    return not any(nodes.isdisjoint(side) for side in fault.sides)


def _hits_node(fault: Fault, node: str, peers: Nodes) -> bool:
    """Return whether a fault affects a node, or its link to one of these peers."""
    if fault.sides is None:
        return _hits(fault, Nodes({node}))
    return any(_hits(fault, Nodes({node, peer})) for peer in peers)


def _is_clean(partition: Fault, quorum: Nodes, involved: Nodes) -> bool:
    """Return whether a partition leaves no ``involved`` node half connected to the ``quorum``."""
    one, two = partition.sides or (Nodes(), Nodes())
    two_way = partition.detail.get("direction", "both") == "both"
    return any(
        quorum.isdisjoint(far) and (involved.isdisjoint(far) or (two_way and quorum <= near))
        for near, far in ((one, two), (two, one))
    )
