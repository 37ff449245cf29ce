"""Are nodes stuck in an endless exchange of messages? ("storm")

A simulated run ends when a node handles more than ``limit`` events in a virtual second. Its trace then has an event
of kind ``storm``, which names that node, and counts the messages by sender, receiver and type.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from checkers.declarations import Anomalies, AnomalyType
from checkers.formatting import seconds
from checkers.record import TraceEvent
from checkers.result import Result
from checkers.stepwise import Stepwise
from splitbrain_io.english import listing


class Storm(Stepwise):
    name = "storm"
    summary = "Are nodes stuck in an endless exchange of messages?"
    guarantee = "Nodes become idle between requests."
    accepts = ()
    anomalies = Anomalies(AnomalyType("storm", "nodes exchanged messages endlessly (message storm)"))

    def __init__(self, options: Mapping[str, Any] | None = None) -> None:
        super().__init__(options)
        self._events = 0

    def observe_trace(self, event: TraceEvent) -> None:
        self._events += 1
        if event.kind != "storm":
            return
        data: dict[str, Any] = event.data
        often = [f"{what} {count:,} times" for what, count in data.get("seen", {}).items()]
        limit, last_ms = data.get("limit", 0), data.get("sample_ns", 0) / 1e6
        self._report(
            self.name,
            [],
            [event.index],
            f"{event.node} handled more than {limit:,} events in one virtual second, so the run was stopped at "
            f"{seconds(event.time)}. Events in the last {last_ms:.1f} ms: {listing(often)}",
            node=event.node,
        )

    def result(self) -> Result:
        return self._verdict({"events": self._events}, "" if self._events else "there is no trace")
