"""Does every step of a simulated node return? ("hang")

A simulated run ends when a call of a node's state machine does not return. Its trace then has an event of kind
``hang``, with the ``traceback`` of that call.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from checkers.declarations import Anomalies, AnomalyType, Evidence, Severity
from checkers.formatting import seconds
from checkers.record import TraceEvent
from checkers.result import Result
from checkers.stepwise import Stepwise


class Hang(Stepwise):
    name = "hang"
    summary = "Does every step of a simulated node return?"
    guarantee = "No node hangs in its protocol code."
    accepts = ()
    anomalies = Anomalies(
        AnomalyType(
            "hang", "a node's protocol code never returned", Severity.CRASH, evidence=Evidence.EXCEPTION
        )
    )

    def __init__(self, options: Mapping[str, Any] | None = None) -> None:
        super().__init__(options)
        self._events = 0

    def observe_trace(self, event: TraceEvent) -> None:
        self._events += 1
        if event.kind != self.name:
            return
        frames = event.data.get("traceback", [])
        lines = [f"{f['file']}:{f['line']} in {f['function']}: {f['code']}".rstrip(": ") for f in frames]
        where = f" in {frames[-1]['file']}:{frames[-1]['line']}" if frames else ""
        text = f"{event.node} hung at {seconds(event.time)}{where}, so the run was stopped."
        self._report(self.name, [], [event.index], text, node=event.node, traceback=lines)

    def result(self) -> Result:
        return self._verdict({"events": self._events}, "" if self._events else "there is no trace")
