"""Does a cluster replace its dead voters, and only those? ("voter-replacement")

The checker compares the changes that leaders make (``members`` events) with the nodes' lives and the faults.

A voter counts as connected if no fault has affected it, the leader or the link between them. A voter counts as dead
from the ``member`` event in which the leader says so, and a spare as healthy from its ``contact`` event that names
the leader, while it has its data and has not left. A leader that has left has no current view, so its ``member``
events do not count.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right, insort
from collections import deque
from collections.abc import Iterator, Mapping, Sequence
from functools import partial
from typing import Any

import msgspec

from checkers import options as shared
from checkers.declarations import NUMBER, Anomalies, AnomalyType, Option
from checkers.exemptions import Exemption, with_exemptions
from checkers.faults import CLOCK, EXECUTION, Fault
from checkers.formatting import seconds
from checkers.history import Op
from checkers.liveness.quorums import ENDS, allowance_ns
from checkers.liveness.timeline import HARMLESS, overlaps
from checkers.record import TraceEvent
from checkers.result import Anomaly, Result, not_checked
from checkers.stepwise import KEPT_MAX, SECOND, Disturbances, Stepwise, integer, number
from splitbrain_io.english import listing

CRASHES = frozenset({"kill", "power-loss", "upgrade"})
"""fault types whose whole effect shows in the trace, as the end of a process"""
ABRUPT = frozenset({"partition", "pause"})
"""fault types whose effect ends with them. Others may leave delayed messages or a backlog behind"""
UP, CONTACT = "up", "contact"
SYNCING = "syncing"


class _Change(msgspec.Struct):
    """A leader's removal of a voter, or addition of a learner."""

    event: int
    time: int
    leader: str
    node: str


class _Tenure(msgspec.Struct):
    """A time in which one node led without a change of the members."""

    event: int
    leader: str
    voters: frozenset[str]
    learners: frozenset[str]
    since: int
    until: int | None = None


