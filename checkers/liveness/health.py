"""Is every service healthy again after the last fault? ("health")

The harness waits for each service of a Compose file, and then writes one ``health`` event for it (nodes/README.md).
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from checkers.declarations import Anomalies, AnomalyType, Severity
from checkers.formatting import seconds
from checkers.record import TraceEvent
from checkers.result import Result
from checkers.stepwise import Stepwise


class ServiceHealth(Stepwise):
    name = "health"
    summary = "Is every service healthy again after the last fault?"
    guarantee = "Services recover from faults by themselves."
    severity = Severity.LIVENESS
    accepts = ()
    anomalies = Anomalies(
        AnomalyType("unhealthy", "a service did not become healthy again", title="unhealthy service")
    )

    def __init__(self, options: Mapping[str, Any] | None = None) -> None:
        super().__init__(options)
        self._nodes: set[str] = set()
        self._doubts: list[str] = []

    def observe_trace(self, event: TraceEvent) -> None:
        if event.kind != "health":
            return
        self._nodes.add(event.node)
        healthy = event.data.get("healthy", False)
        if healthy is None:
            self._doubts.append(f"{event.node} {event.data.get('why', 'could not be checked')}")
        elif healthy is not True:
            why = event.data.get("why", "is not healthy")
            text = f"At {seconds(event.time)}, with all faults healed, {event.node} {why}"
            self._report("unhealthy", [], [event.index], text, node=event.node)

    def result(self) -> Result:
        unknown = "; ".join(self._doubts) if self._nodes else "no node's health was recorded"
        return self._verdict({"nodes": len(self._nodes)}, unknown)
