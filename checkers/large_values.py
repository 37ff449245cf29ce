"""Cuts the large values that a checker quotes. They are whole in the history, to which an anomaly's indexes lead."""

from __future__ import annotations

from itertools import islice
from typing import Any

import msgspec
from msgspec.structs import replace

from checkers.result import Anomaly, Result

LINE_MAX, TEXT_MAX = 4000, 40_000
"""the characters of a line or a string, and of a whole explanation"""
BEGINNING, END = 200, 200
"""the characters that remain of a longer line"""
FIELD_BYTES = 100_000
"""A field of an anomaly or a reply is cut only if its JSON is longer."""
ITEMS = 100
"""A list or mapping in such a field keeps at most this many items."""


def with_values_cut(result: Result) -> Result:
    """Return a result whose size does not depend on that of the replies."""
    return replace(
        result,
        why=_text(result.why),
        anomalies=[_anomaly(anomaly) for anomaly in result.anomalies],
        tolerated=[replace(event, example=_text(event.example)) for event in result.tolerated],
    )


def with_fields_cut(data: dict[str, Any]) -> dict[str, Any]:
    return {name: _field(value) for name, value in data.items()}


def _anomaly(anomaly: Anomaly) -> Anomaly:
    data = with_fields_cut(anomaly.data)
    return replace(anomaly, explanation=_text(anomaly.explanation), summary=_text(anomaly.summary), data=data)


def _text(text: str) -> str:
    if len(text) <= LINE_MAX:
        return text
    lines = "\n".join(map(_line, text.split("\n")))
    return lines if len(lines) <= TEXT_MAX else _without_middle(lines, LINE_MAX, LINE_MAX)


def _line(line: str) -> str:
    return line if len(line) <= LINE_MAX else _without_middle(line, BEGINNING, END)


def _without_middle(text: str, beginning: int, end: int) -> str:
    return f"{text[:beginning]}\u2026 ({len(text) - beginning - end:,} characters) \u2026{text[-end:]}"


def _field(value: Any) -> Any:
    """Keep ever fewer items of each collection in a value, until it is small enough."""
    items = ITEMS
    while items and len(msgspec.json.encode(value, enc_hook=repr)) > FIELD_BYTES:
        value = _shortened(value, items)
        items //= 3
    return value


def _shortened(value: Any, items: int) -> Any:
    match value:
        case str():
            return _line(value)
        case list() | tuple():
            return [_shortened(item, items) for item in value[:items]]
        case dict():
            pairs = islice(value.items(), items)
            return {_line(str(key)): _shortened(item, items) for key, item in pairs}
    return value
