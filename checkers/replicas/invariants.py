"""Do a protocol's own invariants hold after every step? ("invariants")

The simulator evaluates them. It writes an ``invariant`` event for each one that fails, and an ``invariants`` event
with the number of steps that it checked. Further ``invariants`` events carry warnings.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Any

from checkers.declarations import Anomalies, AnomalyType, Severity
from checkers.formatting import seconds
from checkers.record import TraceEvent
from checkers.result import Result, Tolerated
from checkers.stepwise import Stepwise, integer

WARNINGS = {
    "design-choice": "a subclass departed from a choice of the built-in protocol's design",
    "unchecked-rule": "a rule of the built-in protocol could not be checked",
}
RULE = re.compile(r"((?:[A-Z][a-z]*)+)(?<!Error)(?<!Exception): (?=\S)")


def rule_in(why: str) -> str:
    """Return the rule that a reason begins with, as in ``QuorumKept: ...``. One invariant may check many."""
    found = RULE.match(why)
    return "" if found is None or found[1].istitle() or found[1].isupper() else found[1]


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
        self._warnings: list[Tolerated] = []

    def observe_trace(self, event: TraceEvent) -> None:
        if event.kind == "invariants":
            self._steps += integer(event, "steps")
            if (kind := str(event.data.get("warning"))) in WARNINGS:
                example = f"{event.node} at {seconds(event.time)}: {event.data.get('why')}"
                self._warnings.append(Tolerated(kind, 1, WARNINGS[kind], example=example))
        elif event.kind == "invariant":
            name, why = event.data.get("name"), event.data.get("why")
            place = event.data.get("rule")
            rule = rule_in(str(why)) or (place and f"{name} ({place})")
            self._report(
                "invariant-violated",
                [],
                [event.index],
                f"invariant {name} failed after a step of {event.node} at {seconds(event.time)}"
                + (f": {why}" if why else ""),
                node=event.node,
                invariant=name,
                **({"cause": rule} if rule else {}),
                **({"raised": raised} if (raised := event.data.get("raised")) else {}),
            )

    def result(self) -> Result:
        result = self._verdict({"steps": self._steps}, "" if self._steps else "no step was checked")
        result.tolerated = list(self._warnings)
        return result
