"""Did another node take over after the leader was isolated, paused or killed? ("takeover")

If faults hit the leader and nobody was seen to take over, the run did not test a change of leaders, and ``why`` says
so. If, besides, no other fault had an effect, the run tested nothing at all, and the result is unknown. A fault that
hits all members does not count, because nobody is left to take over. Systems without a leader are not checked.

A member takes over when its trace says that it leads, or when it serves a client for the first time, having refused
others before, as a standby does.

In lease workloads, a takeover counts as tested only if a lease granted before the fault is still held when another
client requests it after the takeover. Otherwise a new leader that forgets leases would go unnoticed.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

import msgspec

from checkers import options as shared
from checkers.declarations import NUMBER, Anomalies, AnomalyType, Option, Severity
from checkers.faults import EXECUTION, LIFE, MESSAGES, PHASE, Fault
from checkers.formatting import how_often, seconds
from checkers.history import Op
from checkers.liveness.held import Held
from checkers.liveness.quorums import CONTESTED
from checkers.record import TraceEvent
from checkers.result import Result, Verdict
from checkers.runs.stats import answers, refused
from checkers.stepwise import MS, SECOND, Disturbances, Stepwise, number, span
from checkers.voters import Voters

LED = frozenset({LIFE, MESSAGES, EXECUTION})
"""what a leader needs in order to lead: a running process that is not paused, and messages (checkers/faults.py)"""


PATIENCE_S = 2.0
"""the lower limit of ``patience_s``: a shorter time without answers is never a standstill"""
UNKNOWN_S = 5.0
"""the value of ``patience_s`` if it is not given"""
ASKED_MIN = 10
"""a time without answers counts only if at least this many operations began in it"""


class _Silence(msgspec.Struct, gc=False):
    """An interval in which no client got a response. ``asked``: the number of operations invoked during it."""

    start: int
    end: int
    asked: int


class Takeover(Stepwise):
    name = "takeover"
    counted = ("role",)
    summary = "Did another node take over after the leader was isolated, paused or killed?"
    guarantee = "When the leader fails, another node takes over and serves clients within the time limit."
    severity = Severity.LIVENESS
    accepts = (
        shared.PATIENCE_S.using(
            "how long a system may take to serve again: at least 2 s, and three times as long while "
            "elections keep failing; by default, `failover_s`"
        ),
        Option("failover_s", NUMBER, "how long a failover may take if `patience_s` is not set", UNKNOWN_S),
        shared.LEADER,
        shared.EPOCH,
    )
    anomalies = Anomalies(
        AnomalyType("standstill", "the cluster took too long to serve clients again after the leader failed")
    )

    def __init__(self, options: Mapping[str, Any] | None = None) -> None:
        super().__init__(options)
        self._leader = str(self.options.get("leader", "leader"))
        self._epoch = str(self.options.get("epoch", "term"))
        self._terms: list[tuple[int, int]] = []
        """(time, term) of each new term"""
        self._led: list[tuple[int, str]] = []
        """(time, member) of each event with which a member became the leader"""
        self._asked: dict[int | str, str | None] = {}
        """process with an operation in progress -> the member that it asked"""
        self._served: dict[str, int | None] = {}
        """member -> when it first served a client, if it had refused others before; None: it has only refused yet; 0:
        it has served from the beginning
        """
        self._nemesis = Disturbances()
        patience_s = number(self.options, "patience_s", 0) or self.option("failover_s")
        self._patience = int(max(PATIENCE_S, patience_s) * SECOND)
        self._events = 0
        self._ops = 0
        self._members: set[str] = set()
        """members to which clients sent operations"""
        self._voters = Voters()
        self._changes: list[int] = []
        """when members joined or left; a fault during which this happened is not checked"""
        self._silence = _Silence(0, 0, 0)
        self._outage: list[_Silence] = []
        """the silences since the last response; clients were idle between them"""
        self._outages: list[list[_Silence]] = []
        self._held = Held()

    def observe(self, op: Op) -> None:
        self._ops += 1
        if self._nemesis.observe(op):
            if op.f == PHASE:  # clients send nothing in the quiet period between two phases
                self._end_silence(op.time)
            return
        self._held.observe(op)
        if not self._asked and op.time - self._silence.end > self._patience:  # the workload paused
            self._end_silence(op.time)
        self._silence.end = op.time
        if op.type == "invoke":
            self._silence.asked += 1
            if op.node:
                self._members.add(op.node)
        elif answers(op):
            self._end_outage(op.time)
        self._observe_standby(op)

    def _observe_standby(self, op: Op) -> None:
        if op.type == "invoke":
            self._asked[op.process] = op.node
            return
        node = self._asked.pop(op.process, None)
        if node is None:
            return
        if op.type == "ok" and self._served.setdefault(node, 0) is None:
            self._served[node] = op.time
        elif op.type == "fail" and refused(op.error):
            self._served.setdefault(node, None)

    def _end_silence(self, time: int) -> None:
        if self._silence.asked >= ASKED_MIN:
            self._outage.append(self._silence)
        self._silence = _Silence(time, time, 0)

    def _end_outage(self, time: int) -> None:
        self._end_silence(time)
        if self._outage and time - self._outage[0].start > self._patience:
            self._outages.append(self._outage)
        self._outage = []

    def observe_trace(self, event: TraceEvent) -> None:
        if event.kind == "members":
            self._voters.observe(event)
            self._changes.append(event.time)
        if event.kind != "role":
            return
        self._events += 1
        if type(term := event.data.get(self._epoch)) is int and (
            not self._terms or term > self._terms[-1][1]
        ):
            self._terms.append((event.time, term))
        if event.data.get("role") == self._leader:
            self._led.append((event.time, event.node))

    def result(self) -> Result:
        effective = [fault for fault in self._nemesis.faults() if fault.took_effect]
        hit = [fault for fault in effective if self._disabled_leader(fault) is not None]
        taken = [(since, time) for fault in hit for since, time in self._succession(fault)]
        coverage = {
            "ops": self._ops,
            "events": self._events,
            "leaders": len(self._led),
            "leaders_hit": len(hit),
            "taken_over": len(taken),
        }
        if not self._ops and not self._events:
            return Result(
                "unknown", self.name, why="the history and the trace are both empty", coverage=coverage
            )
        self._end_outage(self._silence.end)
        for fault in hit:
            self._judge(fault, effective)
        if self._found:
            return Result("invalid", self.name, list(self._found), "the service stalled", coverage)
        why = self._untested(hit, taken)
        if not why:
            return Result("valid", self.name, coverage=coverage)
        verdict: Verdict = "valid" if len(effective) > len(hit) else "unknown"
        reason = "no-lease-contention" if taken else "no-takeover"
        return Result(verdict, self.name, why=why, coverage=coverage, reason=reason)

    def _untested(self, hit: list[Fault], taken: list[tuple[int, int]]) -> str:
        """Explain why the faults on a leader (``hit``) did not exercise failover properly, or return "" if they
        did.
        """
        if not hit:
            return ""
        if not taken:
            first = hit[0].start
            assert first is not None
            return (
                f"failover was not tested: the leader was cut off, stopped or killed {how_often(len(hit))} "
                f"(first at {seconds(first.time)}), but no other node took over. None reported becoming the "
                "leader or switched from rejecting requests to serving them. If these faults are too short "
                "for a failover, set `recovery_s` (--recovery-s) to the failover time, and leave `interval` "
                "unset"
            )
        if not self._held.leases or any(self._held.over(since, time) for since, time in taken):
            return ""
        lasted = max(lease.lasts for lease in self._held.leases) // MS
        soonest = min(time - since for since, time in taken) // MS
        advice = (
            f"Increase `ttl_ms`: the fastest failover took {soonest} ms, but no lease lasted over {lasted} ms"
            if lasted <= soonest
            else "Leases were long enough to span a failover. Try more "
            "faults (a longer `time_limit`), a higher `rate`, or fewer keys"
        )
        return f"no client competed for a lease that was held across a leader change. {advice}"

    def _judge(self, fault: Fault, effective: list[Fault]) -> None:
        """Report a ``standstill`` if clients got no response for too long while only this fault was active.

        ``effective``: all faults that had an effect.
        """
        end = self._silence.end
        start, stop = span(fault, end)
        others = (span(other, end) for other in effective if other is not fault)
        if any(first < stop and last > start for first, last in others) or not self._leaves_majority(fault):
            return
        if any(start < time < stop for time in self._changes):
            return
        for outage in self._outages:
            first, last = max(start, outage[0].start), min(stop, outage[-1].end)
            waited = sum(max(0, min(stop, part.end) - max(start, part.start)) for part in outage)
            contested = len({term for time, term in self._terms if first < time < last}) > 1
            allowed = self._patience * (CONTESTED if contested else 1)
            if waited > allowed:
                assert fault.start is not None
                old = self._disabled_leader(fault)
                new = next((node for time, node in self._led if start < time <= last and node != old), None)
                self._report(
                    "standstill",
                    [fault.start.index],
                    [],
                    f"the leader, {old}, was hit by {fault.describe()}. Although a majority of nodes was up "
                    f"and connected, no client got a response between {seconds(first)} and {seconds(last)}; "
                    f"the limit is {seconds(allowed)}",
                    fault=fault.number,
                    since_ns=first,
                    until_ns=last,
                    allowance_ns=allowed,
                    **({"successor": new} if new else {}),
                )
                return

    def _leaves_majority(self, fault: Fault) -> bool:
        """Return whether a majority of the members was untouched by the fault and connected.

        That must also hold for each later configuration that one of the other nodes had begun to use.
        """
        assert fault.start is not None
        time = fault.start.time
        others = (self._members | self._voters.at(time)).difference(fault.targets)
        electorates = [c.voters for c in self._voters.in_force(time, time, others)] or [frozenset()]
        return all(self._has_majority(fault, voters) for voters in electorates)

    def _has_majority(self, fault: Fault, voters: frozenset[str]) -> bool:
        groups = fault.detail.get("groups")
        if isinstance(groups, list):
            sides = [
                [n for n in group if not voters or n in voters] for group in groups if isinstance(group, list)
            ]
            leader, total = self._disabled_leader(fault), sum(map(len, sides))
            return len(sides) == 2 and any(leader not in side and 2 * len(side) > total for side in sides)
        hit = [node for node in fault.targets if not voters or node in voters]
        return 2 * len(hit) < len(voters or self._members) and MESSAGES not in fault.takes

    def _disabled_leader(self, fault: Fault) -> str | None:
        """Return the leader that the fault killed, paused or cut off from the majority; None if no failover was
        due.
        """
        assert fault.start is not None
        leader = next((node for time, node in reversed(self._led) if time <= fault.start.time), None)
        if leader not in fault.targets or LED.isdisjoint(fault.takes):
            return None
        if fault.permanent and fault.kind == "partition:partial":
            return None  # the leader may keep a majority, and "progress" checks that somebody serves
        groups = fault.detail.get("groups")
        if isinstance(groups, list) and all(isinstance(group, list) for group in groups):
            own = next((len(group) for group in groups if leader in group), 0)
            return None if 2 * own > sum(map(len, groups)) else leader  # the leader's side had a majority
        return None if self._members and self._members.issubset(fault.targets) else leader

    def _succession(self, fault: Fault) -> list[tuple[int, int]]:
        """Return [(time of the fault, time when another node took over)], or [] if no node took over."""
        assert fault.start is not None
        hit, struck = fault.start.time, self._disabled_leader(fault)
        served = [(time, node) for node, time in self._served.items() if time]
        return [(hit, time) for time, node in sorted(self._led + served) if time > hit and node != struck][:1]
