"""Do a protocol's own invariants hold after every step? ("invariants")

The simulator evaluates them. It writes an ``invariant`` event for each one that fails, and an ``invariants`` event
with the number of steps that it checked.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from checkers.declarations import Anomalies, AnomalyType, Severity
from checkers.formatting import seconds
from checkers.record import TraceEvent
from checkers.result import Result
from checkers.stepwise import Stepwise, integer


class Invariants(Stepwise):
    name = "invariants"
    summary = "Do a protocol's own invariants hold after every step?"
    guarantee = "The invariants that the protocol's own code declares hold after every step."
    accepts = ()
    anomalies = Anomalies(
        AnomalyType(
            "invariant-violated", "one of the protocol's own invariants did not hold", Severity.INTERNAL
        )
    )

    def __init__(self, options: Mapping[str, Any] | None = None) -> None:
        super().__init__(options)
        self._steps = 0

    def observe_trace(self, event: TraceEvent) -> None:
        if event.kind == "invariants":
            self._steps += integer(event, "steps")
        elif event.kind == "invariant":
            name, why = event.data.get("name"), event.data.get("why")
            self._report(
                "invariant-violated",
                [],
                [event.index],
                f"invariant {name} failed after a step of {event.node} at {seconds(event.time)}"
                + (f": {why}" if why else ""),
                node=event.node,
                invariant=name,
            )

    def result(self) -> Result:
        return self._verdict({"steps": self._steps}, "" if self._steps else "no step was checked")
