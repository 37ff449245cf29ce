"""Can two versions of a protocol read each other's messages and records? ("compatibility")

In a run with ``upgrade_from``, the simulator passes messages and log records between the versions as bytes. It writes
an ``incompatible`` event when one cannot be decoded or loses the value of a field, and at the end a ``compatibility``
event that counts what crossed. A field that only one version has is compatible if it is optional.

An anomaly's data has ``what`` (``message`` or ``record``), the type's ``tag``, the ``field`` as a dotted path (empty
for the whole type), and the versions ``writer`` and ``reader`` (``old`` or ``new``).
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from checkers.declarations import Anomalies, AnomalyType, Severity
from checkers.formatting import seconds
from checkers.record import TraceEvent
from checkers.result import Anomaly, Result
from checkers.stepwise import Stepwise, integer

MISMATCH, SUMMARY = "incompatible", "compatibility"
"""the kinds of its trace events"""
MESSAGE, RECORD = "message", "record"
UNDECODABLE, DROPPED, MOVED = "undecodable", "dropped", "moved"
"""the values of ``problem`` in an ``incompatible`` event"""
KEY = ("what", "tag", "field", "writer", "reader")
"""the fields of an event that tell one anomaly from another"""


def _mapping(event: TraceEvent, name: str) -> dict[str, Any]:
    value = event.data.get(name)
    return value if isinstance(value, dict) else {}


def _anomaly(event: TraceEvent) -> Anomaly:
    data = {name: str(event.data.get(name, "")) for name in KEY}
    names, problem = _mapping(event, "versions"), event.data.get("problem")
    writer, reader = (
        f"the {side} version" + (f" ({names[side]})" if side in names else "")
        for side in (data["writer"], data["reader"])
    )
    if data["what"] == RECORD:
        value = f"the record `{data['tag']}` that it wrote on {writer}"
    else:
        value = f"the message `{data['tag']}` that {event.data.get('src')} sent on {writer}"
    if problem == DROPPED:
        kind, act = "dropped-field", f"silently dropped the field `{data['field']}` of {value}"
    elif problem == MOVED:
        kind, act = "moved-field", f"misread the field `{data['field']}` of {value}"
    else:
        kind = "undecodable-record" if data["what"] == RECORD else "undecodable-message"
        act = f"could not decode {value}"
    text = f"at {seconds(event.time)}, {event.node} on {reader} {act}: {event.data.get('why')}"
    return Anomaly(kind, [], [event.index], text, {"node": event.node, **data})


class Compatibility(Stepwise):
    name = "compatibility"
    summary = "Can two versions of a protocol read each other's messages and records?"
    guarantee = "Each version of the protocol can read the messages and records that the other writes."
    accepts = ()
    severity = Severity.CAUSE
    anomalies = Anomalies(
        AnomalyType("undecodable-message", "a node could not decode a message from the other version"),
        AnomalyType("undecodable-record", "a node could not read its log after an upgrade or a rollback"),
        AnomalyType("dropped-field", "a field was renamed, so the other version silently lost its value"),
        AnomalyType("moved-field", "a field changed its place in an array, so the other version misread it"),
    )

    def __init__(self, options: Mapping[str, Any] | None = None) -> None:
        super().__init__(options)
        self._anomalies: dict[tuple[str, ...], Anomaly] = {}
        self._coverage: dict[str, Any] = {"changes": 0}

    def observe_trace(self, event: TraceEvent) -> None:
        if event.kind == MISMATCH:
            found = _anomaly(event)
            self._anomalies.setdefault((found.type, *(found.data[name] for name in KEY)), found)
        elif event.kind == SUMMARY:
            crossed = {name: _mapping(event, name) for name in ("versions", "messages", "records")}
            self._coverage = {"changes": integer(event, "changes"), **crossed}

    def violated(self) -> bool:
        return bool(self._anomalies)

    def result(self) -> Result:
        unknown = "" if self._coverage["changes"] else "no node changed its version; add an `upgrade` fault"
        return self._verdict(self._coverage, unknown, list(self._anomalies.values()))
