"""Do elections settle while no fault is active? ("elections")

Leadership should be stable from ``settle_s`` after the last heal (or after the start) until the next fault. The same
holds in a quorum that permanent faults have left, if the other nodes are down or cut off completely.

Leaders are identified by ``role {role, term}`` trace events. A ``killed``, ``power_lost``, ``panic`` or ``started``
event ends a node's leadership. Memory grows with the number of elections.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

import msgspec

from checkers import options as shared
from checkers.declarations import NUMBER, Anomalies, AnomalyType, Option, Severity
from checkers.formatting import seconds
from checkers.liveness.quorums import ENDS, LIVES, Health, allowance_ns
from checkers.liveness.timeline import Timeline
from checkers.record import TraceEvent
from checkers.result import NOT_CHECKED, Anomaly, Result, Tolerated, partly_checked
from checkers.scope import tolerating
from checkers.stepwise import SECOND, FaultAware, integer
from splitbrain_io import english

SETTLE_S = 2.0
SHOWN_MAX = 12
"""how many events an anomaly lists"""


class _Term(msgspec.Struct, gc=False):
    """A trace event that starts a term or, if ``led`` is true, in which a node becomes the term's leader."""

    time: int
    event: int
    number: int
    node: str
    led: bool


class Elections(FaultAware):
    name = "elections"
    counted = ("role",)
    summary = "Do elections settle while no fault is active?"
    guarantee = "In the absence of faults, the nodes elect a leader and keep it."
    severity = Severity.LIVENESS
    explains_omissions = True
    accepts = (
        shared.SETTLE_S.using("how soon after a heal leadership must be stable", SETTLE_S),
        Option("leader_changes_max", NUMBER, "how many leader changes to tolerate after that", 2),
        Option("terms_max", NUMBER, "how many terms in a row may have no leader", 20),
        shared.ALLOWANCE_S.using(
            "in simulation, replaces the 2 s that `no-leader` waits at least", shared.ALLOWANCE_S.default
        ),
        *shared.QUORUM,
    )
    anomalies = Anomalies(
        AnomalyType("unsettled", "the leader kept changing with no temporary fault active"),
        AnomalyType(
            "leaderless-terms", "too many terms in a row had no leader with no temporary fault active"
        ),
        AnomalyType("no-leader", "the run ended without a leader with no temporary fault active"),
    )

    def __init__(self, options: Mapping[str, Any] | None = None) -> None:
        super().__init__(options)
        self._settle = int(self.option("settle_s") * SECOND)
        self._changes_max = self.option("leader_changes_max")
        self._terms_max = self.option("terms_max")
        self._leader = str(self.options.get("leader", "leader"))
        self._epoch = str(self.options.get("epoch", "term"))
        self._least = int(SETTLE_S * SECOND)
        if self.options.get("simulated"):
            self._least = min(self._least, allowance_ns(self.options))
        self._health = Health({**self.options, "half_connected": False})
        self._terms: list[_Term] = []  # in order; a term that got a leader has two entries
        self._high = -1
        self._leading: dict[str, int] = {}
        self._lost_at = 0
        self._lost_event = -1
        self._events = 0

    @property
    def _end(self) -> int:
        return max(self._last_op, self._last_event)

    def observe_trace(self, event: TraceEvent) -> None:
        self._last_event = max(self._last_event, event.time)
        if event.node in self._liars:
            return
        if event.kind in LIVES:
            self._health.observe(event)
        if event.kind == "role":
            self._role(event)
        elif event.kind in ENDS or event.kind == "started":
            self._step_down(event)

    def _role(self, event: TraceEvent) -> None:
        self._events += 1
        term = integer(event, self._epoch)
        led = event.data.get("role") == self._leader
        if term > self._high or led:
            self._high = max(self._high, term)
            self._terms.append(_Term(event.time, event.index, term, event.node, led))
        if led:
            self._leading[event.node] = term
        else:
            self._step_down(event)

    def _step_down(self, event: TraceEvent) -> None:
        if self._leading.pop(event.node, None) is not None and not self._leading:
            self._lost_at, self._lost_event = event.time, event.index

    def violated(self) -> bool:
        return bool(self._instability(self._calm(), self._terms))

    def result(self) -> Result:
        calm = self._calm()
        leaders = [t for t in self._terms if t.led]
        coverage: dict[str, Any] = {
            "events": self._events,
            "terms": len({t.number for t in self._terms}),
            "leader_changes": max(0, len(leaders) - 1),
            "calm_s": sum(last - first for first, last in calm) / SECOND,
            "leading": sorted(self._leading),
        }
        why = ""
        found = [*self._instability(calm, self._terms), *self._no_leader(calm)]
        if survivors := self._survivors():
            calm.append(survivors[0])
            found += self._instability(calm[-1:], [t for t in self._terms if t.node in survivors[1]])
        if not self._events:
            why = "the trace has no `role` events"
        elif not calm:
            why = f"no fault-free period lasted longer than {seconds(self._settle)}"
            permanent = any(fault.permanent for fault in self._nemesis.faults())
            if permanent or (self._leading and self.options.get("simulated")):
                # "progress" checks that a quorum serves; a short simulated run ends as soon as it does.
                why = f"stability was not checked: {why}"
                return Result("valid", self.name, why=why, coverage=coverage, reason=NOT_CHECKED)
        counts = (len(self._changes(first, last, self._terms)) for first, last in self._calm())
        count = sum(changes for changes in counts if changes <= self._changes_max)
        what = "the leader changed with no temporary fault active"
        unsettled = Tolerated("unsettled", count, what, {"leader_changes_max": 0})
        result = self._verdict(coverage, why, found)
        return tolerating(partly_checked(result, self._health.skipped), unsettled)

    @staticmethod
    def _changes(first: int, last: int, terms: list[_Term]) -> list[_Term]:
        """Return the terms in an interval that got a leader, except for the first leader of the run."""
        led = [t for t in terms if first <= t.time < last and t.led]
        return led if any(t.time < first and t.led for t in terms) else led[1:]

    def _calm(self) -> list[tuple[int, int]]:
        """Return the fault-free intervals, each without its first ``settle_s``."""
        found = []
        begin = 0
        for first, last in [*self._nemesis.spans(self._end), (self._end + 1, self._end + 1)]:
            if begin + self._settle < first:
                found.append((begin + self._settle, first))
            begin = last
        return found

    def _survivors(self) -> tuple[tuple[int, int], frozenset[str]] | None:
        """Return the interval in which a quorum must be stable beside the permanent faults, and its members."""
        if not any(fault.permanent for fault in self._nemesis.faults()):
            return None
        faults = Timeline(self._nemesis.faults())
        first, last = faults.calm + self._settle, self._end + 1
        if first >= last:
            return None
        quorums = (
            self._health.recovered(q, faults, first, last)
            for q in self._health.quorums(faults, first, self._end)
        )
        return next((((first, last), quorum.members) for quorum in quorums if quorum), None)

    def _instability(self, calm: list[tuple[int, int]], terms: list[_Term]) -> list[Anomaly]:
        found = []
        for first, last in calm:
            inside = [t for t in terms if first <= t.time < last]
            changes = self._changes(first, last, terms)
            if len(changes) > self._changes_max:
                found.append(self._unsettled(changes, first, min(last, self._end)))
            row: list[_Term] = []
            for term in inside:
                row = [] if term.led else [*row, term]
                if len(row) > self._terms_max:
                    found.append(self._leaderless(row, first))
                    break
        return found

    def _unsettled(self, changes: list[_Term], first: int, last: int) -> Anomaly:
        summary = english.listing([f"{t.node} (term {t.number}, {seconds(t.time)})" for t in changes], 6)
        text = (
            f"the leader changed {len(changes)} times among fault-free nodes from {seconds(first)} to "
            f"{seconds(last)}: {summary}. At most {self._changes_max:g} changes are allowed"
        )
        return Anomaly(
            "unsettled", [], [t.event for t in changes[:SHOWN_MAX]], text, {"changes": len(changes)}
        )

    def _leaderless(self, row: list[_Term], first: int) -> Anomaly:
        text = (
            f"terms {row[0].number} to {row[-1].number} began between {seconds(row[0].time)} and "
            f"{seconds(row[-1].time)} and none of them elected a leader, although the nodes had been fault-free "
            f"since {seconds(first)}"
        )
        return Anomaly("leaderless-terms", [], [t.event for t in row[:SHOWN_MAX]], text, {"terms": len(row)})

    def _no_leader(self, calm: list[tuple[int, int]]) -> list[Anomaly]:
        if self._leading or not self._events or not calm or calm[-1][1] <= self._end:
            return []
        since = max(self._lost_at, calm[-1][0] - self._settle)
        if self._end - since < max(self._settle, self._least):
            return []
        lost = (
            f"The last leader was lost at {seconds(self._lost_at)}"
            if self._lost_event >= 0
            else "No leader was ever elected"
        )
        events = [e for e in (self._lost_event, self._terms[-1].event if self._terms else -1) if e >= 0]
        text = (
            f"there was no leader at the end of the run ({seconds(self._end)}), although no temporary fault had been "
            f"active for {seconds(self._end - calm[-1][0] + self._settle)}. {lost}, and the highest term was "
            f"{self._high} ({english.count(len({t.number for t in self._terms}), 'term')} appeared in the trace)"
        )
        return [Anomaly("no-leader", [], sorted(set(events)), text, {"term": self._high})]
