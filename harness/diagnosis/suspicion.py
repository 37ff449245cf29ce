"""The diagnosis of a failure (``Suspicion``), and the recorded data it is derived from (``Evidence``)."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

import msgspec

from checkers.record import TraceEvent
from harness.diagnosis import prose
from harness.diagnosis.case import Case
from harness.diagnosis.faults import Fault
from harness.diagnosis.operations import Operation
from harness.diagnosis.roles import LOOKS, Roles, Span


class Suspicion(msgspec.Struct, kw_only=True):
    """The diagnosis of a failure. Fields are empty where the evidence is inconclusive.

    ``how`` explains the sequence of events, ``who`` lists the suspected nodes with their roles, and ``defect``
    describes the likely bug. The other fields select what the diagram highlights: the suspected ``nodes``, the
    history indexes of the ``decisive`` operations, and the term whose ``votes`` are drawn.
    """

    how: str = ""
    who: str = ""
    defect: str = ""
    nodes: frozenset[str] = frozenset()
    decisive: frozenset[int] = frozenset()
    votes: int | None = None
    step: TraceEvent | None = None
    """The trace event that shows the protocol violation, if there is one. The diagram marks it."""
    earlier: Sequence[TraceEvent] = ()
    """The trace events with which the violation conflicts. The diagram marks them too."""
    damaged: int | None = None
    """When the damage was done, if the diagnosis shows that it was before a client saw it."""
    stalled: int | None = None
    """For an outage, when the nodes reached the state in which they were stuck. The diagrams open there."""
    faults: Sequence[Fault] = ()
    """The faults that did it, if the diagnosis shows them."""


class Evidence(msgspec.Struct):
    """The recorded data used to diagnose a failure. ``labels`` are the display names of node roles."""

    case: Case
    roles: Roles
    labels: Sequence[str]
    events: Sequence[TraceEvent]
    """votes, changes of roles, and the events that prove anomalies"""
    operations: Mapping[int, Operation]
    """The operations cited by anomalies, keyed by the history indexes of their invocations and completions."""
    faults: Sequence[Fault] = ()

    @property
    def leader(self) -> str:
        """Return the system's name for the leader's role."""
        return self.labels[0]

    def term(self, number: int) -> str:
        """Format a term number in the system's own vocabulary, e.g. ``term 4``. Return "" if the term is unknown."""
        return f"{self.case.roles.epoch} {number}" if number else ""

    def with_role(self, node: str, time: int) -> str:
        """Format a node's name with its role at ``time``, if it has one, e.g. ``n0 (leader of term 4)``."""
        span = self._span(node, time)
        if span is None or not self.leader:
            return node
        label = self.labels[span.role] if span.role < len(self.labels) else LOOKS[span.role]
        term = self.term(span.term) if LOOKS[span.role] == "leader" else ""
        return f"{node} ({label}{f' of {term}' if term else ''})"

    def suspects(self, nodes: Sequence[str], time: int) -> str:
        """Format a list of nodes, marking any that was leader at ``time``: ``n0 (leader of term 4) and n1``."""
        moment = min(time, self.roles.end - 1)
        led = [node for node in nodes if self._span(node, moment, LOOKS.index("leader"))]
        return prose.listing([self.with_role(node, moment) if node in led else node for node in nodes])

    def leading(self, node: str, time: int) -> Span | None:
        """Return the period in which the node acted as leader at ``time``, or None if it did not."""
        return self._span(node, min(time, self.roles.end - 1), LOOKS.index("leader"))

    def term_at(self, node: str, time: int) -> int:
        """Return the node's term at ``time``, or 0 if it is unknown."""
        span = self._span(node, time)
        return 0 if span is None else span.term

    def _span(self, node: str, time: int, *roles: int) -> Span | None:
        spans = self.roles.lanes.get(node, ())
        return next(
            (s for s in spans if s.start <= time < s.stop and s.role in (roles or range(len(LOOKS)))), None
        )

    def was_down(self, node: str, start: int, stop: int) -> bool:
        """Return whether the node was down at some time in [start, stop]."""
        return any(
            LOOKS[span.role] == "down" and span.start <= stop and start <= span.stop
            for span in self.roles.lanes.get(node, ())
        )

    def elected(self, term: int) -> tuple[int, str] | None:
        """Return when the leader of a term was elected, and its name."""
        return next(((time, node) for time, node, number in self.roles.leaders if number == term), None)