class VoterReplacement(Stepwise):
    name = "voter-replacement"
    summary = "Does a cluster replace its dead voters, and only those?"
    guarantee = "A dead voter is replaced by a healthy node, and a healthy voter is never replaced."
    accepts = (
        Option("replace_after_s", NUMBER, "how long a voter must be dead before it is replaced; required"),
        Option("healthy_after_s", NUMBER, "how long a spare must be healthy before it is promoted", 0),
        Option("contact_s", NUMBER, "how long a leader may take a failed node for healthy", 0),
        Option(
            "voters", NUMBER, "the size to which the cluster must grow; an even number is always too few", 0
        ),
        shared.ALLOWANCE_S.using(
            "how long a change may take, and in real time also a reconnection", shared.ALLOWANCE_S.default
        ),
        shared.SIMULATED,
    )
    anomalies = Anomalies(
        AnomalyType(
            "healthy-voter-replaced",
            "a voter was removed that was up and connected to the leader for the whole waiting time",
        ),
        AnomalyType(
            "dead-node-promoted",
            "a node was added that had been down for longer than the leader may take to notice",
        ),
        AnomalyType(
            "voter-not-replaced",
            "a leader with a healthy quorum and spare kept a dead voter, or too few voters",
        ),
        AnomalyType(
            "removal-without-quorum", "a leader removed a voter while the other voters could commit nothing"
        ),
    )
    counted = ("members",)

    def __init__(self, options: Mapping[str, Any] | None = None) -> None:
        super().__init__(options)
        self._wait = int(number(self.options, "replace_after_s", 0) * SECOND)
        self._healthy = int(self.option("healthy_after_s") * SECOND)
        self._contact = int(self.option("contact_s") * SECOND)
        self._allowance = allowance_ns(self.options)
        self._slack = 0 if self.options.get("simulated") else self._allowance
        self._nemesis = Disturbances()
        self._facts: dict[tuple[str, ...], list[tuple[int, object]]] = {}
        """(fact, node, ...) -> its values, each with the time from which it held"""
        self._members: dict[str, tuple[frozenset[str], frozenset[str]]] = {}
        """node -> the voters and learners that it reported last"""
        self._removals: list[_Change] = []
        self._uncommitted: dict[str, deque[tuple[int, int]]] = {}
        """leader -> the first index of each of its uncommitted appends, and since when it has waited for that one"""
        self._stalled_removals: list[tuple[_Change, int]] = []
        """removals, each with the time since which the leader had waited in vain for a commit"""
        self._additions: list[_Change] = []
        self._tenures: list[_Tenure] = []
        self._open: dict[str, _Tenure] = {}
        self._receiving: list[int] = []
        """when nodes accepted pieces of snapshots"""
        self._events = self._end = 0

    def observe(self, op: Op) -> None:
        self._end = max(self._end, op.time)
        self._nemesis.observe(op)

    def observe_trace(self, event: TraceEvent) -> None:
        kind, node, data = event.kind, event.node, event.data
        if kind == "started" or kind in ENDS:
            self._note((UP, node), event.time, kind == "started")
            self._note((CONTACT, node), event.time, "")
            self._note((SYNCING, node), event.time, value=False)
            for fact in [fact for fact in self._facts if fact[0] == node]:
                self._note(fact, event.time, "alive")  # a process begins with this view of the others
            self._lead(event, leads=False)
        elif kind == "append" and node in self._open:
            self._uncommitted[node].append((integer(event, "index"), event.time))
        elif kind == "commit" and node in self._open:
            waiting, index = self._uncommitted[node], integer(event, "index")
            while waiting and waiting[0][0] <= index:
                waiting.popleft()
                if waiting:  # a slow quorum is still a quorum
                    waiting[0] = waiting[0][0], event.time
        elif kind == "role":
            self._uncommitted[node] = deque()
            self._lead(event, leads=data.get("role") == "leader")
        elif kind == CONTACT:
            self._note((CONTACT, node), event.time, data.get("leader"))
        elif kind == "member" and (data.get("state") != "alive" or (node, data.get("member")) in self._facts):
            state = "dead" if data.get("state") == "left" else data.get("state")
            self._note((node, str(data.get("member"))), event.time, state)
        elif kind == "ready" and data.get("part") == "replica":
            self._note((SYNCING, node), event.time, not data.get("ready"))
        elif kind == "receiving":
            insort(self._receiving, event.time)
        elif kind == "members":
            self._reconfigured(event)

    def _reconfigured(self, event: TraceEvent) -> None:
        self._events += 1
        voters, learners = (frozenset(event.data.get(way) or ()) for way in ("voters", "learners"))
        before = self._members.get(event.node, (voters, learners))
        self._members[event.node] = voters, learners
        if event.node in self._open:
            change = partial(_Change, event.index, event.time, event.node)
            self._removals += map(change, sorted(before[0] - voters))
            # With an even number of voters, a removal shrinks the quorum, and so may end a stall.
            if len(before[0]) % 2 and (waiting := self._uncommitted[event.node]):
                self._stalled_removals += (
                    (change(node), waiting[0][1]) for node in sorted(before[0] - voters)
                )
            self._additions += map(change, sorted(learners - before[1]))
            self._lead(event, leads=True)

    def _lead(self, event: TraceEvent, *, leads: bool) -> None:
        if ended := self._open.pop(event.node, None):
            ended.until = event.time
        if leads:
            voters, learners = self._members.get(event.node, (frozenset[str](), frozenset[str]()))
            self._tenures.append(_Tenure(event.index, event.node, voters, learners, event.time))
            self._open[event.node] = self._tenures[-1]

    def _note(self, fact: tuple[str, ...], time: int, value: object) -> None:
        values = self._facts.setdefault(fact, [])
        if not values or values[-1][1] != value:
            values.append((time, value))

    def _at(self, fact: tuple[str, ...], time: int, initial: object) -> tuple[int, object]:
        """Return since when a fact has had the value that it has at ``time``, and that value."""
        return next((one for one in reversed(self._facts.get(fact, ())) if one[0] <= time), (0, initial))

    def _held(
        self, fact: tuple[str, ...], value: object, first: int, last: int, initial: object = False
    ) -> bool:
        since, found = self._at(fact, last, initial)
        return found == value and since <= first

    # --- the rules --------------------------------------------------------------------------------------------

    def violated(self) -> bool:
        """Return False: no violation is certain before the run ends, because faults may be recorded with a delay."""
        return False

    def result(self) -> Result:
        coverage = {"events": self._events, "removed": len(self._removals), "added": len(self._additions)}
        if not self._events:
            return self._verdict(coverage, "no node reported its voters in a `members` event")
        if "replace_after_s" not in self.options:
            return self._verdict(
                coverage, "the voter replacement delay is unknown; set the option `replace_after_s`"
            )
        faults = [f for f in self._nemesis.faults() if f.family not in HARMLESS | CRASHES]
        overdue, excused = self._not_replaced(faults)
        rules = (self._healthy_replaced, self._dead_promoted, self._without_quorum)
        found = [anomaly for rule in rules for anomaly in [*rule(faults)][:KEPT_MAX]] + overdue[:KEPT_MAX]
        if not (found or excused or self._removals or self._additions):
            return not_checked(self.name, "no voter was removed or added", coverage)
        why = "a change of voters was overdue while a fault or a snapshot transfer may have delayed it"
        exemption = Exemption(excused / SECOND, self._end / SECOND, "second", why)
        return with_exemptions(self._verdict(coverage, "", found), exemption)

    def _healthy_replaced(self, faults: Sequence[Fault]) -> Iterator[Anomaly]:
        for c in self._removals:
            first = c.time - self._wait - self._slack
            if c.time < self._wait:  # nobody can have waited that long, so the voter's whole life counts
                first = self._facts.get((UP, c.node), [(0, False)])[0][0]
            if self._held((UP, c.node), True, first, c.time) and not self._disturbed(faults, c, first):
                text = (
                    f"{c.leader} removed the voter {c.node} at {seconds(c.time)}, although that voter had been "
                    f"up, connected and fault-free for the entire replacement delay ({seconds(self._wait)})"
                )
                yield Anomaly(self.anomalies[0], [], [c.event], text, {"member": c.node, "leader": c.leader})

    def _dead_promoted(self, faults: Sequence[Fault]) -> Iterator[Anomaly]:
        for c in self._additions:
            since, up = self._at((UP, c.node), c.time, initial=False)
            overdue = not up and c.time - since > self._contact + self._slack
            # Other faults can delay the node's last message, or slow the leader's clock.
            others = [fault for fault in faults if fault.family != "partition"]
            if overdue and not self._disturbed(others, c, since - self._contact):
                text = (
                    f"{c.leader} added {c.node} at {seconds(c.time)}, although {c.node} had been down since "
                    f"{seconds(since)}"
                )
                yield Anomaly(self.anomalies[1], [], [c.event], text, {"member": c.node, "leader": c.leader})

    def _not_replaced(self, faults: Sequence[Fault]) -> tuple[list[Anomaly], int]:
        """Return the first overdue change of each tenure, and the ns in which overdue changes were excused."""
        allowed = max(self._wait, self._healthy + 2 * self._contact) + self._allowance + self._slack
        facts = (time for values in self._facts.values() for time, _ in values)
        heals = (f.stop.time + after for f in faults if f.stop is not None for after in (0, self._allowance))
        changes = sorted({*facts, *heals, *(time + 1 for time in self._receiving)})
        found, excused, counted_until = [], 0, 0
        for t in self._tenures:
            latest = (self._end if t.until is None else min(t.until, self._end)) - allowed
            during = changes[bisect_left(changes, t.since) : bisect_left(changes, latest)]
            for first in sorted({*during, *range(t.since, latest, allowed or SECOND), latest}):
                last = first + allowed
                if first < t.since or not self._overdue(t, first, last, ()):
                    continue
                is_receiving = bisect_left(self._receiving, first) < bisect_right(self._receiving, last)
                if not is_receiving and (anomaly := self._overdue(t, first, last, faults)):
                    found.append(anomaly)
                    break
                excused += max(0, last - max(first, counted_until))
                counted_until = max(counted_until, last)
        return found, excused

    def _overdue(self, t: _Tenure, first: int, last: int, faults: Sequence[Fault]) -> Anomaly | None:
        """Return an anomaly if the leader could have made a necessary change at any time in the given interval."""
        up = [
            node
            for node in sorted(fact[1] for fact in self._facts if fact[0] == UP)
            if self._held((UP, node), True, first, last)
            and not self._disturbed(faults, _Change(t.event, last - 1, t.leader, node), first)
        ]
        spares = [
            node
            for node in up
            if node not in t.voters
            and self._held((CONTACT, node), t.leader, first, last)
            and self._held((SYNCING, node), False, first, last)
            and self._held((node, node), "alive", first, last, initial="alive")
            and self._may_take_for("alive", t.leader, node, first, last)
        ]
        dead = [
            node
            for node in sorted(t.voters)
            if self._held((UP, node), False, first, last)
            and self._may_take_for("dead", t.leader, node, first, last)
        ]
        even = not len(t.voters) % 2
        small = len(t.voters) < self.option("voters") and len(spares) > 1 and t.voters <= {*up}
        # A learner that is down must be dropped. Only one that is disturbed may hold up the change.
        learners = {node for node in t.learners if not self._held((UP, node), False, first, last)}
        is_able = spares and learners <= {*up} and 2 * len(t.voters.intersection(up)) > len(t.voters)
        if not (is_able and (dead or even or small)):
            return None
        voters = f"{'too few' if small else 'an even number of'} voters ({len(t.voters)})"
        text = (
            f"{t.leader} kept {f'the dead voter {dead[0]}' if dead else voters} from {seconds(first)} to "
            f"{seconds(last)}, although a quorum and the spare nodes ({listing(spares)}) were up, connected and "
            f"fault-free; the limit is {seconds(last - first)}"
        )
        data = {"leader": t.leader, "dead": dead, "since_ns": first, "until_ns": last}
        return Anomaly(self.anomalies[2], [], [t.event], text, data)

    def _may_take_for(self, state: str, leader: str, node: str, first: int, last: int) -> bool:
        """Return whether the leader's view had a node in ``state`` throughout, or the leader had left before."""
        has_left = self._held((leader, leader), "dead", first, last)
        return has_left or self._held((leader, node), state, first, last, initial="alive")

    def _without_quorum(self, faults: Sequence[Fault]) -> Iterator[Anomaly]:
        limit = (self._contact or self._allowance) + self._slack
        of_time = [f for f in faults if EXECUTION in f.takes or CLOCK in f.takes]
        for c, since in self._stalled_removals:
            is_misled = any(c.leader in f.targets and overlaps(f, since, c.time + 1) for f in of_time)
            if c.time - since > limit and not is_misled:
                text = (
                    f"{c.leader} removed the voter {c.node} at {seconds(c.time)}, although it had waited for a "
                    f"commit since {seconds(since)}. The other voters could not commit the removal, and "
                    f"{c.node} could no longer help"
                )
                yield Anomaly(self.anomalies[3], [], [c.event], text, {"member": c.node, "leader": c.leader})

    def _disturbed(self, faults: Sequence[Fault], change: _Change, first: int) -> bool:
        """Return whether a fault may have affected the two nodes of a change, or their link, since ``first``."""
        return any(
            overlaps(fault, first if fault.family in ABRUPT else first - self._allowance, change.time + 1)
            for fault in faults
            if _affects(fault, change)
        )


def _affects(fault: Fault, change: _Change) -> bool:
    if fault.family == "partition":
        return fault.sides is None or change.leader in fault.severed(change.node)
    return not fault.targets or change.leader in fault.targets or change.node in fault.targets
