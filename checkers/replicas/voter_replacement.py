"""Does a cluster replace its dead voters, and only those? ("voter-replacement")

The checker compares the changes that leaders make (``members`` events) with the nodes' lives and the faults.

A voter counts as connected if no fault has affected it, the leader or the link between them. A voter counts as dead
from the ``member`` event in which the leader says so, and a spare as healthy from its ``contact`` event that names
the leader.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from functools import partial
from typing import Any

import msgspec

from checkers import options as shared
from checkers.declarations import NUMBER, Anomalies, AnomalyType, Option
from checkers.faults import Fault
from checkers.formatting import listing, seconds
from checkers.history import Op
from checkers.liveness.positions import RECEIVING
from checkers.liveness.quorums import ENDS, allowance_ns
from checkers.liveness.timeline import HARMLESS, overlaps
from checkers.record import TraceEvent
from checkers.result import NOT_CHECKED, Anomaly, Result
from checkers.stepwise import KEPT_MAX, SECOND, Disturbances, Stepwise, number

CRASHES = frozenset({"kill", "power-loss"})
"""fault types whose whole effect shows in the trace, as the end of a process"""
ABRUPT = frozenset({"partition", "pause"})
"""fault types whose effect ends with them. Others may leave delayed messages or a backlog behind"""
UP, CONTACT = "up", "contact"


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
    is_adding: bool
    since: int
    until: int | None = None


class VoterReplacement(Stepwise):
    name = "voter-replacement"
    summary = "Does a cluster replace its dead voters, and only those?"
    guarantee = "A dead voter is replaced by a healthy node, and a healthy voter is never replaced."
    accepts = (
        Option("replace_after_s", NUMBER, "how long a voter must be dead before it is replaced; required"),
        Option("healthy_after_s", NUMBER, "how long a spare must be healthy before it is promoted", 0),
        Option("contact_s", NUMBER, "how long a leader may take a dead spare for healthy", 0),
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
            for fact in [fact for fact in self._facts if fact[0] == node]:
                self._note(fact, event.time, "alive")  # a process begins with this view of the others
            self._lead(event, leads=False)
        elif kind == "role":
            self._lead(event, leads=data.get("role") == "leader")
        elif kind == CONTACT:
            self._note((CONTACT, node), event.time, data.get("leader"))
        elif kind == "member" and (data.get("state") != "alive" or (node, data.get("member")) in self._facts):
            state = "dead" if data.get("state") == "left" else data.get("state")
            self._note((node, str(data.get("member"))), event.time, state)
        elif kind == RECEIVING:
            self._receiving.append(event.time)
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
            self._additions += map(change, sorted(learners - before[1]))
            self._lead(event, leads=True)

    def _lead(self, event: TraceEvent, *, leads: bool) -> None:
        if ended := self._open.pop(event.node, None):
            ended.until = event.time
        if leads:
            voters, learners = self._members.get(event.node, (frozenset[str](), frozenset[str]()))
            self._tenures.append(_Tenure(event.index, event.node, voters, bool(learners), event.time))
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
        found = [
            anomaly
            for rule in (self._healthy_replaced, self._dead_promoted, self._not_replaced)
            for anomaly in [*rule(faults)][:KEPT_MAX]
        ]
        if not (found or self._removals or self._additions):
            why = "not checked: no voter was removed or added"
            return Result("valid", self.name, why=why, coverage=coverage, reason=NOT_CHECKED)
        return self._verdict(coverage, "", found)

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

    def _not_replaced(self, faults: Sequence[Fault]) -> Iterator[Anomaly]:
        allowed = max(self._wait, self._healthy + 2 * self._contact) + self._allowance + self._slack
        size = self.option("voters")
        nodes = sorted(fact[1] for fact in self._facts if fact[0] == UP)
        for t in self._tenures:
            last = self._end if t.until is None else min(t.until, self._end)
            first = last - allowed
            if first < t.since or any(overlaps(fault, first, last) for fault in faults):
                continue
            if t.is_adding or any(first <= time <= last for time in self._receiving):
                continue  # a change waits for a node to catch up, which the checker "catch-up" watches
            up = [node for node in nodes if self._held((UP, node), True, first, last)]
            spares = [
                node
                for node in up
                if node not in t.voters
                and self._held((CONTACT, node), t.leader, first, last)
                and self._held((t.leader, node), "alive", first, last, initial="alive")
            ]
            dead = [
                node
                for node in sorted(t.voters)
                if self._held((UP, node), False, first, last)
                and self._held((t.leader, node), "dead", first, last)
            ]
            even = not len(t.voters) % 2
            small = len(t.voters) < size and len(spares) > 1 and t.voters <= {*up}
            if spares and (dead or even or small) and 2 * len(t.voters.intersection(up)) > len(t.voters):
                voters = f"{'too few' if small else 'an even number of'} voters ({len(t.voters)})"
                kept = f"the dead voter {dead[0]}" if dead else voters
                text = (
                    f"{t.leader} kept {kept} from {seconds(first)} to {seconds(last)}, although a quorum and "
                    f"the spare nodes ({listing(spares)}) were up, connected and fault-free; the limit is "
                    f"{seconds(allowed)}"
                )
                yield Anomaly(self.anomalies[2], [], [t.event], text, {"leader": t.leader, "dead": dead})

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
